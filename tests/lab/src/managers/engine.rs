//! Configures and starts the cluster daemon of a scenario: Corosync from Debian, or `clusterd`.
//!
//! Both use the same hosts, names, addresses and timers. Where times are compared, both encrypt
//! their packets.

use std::fmt::Write as _;
use std::fs::File;
use std::io::Read as _;
use std::process::{Command, Stdio};

use testbed::process::Process;
use testbed::{home, lan};

use super::Setup;
use super::machine::VirtualHost;

/// Size of the cluster key in bytes.
const KEY: usize = 256;

/// Token timeout of a cluster whose hosts pause, in milliseconds.
const LONG_TOKEN: u32 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Engine {
    /// Corosync from Debian.
    Corosync,
    /// `clusterd`, with the project's libraries for all programs.
    Clusterd,
}

impl Engine {
    /// Name in results.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Corosync => "corosync",
            Self::Clusterd => "clusterd",
        }
    }
}

/// Transport of Corosync, which some tools display.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transport {
    /// The default transport of Corosync, encrypted.
    Knet,
    /// Multicast, like `clusterd` on these hosts. Corosync does not encrypt it.
    Udp,
}

/// Number and roles of the hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterShape {
    /// Number of cluster nodes.
    pub nodes: usize,
    /// An additional host, `witness`, runs the quorum device server.
    pub witness: bool,
    /// The token timeout is long enough to observe the bypass.
    pub long_token: bool,
}

impl ClusterShape {
    /// The token timeout in milliseconds; `None` for the daemon's default.
    fn token(&self, setup: &Setup) -> Option<u32> {
        if self.long_token { Some(LONG_TOKEN) } else { setup.token }
    }

    /// Names of the hosts.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let nodes = (1..=self.nodes).map(|n| format!("node{n}"));
        nodes.chain(self.witness.then(|| "witness".to_owned())).collect()
    }
}

/// Configuration files of every host.
///
/// # Errors
/// The kernel returns no random numbers for the key.
pub(super) fn files(setup: &Setup, shape: &ClusterShape) -> Result<Vec<(String, Vec<u8>)>, String> {
    let mut key = vec![0; KEY];
    let random = File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut key));
    random.map_err(|error| format!("/dev/urandom: {error}"))?;
    let file = |path: &str, content: Vec<u8>| (path.to_owned(), content);
    Ok(match setup.engine {
        Engine::Corosync => vec![
            file("etc/corosync/corosync.conf", corosync_conf(setup, shape).into_bytes()),
            file("etc/corosync/authkey", key),
        ],
        Engine::Clusterd => vec![
            file("etc/cluster/cluster.conf", cluster_conf(setup, shape).into_bytes()),
            file("etc/cluster/key", key),
        ],
    })
}

/// Starts the daemon on a host, and waits until `clusterd` is ready. Returns the process, unless
/// the daemon moves to the background.
pub(super) fn start(setup: &Setup, machine: &VirtualHost) -> Result<Option<Process>, String> {
    match setup.engine {
        // Corosync moves to the background before it opens its sockets.
        Engine::Corosync => {
            let ran = machine.run("corosync")?;
            if !ran.fine() {
                return Err(format!("{}: corosync does not start: {}", machine.name(), ran.output));
            }
            Ok(None)
        }
        Engine::Clusterd => {
            let path = machine.logs().join("cluster/clusterd.err");
            let log = File::options().create(true).append(true).open(&path);
            let log = log.map_err(|error| format!("{}: {error}", path.display()))?;
            let mut command = Command::new(&setup.clusterd);
            command.args(["--ready-fd", "1"]).stdout(Stdio::piped()).stderr(log);
            let mut process = machine.spawn(&mut command)?;
            let pipe = process.take_stdout().ok_or("clusterd has no output")?;
            home::ready(pipe)
                .map_err(|why| format!("{}: clusterd does not start: {why}", machine.name()))?;
            Ok(Some(process))
        }
    }
}

fn corosync_conf(setup: &Setup, shape: &ClusterShape) -> String {
    let token = shape.token(setup).map_or_else(String::new, |token| format!("  token: {token}\n"));
    let transport = match setup.transport {
        Transport::Knet => "knet\n  crypto_cipher: aes256\n  crypto_hash: sha256",
        Transport::Udp => "udp",
    };
    let mut text = format!(
        "totem {{\n  version: 2\n  cluster_name: managers\n  transport: {transport}\n{token}}}\n\
         quorum {{\n  provider: corosync_votequorum\n{device}}}\n\
         logging {{\n  to_stderr: no\n  to_syslog: no\n  to_logfile: yes\n  \
         logfile: /var/log/corosync/corosync.log\n  timestamp: hires\n}}\n\
         nodelist {{\n",
        device = if shape.witness { corosync_device(shape) } else { String::new() },
    );
    for (host, name) in shape.names().iter().take(shape.nodes).enumerate() {
        let (id, address) = (host + 1, lan::address(host));
        writeln!(
            text,
            "  node {{\n    name: {name}\n    nodeid: {id}\n    quorum_votes: 1\n    \
             ring0_addr: {address}\n  }}"
        )
        .expect("writing to a string cannot fail");
    }
    text + "}\n"
}

fn corosync_device(shape: &ClusterShape) -> String {
    let address = lan::address(shape.nodes);
    format!(
        "  device {{\n    model: net\n    votes: 1\n    net {{\n      tls: off\n      \
         host: {address}\n      algorithm: ffsplit\n    }}\n  }}\n"
    )
}

fn cluster_conf(setup: &Setup, shape: &ClusterShape) -> String {
    let token =
        shape.token(setup).map_or_else(String::new, |t| format!("  <totem token=\"{t}\"/>\n"));
    let mut nodes = String::new();
    for (host, name) in shape.names().iter().take(shape.nodes).enumerate() {
        let id = host + 1;
        writeln!(nodes, "    <clusternode name=\"{name}\" nodeid=\"{id}\"/>")
            .expect("writing to a string cannot fail");
    }
    let device = if shape.witness { cluster_device(shape) } else { String::new() };
    format!(
        "<?xml version=\"1.0\"?>\n<cluster name=\"managers\" config_version=\"1\">\n  \
         <cman keyfile=\"/etc/cluster/key\"{expected}/>\n{token}{device}  <clusternodes>\n{nodes}  \
         </clusternodes>\n</cluster>\n",
        expected = if shape.witness {
            format!(" expected_votes=\"{}\"", shape.nodes + 1)
        } else {
            String::new()
        },
    )
}

fn cluster_device(shape: &ClusterShape) -> String {
    let address = lan::address(shape.nodes);
    format!(
        "  <quorum>\n    <device model=\"net\" votes=\"1\">\n      <net tls=\"off\" \
         host=\"{address}\" algorithm=\"ffsplit\"/>\n    </device>\n  </quorum>\n"
    )
}
