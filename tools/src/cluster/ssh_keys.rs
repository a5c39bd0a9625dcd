//! Lets the nodes log in to each other as root, so that every command works from every node.
//!
//! Each node keeps its private key. Its public keys travel over the connection that this host has
//! to it already, never unverified over the network. They are written to `authorized_keys` and
//! `known_hosts` of root, with the comment `clusterd:NODE`. Lines without that comment stay as they
//! are. The lines of a node that does not reply are kept until it is removed or replaced.

use std::collections::{BTreeMap, BTreeSet};

use super::backend::{Inspect, RealCluster};
use super::command::{Plan, Status, Step};
use super::finding::{Finding, list};
use super::flags::StepOptions;
use super::plan::{HostTask, shell_quote};
use super::remote::{KEEP_HOST_KEYS, Remote};
use super::{AGAIN, DEFAULT_SSH, Session, live, node_names};

/// Precedes the name of the node at the end of a line.
const MARK: &str = " clusterd:";

/// The files with the keys of users and of hosts.
const FILES: [&str; 2] = ["authorized_keys", "known_hosts"];

/// Prints the public keys of a host that need no passphrase, the best ones first, and its marked
/// lines.
const READ: &str = "for type in ed25519 ecdsa rsa; do \
                    sed 's/^/host:/' /etc/ssh/ssh_host_${type}_key.pub; \
                    ssh-keygen -y -P '' -f ~root/.ssh/id_$type </dev/null | sed 's/^/user:/'; \
                    done 2>/dev/null; cd ~root/.ssh 2>/dev/null && \
                    grep -sH ' clusterd:' authorized_keys known_hosts; :";

/// Creates a key under the first free name that `ssh` tries by default.
const CREATE: &str = "umask 077; mkdir -p ~root/.ssh && cd ~root/.ssh && \
                      for type in ed25519 ecdsa rsa; do \
                      test -e id_$type || exec ssh-keygen -q -t $type -N '' -f id_$type; done";

/// The lines for each node, in each of the [`FILES`].
type Lines = [BTreeMap<String, String>; 2];

/// The output of [`READ`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct HostKeys {
    user: Option<String>,
    /// `None` on a host without a server.
    host: Option<String>,
    lines: Lines,
}

impl HostKeys {
    fn parse(output: &str) -> Self {
        let values =
            |name| output.lines().filter_map(move |it| it.strip_prefix(name)?.strip_prefix(':'));
        let key = |name| {
            let mut words = values(name).next()?.split_whitespace();
            Some(format!("{} {}", words.next()?, words.next()?))
        };
        let marked = |line: &str| Some((line.rsplit_once(MARK)?.1.to_owned(), line.to_owned()));
        let lines = FILES.map(|file| values(file).filter_map(marked).collect());
        Self { user: key("user"), host: key("host"), lines }
    }
}

/// A planned exchange. It changes nothing on hosts that have the right lines.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    /// The nodes afterwards.
    nodes: BTreeSet<String>,
    /// The hosts to connect to. Those that are no nodes lose all marked lines.
    hosts: Vec<String>,
    here: Option<String>,
    /// Whether the exchange also applies to a cluster without marked lines.
    is_wanted: bool,
}

impl Exchange {
    /// Limits the exchange to clusters that have had one.
    pub(super) fn only_if_used(self) -> Self {
        Self { is_wanted: false, ..self }
    }

    fn read(&self, cluster: &dyn Inspect) -> BTreeMap<String, HostKeys> {
        let replies = self.hosts.iter().zip(cluster.query(&self.hosts, READ));
        replies.filter_map(|(host, it)| Some((host.clone(), HostKeys::parse(&it.ok()?)))).collect()
    }

    /// Creates missing keys, and then distributes all.
    fn begin(self, found: &BTreeMap<String, HostKeys>) -> Vec<Step> {
        let is_used = found.values().flat_map(|it| &it.lines).any(|lines| !lines.is_empty());
        if !(is_used || self.is_wanted && self.nodes.len() > 1) {
            return Vec::new();
        }
        let lacks_key = |(name, it): &(&String, &HostKeys)| {
            self.nodes.contains(*name) && it.user.is_none() && it.host.is_some()
        };
        let blank: Vec<String> = found.iter().filter(lacks_key).map(|it| it.0.clone()).collect();
        if blank.is_empty() {
            return self.distribute(found);
        }
        vec![Step::run(&blank, CREATE), Step::later(move |it| Ok(self.distribute(&self.read(it))))]
    }

