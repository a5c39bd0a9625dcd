use super::*;

#[test]
fn every_workload_has_exactly_one_stored_value() {
    for work in WORKLOADS {
        assert!(known(STORED_VALUES, work.name).is_some_and(|count| count > 0), "{}", work.name);
        assert_eq!(Work::named(work.name), Some(work));
    }
    for (name, ..) in linked::WORKLOADS {
        assert!(known(STORED_VALUES, name).is_some(), "{name}");
    }
    assert_eq!(STORED_VALUES.lines().count(), WORKLOADS.len() + linked::WORKLOADS.len());
}

#[test]
fn a_stored_value_is_found_by_its_full_name() {
    let text = "a-3x64 12\na-3x640 34\n";
    assert_eq!(known(text, "a-3x640"), Some(34));
    assert_eq!(known(text, "a-3x64"), Some(12));
    assert_eq!(known(text, "a-3x6"), None);
}

#[test]
fn the_output_of_callgrind_is_parsed() {
    let output =
        "==7== Events    : Ir\n==7== Collected : 123456\n==7==\n==7== I   refs:      123,456\n";
    assert_eq!(collected(output), Some(123_456));
    assert_eq!(collected("valgrind: failed"), None);
}

#[test]
fn more_than_two_percent_is_a_regression() {
    let (baselines, mut journal) =
        ([("known", 2000), ("direct", 1000)], Journal::new(None).unwrap());
    let mut regressions = |count| compare("a", count, baselines, &mut journal).unwrap();
    assert_eq!(regressions(1020), [""; 0]);
    assert_eq!(regressions(1021), ["a: 1021 is more than 2 % above the direct count of 1000"]);
    assert_eq!(regressions(2041).len(), 2);
}
