//! Group commit across the replicas of a node: the writes that arrive during one sync share the
//! next one. Otherwise each busy map would wait for a sync of every other one. One thread writes
//! for all of them, and the replicas wait as tasks.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use prost::{DecodeError, Message};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::JournalEntry;
use crate::{Error, lock};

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
        entry.encode_length_delimited(&mut payload).expect("a vector grows as needed");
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

type Outcome = Result<(), Error>;

#[derive(Debug, Default)]
pub(in crate::host) struct Queue(Mutex<Round>);

/// The writes for the next sync.
#[derive(Debug, Default)]
struct Round {
    entries: Vec<JournalEntry>,
    callers: Vec<oneshot::Sender<Outcome>>,
    has_writer: bool,
}

/// The duty to empty a queue. If it is dropped before that, as in a panic, the callers fail.
pub(in crate::host) struct Writer(Option<Arc<Queue>>);

impl Queue {
    /// Returns the result of the round with this entry, and a writer if the queue has none.
    pub(in crate::host) fn push(
        self: &Arc<Self>,
        entry: JournalEntry,
    ) -> (oneshot::Receiver<Outcome>, Option<Writer>) {
        let (mut next, (caller, outcome)) = (lock(&self.0), oneshot::channel());
        next.entries.push(entry);
        next.callers.push(caller);
        let had_writer = std::mem::replace(&mut next.has_writer, true);
        (outcome, (!had_writer).then(|| Writer(Some(Arc::clone(self)))))
    }
}

impl Writer {
    /// Calls `write` for each round, until no entry waits.
    pub(in crate::host) fn run(mut self, mut write: impl FnMut(Vec<JournalEntry>) -> Outcome) {
        while let Some(queue) = &self.0 {
            let round = {
                let mut next = lock(&queue.0);
                let has_writer = !next.entries.is_empty();
                std::mem::replace(&mut *next, Round { has_writer, ..Round::default() })
            };
            if round.entries.is_empty() {
                self.0 = None;
                return;
            }
            let outcome = write(round.entries);
            reply(round.callers, outcome);
        }
    }
}

/// A task wakes several callers. From this thread, each would cost a system call, and the runtime
/// would run each one to its end, with a packet for its acknowledgement alone.
fn reply(callers: Vec<oneshot::Sender<Outcome>>, outcome: Outcome) {
    let runtime = Handle::try_current().ok().filter(|_| callers.len() > 1);
    let wake = move || callers.into_iter().for_each(|caller| drop(caller.send(outcome.clone())));
    match runtime {
        Some(runtime) => drop(runtime.spawn(async { wake() })),
        None => wake(),
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(queue) = &self.0 {
            *lock(&queue.0) = Round::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    fn entry(from: u64) -> JournalEntry {
        JournalEntry { group: "it".to_owned(), from, ..JournalEntry::default() }
    }

    #[test]
    fn the_writes_during_one_sync_share_the_next_record_and_its_result() {
        let (queue, full) = (Arc::<Queue>::default(), Err(Error::Io("full".to_owned())));
        let ((mut first, writer), mut others, mut records) = (queue.push(entry(1)), vec![], vec![]);
        writer.unwrap().run(|entries| {
            records.push(encode(&entries));
            if records.len() > 1 {
                return full.clone();
            }
            others.extend([2, 3, 4].map(|it| queue.push(entry(it))));
            Ok(())
        });
        assert_eq!(first.try_recv(), Ok(Ok(())));
        for (mut outcome, writer) in others {
            assert!(writer.is_none() && outcome.try_recv() == Ok(full.clone()));
        }
        let [_, record] = &records[..] else { panic!("several syncs") };
        assert!(JournalEntry::decode(&record[..]).is_err());
        assert_eq!(decode(record.clone().into()).unwrap().iter().map(|it| it.from).sum::<u64>(), 9);
        assert!(queue.push(entry(5)).1.is_some());
    }

    #[tokio::test]
    async fn each_caller_of_a_round_gets_its_result_inside_a_runtime() {
        let queue = Arc::<Queue>::default();
        let ((first, writer), (second, _)) = (queue.push(entry(1)), queue.push(entry(2)));
        tokio::task::spawn_blocking(|| writer.unwrap().run(|_| Ok(())));
        assert_eq!([first.await, second.await], [Ok(Ok(())), Ok(Ok(()))]);
    }

    #[test]
    fn a_writer_that_ends_early_fails_its_callers_and_has_a_successor() {
        let queue = Arc::<Queue>::default();
        let (mut outcome, writer) = queue.push(entry(1));
        drop(writer);
        assert_eq!(outcome.try_recv(), Err(TryRecvError::Closed));
        assert!(queue.push(entry(2)).1.is_some());
    }
}
