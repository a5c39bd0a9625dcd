use super::*;

/// Fails with an error, with a formatted panic and with a literal one.
fn simulate(seed: u64) -> Result<(), &'static str> {
    assert!(seed != 5, "node {seed} has two owners");
    assert!(seed != 8, "stalled");
    if seed == 2 { Err("lost") } else { Ok(()) }
}

#[test]
fn errors_and_panics_are_reported_with_their_seeds() {
    let report = "seed 2: lost\n\nseed 5: node 5 has two owners\n\nseed 8: stalled\n\n\
                  failed seeds: [2, 5, 8]; repeat this test with SEEDS=2";
    assert_eq!(failure_of(|| check_seeds(0..9, simulate)).unwrap(), report);
    assert_eq!(failure_of(|| check_seeds_in_parallel(0..9, simulate)).unwrap(), report);
}

#[test]
fn each_seed_runs_once() {
    let seen = Mutex::new(Vec::new());
    check_seeds(0..50, |seed| seen.lock().unwrap().push(seed));
    check_seeds_in_parallel(50..500, |seed| seen.lock().unwrap().push(seed));
    let mut seen = seen.into_inner().unwrap();
    seen.sort_unstable();
    assert_eq!(seen, Vec::from_iter(0..500));
}

#[test]
fn a_campaign_ends_after_its_first_failures() {
    let failed = failed_seeds(0..1000, 4, 3, Some);
    assert!((3..3 + 4).contains(&failed.len()), "{failed:?}");
    assert!(failed.into_keys().take(3).eq(0..3));
    let report = failure_of(|| check_seeds(0..1000, Err)).unwrap();
    assert!(report.contains("failed seeds: [0, 1, 2];"), "{report}");
}

#[test]
fn limits_of_zero_hide_no_failure() {
    assert_eq!(failed_seeds(7..9, 0, 0, Some), BTreeMap::from([(7, 7)]));
}

#[test]
fn a_campaign_without_seeds_fails() {
    let report = "no seed is selected";
    assert_eq!(failure_of(|| check_seeds(0..0, simulate)).unwrap(), report);
    assert_eq!(failure_of(|| check_seeds_in_parallel(0..0, simulate)).unwrap(), report);
    assert_eq!(failure_of(|| drop(failed_seeds(0..0, 1, 1, Some))).unwrap(), report);
}
