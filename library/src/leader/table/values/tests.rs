//! Which value counts.

use super::*;
use crate::Machine;

fn acquire(table: &mut Table, name: &str) -> u64 {
    let (seen, name, duration) = (table.version(name), name.to_owned(), Duration::from_secs(1));
    table.apply(Command::Acquire { name, node: 1, duration, seen, claim: 0 }).unwrap()
}

fn announce(table: &mut Table, name: &str, token: u64, value: &str) -> Option<String> {
    table.apply(table.announce(name, 1, token, value)).unwrap();
    table.leader(name).unwrap().value
}

#[test]
fn only_the_last_value_of_the_holder_counts() {
    let mut table = Table::default();
    let (first, longer) = (acquire(&mut table, "job"), acquire(&mut table, "job0"));
    announce(&mut table, "job0", longer, "other");
    for value in ["b", "", "a", "b"] {
        assert_eq!(announce(&mut table, "job", first, value).as_deref(), Some(value));
    }
    let second = acquire(&mut table, "job");
    assert_eq!(announce(&mut table, "job", first, "late"), None);
    announce(&mut table, "job", second, "new");
    for command in table.obsolete_values("job") {
        table.apply(command).unwrap();
    }
    let values = ["job", "job0"].map(|name| table.leader(name).unwrap().value.unwrap());
    assert_eq!((values, table.leases.len()), (["new".to_owned(), "other".to_owned()], 4));
    assert!(table.records().is_empty());
}
