//! Crash test for configuration changes: daemons are killed while a new `cluster.conf` is
//! distributed.
//!
//! After each crash, every active configuration file must be a complete old or new one, and all
//! restarted nodes must agree on one version. The test never repairs a file. If a node has a newer
//! version than the cluster, the test follows the advice in the log: it distributes a still newer
//! version, and counts these cases.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use client::{Connection, Error, Status};
use confdb::replica::{Digest, Edition};
use fastrand::Rng;
use testbed::conf;
use testbed::home::{self, Home};
use testbed::lan::ETHERNET_MTU;
use testbed::process::Process;

use crate::site::TestHosts;

/// Maximum time until all daemons use the same version.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Number of hosts, each with one daemon.
const HOSTS: usize = 3;

/// After this time, the test helps a node whose configuration is newer than that of the cluster.
const HELP_DELAY: Duration = Duration::from_secs(3);

/// Maximum time between the command and the first kill.
const MAX_DELAY: Duration = Duration::from_millis(60);

/// Result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outcome {
    pub rounds: u64,
    pub kills: u64,
    /// Rounds after which all nodes used the new configuration.
    pub new: u64,
    /// Rounds after which all nodes used the old configuration.
    pub old: u64,
    /// Changes that the tool reported as successful.
    pub confirmed: u64,
    /// Additional changes that were necessary because of a node with a newer configuration.
    pub remedies: u64,
    /// Active configuration files that were checked after a crash. All were complete, because an
    /// incomplete one ends the run.
    pub whole: u64,
    /// Incomplete new files next to the active one.
    pub parts: u64,
    /// Times from the last start in a round to a common version.
    pub times: Vec<Duration>,
}

/// Three hosts with their daemons.
struct CrashTest {
    site: TestHosts,
    tool: PathBuf,
    homes: Vec<Home>,
    daemons: Vec<Option<Process>>,
    rng: Rng,
    version: u64,
    /// Generation of the ring before the crashes of a round. Nodes that still report it have not
    /// noticed the crashes.
    generation: u64,
    /// All configuration files that were written completely.
    known: BTreeSet<Edition>,
    outcome: Outcome,
}

/// Plays this many rounds.
///
/// # Errors
/// The violated rule, with the last lines of all logs.
pub fn run(rounds: u64, seed: u64, mut log: impl FnMut(&str)) -> Result<Outcome, String> {
    let mut play = CrashTest::new(seed)?;
    for host in 0..HOSTS {
        play.start(host)?;
    }
    play.one_version(TIMEOUT)?
        .ok_or_else(|| play.explain("the cluster does not form at the beginning"))?;
    for round in 1..=rounds {
        let line = play.round(round).map_err(|why| play.explain(&why))?;
        log(&line);
    }
    Ok(play.outcome)
}

impl CrashTest {
    fn new(seed: u64) -> Result<Self, String> {
        let site = TestHosts::new(HOSTS, ETHERNET_MTU)?;
        let tool = site.clusterd().with_file_name("cman_tool");
        if !tool.is_file() {
            return Err(format!("{} is missing: cargo build --release -p tools", tool.display()));
        }
        let home = |name: &String| {
            let dir = site.fresh(name)?;
            let config = dir.join("cluster.conf");
            let made = fs::write(&config, text(&site, 1)).and_then(|()| Home::new(dir, config));
            made.map_err(|error| format!("{name}: {error}"))
        };
        let homes = site.names().iter().map(home).collect::<Result<Vec<_>, String>>()?;
        let known = BTreeSet::from([edition(1, text(&site, 1))]);
        Ok(Self {
            site,
            tool,
            homes,
            daemons: (0..HOSTS).map(|_| None).collect(),
            rng: Rng::with_seed(seed),
            version: 1,
            generation: 0,
            known,
            outcome: Outcome::default(),
        })
    }

