//! The parts that all tests share: prerequisites, seeds, an event queue and a network.

mod need;
mod network;
mod queue;
mod seeds;

pub use self::need::{need, need_ok};
pub use self::network::{LATENCY, Network};
pub use self::queue::EventQueue;
pub use self::seeds::{chosen_seeds, seeds};
