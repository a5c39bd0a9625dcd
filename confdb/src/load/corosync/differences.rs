//! The intended differences between `clusterd` and Corosync. Each of them is safer for the user.
//!
//! The differential test accepts no other difference. The table in `docs/corosync-conf.md` is
//! generated from [`ALL`], and `cluster adopt --check` warns of those that a file can avoid.

use core::fmt;
use core::net::Ipv4Addr;

use super::Details;
use super::ring::MAX_DEFAULT_GRACE;
use super::translation::is_true;
use crate::cluster::nodes::ClusterNode;
use crate::cluster::ring::Key;
use crate::load::Configuration;
use crate::tree::Handle;

/// A behaviour that differs from Corosync on purpose.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Difference {
    /// Identifier in lower case, with hyphens.
    pub name: &'static str,
    /// The setting or event that it concerns.
    pub subject: &'static str,
    /// Behaviour of Corosync.
    pub corosync: &'static str,
    /// Behaviour of `clusterd`.
    pub clusterd: &'static str,
    /// Why this is safer.
    pub reason: &'static str,
    scope: Scope,
}

/// The clusters that a difference concerns.
#[derive(Clone, Copy, Debug)]
enum Scope {
    /// All clusters.
    All,
    /// Clusters whose file meets this condition.
    Files(fn(&Configuration) -> bool),
    /// Files that are refused with an error.
    Refused,
}

