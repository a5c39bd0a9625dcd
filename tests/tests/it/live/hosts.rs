//! Tests of the `cluster` command over a real `ssh`: from blank hosts to a cluster with a witness,
//! and through later changes. Each host has its own files, and no cluster configuration at first.
//!
//! The tests log in only to these hosts, with their own names, keys and `ssh` settings.

mod by_command;
mod description;
mod invitations;
mod long;
mod remedies;
mod replaced_port;
mod watchdogs;
mod witness;

use std::path::Path;

use lab::managers::engine::{ClusterShape, Engine, Transport};
use lab::managers::machine::Ran;
use lab::managers::place::{self, Condition};
use lab::managers::{self, Setup};
use testbed::scratch::Scratch;

/// Configuration of the `ssh` client of the tests, followed by that of `sshd`. With another `HOME`,
/// a login does not run the `.bashrc` of this machine.
const CLIENT: &str = "\
User root
IdentityFile DIR/id
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
LogLevel ERROR
";
const SERVER: &str = "\
HostKey DIR/id
AuthorizedKeysFile DIR/id.pub
StrictModes no
UsePAM no
PermitRootLogin yes
PidFile none
SetEnv HOME=DIR PATH=PROGRAMS:/usr/sbin:/usr/bin:/sbin:/bin
";

/// Script that changes the key of a cluster of `node1` and `node2`, in the two steps of the manual.
const NEW_KEY: &str = r#"set -e
f=/etc/cluster/new; c=/etc/cluster/cluster.conf
cman_keygen $f
$CLUSTER_SSH node2 "umask 077; cat >$f" <$f
corosync-objctl -w cluster.cman.next_keyfile=$f
v=$(sed -n 's/.*config_version="\([0-9]*\)".*/\1/p' $c)
sed -i -e 's/ keyfile="[^"]*"//' -e 's/ next_keyfile=/ keyfile=/' \
    -e "s/config_version=\"$v\"/config_version=\"$((v + 1))\"/" $c
cman_tool version -r"#;

/// Hosts `node1`, `node2`, `node3` and `witness`, reached by `ssh`.
struct Hosts {
    place: place::Hosts,
    programs: String,
    /// Keeps the libraries until the hosts end.
    _libraries: Scratch,
}

impl Hosts {
    fn new() -> Self {
        let mut hosts = Self::blank(3);
        hosts.serve();
        hosts
    }

    /// This number of nodes and the witness, on which nothing runs.
    fn blank(nodes: usize) -> Self {
        let programs = lab::programs();
        let needed = ["/usr/sbin/sshd", "/usr/bin/corosync-qnetd", "/usr/sbin/corosync-qdevice"];
        let remedy = "apt install openssh-server corosync-qnetd corosync-qdevice";
        kit::need(needed.iter().all(|program| Path::new(program).exists()), remedy);
        let libraries = Scratch::new("cluster-libraries").expect("temporary files have a place");
        let clusterd = programs.join("clusterd");
        managers::install(&clusterd, libraries.path()).expect("cargo build -p capi");
        let setup = Setup {
            engine: Engine::Clusterd,
            transport: Transport::Udp,
            clusterd,
            libraries: Some(libraries.path().to_owned()),
            package: true,
            keep: false,
            token: None,
        };
        let shape = ClusterShape { nodes, witness: true, long_token: false };
        let place = place::Hosts::new(&setup, &shape).expect("live tests need root");
        let programs = programs.display().to_string();
        Self { place, programs, _libraries: libraries }
    }

    /// Removes the default cluster files from the hosts, and starts `sshd` and the witness.
    fn serve(&mut self) {
        let dir = self.place.scratch().display().to_string();
        let text = |text: &str| text.replace("DIR", &dir).replace("PROGRAMS", &self.programs);
        for (file, content) in [("client", text(CLIENT)), ("server", text(SERVER))] {
            std::fs::write(Path::new(&dir).join(file), content).expect("the directory is ours");
        }
        self.fine(0, &format!("ssh-keygen -q -t ed25519 -N '' -f {dir}/id"));
        let qnetd = "corosync-qnetd-certutil -i && exec corosync-qnetd -f -s req";
        for host in 0..self.place.machines.len() {
            self.fine(host, "rm -r /etc/cluster/*; mkdir -p /run/sshd");
            let server = format!("exec /usr/sbin/sshd -D -e -f {dir}/server");
            self.place.start(host, "sshd", &server).expect("it is installed");
        }
        self.place.start(3, "qnetd", qnetd).expect("it is installed");
        for line in
            ["ssh -F DIR/client node2 true", "ssh -F DIR/client witness corosync-qnetd-tool -s"]
        {
            self.until(0, &line.replace("DIR", &dir));
        }
    }

