//! The parts of the demonstration with two hosts: the witness, and a host that returns outdated.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Instant;

use client::tasks::Daemon;
use testbed::home::ready;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::{Demo, Failure, POLL_INTERVAL, STEP_TIMEOUT, print_line};
use crate::host::{Host, Paths, power_off};

pub(super) const INTRODUCTION: &str = "\
Two simulated hosts on this machine, each with clusterd, fenced and rgmanager, a power switch,
and a witness. The cluster keeps a web page running on one of them:";

const CONCLUSION: &str = "\
\nThe witness remembers which host went on alone. The other one may have old data, so it gets
no quorum until it has met that host again, or an operator accepts the loss.";

const PROGRAM: &str = "cluster-witness";

pub(super) struct Witness {
    pub(super) host: Host,
    address: SocketAddr,
}

impl Witness {
    pub(super) fn new(config: &Path, paths: &Paths) -> io::Result<Self> {
        let address = TcpListener::bind((Ipv4Addr::new(127, 0, 0, 3), 0))?.local_addr()?;
        Ok(Self { host: Host::new("witness", config, paths)?, address })
    }

    /// The elements of `cluster.conf`: the witness, and the secret key that it needs.
    pub(super) fn conf(&self) -> io::Result<String> {
        let mut key = [0; 16];
        File::open("/dev/urandom")?.read_exact(&mut key)?;
        let (key, address) = (u128::from_le_bytes(key), self.address);
        Ok(format!(
            "  <totem key=\"{key:032x}\"/>\n  <witness url=\"http://{address}/failover\"/>\n"
        ))
    }
}

impl Demo {
    /// Starts the witness, and waits until it votes on both hosts.
    pub(super) async fn start_witness(&self, witness: &Witness) -> Result<(), Failure> {
        let records = witness.host.home.dir().join("records").display().to_string();
        witness
            .host
            .start(PROGRAM, &["serve", &records, "--listen", &witness.address.to_string()])?;
        self.hosts.iter().try_for_each(|host| host.start(PROGRAM, &["vote"]))?;
        for host in &self.hosts {
            wait_for_line(host, "current nodes: 127.0.0.1, 127.0.0.2").await?;
        }
        self.step(self.begin, "the witness lists both hosts as current")
    }

    /// Switches the last host off, and starts the other one first.
    pub(super) async fn refuse_outdated(&self, old: &Host, last: &Host) -> Result<(), Failure> {
        print_line(format_args!("\n{} fails too, and {} starts first:\n", last.name, old.name))?;
        power_off(last.home.dir())?;
        let before = Instant::now();
        boot(old).await?;
        let refusal = wait_for_line(old, "this node is outdated").await?;
        let daemon = Daemon::open(old.home.socket(), "failover").await?;
        if daemon.ask(client::Connection::status).await?.quorum.quorate {
            return Err(format!("{} is outdated, but quorate", old.name).into());
        }
        self.step(before, format_args!("it has no quorum, and logs:\n\n{refusal}"))?;

        print_line(format_args!("\n{} starts:\n", last.name))?;
        let before = Instant::now();
        boot(last).await?;
        wait_for_line(old, "current nodes: 127.0.0.1, 127.0.0.2").await?;
        self.step(before, "the cluster is quorate, and the witness lists both hosts as current")?;
        print_line(CONCLUSION)
    }
}

/// Starts the cluster daemon and the vote.
async fn boot(host: &Host) -> Result<(), Failure> {
    let pipe = host.boot()?.ok_or("the daemon has no stdout")?;
    spawn_blocking(move || ready(pipe)).await?.map_err(|why| format!("{}: {why}", host.name))?;
    Ok(host.start(PROGRAM, &["vote"])?)
}

/// Waits until the running vote of a host has logged a line with this text, and returns the line.
async fn wait_for_line(host: &Host, text: &str) -> Result<String, Failure> {
    let read = || fs::read_to_string(host.home.dir().join(format!("{PROGRAM}.out")));
    let found = async {
        loop {
            if let Some(line) = read()?.lines().find(|line| line.contains(text)) {
                return Ok(line.to_owned());
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let late = |_| format!("{} has not logged {text:?}: {}", host.name, read().unwrap_or_default());
    timeout(STEP_TIMEOUT, found).await.map_err(late)?
}
