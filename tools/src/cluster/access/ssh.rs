//! The lines that let the nodes log in to each other as root, in `authorized_keys` and
//! `known_hosts`.
//!
//! They end with the comment `clusterd:NODE`, and are the same on all nodes. Other lines are never
//! changed. Options that the administrator has put before a line stay. A *personal line* has
//! root's own key and no options. It is not written any more, and stays until its node has a key
//! of the cluster, or is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{AccessList, Entry};
use crate::cluster::host_report::fingerprint;
use crate::cluster::plan::{Action, HostTask, shell_quote};
use crate::cluster::remote::{KEY_SUSPENDED, Remote, RemoteError, SSH_FAILED, in_parallel};

/// The access list from which the lines of this host were written.
pub(super) const APPLIED: &str = "/etc/cluster/ssh_list";

/// Precedes the name of the node at the end of a line.
const MARK: &str = " clusterd:";

/// Seconds.
pub(super) const TIMEOUT: u32 = 60;

/// A shell command that runs an action of `host.sh`.
pub(super) fn script<A: AsRef<str>>(action: &str, arguments: &[A]) -> String {
    let words = arguments.iter().map(|it| format!(" {}", shell_quote(it.as_ref())));
    format!(
        "sh -c {} sh {action}{}",
        shell_quote(include_str!("host.sh")),
        String::from_iter(words)
    )
}

/// The output of a script, in which the first word of each line names the rest.
pub(super) struct Output(pub(super) String);

impl Output {
    pub(super) fn all<'o>(&'o self, name: &'o str) -> impl Iterator<Item = &'o str> {
        self.0.lines().filter_map(move |it| Some(it.strip_prefix(name)?.strip_prefix(' ')?.trim()))
    }

    /// The first public key with this name; empty if there is none.
    pub(super) fn key(&self, name: &str) -> String {
        self.all(name).find_map(public_key).unwrap_or_default()
    }

    /// The administrator's lines that accept one of these keys, as `FILE:LINE`.
    pub(super) fn lines(&self, marks: &BTreeSet<String>) -> Vec<&str> {
        let accepts = |line: &&str| public_key(line).is_some_and(|it| marks.contains(&mark(&it)));
        self.all("foreign").filter(accepts).filter_map(|line| line.split(' ').next()).collect()
    }
}

/// The type and the value of the public key in a line. All values begin with the length of the
/// type in base64.
fn public_key(line: &str) -> Option<String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_plain = |word: &&str| word.chars().all(|it| it.is_ascii_graphic() && it != '"');
    let is_key = |pair: &&[&str]| pair[1].starts_with("AAAA") && pair.iter().all(is_plain);
    words.windows(2).find(is_key).map(|pair| pair.join(" "))
}

pub(super) fn mark(key: &str) -> String {
    fingerprint(key.as_bytes())
}

/// A marked line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Line {
    /// The options, or the name of the host.
    prefix: String,
    pub(super) key: String,
}

/// The marked lines of a file, by node.
pub(super) type Lines = BTreeMap<String, Line>;

fn parse_line(line: &str) -> Option<(String, Line)> {
    let mut words = line.split_whitespace().rev();
    let node = words.next()?.strip_prefix(MARK.trim_start())?;
    let (value, kind) = (words.next()?, words.next()?);
    let prefix = line[..line.rfind(value)?].trim_end().strip_suffix(kind)?.trim().to_owned();
    Some((node.to_owned(), Line { prefix, key: format!("{kind} {value}") }))
}

fn text(lines: &Lines) -> String {
    let line = |(node, Line { prefix, key }): (&String, &Line)| {
        format!("{prefix} {key}{MARK}{node}\n").trim_start().to_owned()
    };
    lines.iter().map(line).collect()
}

/// The keys and lines of a host.
pub(in crate::cluster) struct Survey {
    pub(super) output: Output,
    pub(super) authorized: Lines,
    known: Lines,
    /// See [`APPLIED`].
    pub(super) applied: AccessList,
}

impl Survey {
    /// Reads a host. With `peers`, it also reports its addresses towards them, unless its release
    /// has no key of its own.
    pub(in crate::cluster) fn of(
        remote: &Remote,
        host: &str,
        peers: &[String],
    ) -> Result<Self, RemoteError> {
        remote.run_idempotent(host, &script("read", peers), TIMEOUT).map(Self::parse)
    }

    /// Reads the hosts that reply.
    pub(in crate::cluster) fn all(
        remote: &Remote,
        hosts: &[String],
        peers: &[String],
    ) -> BTreeMap<String, Self> {
        let survey = |host: &String| Some((host.clone(), Self::of(remote, host, peers).ok()?));
        in_parallel(hosts, survey).into_iter().flatten().collect()
    }

    pub(in crate::cluster) fn parse(output: String) -> Self {
        let output = Output(output);
        let [authorized, known] =
            ["authorized", "known"].map(|it| output.all(it).filter_map(parse_line).collect());
        let applied = output.all("list").find_map(|it| serde_json::from_str(it).ok());
        Self { output, authorized, known, applied: applied.unwrap_or_default() }
    }