/// All intended differences.
pub const ALL: &[Difference] = &[
    Difference {
        name: "no-provider",
        subject: "no `quorum.provider`",
        corosync: "every partition is quorate",
        clusterd: "votes are counted; each of two nodes may continue alone",
        reason: "a minority does not run resources beside the majority",
        scope: Scope::Files(|it| written(it, &["quorum"], "provider").is_none()),
    },
    Difference {
        name: "two-node-of-more",
        subject: "`two_node` with more than two nodes",
        corosync: "any one or two nodes are quorate",
        clusterd: "ignores the key",
        reason: "a minority is not quorate",
        scope: Scope::Files(|it| {
            it.cluster
                .voting
                .literal
                .is_some_and(|literal| literal.two_node && !it.cluster.voting.two_node)
        }),
    },
    Difference {
        name: "low-expected-votes",
        subject: "`expected_votes` allows two quorums, without `two_node` or `allow_downscale`",
        corosync: "uses the number",
        clusterd: "expects all votes",
        reason: "a minority is not quorate",
        scope: Scope::Files(|it| {
            let voting = &it.cluster.voting;
            voting.expected_votes_configured.is_some_and(|votes| votes < voting.expected_votes)
        }),
    },
    Difference {
        name: "lowering-waits",
        subject: "`last_man_standing` or `allow_downscale`, without `wait_for_all: 0`",
        corosync: "waits only with `wait_for_all`, and for the lowered votes",
        clusterd: "after a start or a loss of quorum, waits for all configured nodes",
        reason: "the other nodes may have stayed quorate with fewer votes",
        scope: Scope::Files(|it| {
            let rules = &it.cluster.voting.rules;
            rules.wait_for_all && (rules.last_man_standing.is_some() || rules.allow_downscale)
        }),
    },
    Difference {
        name: "default-pause",
        subject: "none of `token`, `token_coefficient` and `consensus`, with five or more nodes",
        corosync: "a silent node stays a member for `token` + `consensus`",
        clusterd: "for 10 s, or for `token` if that is longer",
        reason: "a crash blocks writes for less time than a watchdog allows",
        scope: Scope::Files(has_shorter_pause),
    },
    Difference {
        name: "tie-is-only-kept",
        subject: "`auto_tie_breaker`",
        corosync: "half of the votes may also become quorate when nodes join or form a new ring, \
                   or when the expected votes are lowered. After a change of votes, fewer than \
                   half can win without `wait_for_all`",
        clusterd: "half of the votes only stay quorate, and then accept `corosync-quorumtool -v` \
                   with the present votes",
        reason: "with Corosync, both halves can be quorate",
        scope: Scope::Files(|it| it.cluster.voting.rules.tie_breaker.is_some()),
    },
    Difference {
        name: "stale-quorum",
        subject: "`wait_for_all` with `auto_tie_breaker`, `last_man_standing` or \
                  `allow_downscale`, and a paused node returns",
        corosync: "the quorum that the node had before its pause ends the wait",
        clusterd: "the members wait for all votes",
        reason: "the other nodes may have stayed quorate with fewer votes",
        scope: Scope::Files(|it| {
            let rules = &it.cluster.voting.rules;
            let lowers = rules.last_man_standing.is_some() || rules.allow_downscale;
            is_on(it, "wait_for_all") && (rules.tie_breaker.is_some() || lowers)
        }),
    },
    Difference {
        name: "last-man-votes",
        subject: "`last_man_standing`, and a node with several votes",
        corosync: "the option ends when that node has joined",
        clusterd: "the option is off from the start",
        reason: "all nodes count by the same rule",
        scope: Scope::Files(|it| {
            is_on(it, "last_man_standing") && it.cluster.voting.rules.last_man_standing.is_none()
        }),
    },
    Difference {
        name: "device-votes-expected",
        subject: "a quorum device with `votes`, without `expected_votes`",
        corosync: "expects these votes only as more nodes join",
        clusterd: "expects them from the start",
        reason: "the quorum does not depend on the order of the starts",
        scope: Scope::Files(|it| {
            let voting = &it.cluster.voting;
            let has_votes = written(it, &["quorum", "device"], "votes").is_some();
            has_votes && voting.device_votes.is_some() && voting.expected_votes_configured.is_none()
        }),
    },
    Difference {
        name: "start-beside-lms",
        subject: "a witness with `lms`, and a node starts in a partition without quorum",
        corosync: "the witness may give its vote to this partition too",
        clusterd: "the node joins before its device connects, and the witness refuses it",
        reason: "the other partition keeps the vote, so both would be quorate",
        scope: Scope::Files(|it| {
            written(it, &["quorum", "device", "net"], "algorithm").is_some_and(|it| it == "lms")
        }),
    },
    Difference {
        name: "expected-votes-tracking",
        subject: "`expected_votes_tracking`, `allow_downscale`",
        corosync: "each node expects the highest number that it has stored, instead of the file's",
        clusterd: "all members expect the votes of the file that they share",
        reason: "a stored number cannot keep the remaining nodes from a quorum, or lower it",
        scope: Scope::Files(|it| {
            is_on(it, "expected_votes_tracking") || is_on(it, "allow_downscale")
        }),
    },
    Difference {
        name: "last-quorum",
        subject: "one of a pair starts alone, or nodes start with other votes than they last had",
        corosync: "counts only by the file",
        clusterd: "also obeys [the stored quorum](votes.md#when-nodes-start)",
        reason: "the other nodes may still be quorate",
        scope: Scope::All,
    },
    Difference {
        name: "large-quorum",
        subject: "510 or more expected votes",
        corosync: "keeps only 8 bits of the quorum",
        clusterd: "needs more than half of the votes",
        reason: "a minority is not quorate",
        scope: Scope::Files(|it| {
            let votes = it.cluster.nodes.iter().map(|node| node.votes);
            votes.max().max(Some(it.cluster.voting.expected_votes)) >= Some(510)
        }),
    },
    Difference {
        name: "always-encrypted",
        subject: "encryption is off",
        corosync: "sends plain packets (after 3.1.10, no `crypto_cipher` means the key file)",
        clusterd: "encrypts with the `authkey` that all nodes have, or else with a random key",
        reason: "other hosts on the network cannot join",
        scope: Scope::Files(|it| matches!(it.cluster.ring.key, Key::Name(_))),
    },
    Difference {
        name: "secauth-yes",
        subject: "`secauth: yes`, or `on` in capitals",
        corosync: "ignores the key, and sends plain packets",
        clusterd: "uses the key file",
        reason: "the file asks for encryption",
        scope: Scope::Files(|it| {
            let is_secret = !matches!(it.cluster.ring.key, Key::Name(_));
            let word = written(it, &["totem"], "secauth").filter(|word| word != "on");
            let is_on = |word: String| ["on", "yes"].contains(&word.to_ascii_lowercase().as_str());
            is_secret && word.is_some_and(is_on)
        }),
    },
    Difference {
        name: "high-bit-on",
        subject: "`clear_node_high_bit: on` or `1`, and no `nodeid`",
        corosync: "ignores the key, so ids can be above 2^31",
        clusterd: "clears the bit, as with `yes`",
        reason: "the file asks for ids that the lock manager can use",
        scope: Scope::Files(|it| {
            let word = written(it, &["totem"], "clear_node_high_bit");
            let is_derived = |node: &ClusterNode| {
                let address = node.host().parse::<Ipv4Addr>();
                address.is_ok_and(|address| address.to_bits() ^ node.id.get() == 1 << 31)
            };
            word.is_some_and(|word| word != "yes") && it.cluster.nodes.iter().any(is_derived)
        }),
    },
    Difference {
        name: "measured-tuning",
        subject: "`join`, `hold`, `max_messages`, `netmtu`, `link_mode`, `knet_transport` and \
                  others",
        corosync: "uses the values",
        clusterd: "measures the network, and uses one link at a time over UDP",
        reason: "values for another network cannot stall the ring",
        scope: Scope::Files(|it| {
            let is_set = |key: &&str| written(it, &["totem"], key).is_some();
            let is_active = written(it, &["totem"], "link_mode").is_some_and(|it| it != "passive");
            is_active || super::keys::MEASURED.iter().any(is_set)
        }),
    },
    Difference {
        name: "one-file",
        subject: "the files of the nodes differ",
        corosync: "each node uses its own, and one with a lower `config_version` does not start",
        clusterd: "all members use the newest one, which replaces older files that were not \
                   edited; a reload fails if it would ignore a change",
        reason: "members never count by different votes or rules",
        scope: Scope::All,
    },
    Difference {
        name: "one-count",
        subject: "partitions with different expected votes merge",
        corosync: "each node keeps its own expected votes, or its earlier quorum",
        clusterd: "all members expect the number of the quorate side, or else the highest",
        reason: "the members agree on whether they are quorate",
        scope: Scope::All,
    },
    Difference {
        name: "restart-lowers-votes",
        subject: "the nodes restart one after the other with a file that has fewer votes",
        corosync: "expects the old number until a reload",
        clusterd: "expects the votes of the file",
        reason: "votes that no longer exist cannot cost the quorum",
        scope: Scope::All,
    },
    Difference {
        name: "edit-before-quorum",
        subject: "nodes that have never been quorate restart one after the other with an edited \
                  file without `config_version`",
        corosync: "uses the new file",
        clusterd: "may keep the text in use, with a warning, until a reload",
        reason: "the file of a new host does not outrank that of its cluster",
        scope: Scope::All,
    },
    Difference {
        name: "reload-keeps-quorum",
        subject: "a reload that would cost the quorum, split the cluster, or give nodes different \
                  keys, or that follows a change of votes at runtime",
        corosync: "applies it, and discards votes that were set or raised at runtime",
        clusterd: "refuses it, or waits for the new node; keeps those votes unless the file \
                   changes votes",
        reason: "a mistake in the file stops no resources",
        scope: Scope::All,
    },
    Difference {
        name: "reload-applies-more",
        subject: "a reload that changes quorum options, or addresses while another link works",
        corosync: "ignores the options until a restart, and refuses the addresses",
        clusterd: "applies both on all members at once",
        reason: "a node that restarts has the same settings as the others",
        scope: Scope::All,
    },
    Difference {
        name: "removal-waits",
        subject: "a reload removes a node that still runs",
        corosync: "applies it, and cuts that node off",
        clusterd: "applies it when that node has stopped",
        reason: "a node that may run resources does not continue alone",
        scope: Scope::All,
    },
    Difference {
        name: "map-writes",
        subject: "a program sets `logging.logfile`, a key of `quorum`, an invalid value or a key \
                  of a subsection in the map, or deletes a key of the file",
        corosync: "accepts it on that node, without a check",
        clusterd: "refuses it; `quorum.expected_votes` is checked and applied on all members, but \
                   keeps showing the file",
        reason: "members never count by different rules, and no program selects a file that root \
                 writes",
        scope: Scope::All,
    },
    Difference {
        name: "failed-lookup",
        subject: "at a reload, a host name resolves to another address or to none, or a user is \
                  unknown",
        corosync: "refuses the reload",
        clusterd: "applies the file, keeps the address in use, and does not admit that user",
        reason: "a name server cannot block a reload that repairs the cluster",
        scope: Scope::All,
    },
    Difference {
        name: "name-is-key",
        subject: "a new `cluster_name` without a key, and one node restarts",
        corosync: "the node joins",
        clusterd: "the node stays alone until the others restart",
        reason: "without a key, only the name keeps two clusters apart",
        scope: Scope::All,
    },
    Difference {
        name: "unsupported-section",
        subject: "`nozzle`, or `resources` with a watchdog",
        corosync: "runs",
        clusterd: "refuses the file",
        reason: "a node does not run without a device that the cluster relies on",
        scope: Scope::Refused,
    },
    Difference {
        name: "id-from-name",
        subject: "no `nodeid`, and a host name as `ring0_addr`",
        corosync: "derives the id from the current address of the name",
        clusterd: "refuses the file",
        reason: "an answer of the name server cannot change the id of a node",
        scope: Scope::Refused,
    },
    Difference {
        name: "unusable-values",
        subject: "nodes with the same name or address, no vote at all, 2^24 votes of a node, \
                  port 1",
        corosync: "starts",
        clusterd: "refuses the file",
        reason: "the error appears before the start, not at the first failure",
        scope: Scope::Refused,
    },
];