    fn distribute(&self, found: &BTreeMap<String, HostKeys>) -> Vec<Step> {
        let mut all = Lines::default();
        for node in &self.nodes {
            let known =
                |file: usize| found.values().find_map(|it| it.lines[file].get(node)).cloned();
            let lines = found.get(node).map_or_else(
                || [known(0), known(1)],
                |HostKeys { user, host, .. }| {
                    let host = host.as_ref().map(|key| format!("{} {key}", node.to_lowercase()));
                    [user.clone(), host].map(|line| Some(format!("{}{MARK}{node}", line?)))
                },
            );
            for (file, line) in all.iter_mut().zip(lines) {
                file.extend(line.map(|line| (node.clone(), line)));
            }
        }
        let task = |(host, keys): (&String, &HostKeys)| {
            let mut wanted = all.clone();
            for file in &mut wanted {
                file.retain(|node, _| node != host && self.nodes.contains(host));
            }
            (wanted != keys.lines).then(|| HostTask::run(host, write_command(&wanted)))
        };
        // This host may need its old lines to reach the others.
        let is_here = |task: &HostTask| Some(&task.host) == self.here.as_ref();
        let (own, others) = found.iter().filter_map(task).partition(is_here);
        let is_left_out = |node: &&String| found.get(*node).is_none_or(|it| it.host.is_none());
        let left_out: Vec<&String> = self.nodes.iter().filter(is_left_out).collect();
        let what = "it has not exchanged its ssh keys with the other nodes";
        let remedy = "when ssh from here reaches it: cluster key ssh";
        let warning = (!left_out.is_empty()).then(|| Finding::warning(left_out, what, remedy));
        [Step::Tasks(others), Step::Tasks(own)].into_iter().chain(warning.map(Step::Warn)).collect()
    }
}

impl From<Exchange> for Step {
    fn from(exchange: Exchange) -> Self {
        Self::later(move |cluster| {
            let found = exchange.read(cluster);
            Ok(exchange.begin(&found))
        })
    }
}

/// A shell command that replaces the marked lines. A full disk leaves the files as they were.
fn write_command(lines: &Lines) -> String {
    let mut line = format!(
        "umask 077; put() {{ f=$(readlink -f ~root/.ssh/$1) && shift && touch \"$f\" && \
         cp -p \"$f\" \"$f.new\" && awk '!/{MARK}/' \"$f\" >\"$f.new\" && \
         {{ test $# = 0 || printf '%s\\n' \"$@\" >>\"$f.new\"; }} && sync \"$f.new\" && \
         mv \"$f.new\" \"$f\"; }}; mkdir -p ~root/.ssh"
    );
    for (file, lines) in FILES.iter().zip(lines) {
        let lines: String = lines.values().map(|it| format!(" {}", shell_quote(it))).collect();
        line += &format!(" && put {file}{lines}");
    }
    line
}

impl Session<'_, '_, '_> {
    /// Plans the exchange between `nodes`, over connections to `hosts`. Operators with their own
    /// command for `ssh` also manage their own keys.
    pub(super) fn exchange_keys(
        &self,
        remote: &Remote,
        nodes: &[String],
        hosts: &[String],
    ) -> Exchange {
        let ssh = self.options.ssh.trim_end_matches(KEEP_HOST_KEYS).trim_end();
        Exchange {
            nodes: nodes.iter().cloned().collect(),
            hosts: BTreeSet::from_iter(hosts).into_iter().cloned().collect(),
            here: remote.own().cloned(),
            is_wanted: ssh == DEFAULT_SSH,
        }
    }

    /// `cluster key ssh`.
    pub(super) fn exchange_all_keys(&mut self, options: StepOptions) -> Status {
        let (_, conf) = self.local_host(&[])?;
        let nodes = node_names(&conf);
        let cluster = RealCluster::new(self.remote(&nodes).with_addresses(&conf.cluster.nodes));
        let outputs = live::query(&cluster, &nodes, READ)?;
        let has_no_server =
            |(_, output): &(&String, &String)| HostKeys::parse(output).host.is_none();
        if let Some((node, _)) = nodes.iter().zip(&outputs).find(has_no_server) {
            let what = "it has no host key in /etc/ssh";
            return Err(Finding::problem([node], what, "install the server of OpenSSH").into());
        }
        let exchange = self.exchange_keys(&cluster.remote, &nodes, &nodes);
        let steps = vec![Exchange { is_wanted: true, ..exchange }.into()];
        let result = format!("{} have the ssh keys of each other", list(&nodes));
        let plan = Plan { steps, result, recovery: AGAIN.to_owned(), ..Plan::default() };
        self.carry_out(&cluster, options, plan)
    }
}

#[cfg(test)]
mod tests;
