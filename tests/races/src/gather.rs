//! Collects the results of load generators, one per host. Each of them prints a JSON object per
//! second and a total.
//!
//! A generator without output for too long ends the measurement with an error. One line per second
//! is too little to influence the result.

use std::io::{BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use testbed::process::Process;

use super::meter::{self, Usage, hundredths};
use lab::record::{Measurement, median};

/// Time for the formation of the cluster and the end of the counting, in addition to the run.
const TIMEOUT: Duration = Duration::from_secs(130);

/// Maximum length of a line in bytes.
const MAX_LINE: u64 = 4 << 10;

/// A load generator, and the processes whose CPU time counts for its host.
#[derive(Debug)]
pub struct Generator {
    /// Its output is a pipe.
    pub process: Process,
    /// Process ids of the generator and its daemon.
    pub pids: Vec<u32>,
}

/// Result of a run: the lowest throughput and the highest cost of all hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Outcome {
    /// Throughput at each host, in hundredths of MB/s.
    pub megabytes: u64,
    /// Messages per second, delivered at each host.
    pub messages: u64,
    /// Used CPUs of all hosts together, in hundredths.
    pub cpus: u64,
    /// CPU time of all hosts per delivered MB, in hundredths of milliseconds.
    pub cost: u64,
    /// Highest resident memory of a host in bytes.
    pub resident: u64,
    /// Latencies in nanoseconds, at the slowest host.
    pub delays: Delays,
    /// Messages that a host missed, although it received later ones of the same sender. Only the C
    /// client counts them.
    pub missing: u64,
}

/// Names of the latencies in the output of the generators, and of the longest time without a
/// message.
pub const DELAYS: [&str; 7] =
    ["own_p50", "own_p99", "own_p999", "peer_p50", "peer_p99", "peer_p999", "silence"];

/// Values of [`DELAYS`] in nanoseconds; zero if not measured.
pub type Delays = [u64; DELAYS.len()];

impl Outcome {
    /// Adds the values to a record.
    pub fn describe(&self, record: &mut Measurement) {
        record
            .hundredths("megabytes_per_second", self.megabytes)
            .count("messages_per_second", self.messages)
            .hundredths("cpus", self.cpus)
            .hundredths("cpu_ms_per_megabyte", self.cost)
            .hundredths("resident_mib", (self.resident * 100) >> 20);
        for (name, nanos) in DELAYS.into_iter().zip(self.delays) {
            if nanos > 0 {
                record.count(name, nanos);
            }
        }
    }

    /// The median of each value.
    #[must_use]
    pub fn median(of: &[Self]) -> Self {
        let middle = |figure: fn(&Self) -> u64| median(of.iter().map(figure));
        Self {
            megabytes: middle(|one| one.megabytes),
            messages: middle(|one| one.messages),
            cpus: middle(|one| one.cpus),
            cost: middle(|one| one.cost),
            resident: middle(|one| one.resident),
            delays: std::array::from_fn(|place| median(of.iter().map(|one| one.delays[place]))),
            missing: middle(|one| one.missing),
        }
    }
}

/// State of one host.
#[derive(Clone, Copy, Debug, Default)]
struct Host {
    first: Option<(Instant, Usage)>,
    last: Option<(Instant, Usage)>,
    megabytes: u64,
    messages: u64,
    delays: Delays,
    missing: u64,
}

/// Host and line; `None` at the end of the output.
type PrintedLine = (usize, Option<String>);

