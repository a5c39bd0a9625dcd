//! The demonstration: a page is served by one of three hosts, this host loses its power, and
//! another one serves the page.
//!
//! Each step is reported after the component in charge has confirmed it: the cluster daemon the
//! loss of the member, `fenced` the fencing, and an HTTP request the page. Every step has a
//! timeout, and all processes and files are removed at the end.

mod two_hosts;

use std::fmt::Display;
use std::fs;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use client::map::{Map, Track, Value};
use client::tasks::Daemon;
use fence::power::TRUSTED_KEY;
use fence::shell::control::{Answer, Asker, ControlRequest};
use testbed::home::ready;
use testbed::scratch::Scratch;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::two_hosts::Witness;
use crate::host::{Host, Paths, cut_power, power_off};
use crate::{fence_agent, page, programs};

const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval between requests for the page.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Exit status after Ctrl-C, as in shells.
const INTERRUPTED: u8 = 130;

const INTRODUCTION: &str = "\
Three simulated hosts on this machine, each with clusterd, fenced and rgmanager, and a power
switch. The cluster keeps a web page running on one of them:";

const CONCLUSION: &str = "\
\nThe host just stopped responding. After a second, its power switch reported that it is off
(trust_status). A host that is only paused stays a member for the token timeout, by default 10 s.";

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The running demonstration. Dropping it ends all processes of the hosts.
struct Demo {
    hosts: Vec<Host>,
    /// Only with two hosts.
    witness: Option<Witness>,
    page: SocketAddr,
    begin: Instant,
    scratch: Scratch,
}

impl Drop for Demo {
    fn drop(&mut self) {
        for host in self.hosts.iter().chain(self.witness.iter().map(|it| &it.host)) {
            // Processes that cannot be killed exit with this one.
            let _ = power_off(host.home.dir());
        }
    }
}

pub(crate) fn main(has_two_hosts: bool) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(Into::into).and_then(|runtime| {
        let result = runtime.block_on(run_until_signal(has_two_hosts));
        // Blocked threads must not delay the exit.
        runtime.shutdown_background();
        result
    });
    match result {
        Ok(status) => ExitCode::from(status),
        Err(why) => {
            eprintln!("failover: {why}");
            ExitCode::FAILURE
        }
    }
}

