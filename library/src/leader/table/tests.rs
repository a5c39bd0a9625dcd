//! The rule for when a lease may be taken, and the records of groups.

use super::*;

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn free_at(table: &Table, name: &str) -> Option<u64> {
    table.observe(name, seconds(10)).map(|(_, at)| at.as_secs())
}

#[test]
fn a_lease_is_free_110_percent_of_its_duration_after_a_loss_or_its_last_change() {
    let (mut table, name) = (Table::default(), || "job".to_owned());
    table.stamp(seconds(0));
    assert_eq!(free_at(&table, "job"), None);
    table.after_loss(Ballot { number: 50, nonce: 1 });
    table.stamp(seconds(100));
    assert_eq!(free_at(&table, "job"), Some(111));
    let seen = table.version("job");
    let acquire =
        |seen| Command::Acquire { name: name(), node: 1, duration: seconds(10), seen, claim: 0 };
    assert_eq!(table.apply(acquire(seen)), Some(51));
    assert_eq!([free_at(&table, "job"), free_at(&table, "other")], [None, Some(0)]);
    let granted = table.version("job");
    for token in [50, 51] {
        assert_eq!(table.apply(Command::Renew { name: name(), token }).is_some(), token == 51);
    }
    table.stamp(seconds(200));
    assert_eq!((free_at(&table, "job"), table.apply(acquire(granted))), (Some(211), None));
    for (token, at) in [(50, 211), (51, 0)] {
        table.apply(Command::Release { name: name(), token });
        assert_eq!(free_at(&table, "job"), Some(at));
    }
    assert!(!table.has_loss_since(seen));
}

#[test]
fn no_name_of_an_application_is_taken_for_the_record_of_a_group() {
    let mut table = Table::default();
    let (name, seen) = ("/".repeat(super::super::MAX_NAME), table.version(""));
    table.apply(Command::Acquire { name, node: 1, duration: seconds(1), seen, claim: 0 });
    table.apply(table.add_record("map/words", 1));
    assert_eq!(table.records(), ["map/words".to_owned()].into());
    assert_eq!(table.leases.keys().map(String::len).max(), Some(256), "the width is stored");
}

#[test]
fn only_groups_have_the_width_that_the_last_release_reads() {
    let mut table = Table::default();
    let records = ["map/words", "copy 1 7 map words", "retired map words"];
    for record in records {
        table.apply(table.add_record(record, 1));
    }
    assert_eq!(table.records(), records.map(str::to_owned).into());
    let groups = table.leases.keys().filter(|name| name.len() == 256);
    assert_eq!(Vec::from_iter(groups.map(|name| name.trim_start_matches('/'))), ["map/words"]);
}
