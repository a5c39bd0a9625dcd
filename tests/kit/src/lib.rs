//! The parts that all tests share: prerequisites, the seed runner, the search for planted bugs, an
//! event queue and a network.

mod need;
mod network;
mod parallel;
mod planted;
mod queue;
mod runner;
mod seeds;

pub use self::need::{need, need_ok};
pub use self::network::{LATENCY, Network};
pub use self::parallel::{for_each_in_parallel, in_parallel};
pub use self::planted::{check_bugs, find_bug};
pub use self::queue::EventQueue;
pub use self::runner::{
    SeedResult, check_seeds, check_seeds_in_parallel, failed_seeds, failure_of, panic_message,
};
pub use self::seeds::{chosen_seeds, seeds};
