//! Programs that report membership and quorum, one on each host. Reports have time stamps, so those
//! from before the measured event are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use testbed::process::Process;

use crate::engine::RaceCluster;
use crate::gather::field;

/// The last report of a host.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Word {
    at: u64,
    quorate: bool,
    members: u64,
    rings: BTreeSet<u64>,
}

/// A line of one host that matters to its writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Report {
    pub(super) host: usize,
    /// Monotonic clock, nanoseconds.
    pub(super) at: u64,
    pub(super) event: Event,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Event {
    /// A message of the host was delivered to it.
    Wrote,
    /// Whether the host is quorate from now on.
    Quorate(bool),
}

#[derive(Debug)]
pub(super) struct Watchers {
    processes: BTreeMap<usize, Process>,
    sender: Sender<(usize, String)>,
    lines: Receiver<(usize, String)>,
    words: Vec<Word>,
    reports: Vec<Report>,
}

impl Watchers {
    /// Starts a program on every host.
    pub(super) fn start(team: &RaceCluster<'_>) -> Result<Self, String> {
        Self::read((0..team.len()).map(|host| team.watcher(host)))
    }

    /// Starts a program on every host that also writes.
    pub(super) fn writing(team: &RaceCluster<'_>) -> Result<Self, String> {
        Self::read((0..team.len()).map(|host| team.writer(host)))
    }

    fn read(programs: impl Iterator<Item = Result<Process, String>>) -> Result<Self, String> {
        let (sender, lines) = channel();
        let (processes, words, reports) = (BTreeMap::new(), Vec::new(), Vec::new());
        let mut watchers = Self { processes, sender, lines, words, reports };
        for (host, process) in programs.enumerate() {
            watchers.words.push(Word::default());
            watchers.follow(host, process?)?;
        }
        Ok(watchers)
    }

    /// Reads the reports of this program for a host.
    pub(super) fn follow(&mut self, host: usize, mut process: Process) -> Result<(), String> {
        let pipe = BufReader::new(process.take_stdout().ok_or("the program has no output")?);
        let sender = self.sender.clone();
        // The thread ends when the program closes its output.
        thread::spawn(move || {
            for line in pipe.lines().map_while(Result::ok) {
                if sender.send((host, line)).is_err() {
                    return;
                }
            }
        });
        self.processes.insert(host, process);
        Ok(())
    }

    /// Ends the program of a host. The host counts as not quorate from the time `at` on.
    pub(super) fn stop(&mut self, host: usize, at: u64) {
        self.processes.remove(&host);
        self.reports.push(Report { host, at, event: Event::Quorate(false) });
    }

    /// Reads reports for this time.
    pub(super) fn pass(&mut self, length: Duration) {
        let end = Instant::now() + length;
        while let Some(left) = end.checked_duration_since(Instant::now())
            && let Ok((host, line)) = self.lines.recv_timeout(left)
        {
            self.take(host, &line);
        }
    }

    /// All reports in the order of their time.
    pub(super) fn reports(&mut self) -> &[Report] {
        self.reports.sort_by_key(|report| report.at);
        &self.reports
    }

    /// Waits until all hosts except `without` have reported this number of members and quorum after
    /// the time `since` (monotonic clock). Returns the time of the last report.
    pub(super) fn wait(
        &mut self,
        members: usize,
        without: Option<usize>,
        since: u64,
        timeout: Duration,
    ) -> Result<u64, String> {
        let began = Instant::now();
        let members = u64::try_from(members).unwrap_or(u64::MAX);
        loop {
            let others = || {
                let all = self.words.iter().enumerate();
                all.filter(|(host, _)| Some(*host) != without).map(|(_, word)| word)
            };
            let told = |word: &Word| word.at > since && word.quorate && word.members == members;
            if others().all(told) {
                return Ok(others().map(|word| word.at).max().unwrap_or(0));
            }
            match self.lines.recv_timeout(timeout.saturating_sub(began.elapsed())) {
                Ok((host, line)) => self.take(host, &line),
                Err(_) => {
                    let late = others().filter(|word| !told(word)).count();
                    return Err(format!("{late} hosts do not agree after {:?}", began.elapsed()));
                }
            }
        }
    }

    /// Maximum number of rings that one host has reported since the last call.
    pub(super) fn rings(&mut self) -> usize {
        while let Ok((host, line)) = self.lines.try_recv() {
            self.take(host, &line);
        }
        self.words.iter_mut().map(|word| std::mem::take(&mut word.rings).len()).max().unwrap_or(0)
    }

    fn take(&mut self, host: usize, line: &str) {
        let number = |name| field(line, name).and_then(|text| text.parse::<u64>().ok());
        let Some(word) = self.words.get_mut(host) else { return };
        let at = number("at").unwrap_or(0);
        let quorate = number("quorate").map(|quorate| quorate == 1);
        self.reports.push(Report { host, at, event: quorate.map_or(Event::Wrote, Event::Quorate) });
        let Some(quorate) = quorate else { return };
        (word.at, word.quorate) = (at, quorate);
        word.members = number("members").unwrap_or(0);
        word.rings.extend(number("ring").filter(|&ring| ring > 0));
    }
}
