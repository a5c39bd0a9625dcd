//! Detects standbys that confirm no WAL.

use std::collections::BTreeMap;
use std::time::Duration;

use postgresql::key::{CopyId, Setting};
use postgresql::timeline::Lsn;

use crate::observer::Writes;
use crate::observer::sample::Sample;

/// A standby is lost if it has confirmed nothing for this long.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Stalls {
    last: Option<Sample>,
    /// By `application_name`: the time, and the number of the last local commit that had begun.
    stalls: BTreeMap<String, (Duration, u64)>,
}

impl Stalls {
    /// `sample` is `None` unless the server is a primary that answers.
    pub(super) fn update(
        &mut self,
        now: Duration,
        sample: Option<&Sample>,
        awaited: impl Iterator<Item = Setting>,
        writes: Writes,
    ) {
        let last = std::mem::replace(&mut self.last, sample.cloned());
        let Some((sample, last)) = sample.zip(last) else { return self.stalls.clear() };
        let flushed = |it: &Sample, name: &str| -> Option<Lsn> { it.senders.get(name)?.flushed };
        let is_stalled = |name: &String| {
            let new = flushed(sample, name);
            new < Some(last.lsn) && new <= flushed(&last, name)
        };
        let names = sample.senders.keys().cloned().chain(awaited.map(|it| it.to_string()));
        let stall = |name: String| {
            let stall = self.stalls.get(&name).copied().unwrap_or((now, writes.begun));
            (name, stall)
        };
        self.stalls = names.filter(is_stalled).map(stall).collect();
    }

    pub(super) fn is_slow(&self, now: Duration, id: CopyId) -> bool {
        self.stalls.get(&id.to_string()).is_some_and(|(since, _)| now >= *since + TIMEOUT / 4)
    }

    /// It needs a later local commit, or a primary with a hung disk would drop the healthy copy.
    pub(super) fn is_lost(&self, now: Duration, id: CopyId, writes: Writes) -> bool {
        let stall = self.stalls.get(&id.to_string());
        stall.is_some_and(|(since, begun)| now >= *since + TIMEOUT && writes.succeeded > *begun)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use postgresql::key::{CopyId, Setting};

    use super::Stalls;
    use crate::observer::Writes;
    use crate::observer::sample::{Sample, Sender};

    #[test]
    fn a_standby_is_lost_only_if_the_disk_of_the_primary_works() {
        let (id, mut stalls) = (CopyId(1), Stalls::default());
        let hung = Writes { begun: 5, ended: 4, succeeded: 4 };
        let mut lost_at = |second: u64, flushed: Option<u64>, writes| {
            let senders =
                flushed.map(|_| (id.to_string(), Sender { flushed, ..Sender::default() }));
            let sample =
                Sample { lsn: 100, senders: senders.into_iter().collect(), ..Sample::default() };
            let now = Duration::from_secs(second);
            stalls.update(now, Some(&sample), [Setting::Copy(id)].into_iter(), hung);
            stalls.is_lost(now, id, writes)
        };
        let works = Writes { begun: 6, ended: 6, succeeded: 6 };
        // It catches up slowly, and then has all WAL.
        assert!((0..20).all(|it| !lost_at(it, Some(100.min(10 * it)), works)));
        assert!(!lost_at(20, None, works) && !lost_at(21, None, works));
        assert!(!lost_at(22, None, hung));
        assert!(lost_at(22, None, works));
    }
}