    /// Starts a configuration change, kills some daemons during it, and restarts them.
    fn round(&mut self, round: u64) -> Result<String, String> {
        let Status { config_version: before, generation, .. } = self.running(0)?;
        self.generation = generation;
        let proposer = self.rng.usize(..HOSTS);
        let new = self.write(proposer)?;
        let mut tool = self.change(proposer)?;
        let wait = MAX_DELAY.mul_f64(self.rng.f64());
        let ended = tool.wait(Some(Instant::now() + wait)).map_err(|why| why.to_string())?;
        let dead: Vec<usize> = (0..HOSTS).filter(|_| self.rng.bool()).collect();
        let dead = if dead.is_empty() { vec![self.rng.usize(..HOSTS)] } else { dead };
        for &host in &dead {
            self.kill(host)?;
            self.outcome.kills += 1;
        }
        for host in 0..HOSTS {
            self.look(host)?;
        }
        let deadline = Instant::now() + TIMEOUT;
        let ended = match ended {
            Some(status) => Some(status),
            None => tool.wait(Some(deadline)).map_err(|why| why.to_string())?,
        };
        let confirmed = ended.is_some_and(|status| status.success());
        self.outcome.confirmed += u64::from(confirmed);
        let started = Instant::now();
        for &host in &dead {
            self.start(host)?;
        }
        let common = self.together()?;
        if confirmed && common < new {
            return Err(format!("version {new} was active, now all nodes use {common}"));
        }
        let took = started.elapsed();
        self.outcome.times.push(took);
        self.outcome.rounds += 1;
        let count = if common >= new { &mut self.outcome.new } else { &mut self.outcome.old };
        *count += 1;
        Ok(format!(
            "round {round}: version {before} to {new} by host {}, after {wait:?} killed {dead:?}: \
             {common}{}, {took:?}",
            proposer + 1,
            if confirmed { " as confirmed" } else { "" },
        ))
    }

    /// Waits until all nodes use one version. If a crashed node has a newer file that the others
    /// never accepted, the test follows the advice in the log.
    fn together(&mut self) -> Result<u64, String> {
        if let Some(version) = self.one_version(HELP_DELAY)? {
            return Ok(version);
        }
        let all = (0..HOSTS).map(|host| self.running(host)).collect::<Result<Vec<_>, _>>()?;
        let versions: Vec<u64> = all.iter().map(|status| status.config_version).collect();
        let newest = versions.iter().max().copied().unwrap_or_default();
        let may_act = |status: &Status| status.quorum.quorate && status.config_version < newest;
        let Some(member) = all.iter().position(may_act) else {
            // No node is ahead of the quorate partition, so the remaining nodes only need more
            // time.
            let one = self.one_version(TIMEOUT)?;
            return one.ok_or_else(|| format!("no common version: {versions:?}"));
        };
        self.outcome.remedies += 1;
        self.write(member)?;
        let mut tool = self.change(member)?;
        let deadline = Instant::now() + TIMEOUT;
        let ended = tool.wait(Some(deadline)).map_err(|why| why.to_string())?;
        if !ended.is_some_and(|status| status.success()) {
            return Err(format!("versions {versions:?}, and host {} cannot help", member + 1));
        }
        self.one_version(TIMEOUT)?.ok_or_else(|| format!("no common version: {versions:?}"))
    }

    /// The version that all nodes use when they are members of one quorate ring; `None` after a
    /// timeout.
    fn one_version(&self, timeout: Duration) -> Result<Option<u64>, String> {
        let deadline = Instant::now() + timeout;
        let mut versions = BTreeSet::new();
        for host in 0..HOSTS {
            let mut daemon = self.connect(host)?;
            let watched = daemon.watch(true);
            watched.map_err(|why| why.to_string())?;
            loop {
                let status = daemon.status().map_err(|why| why.to_string())?;
                let all = usize::try_from(status.members) == Ok(HOSTS) && status.synchronized;
                if all && status.quorum.quorate && status.generation > self.generation {
                    versions.insert(status.config_version);
                    break;
                }
                match daemon.change(Some(deadline)) {
                    Ok(Some(_)) => {}
                    Ok(None) => return Ok(None),
                    Err(why) => return Err(why.to_string()),
                }
            }
        }
        if versions.len() > 1 {
            return Err(format!("the members use different versions: {versions:?}"));
        }
        Ok(versions.pop_first())
    }