async fn run_until_signal(has_two_hosts: bool) -> Result<u8, Failure> {
    let (mut ends, mut hangs) = (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    let demo = Demo::new(has_two_hosts)?;
    let status = tokio::select! {
        result = demo.run() => result.map(|()| 0)?,
        _ = tokio::signal::ctrl_c() => INTERRUPTED,
        _ = ends.recv() => INTERRUPTED,
        _ = hangs.recv() => INTERRUPTED,
    };
    let paths = demo.scratch.path().to_owned();
    drop(demo);
    if paths.exists() {
        return Err(format!("{} could not be removed", paths.display()).into());
    }
    print_line("\nAll hosts are switched off, and all files are removed.")?;
    Ok(status)
}

impl Demo {
    fn new(has_two_hosts: bool) -> Result<Self, Failure> {
        let scratch = Scratch::new("failover")?;
        scratch.go_on_panic();
        let (hosts, programs) = (scratch.path().join("hosts"), scratch.path().join("programs"));
        fs::create_dir(&programs)?;
        let this = std::env::current_exe()?;
        for name in programs::NAMES {
            symlink(&this, programs.join(name))?;
        }
        let names = &["127.0.0.1", "127.0.0.2", "127.0.0.3"][..if has_two_hosts { 2 } else { 3 }];
        let config = scratch.path().join("cluster.conf");
        let port = testbed::loopback::free_port(names.len())?;
        let page = free_address()?;
        let paths = Paths { hosts, programs, page };
        let witness = has_two_hosts.then(|| Witness::new(&config, &paths)).transpose()?;
        let more = witness.as_ref().map(Witness::conf).transpose()?.unwrap_or_default();
        fs::write(&config, conf(names, port, &paths.programs.join(page::NAME), &more))?;
        let host = |name: &&str| Host::new(name, &config, &paths);
        let hosts = names.iter().map(host).collect::<io::Result<Vec<Host>>>()?;
        Ok(Self { hosts, witness, page, begin: Instant::now(), scratch })
    }

    async fn run(&self) -> Result<(), Failure> {
        print_line(if self.witness.is_some() { two_hosts::INTRODUCTION } else { INTRODUCTION })?;
        print_line(format_args!("http://{}/\n", self.page))?;
        self.start_cluster().await?;
        let serves = self.wait_for_page(None).await?;
        self.step(self.begin, format_args!("the page answers, served by {serves}"))?;

        let lost = self.hosts.iter().position(|host| host.name == serves);
        let lost = lost.ok_or_else(|| format!("{serves} is not one of the hosts"))?;
        // This is also the host that asks the power switch.
        let other = self.hosts.iter().find(|host| host.name != serves);
        let other = other.ok_or("no other host is left")?;
        let (dir, id) = (other.home.dir().to_owned(), u32::try_from(lost + 1)?);
        let daemon = Daemon::open(other.home.socket(), "failover").await?;
        daemon.ask(|daemon| daemon.watch(true)).await?;
        timeout(STEP_TIMEOUT, wait_until_trusted(&daemon, id)).await??;

        print_line(format_args!("\n{serves} loses its power:\n"))?;
        let before = Instant::now();
        cut_power(self.hosts[lost].home.dir())?;
        timeout(STEP_TIMEOUT, wait_for_ring(&daemon, |ring| !ring.contains(&id))).await??;
        let alone = "the other host has detected the loss, and the witness votes for it alone";
        let detected = "the other nodes have detected the loss";
        self.step(before, if self.witness.is_some() { alone } else { detected })?;
        timeout(STEP_TIMEOUT, spawn_blocking(move || wait_until_fenced(&dir, id))).await???;
        self.step(before, "the power switch has fenced it")?;
        let serves = self.wait_for_page(Some(&serves)).await?;
        self.step(before, format_args!("the page answers, served by {serves}"))?;
        if self.witness.is_some() {
            return self.refuse_outdated(&self.hosts[lost], other).await;
        }
        print_line(CONCLUSION)
    }

    /// Starts all daemons and waits until the cluster is complete.
    async fn start_cluster(&self) -> Result<(), Failure> {
        let pipes = self.hosts.iter().map(Host::boot).collect::<io::Result<Vec<_>>>()?;
        for (host, pipe) in self.hosts.iter().zip(pipes) {
            let pipe = pipe.ok_or("the daemon has no stdout")?;
            let began = spawn_blocking(move || ready(pipe)).await?;
            began.map_err(|why| format!("clusterd of {}: {why}", host.name))?;
        }
        let first = self.hosts.first().ok_or("there is no host")?;
        let daemon = Daemon::open(first.home.socket(), "failover").await?;
        daemon.ask(|daemon| daemon.watch(true)).await?;
        let all = self.hosts.len();
        timeout(STEP_TIMEOUT, wait_for_ring(&daemon, |ring| ring.len() == all)).await??;
        let count = if all == 2 { "two" } else { "three" };
        self.step(self.begin, format_args!("the {count} hosts have formed a cluster"))?;
        if let Some(witness) = &self.witness {
            self.start_witness(witness).await?;
        }
        for host in &self.hosts {
            host.start("fenced", &[])?;
            let dir = host.home.dir().to_owned();
            spawn_blocking(move || join(&dir)).await??;
            host.start("rgmanager", &[])?;
        }
        Ok(())
    }

    /// Waits until the page is served by another host than `before`. Returns the name of that host.
    async fn wait_for_page(&self, before: Option<&str>) -> Result<String, Failure> {
        let page = self.page;
        let serving = async {
            loop {
                let serves = spawn_blocking(move || page::fetch_server_name(page)).await?;
                if let Some(serves) = serves.filter(|name| Some(name.as_str()) != before) {
                    return Ok(serves);
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        match timeout(STEP_TIMEOUT, serving).await {
            Ok(serves) => serves,
            Err(_) => Err(format!("no host serves the page; {}", self.last_log_lines()).into()),
        }
    }

    /// Last log line of each `rgmanager`.
    fn last_log_lines(&self) -> String {
        let logs = self.hosts.iter().map(|host| host.home.dir().join("log/rgmanager.log"));
        let logged = logs.filter_map(|log| fs::read_to_string(log).ok());
        let last = logged.filter_map(|text| text.lines().last().map(str::to_owned));
        last.collect::<Vec<String>>().join("; ")
    }

    fn step(&self, since: Instant, what: impl Display) -> Result<(), Failure> {
        print_line(format_args!("{:>8.2} s  {what}", since.elapsed().as_secs_f64()))
    }
}

/// Waits until the cluster is quorate and the ring members meet the condition.
async fn wait_for_ring(
    daemon: &Daemon,
    wanted: impl Fn(&[u32]) -> bool,
) -> Result<(), client::Error> {
    loop {
        let status = daemon.ask(client::Connection::status).await?;
        if status.synchronized && status.quorum.quorate && wanted(&status.ring_members) {
            return Ok(());
        }
        daemon.change().await?;
    }
}

/// Waits until `fenced` has tested the power switch of a node.
async fn wait_until_trusted(daemon: &Daemon, node: u32) -> Result<(), client::Error> {
    let (map, key) = (Map::Keys, TRUSTED_KEY.to_owned());
    let track = Track { map, key, prefix: false, added: true, changed: true, deleted: false };
    daemon.ask(move |daemon| daemon.map_track(0, &track)).await?;
    loop {
        let ids = daemon.ask(move |daemon| Ok(daemon.map_get(map, TRUSTED_KEY).ok())).await?;
        let ids = ids.as_ref().and_then(Value::as_text).unwrap_or_default();
        if ids.split(' ').any(|id| id.parse() == Ok(node)) {
            return Ok(());
        }
        daemon.next().await?;
    }
}

/// Joins the fence domain on the host with this directory.
fn join(dir: &Path) -> io::Result<()> {
    let mut fenced = Asker::open_until(dir, Some(Instant::now() + STEP_TIMEOUT))?;
    match fenced.ask(&ControlRequest::Join)? {
        Answer::Refused(why) => Err(io::Error::other(why)),
        Answer::Done
        | Answer::Domain(_)
        | Answer::Dump(_)
        | Answer::StillMember
        | Answer::Follow(_) => Ok(()),
    }
}

/// Waits until `fenced` has proof that a node is off.
fn wait_until_fenced(dir: &Path, node: u32) -> io::Result<()> {
    let mut fenced = Asker::open(dir)?;
    let mut answer = fenced.ask(&ControlRequest::Follow)?;
    while let Answer::Domain(view) = answer {
        if view.domain.nodes().get(&node).is_some_and(fence::domain::Node::is_safe) {
            return Ok(());
        }
        answer = fenced.next_answer()?;
    }
    Err(io::Error::other("fenced does not report its domain"))
}

/// A loopback address for the page, with a free port.
fn free_address() -> io::Result<SocketAddr> {
    let address = Ipv4Addr::new(127, 0, 0, 100);
    let usual = TcpListener::bind((address, 8080));
    usual.or_else(|_| TcpListener::bind((address, 0)))?.local_addr()
}

/// The `cluster.conf` of the hosts.
fn conf(names: &[&str], port: u16, script: &Path, more: &str) -> String {
    let node = |(index, name): (usize, &&str)| {
        format!(
            "    <clusternode name=\"{name}\" nodeid=\"{}\"><fence><method name=\"power\">\n      \
             <device name=\"switch\" port=\"{name}\"/></method></fence></clusternode>\n",
            index + 1
        )
    };
    let nodes: String = names.iter().enumerate().map(node).collect();
    format!(
        "<cluster name=\"failover\" config_version=\"1\">\n  \
         <cman transport=\"udpu\" port=\"{port}\"/>\n  \
         <clusternodes>\n{nodes}  </clusternodes>\n  \
         <fencedevices><fencedevice name=\"switch\" agent=\"{}\" trust_status=\"1\"/>\
         </fencedevices>\n  \
         <rm><service name=\"web\" recovery=\"relocate\">\n    \
         <script name=\"page\" file=\"{}\"/></service></rm>\n{more}</cluster>\n",
        fence_agent::AGENT,
        script.display()
    )
}

/// Prints a line. Fails if stdout is closed.
fn print_line(line: impl Display) -> Result<(), Failure> {
    let mut out = io::stdout();
    writeln!(out, "{line}")?;
    Ok(out.flush()?)
}
