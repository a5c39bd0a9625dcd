//! Configures and starts Corosync daemons. Everything that the configuration does not require has
//! its default.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use testbed::process::Process;

use super::{Engine, MAX_REALTIME, Start, Tools, path, ready};
use lab::site::TestHosts;

/// Mounts a private copy of the files in the directory `$1`, prints "ready", waits for a line, and
/// executes Corosync.
const CONFINED: &str = "mount --bind \"$1/etc\" /etc/corosync
mount --bind \"$1/lib\" /var/lib/corosync
mount -t tmpfs -o mode=755 run /run
mount -t tmpfs -o mode=1777 shm /dev/shm
echo ready
read -r go
exec corosync -f >/dev/null";

/// Creates the files of the daemon on a host.
pub(super) fn configure(
    site: &TestHosts,
    tools: &Tools,
    start: Start,
    host: usize,
) -> Result<(), String> {
    let dir = site.fresh(&directory_name(host))?;
    let write = || {
        for part in ["etc", "lib"] {
            fs::create_dir_all(dir.join(part))?;
        }
        fs::write(dir.join("etc/corosync.conf"), configuration(site, tools, start))
    };
    write().map_err(|error| format!("{}: {error}", dir.display()))
}

fn directory_name(host: usize) -> String {
    format!("corosync{}", host + 1)
}

/// Prepares a daemon that waits for its start signal.
pub(super) fn wait(site: &TestHosts, host: usize) -> Result<Process, String> {
    let dir = site.path().join(directory_name(host));
    let log =
        File::create(dir.join("log")).map_err(|error| format!("{}: {error}", dir.display()))?;
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-ec", CONFINED, "sh"])
        .arg(&dir)
        .env("PATH", path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log)
        .process_group(0);
    let mut daemon = site.spawn(host, &mut command)?;
    ready(&mut daemon).map_err(|why| format!("corosync does not start: {why}"))?;
    Ok(daemon)
}

/// The `corosync.conf` of a cluster.
pub(super) fn configuration(site: &TestHosts, tools: &Tools, start: Start) -> String {
    let transport = match start.engine {
        Engine::CorosyncUdpu => "  transport: udpu\n",
        Engine::CorosyncPlain => "  transport: knet\n  crypto_cipher: none\n  crypto_hash: none\n",
        Engine::CorosyncAes256
        | Engine::Clusterd
        | Engine::ClusterdCpg
        | Engine::ClusterdNoBypass
        | Engine::ClusterdFormer
        | Engine::ClusterdAdopted => {
            "  transport: knet\n  crypto_cipher: aes256\n  crypto_hash: sha256\n"
        }
    };
    let key = tools.key.iter().map(|key| format!("  keyfile: {}\n", key.display()));
    let key: String = key.collect();
    // By default, each node beyond the second adds to the timeout.
    let token = |token| format!("  token: {token}\n  token_coefficient: 0\n");
    let token = start.token.map(token).unwrap_or_default();
    let priority = if start.nodes > MAX_REALTIME { "system {\n  sched_rr: no\n}\n" } else { "" };
    let mut text = format!(
        "totem {{\n  version: 2\n  cluster_name: bench\n{transport}{key}{token}}}\n{priority}\
         quorum {{\n  provider: corosync_votequorum\n}}\n\
         logging {{\n  to_stderr: yes\n  to_syslog: no\n  to_logfile: no\n}}\n\
         nodelist {{\n"
    );
    for host in 0..start.nodes {
        let n = host + 1;
        write!(text, "  node {{\n    name: iscsi{n}\n    nodeid: {n}\n")
            .expect("writing to a string cannot fail");
        for (link, address) in site.addresses(host).enumerate() {
            writeln!(text, "    ring{link}_addr: {address}")
                .expect("writing to a string cannot fail");
        }
        text.push_str("  }\n");
    }
    text + "}\n"
}

/// The last log lines of the daemons on the first hosts.
pub(super) fn last_words(site: &TestHosts, hosts: usize) -> Vec<String> {
    let mut words = Vec::new();
    for host in 0..hosts {
        let output = site.path().join(directory_name(host)).join("log");
        let output = fs::read_to_string(output).unwrap_or_default();
        let lines: Vec<&str> = output.lines().collect();
        let last = lines.iter().skip(lines.len().saturating_sub(4));
        words.extend(last.map(|line| format!("node {}: {line}", host + 1)));
    }
    words
}