    fn run(&self, host: usize, line: &str) -> Ran {
        let dir = self.place.scratch().display();
        let ssh = format!("export CLUSTER_SSH='ssh -F {dir}/client'");
        let line = format!("PATH={}:$PATH; {ssh}; {line}", self.programs);
        self.place.machines[host].run(&line).expect("it is on")
    }

    /// Runs a command that must succeed, and returns its output.
    fn fine(&self, host: usize, line: &str) -> String {
        let ran = self.run(host, line);
        assert!(ran.fine(), "{line}: {}\n{}", ran.output, self.place.last_log_lines(20));
        ran.output
    }

    fn until(&self, host: usize, line: &str) {
        let look = |_: &place::Hosts| {
            let ran = self.run(host, line);
            Ok(Condition::when(ran.fine(), &ran.output))
        };
        self.place.until(line, look).expect("it comes");
    }
}

#[test]
#[ignore = "root"]
fn the_cluster_command_sets_up_extends_repairs_and_checks_a_cluster() {
    let _alone = lab::alone();
    let hosts = Hosts::new();
    // A firewall that would separate the nodes is detected before anything is changed.
    let closed = "nft 'add table inet filter; add chain inet filter input { type filter hook input \
                  priority 0; }; add rule inet filter input udp dport 5404-5405 drop'";
    let _ = hosts.fine(1, closed);
    let setup = "cluster setup san node1 node2 --witness witness";
    let refused = hosts.run(0, setup);
    assert_eq!(refused.code, Some(3), "{}", refused.output);
    let named = "PROBLEM node2: packets from node1 do not arrive at its UDP ports 5404 and 5405";
    assert!(refused.contains(named), "{}", refused.output);
    let _ = hosts.fine(0, "! ls /etc/cluster/* 2>/dev/null");
    // The remedy in the output is sufficient.
    let (_, open) = refused.output.split_once("open its firewall: ").expect("it has a remedy");
    let _ = hosts.fine(1, open.lines().next().unwrap_or_default());

    let output = hosts.fine(0, setup);
    assert!(output.contains("2 nodes checked, 0 problems, 1 warnings"), "{output}");
    assert!(output.contains("NO FENCING"), "{output}");
    let votes = hosts.fine(1, "cman_tool status | grep -e ^Nodes -e votes:");
    assert!(votes.contains("Nodes: 2") && votes.contains("Total votes: 3"), "{votes}");
    let again = hosts.fine(0, &format!("{setup} --dry-run"));
    assert!(!again.contains("write") && !again.contains("join"), "all is done: {again}");

    // A member that cannot resolve the name of the new node is detected as well.
    let ignorant = "grep -v node3 /etc/hosts >/etc/cluster/names && \
                    mount --bind /etc/cluster/names /etc/hosts";
    let _ = hosts.fine(1, ignorant);
    let refused = hosts.run(0, "cluster add node3");
    let named = "PROBLEM node2: it cannot resolve the name node3";
    assert!(refused.code == Some(3) && refused.contains(named), "{}", refused.output);
    let _ = hosts.fine(1, "umount /etc/hosts && rm /etc/cluster/names");

    let output = hosts.fine(0, "cluster add node3");
    assert!(output.contains("\n3 nodes checked, 0 problems"), "{output}");

    // A node is lost, and a blank machine takes its name.
    let _ = hosts.place.machines[2].run("kill -9 $(pidof clusterd corosync-qdevice)");
    let _ = hosts.fine(2, "rm -rf /etc/cluster /var/lib/cluster /etc/corosync/qdevice/net/*");
    hosts.until(0, "cman_tool status | grep '^Nodes: 2'");
    let output = hosts.fine(0, "cluster replace node3");
    assert!(output.contains("\n3 nodes checked, 0 problems"), "{output}");

    // When a node rejoins, the witness is queried again, without a service manager.
    let _ = hosts.fine(2, "cman_tool -w leave && cman_tool -w join && cluster wait --witness");

    // One command reports why a node is not a member.
    let _ = hosts.fine(2, "cman_tool -w leave; rm /etc/cluster/key; cman_keygen; cman_tool join");
    let found = hosts.run(1, "cluster check");
    assert_eq!(found.code, Some(1), "{}", found.output);
    let key = "PROBLEM node3: its key differs from that of node1 and node2";
    assert!(found.output.starts_with(key) && found.contains(", 1 problems,"), "{}", found.output);

    // The recommended command is sufficient, also after the key has changed to a new file.
    let _ = hosts.fine(0, NEW_KEY);
    let found = hosts.run(1, "cluster check");
    let missed = "PROBLEM node3: its key differs from that of node1 and node2: it missed";
    assert!(
        found.output.starts_with(missed) && found.contains(", 1 problems,"),
        "{}",
        found.output
    );
    let remedy = found.output.lines().nth(1).unwrap_or_default().trim();
    let (at, command) = remedy.split_once(": ").expect("a node and a command");
    let at = if at == "on node1" { 0 } else { 1 };
    let output = hosts.fine(at, command);
    assert!(output.contains("\n3 nodes checked, 0 problems"), "{remedy}: {output}");

    // A node can be removed while it runs. This reduces the expected votes.
    let output = hosts.fine(0, "cluster remove node3");
    assert!(output.contains("2 nodes checked, 0 problems"), "{output}");
    let _ = hosts.fine(2, "! pidof clusterd && ls /etc/cluster | grep -qx cluster.conf.removed");
    let _ = hosts.fine(2, "! test -e /etc/cluster/cluster.conf && ! test -e /etc/cluster/new");
    let votes = hosts.fine(1, "cman_tool status | grep -e ^Nodes -e votes:");
    let counted = ["Nodes: 2", "Expected votes: 3", "Total votes: 3"];
    assert!(counted.iter().all(|it| votes.contains(it)), "{votes}");
}

