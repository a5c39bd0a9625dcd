//! Rules of the state machine that other crates can observe.

#![cfg(test)]

mod checks;
mod claims;
mod clones;
mod cluster;
mod copies;
mod fencing;
mod placement;
mod promotion;
mod recovery;
mod replica;
mod requests;
