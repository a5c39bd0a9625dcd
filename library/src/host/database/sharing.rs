//! Group commit across the replicas of a node: the writes that arrive during one sync share the
//! next one. Otherwise each busy map would wait for a sync of every other one.

use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use prost::{DecodeError, Message};

use super::JournalEntry;
use crate::lock;

/// The first byte of a record with several entries. No message begins with it, so release 0.5
/// refuses the journal, and cannot overlook them.
const SHARED: u8 = 0;

/// The payload of one record of the journal.
pub(super) fn encode(entries: &[JournalEntry]) -> Vec<u8> {
    if let [entry] = entries {
        return entry.encode_to_vec();
    }
    let mut payload = vec![SHARED];
    for entry in entries {
        payload.extend(entry.encode_length_delimited_to_vec());
    }
    payload
}

pub(super) fn decode(payload: Bytes) -> Result<Vec<JournalEntry>, DecodeError> {
    if payload.first() != Some(&SHARED) {
        return Ok(vec![JournalEntry::decode(payload)?]);
    }
    let (mut rest, mut entries) = (payload.slice(1..), Vec::new());
    while !rest.is_empty() {
        entries.push(JournalEntry::decode_length_delimited(&mut rest)?);
    }
    Ok(entries)
}

type Outcome = Result<(), String>;

/// One of the waiting threads writes for all of them.
#[derive(Debug, Default)]
pub(super) struct Queue {
    next: Mutex<Round>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct Round {
    entries: Vec<JournalEntry>,
    outcome: Arc<OnceLock<Outcome>>,
    /// Whether the previous round is being written.
    must_wait: bool,
}

/// Ends a round, also after a panic.
struct Turn<'a>(&'a Queue, Arc<OnceLock<Outcome>>);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.1.get_or_init(|| Err("another write has panicked".to_owned()));
        lock(&self.0.next).must_wait = false;
        self.0.ended.notify_all();
    }
}

impl Queue {
    /// Returns the result of the call of `write` that has included this entry. Blocks.
    pub(super) fn submit(
        &self,
        entry: JournalEntry,
        write: impl FnOnce(Vec<JournalEntry>) -> Outcome,
    ) -> Outcome {
        let mut next = lock(&self.next);
        next.entries.push(entry);
        let outcome = Arc::clone(&next.outcome);
        let waits = |next: &mut Round| next.must_wait && outcome.get().is_none();
        let mut next = self.ended.wait_while(next, waits).unwrap_or_else(PoisonError::into_inner);
        if let Some(result) = outcome.get() {
            return result.clone();
        }
        let own = std::mem::replace(&mut *next, Round { must_wait: true, ..Round::default() });
        drop(next);
        let _turn = Turn(self, own.outcome);
        outcome.get_or_init(|| write(own.entries)).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::thread::{scope, yield_now};

    use super::*;

    fn entry(from: u64) -> JournalEntry {
        JournalEntry { group: "it".to_owned(), from, ..JournalEntry::default() }
    }

    #[test]
    fn the_writes_during_one_sync_share_the_next_record_and_its_result() {
        let (queue, (sender, records)) = (Queue::default(), channel());
        let write = |entries: Vec<JournalEntry>| {
            sender.send(encode(&entries)).unwrap();
            Err("full".to_owned())
        };
        scope(|threads| {
            let (queue, mut others) = (&queue, Vec::new());
            let first = queue.submit(entry(1), |_| {
                others.extend(
                    [2, 3, 4].map(|it| threads.spawn(move || queue.submit(entry(it), write))),
                );
                while lock(&queue.next).entries.len() < 3 {
                    yield_now();
                }
                Ok(())
            });
            assert_eq!(first, Ok(()));
            assert!(others.into_iter().all(|it| it.join().unwrap() == Err("full".to_owned())));
        });
        let [record] = &records.try_iter().collect::<Vec<_>>()[..] else { panic!("several syncs") };
        assert!(JournalEntry::decode(&record[..]).is_err());
        assert_eq!(decode(record.clone().into()).unwrap().iter().map(|it| it.from).sum::<u64>(), 9);
    }
}
