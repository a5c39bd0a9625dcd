//! `cluster-witness`: the vote of a witness on a node, and a small server that is a witness.

fn main() {}
