use super::*;

#[test]
fn sums_do_not_wrap() {
    let max = Votes::new(u32::MAX);
    assert_eq!(Votes::sum([max, max, Votes::ONE]), 2 * u64::from(u32::MAX) + 1);
    assert_eq!(Votes::sum([]), 0);
}

#[test]
fn sums_saturate_for_display() {
    assert_eq!(Votes::saturated(7), Votes::new(7));
    assert_eq!(Votes::saturated(u64::from(u32::MAX) + 1), Votes::new(u32::MAX));
}