    /// Replaces the configuration file of a host with the next version, as an editor does. Returns
    /// the version.
    fn write(&mut self, host: usize) -> Result<u64, String> {
        self.version += 1;
        let text = text(&self.site, self.version);
        self.known.insert(edition(self.version, &text));
        let config = self.config(host);
        let new = config.with_file_name("edited");
        let written = fs::write(&new, &text).and_then(|()| fs::rename(&new, &config));
        written.map_err(|why| format!("{}: {why}", config.display()))?;
        Ok(self.version)
    }

    fn change(&self, host: usize) -> Result<Process, String> {
        let mut command = Command::new(&self.tool);
        self.homes[host].settle(&mut command);
        command.args(["version", "-r"]).stdin(Stdio::null());
        command.stdout(Stdio::null()).stderr(Stdio::null());
        self.site.spawn(host, &mut command)
    }

    /// Checks that the active configuration file was written completely by this test.
    fn look(&mut self, host: usize) -> Result<(), String> {
        let config = self.config(host);
        let text = fs::read(&config).map_err(|why| format!("{}: {why}", config.display()))?;
        let read = confdb::load::configuration("cluster.conf", &text);
        let known = read.is_ok_and(|read| {
            self.known.contains(&edition(read.cluster.config_version.into(), &text))
        });
        if !known {
            let text = String::from_utf8_lossy(&text);
            return Err(format!("{} was not written by this test: {text:?}", config.display()));
        }
        self.outcome.whole += 1;
        let entries = fs::read_dir(self.homes[host].dir()).into_iter().flatten().flatten();
        for entry in entries {
            let name = entry.file_name();
            if name.to_string_lossy().ends_with(".new") {
                let text = fs::read(entry.path()).unwrap_or_default();
                let whole = confdb::load::configuration("beside", &text).is_ok();
                self.outcome.parts += u64::from(!whole);
            }
        }
        Ok(())
    }

    fn start(&mut self, host: usize) -> Result<(), String> {
        let command = self.homes[host].daemon(self.site.clusterd(), &[]);
        let mut command = command.map_err(|error| error.to_string())?;
        let mut process = self.site.spawn(host, &mut command)?;
        let pipe = process.take_stdout().ok_or("the daemon has no output")?;
        home::ready(pipe).map_err(|why| format!("host {} does not start: {why}", host + 1))?;
        self.daemons[host] = Some(process);
        Ok(())
    }

    fn kill(&mut self, host: usize) -> Result<(), String> {
        let Some(mut process) = self.daemons[host].take() else { return Ok(()) };
        let killed = process.kill().and_then(|_| process.wait(None));
        killed.map(drop).map_err(|why| why.to_string())
    }

    fn running(&self, host: usize) -> Result<Status, String> {
        self.connect(host)?.status().map_err(|why| why.to_string())
    }

    fn connect(&self, host: usize) -> Result<Connection, String> {
        let connected = Connection::open(&self.homes[host].socket(), "kills");
        connected.map_err(|why: Error| format!("host {}: {why}", host + 1))
    }

    fn config(&self, host: usize) -> PathBuf {
        self.homes[host].dir().join("cluster.conf")
    }

    fn explain(&self, why: &str) -> String {
        let mut text = why.to_owned();
        for (host, home) in self.homes.iter().enumerate() {
            for line in home.last_words(30) {
                text += &format!("\nhost {}: {line}", host + 1);
            }
        }
        text
    }
}

/// The configuration file with this version.
fn text(site: &TestHosts, version: u64) -> String {
    let text = conf::text("kills", &site.names(), "");
    let text = text.replace("config_version=\"1\"", &format!("config_version=\"{version}\""));
    // The file is so large that it is written in several steps. The short token timeout accelerates
    // the test.
    let padding: String =
        (0..4_000).map(|n| format!("  <!-- line {n} of {version} -->\n")).collect();
    text.replace("</cluster>", &format!("{padding}  <totem token=\"1000\"/>\n</cluster>"))
}

fn edition(version: u64, text: impl AsRef<[u8]>) -> Edition {
    Edition { version, digest: Digest::of(text.as_ref()) }
}
