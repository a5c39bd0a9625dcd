//! A lab whose last host is a witness: it runs `cluster-witness serve` behind a relay that delays
//! and counts the requests.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use testbed::lan::address;
use testbed::process::Process;

use crate::{Lab, Setup, TIMEOUT};

/// The port of the relay, and that of the server behind it.
const PORTS: (u16, u16) = (5406, 15406);

/// The nodes `iscsi1`, `iscsi2` and so on, and their witness. All methods panic if they fail.
#[derive(Debug)]
pub struct Witnessed {
    /// The processes end before the lab.
    votes: BTreeMap<usize, Process>,
    server: Option<Process>,
    relays: Vec<Process>,
    pub lab: Lab,
}

impl Witnessed {
    /// A configuration with a key file and a witness. `node` is the content of each `clusternode`,
    /// in which `NODE` becomes its name, and `more` has further children of `cluster`.
    #[must_use]
    pub fn conf(nodes: usize, node: &str, more: &str) -> String {
        let node = |id| {
            let content = node.replace("NODE", &format!("iscsi{id}"));
            format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\">{content}</clusternode>\n")
        };
        format!(
            "<cluster name=\"pair\" config_version=\"1\">\n<cman keyfile=\"@KEY@\"/>\n\
             <witness url=\"@URL@\"/>\n<clusternodes>\n{}</clusternodes>\n{more}\n</cluster>\n",
            (1..=nodes).map(node).collect::<String>()
        )
    }

    /// Creates the hosts, and starts only the witness. In `conf`, `@KEY@` becomes the path of a key
    /// file, and `@URL@` the address of the witness.
    #[must_use]
    pub fn new(conf: &str, nodes: usize) -> Self {
        let lab = Lab::new(&Setup::new(conf, nodes + 1));
        let mut it = Self { votes: BTreeMap::new(), server: None, relays: Vec::new(), lab };
        let key = it.file("key");
        let conf = conf.replace("@KEY@", &key.display().to_string()).replace("@URL@", &it.url());
        for host in 0..nodes {
            fs::write(it.lab.home(host).config(), &conf).expect("the lab owns it");
        }
        it.shell(nodes, &format!("umask 077; head -c 128 /dev/urandom >{}", key.display()));
        fs::write(it.file("relay.py"), include_str!("witness/relay.py")).expect("the lab owns it");
        it.set_delay(Duration::ZERO);
        it.relay(PORTS.0, PORTS.1);
        it.start_server();
        it
    }

    /// The same with running nodes, which are all current and have the vote.
    #[must_use]
    pub fn running(conf: &str, nodes: usize) -> Self {
        let mut it = Self::new(conf, nodes);
        (0..nodes).for_each(|host| it.start(host));
        it.until_current(&Vec::from_iter(0..nodes));
        it
    }

    /// The host of the witness.
    #[must_use]
    pub fn host(&self) -> usize {
        self.lab.len() - 1
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}:{}/pair", address(self.host()), PORTS.0)
    }

    /// A path in the directory of the lab. `records` is the directory of the server.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.lab.scratch().join(name)
    }

    /// Runs a shell command that must succeed.
    pub fn shell(&self, host: usize, line: &str) {
        let ran = self.lab.run(host, line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", self.logs());
    }

    fn spawn(&self, host: usize, command: &mut Command) -> Process {
        self.lab.home(host).settle(command);
        let path = self.lab.home(host).dir().join("witness.out");
        let out = File::options().create(true).append(true).open(path).expect("the lab owns it");
        self.lab.spawn(host, command.stderr(out))
    }

    fn program(&self, host: usize) -> Command {
        Command::new(self.lab.at(host).programs.join("cluster-witness"))
    }

    fn until_listening(&self, port: u16) {
        let line = format!("until ss -Hltn sport = {port} | grep -q .; do sleep 0.02; done");
        self.shell(self.host(), &line);
    }

    /// Forwards a port of the witness host to another one, with the delay of the witness.
    pub fn relay(&mut self, port: u16, target: u16) {
        let mut relay = Command::new("python3");
        relay.arg(self.file("relay.py")).arg(self.lab.scratch());
        let relay = self.spawn(self.host(), relay.args([port, target].map(|it| it.to_string())));
        self.relays.push(relay);
        self.until_listening(port);
    }

    pub fn start_server(&mut self) {
        let (mut serve, listen) = (self.program(self.host()), format!("127.0.0.1:{}", PORTS.1));
        serve.arg("serve").arg(self.file("records")).args(["--listen", &listen]);
        self.server = Some(self.spawn(self.host(), &mut serve));
        self.until_listening(PORTS.1);
    }

    /// Starts a second server with the directory `others`. New connections of this host reach it.
    pub fn divert(&mut self, host: usize) {
        let port = PORTS.1 + 1;
        let (mut serve, listen) = (self.program(self.host()), format!("127.0.0.1:{port}"));
        serve.arg("serve").arg(self.file("others")).args(["--listen", &listen]);
        let server = self.spawn(self.host(), &mut serve);
        self.relays.push(server);
        self.until_listening(port);
        let target = self.file(&format!("target.{}", address(host)));
        fs::write(target, port.to_string()).expect("the lab owns it");
    }

    /// Ends [`Witnessed::divert`] for new connections.
    pub fn undivert(&self, host: usize) {
        let target = self.file(&format!("target.{}", address(host)));
        fs::remove_file(target).expect("the host is diverted");
    }

    /// Kills the server. Its host then closes each connection; [`Lab::cut`] makes it silent.
    pub fn stop_server(&mut self) {
        self.server = None;
    }

    /// Restarts the server without its records.
    pub fn empty_server(&mut self) {
        self.stop_server();
        fs::remove_dir_all(self.file("records")).expect("the server has created it");
        self.start_server();
    }

    /// Sets the round-trip time to the witness.
    pub fn set_delay(&self, round_trip: Duration) {
        let new = self.file("delay.new");
        fs::write(&new, round_trip.as_millis().to_string()).expect("the lab owns it");
        fs::rename(new, self.file("delay")).expect("the lab owns it");
    }

    /// Number of requests that the witness has received.
    #[must_use]
    pub fn requests(&self) -> usize {
        fs::read_to_string(self.file("requests")).unwrap_or_default().lines().count()
    }

    /// Starts `cluster-witness vote` on a host.
    pub fn start_vote(&mut self, host: usize) {
        self.kill_vote(host);
        let vote = self.spawn(host, self.program(host).arg("vote"));
        self.votes.insert(host, vote);
    }

    pub fn kill_vote(&mut self, host: usize) {
        self.votes.remove(&host);
    }

    /// Ends `cluster-witness vote` with SIGTERM.
    pub fn stop_vote(&mut self, host: usize) {
        let mut vote = self.votes.remove(&host).expect("the test has started it");
        vote.terminate().expect("the lab owns it");
        let status = vote.wait(Some(Instant::now() + TIMEOUT)).expect("the lab owns it");
        assert!(status.is_some_and(|it| it.success()), "{}", self.logs());
    }

    /// Starts the vote and the daemon of a node, as after a boot.
    pub fn start(&mut self, host: usize) {
        for file in ["witness.grant", "log/cluster-witness.log"] {
            // There is none before the first boot.
            let _ = fs::remove_file(self.lab.home(host).dir().join(file));
        }
        self.start_vote(host);
        self.lab.start(host, &[]);
    }

    /// Kills the vote and the daemon of a node. Returns the time before the daemon ended.
    pub fn kill(&mut self, host: usize) -> Instant {
        self.kill_vote(host);
        self.lab.kill(host)
    }

    /// Drops all packets between a host and these others, which may include the witness.
    pub fn block(&self, host: usize, others: &[usize]) {
        let others: Vec<String> = others.iter().map(|it| address(*it).to_string()).collect();
        let chain = |hook: &str, field: &str| {
            let rule = format!("ip {field} {{ {} }} drop", others.join(", "));
            format!("chain {hook} {{ type filter hook {hook} priority 0; {rule}; }};")
        };
        let chains = [chain("input", "saddr"), chain("output", "daddr")].concat();
        self.shell(host, &format!("nft 'table ip blocked {{ {chains} }}'"));
    }

    /// Divides the nodes at one moment. All of them still reach the witness.
    pub fn partition(&self, sides: [&[usize]; 2]) {
        let list = |side: &[usize]| {
            side.iter().map(|it| format!("port{it}")).collect::<Vec<_>>().join(", ")
        };
        let rule =
            |from, to| format!("iifname {{ {} }} oifname {{ {} }} drop;", list(from), list(to));
        let rules = [rule(sides[0], sides[1]), rule(sides[1], sides[0])].concat();
        let chain = format!("chain forward {{ type filter hook forward priority 0; {rules} }};");
        self.on_bridge(&format!("table bridge sides {{ {chain} }}"));
    }

    /// Ends the partition.
    pub fn join(&self) {
        self.on_bridge("delete table bridge sides");
    }

    fn on_bridge(&self, rules: &str) {
        let ran = self.lab.at(0).host.at_bridges("nft").arg(rules).output();
        assert!(ran.as_ref().is_ok_and(|it| it.status.success()), "{ran:?}");
    }

    /// Ends [`Witnessed::block`].
    pub fn unblock(&self, host: usize) {
        self.shell(host, "nft delete table ip blocked");
    }

    /// The log of the vote on a host, since its last [`Witnessed::start`].
    #[must_use]
    pub fn log(&self, host: usize) -> String {
        let file = self.lab.home(host).dir().join("log/cluster-witness.log");
        fs::read_to_string(file).unwrap_or_default()
    }

    /// All that `cluster-witness` has printed on each host.
    #[must_use]
    pub fn logs(&self) -> String {
        let out = |host| fs::read_to_string(self.lab.home(host).dir().join("witness.out"));
        let log = |host| format!("iscsi{}:\n{}", host + 1, out(host).unwrap_or_default());
        (0..self.lab.len()).map(log).collect()
    }

    /// Waits until the last line about the vote in the log of a host ends with this text.
    pub fn until_logged(&self, host: usize, text: &str) {
        let (end, dir) = (Instant::now() + TIMEOUT, self.lab.home(host).dir());
        let is_about_vote = |line: &&str| line.contains("vote") || line.contains("current");
        while !self.log(host).lines().rfind(is_about_vote).is_some_and(|it| it.ends_with(text)) {
            assert!(
                Instant::now() < end,
                "{host}: {text:?}\n{}{}",
                self.logs(),
                self.lab.log(host)
            );
            let log = dir.join("log");
            crate::await_write(if log.exists() { &log } else { dir });
        }
    }

    /// Waits until exactly these hosts are members and current, and each has the vote.
    pub fn until_current(&self, hosts: &[usize]) {
        self.lab.agree(hosts);
        let names: Vec<String> = hosts.iter().map(|host| format!("iscsi{}", host + 1)).collect();
        for &host in hosts {
            self.until_logged(host, &format!("current nodes: {}", names.join(", ")));
        }
        self.lab.shows(hosts, "the vote", |it| it.quorum.quorate && it.quorum.device == 1);
    }
}
