//! The parts that all tests share: their prerequisites, and the seeds of campaigns.

mod need;
mod seeds;

pub use self::need::{need, need_ok};
pub use self::seeds::{chosen_seeds, seeds};