/// The differences that concern a cluster with this `corosync.conf`; none for a `cluster.conf`.
#[must_use]
pub fn applying(configuration: &Configuration) -> Vec<&'static Difference> {
    let applies = |difference: &&Difference| match difference.scope {
        Scope::All => true,
        Scope::Files(condition) => condition(configuration),
        Scope::Refused => false,
    };
    ALL.iter().filter(|_| configuration.tree.original().is_some()).filter(applies).collect()
}

/// The table in Markdown.
#[must_use]
pub fn markdown() -> String {
    let row = |Difference { name, subject, corosync, clusterd, reason, .. }: &Difference| {
        format!("| {name} | {subject} | {corosync} | {clusterd} | {reason} |\n")
    };
    let rows: String = ALL.iter().map(row).collect();
    format!(
        "| name | case | Corosync | `clusterd` | why it is safer |\n|---|---|---|---|---|\n{rows}"
    )
}

impl Difference {
    /// Whether it concerns every cluster, regardless of its file.
    #[must_use]
    pub const fn is_general(&self) -> bool {
        matches!(self.scope, Scope::All)
    }
}

/// One line of plain text with the case and both behaviours.
impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { subject, corosync, clusterd, .. } = self;
        let line = format!("{subject}. Corosync: {corosync}. clusterd: {clusterd}");
        f.write_str(&line.replace('`', ""))
    }
}

/// The value of a key in the file.
fn written(configuration: &Configuration, sections: &[&str], key: &str) -> Option<String> {
    let tree = configuration.tree.original()?;
    let child = |parent, name: &&str| tree.children_named(parent, name).next();
    let section = sections.iter().try_fold(Handle::ROOT, child)?;
    Some(tree.key(section, key)?.value.to_string()).filter(|value| !value.is_empty())
}

/// Whether an option of `quorum` is on in the file.
fn is_on(configuration: &Configuration, key: &str) -> bool {
    written(configuration, &["quorum"], key).is_some_and(|value| is_true(&value))
}

fn has_shorter_pause(Configuration { tree, cluster, .. }: &Configuration) -> bool {
    let timers = &cluster.ring.timers;
    let pause = timers.token.max(timers.grace);
    pause.as_millis() >= MAX_DEFAULT_GRACE.into()
        && Details::of(tree, cluster).is_some_and(|it| pause < timers.token + it.consensus)
}
