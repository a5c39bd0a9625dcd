//! Which value counts, and that release 0.4 keeps it.

use std::collections::BTreeMap;

use rmp_serde::{from_slice, to_vec_named};
use serde::{Deserialize, Serialize};

use super::super::Version;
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
    assert!(table.recorded_groups().is_empty());
}

/// The types of release 0.4, as far as the test needs them.
#[derive(Serialize, Deserialize)]
struct OldTable {
    leases: BTreeMap<String, Lease>,
    last_token: u64,
    loss: u64,
    waited: Duration,
}

#[derive(Serialize, Deserialize)]
enum OldCommand {
    Acquire { name: String, node: u32, duration: Duration, seen: Version },
}

#[test]
fn a_value_passes_through_the_commands_and_snapshots_of_release_0_4() {
    let mut table = Table::default();
    let token = acquire(&mut table, "job");
    let command = to_vec_named(&table.announce("job", 1, token, "here")).unwrap();
    let old: OldCommand = from_slice(&command).unwrap();
    table.apply(from_slice(&to_vec_named(&old).unwrap()).unwrap());
    let old: OldTable = from_slice(&to_vec_named(&table).unwrap()).unwrap();
    let copy: Table = from_slice(&to_vec_named(&old).unwrap()).unwrap();
    assert_eq!(copy.leader("job").unwrap().value.as_deref(), Some("here"));
}