/// A forgotten version of the configuration and a log have the password of a fence device.
const LEAK: &str = "\
f=/etc/cluster/cluster.conf
sed 's/<clusternodes>/<!-- passwd=\"S3cret\" -->&/' $f >$f.old
echo \"$(date '+%b %d %T') fenced fence_apc -p S3cret\" >>/var/log/cluster/fenced.log";

#[test]
#[ignore = "root"]
fn a_report_has_all_nodes_that_answer_and_no_passwords() {
    let _alone = lab::alone();
    let mut hosts = Hosts::new();
    let _ = hosts.fine(0, "cluster setup san node1 node2");
    let status = hosts.fine(0, "cluster status");
    assert!(status.starts_with("OK      quorate, all 2 nodes are members"), "{status}");
    let _ = hosts.fine(1, LEAK);
    let dir = hosts.place.scratch().display().to_string();
    let output = hosts.fine(0, &format!("cluster report {dir}/all.tar.gz"));
    assert!(output.contains("all.tar.gz: 2 of 2 nodes"), "{output}");
    let texts = hosts.fine(0, &format!("tar -xzOf {dir}/all.tar.gz"));
    for part in ["fence_apc -p (hidden)", "node2: complete", "Cluster   san, as node2 sees it"] {
        assert!(texts.contains(part), "{part} is missing: {texts}");
    }
    assert!(!texts.contains("S3cret"), "{texts}");

    hosts.place.stop(1, "sshd").expect("it runs");
    let ran = hosts.run(0, &format!("cluster report --from 1h {dir}/one.tar.gz"));
    assert!(ran.code == Some(1) && ran.contains("1 of 2 nodes"), "{}", ran.output);
    assert!(ran.contains("node2 is missing in the report: ssh failed"), "{}", ran.output);
    let readme = hosts.fine(0, &format!("tar -xzOf {dir}/one.tar.gz --wildcards '*/README.txt'"));
    assert!(readme.contains("node1: complete\nnode2: MISSING: "), "{readme}");
}
