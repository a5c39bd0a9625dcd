//! The encodings of commands and snapshots, which are on the disks.

use rmp_serde::{from_slice, to_vec_named};

use super::*;
use crate::{Machine, Versioned};

/// A map without batches.
#[derive(Serialize, Deserialize)]
struct OldEntries {
    entries: BTreeMap<u8, Versioned<()>>,
    revision: u64,
}

#[derive(Serialize, Deserialize)]
enum OldCommand {
    Put(u8, (), Option<u64>),
    Remove(u8, Option<u64>),
}

/// A command that has passed through its encoding.
fn received(command: &impl Serialize) -> Command<u8, ()> {
    from_slice(&to_vec_named(command).unwrap()).unwrap()
}

fn with_token(token: u64) -> Command<u8, ()> {
    let tokens = vec![("job".to_owned(), token)];
    Command::Batch(Transaction { tokens, revisions: vec![], removals: vec![], puts: vec![] })
}

#[test]
fn a_map_without_guards_keeps_its_plain_encoding() {
    let mut map = Entries::default();
    assert_eq!(map.apply(received(&OldCommand::Put(1, (), None))), Ok(1));
    let batch = Batch::new().remove(1_u8).put(2, ()).put(3, ()).into_command().unwrap();
    assert_eq!(map.apply(received(&batch)), Ok(2));
    assert_eq!(map.apply(received(&OldCommand::Remove(3, Some(2)))), Ok(3));
    let entries = [(2, Versioned { value: (), revision: 2 })].into();
    let old = to_vec_named(&OldEntries { entries, revision: 3 }).unwrap();
    assert_eq!(to_vec_named(&map).unwrap(), old);
    assert_eq!(from_slice::<Entries<u8, ()>>(&old).unwrap().hash(), map.hash());
}

#[test]
fn a_snapshot_keeps_the_tokens() {
    let mut map = Entries::default();
    let hashes = [5, 7].map(|token| {
        assert_eq!(map.apply(with_token(token)), Ok(0));
        map.hash()
    });
    let snapshot = to_vec_named(&map).unwrap();
    let mut copy: Entries<u8, ()> = from_slice(&snapshot).unwrap();
    assert!(copy.hash() == hashes[1] && hashes[0] != hashes[1]);
    assert_eq!([6, 7].map(|token| copy.apply(with_token(token))), [Err(Refusal::Lost), Ok(0)]);
}
