//! Traffic of the load generators: `clusterd load`, and the C client `peers/race.c` for the
//! Corosync interface. Both get the same parameters.

use std::time::Duration;

use super::engine::{RaceCluster, farewell};
use super::gather::{Generator, Outcome, gather};

/// Parameters of one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Load {
    /// Message size in bytes.
    pub size: usize,
    /// Messages per second of each sender; zero for as many as possible.
    pub rate: u64,
    /// Number of sending hosts, from the first one on.
    pub senders: usize,
    pub length: Duration,
    pub manner: SendMode,
}

/// Priority, flow control and guarantee of the senders.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SendMode {
    /// Normal priority of user programs, instead of a real-time priority below that of the daemons.
    pub ordinary: bool,
    /// Maximum number of undelivered messages of the C client; zero to send until a message is
    /// refused.
    pub in_flight: usize,
    /// The C client requests safe delivery.
    pub safe: bool,
}

impl Load {
    /// Arguments of `clusterd load`.
    #[must_use]
    pub fn own_words(&self) -> Vec<String> {
        let Self { size, rate, senders, length, manner: _ } = self;
        let (load, seconds) = (format!("{size},{senders}"), length.as_secs());
        let words = ["load", &load, "--seconds", &seconds.to_string(), "--rate", &rate.to_string()];
        words.into_iter().chain(["--one-clock"]).map(str::to_owned).collect()
    }

    /// Arguments of the C client on a host, for the run with this number.
    #[must_use]
    pub fn words(&self, host: usize, hosts: usize, run: usize) -> Vec<String> {
        let sends = u8::from(host < self.senders);
        let (size, rate) = (self.size, self.rate);
        let words = [
            "load".to_owned(),
            size.to_string(),
            self.length.as_secs().to_string(),
            hosts.to_string(),
            rate.to_string(),
            sends.to_string(),
            self.manner.in_flight.to_string(),
            u8::from(self.manner.safe).to_string(),
            // The programs of the previous run may still be members of their group.
            format!("load-{run}"),
        ];
        words.into()
    }

    /// Runs the traffic on started daemons. Calls `also` with the index of the host after each
    /// output line.
    ///
    /// # Errors
    /// A program does not start, ends early or prints nothing for too long.
    pub fn run(&self, team: &RaceCluster<'_>, also: impl FnMut(usize)) -> Result<Outcome, String> {
        let mut generators = Vec::new();
        for host in 0..team.len() {
            let process = team.sender(host, self)?;
            let pids = [Some(process.pid()), team.pid(host)].into_iter().flatten().collect();
            generators.push(Generator { process, pids });
        }
        let outcome = gather(&mut generators, self.length, also);
        // The generators wait for their remaining messages before they end.
        farewell(generators.into_iter().map(|generator| generator.process).collect());
        outcome.map_err(|why| team.explain(&why))
    }
}
