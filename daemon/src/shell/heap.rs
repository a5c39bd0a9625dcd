//! Keeps the memory of a burst of messages for the next one.
//!
//! By default, `malloc` of the GNU C library returns free memory to the kernel as soon as there are
//! 128 KiB of it. A busy ring then pays for a system call and for new page faults in most
//! rotations.

/// Size in bytes of the block that raises the threshold. Twice as much free memory is kept.
const BLOCK: usize = 4 << 20;

/// Raises the trim threshold of `malloc`: it follows the largest block that has been freed, see
/// `M_MMAP_THRESHOLD` in mallopt(3). The block is never touched, and so uses no memory.
pub(super) fn keep_free_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(BLOCK)));
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    use nix::sys::resource::{UsageWho, getrusage};

    use super::*;

    #[test]
    fn a_second_burst_causes_few_page_faults() {
        let faults = || getrusage(UsageWho::RUSAGE_THREAD).expect("usage").minor_page_faults();
        let burst = || drop(std::hint::black_box(vec![vec![1_u8; 64 << 10]; 32]));
        keep_free_memory();
        burst();
        let before = faults();
        burst();
        let faults = faults() - before;
        assert!(faults < 100, "{faults} page faults for 512 pages");
    }
}