/// Waits until all generators, which send for `length`, have printed their totals. Calls `also`
/// with the index of the host after each line.
///
/// # Errors
/// A generator ends early or prints nothing for too long.
pub fn gather(
    generators: &mut [Generator],
    length: Duration,
    mut also: impl FnMut(usize),
) -> Result<Outcome, String> {
    let deadline = Instant::now() + length + TIMEOUT;
    let lines = listen(generators);
    let mut hosts = vec![Host::default(); generators.len()];
    while hosts.iter().any(|host| host.last.is_none()) {
        let left = deadline.saturating_duration_since(Instant::now());
        let silent = || hosts.iter().position(|host| host.last.is_none()).unwrap_or(0) + 1;
        match lines.recv_timeout(left) {
            Ok((host, Some(line))) => {
                let usage = meter::usage(&generators[host].pids);
                hosts[host].take(&line, usage)?;
                also(host);
            }
            Ok((host, None)) if hosts[host].last.is_none() => {
                return Err(format!("the generator of host {} ended early", host + 1));
            }
            Ok((_, None)) => {}
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                return Err(format!("timeout: no total from the generator of host {}", silent()));
            }
        }
    }
    Ok(sum(&hosts))
}

impl Host {
    fn take(&mut self, line: &str, usage: Usage) -> Result<(), String> {
        let missing = || format!("a load generator printed {line:?}");
        let span = field(line, "span").ok_or_else(missing)?;
        if span == "total" {
            let megabytes = field(line, "megabytes_per_second").and_then(hundredths);
            let messages = field(line, "messages_per_second").and_then(|text| text.parse().ok());
            self.megabytes = megabytes.ok_or_else(missing)?;
            self.messages = messages.ok_or_else(missing)?;
            self.delays = DELAYS
                .map(|name| field(line, name).and_then(|text| text.parse().ok()).unwrap_or(0));
            let missing = field(line, "missing").and_then(|text| text.parse().ok());
            self.missing = missing.unwrap_or(0);
            self.last = Some((Instant::now(), usage));
        } else if self.first.is_none() {
            self.first = Some((Instant::now(), usage));
        }
        Ok(())
    }

    /// Used CPUs between the first line and the total, in hundredths.
    fn cpus(&self) -> u64 {
        let (Some((began, before)), Some((ended, after))) = (self.first, self.last) else {
            return 0;
        };
        let millis = u64::try_from(ended.duration_since(began).as_millis()).unwrap_or(u64::MAX);
        after.cpu.saturating_sub(before.cpu) * 1000 / millis.max(1)
    }
}

fn sum(hosts: &[Host]) -> Outcome {
    let least = |figure: fn(&Host) -> u64| hosts.iter().map(figure).min().unwrap_or(0);
    let megabytes = least(|host| host.megabytes);
    let cpus = hosts.iter().map(Host::cpus).sum::<u64>();
    let resident = hosts.iter().filter_map(|host| host.last).map(|(_, usage)| usage.resident);
    Outcome {
        megabytes,
        messages: least(|host| host.messages),
        cpus,
        // CPUs divided by MB/s is CPU seconds per MB.
        cost: cpus * 100_000 / megabytes.max(1),
        resident: resident.max().unwrap_or(0),
        delays: std::array::from_fn(|place| {
            hosts.iter().map(|host| host.delays[place]).max().unwrap_or(0)
        }),
        missing: hosts.iter().map(|host| host.missing).max().unwrap_or(0),
    }
}

fn listen(generators: &mut [Generator]) -> Receiver<PrintedLine> {
    let (sender, lines) = channel();
    for (host, generator) in generators.iter_mut().enumerate() {
        if let Some(pipe) = generator.process.take_stdout() {
            let sender: Sender<PrintedLine> = sender.clone();
            // The thread ends when the generator closes its output.
            thread::spawn(move || {
                let mut pipe = BufReader::new(pipe);
                loop {
                    let mut line = String::new();
                    let read = pipe.by_ref().take(MAX_LINE).read_line(&mut line);
                    let more = matches!(read, Ok(1..));
                    let output = more.then_some(line);
                    if sender.send((host, output)).is_err() || !more {
                        return;
                    }
                }
            });
        }
    }
    lines
}

/// Value of a field in a flat JSON object, without quotes.
pub(super) fn field<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let (_, after) = json.split_once(&format!("\"{name}\":"))?;
    let end = after.find([',', '}'])?;
    Some(after.get(..end)?.trim_matches('"'))
}

#[cfg(test)]
mod tests;
