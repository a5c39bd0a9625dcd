use super::*;

#[test]
fn every_ring_in_memory_delivers() {
    for sealed in [false, true] {
        for size in [64, 10_000] {
            // A busy machine may deliver nothing in the shorter runs.
            let mut lengths = (0..10).map(|doubled| Duration::from_millis(20 << doubled));
            let delivers = lengths.any(|length| run(3, size, sealed, length).messages > 0);
            assert!(delivers, "{size} bytes, sealed: {sealed}");
        }
    }
}
