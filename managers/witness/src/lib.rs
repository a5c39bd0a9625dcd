//! `cluster-witness`: the vote of a witness on a node, and a small server that is a witness. This
//! crate offers nothing to other projects. Start reading at `vote/policy.rs` and `serve.rs`.

mod bound;
mod program;
mod proof;
mod serve;
mod vote;

pub use self::program::main;
#[doc(hidden)]
pub use self::serve::fuzz;