    /// Whether the host has taken part in an exchange of keys.
    pub(in crate::cluster) fn is_used(&self) -> bool {
        !self.authorized.is_empty() || !self.known.is_empty()
    }

    /// Whether the host has lines that were written from a list, and cannot read that list.
    pub(super) fn has_lost_list(&self) -> bool {
        let is_limited = |line: &Line| line.prefix.split(',').any(|it| it == "restrict");
        self.applied.cluster.is_empty() && self.authorized.values().any(is_limited)
    }

    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        self.output.all("from").filter_map(|it| it.parse().ok()).collect()
    }

    /// See [`Entry::marks`].
    pub(in crate::cluster) fn marks(&self) -> BTreeSet<String> {
        let keys = self.output.all("personal").chain(self.output.all("server").take(1));
        keys.filter_map(public_key).map(|key| mark(&key)).collect()
    }

    /// Digest of its certificate for the witness; `None` without a database for one.
    pub(super) fn certificate(&self) -> Option<&str> {
        self.output.all("certificate").next()?.split(' ').next()
    }

    /// The lines of `authorized_keys` that the list requires on this host.
    pub(super) fn wanted_keys(&self, list: &AccessList) -> Lines {
        let read_only = format!(
            "command=\"sh -c 'case $SSH_ORIGINAL_COMMAND in *cat?{APPLIED}*) cat {APPLIED};; *) \
             echo {KEY_SUSPENDED} >&2; exit {SSH_FAILED};; esac'\",restrict"
        );
        let line = |(node, entry): (&String, &Entry)| {
            let old = self.authorized.get(node);
            let applied = self.applied.nodes.get(node);
            let is_dropped = |key: &String| {
                list.dropped.get(node).is_some_and(|it| it.marks.contains(&mark(key)))
            };
            let personal = || old.map(|it| it.key.clone()).filter(|key| !is_dropped(key));
            let key = public_key(&entry.identity).or_else(personal)?;
            let present = old.map_or("", |it| &it.prefix);
            let present = present.strip_prefix(&read_only).unwrap_or(present);
            let present = present.trim_start_matches(',');
            let is_changed =
                !present.is_empty() && Some(present) != applied.map(options).as_deref();
            let is_new_key = old.is_none_or(|it| it.key != key);
            let mut prefix = match is_changed || entry.identity.is_empty() {
                true if is_new_key && !present.contains("from=") => {
                    format!("{},{present}", options(entry))
                }
                true => present.to_owned(),
                false => options(entry),
            };
            if entry.is_suspended {
                prefix = format!("{read_only},{prefix}").trim_end_matches(',').to_owned();
            }
            is_host_name(node).then(|| (node.clone(), Line { prefix, key }))
        };
        list.nodes.iter().filter_map(line).collect()
    }

    fn wanted_hosts(&self, list: &AccessList) -> Lines {
        let nodes = list.nodes.iter().map(|(node, entry)| (node, &entry.server));
        let witness = list.witness.iter().map(|host| (host, &list.witness_server));
        let line = |(host, server): (&String, &String)| {
            let new = public_key(server).map(|key| Line { prefix: host.to_lowercase(), key });
            let line = new.or_else(|| self.known.get(host).cloned())?;
            is_host_name(host).then(|| (host.clone(), line))
        };
        // `cluster remove` erases the host after the version that drops its node is active.
        let erased = list.pending().into_iter().filter(|it| !list.nodes.contains_key(it));
        let erased = erased.filter_map(|host| self.known.get(&host).map(|it| (host, it.clone())));
        witness.chain(nodes).filter_map(line).chain(erased).collect()
    }

    /// Whether the host accepts the keys of this list, and has stored it.
    pub(super) fn has_applied(&self, list: &AccessList) -> bool {
        self.wanted_keys(list) == self.authorized
            // Sshd uses the first line with a key, and the map has the last one of a node.
            && self.output.all("authorized").count() == self.authorized.len()
            && self.applied == AccessList { version: self.applied.version, ..list.clone() }
    }

    /// The task that gives the host the lines of the list, unless it has them.
    pub(super) fn correction(&self, host: &str, list: &AccessList) -> Option<HostTask> {
        let (keys, hosts) = (self.wanted_keys(list), self.wanted_hosts(list));
        if (self.has_applied(list) && hosts == self.known) || !(self.is_used() || list.has_keys()) {
            return None;
        }
        let json = serde_json::to_string(list).unwrap_or_default();
        let line = script("write", &[text(&keys), text(&hosts), json]);
        let purpose = "update the lines of the cluster in authorized_keys and known_hosts".into();
        Some(HostTask { host: host.to_owned(), action: Action::Script { purpose, line } })
    }
}

/// The options of the line of a node.
fn options(entry: &Entry) -> String {
    if entry.identity.is_empty() {
        return String::new();
    }
    format!("from=\"{}\",restrict", entry.addresses())
}

/// Whether a name from the configuration can be a word of a line.
fn is_host_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "-._:".contains(it))
}
