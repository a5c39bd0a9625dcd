//! Kinds of random worlds, with the names that the `campaign` command accepts. Each kind is one
//! function below `draw/`.

use super::Plan;
use super::draw::{
    bypassed, deaf, disks, draw, large, links, moving, paused, relays, restarts, switches, torn,
    votes,
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// All kinds of faults of machines, disks and networks.
    Usual,
    /// Packets get lost in one direction or on one port.
    Deaf,
    /// Disks are slow, stuck, full or lossy.
    Disks,
    /// Paths break in clusters of 17 to 40 nodes.
    Large,
    /// Redundant networks fail one by one.
    Links,
    /// Addresses and host names change, arrive late, or are missing.
    Moving,
    /// Daemons and hosts pause without losing their membership.
    Paused,
    /// Some nodes cannot reach each other directly, in one or both directions.
    Relays,
    /// Eight busy hosts lose one of two networks.
    Switches,
    /// Recoveries are interrupted again and again.
    Torn,
    /// Every node expects a different number of votes.
    Mismatched,
    /// An operator sets votes while a node receives a new version of the configuration.
    Operated,
    /// Administrators change the configured votes while nodes are down.
    Configured,
    /// Voting rules that CMAN does not have.
    Beyond,
    /// The tie-breaker of a `corosync.conf`.
    Tied,
    /// Nodes restart apart from the others, which count differently than the files.
    Restarted,
    /// A witness (quorum device) decides between partitions.
    Witnessed,
    /// A file that allows two quorate partitions in CMAN or Corosync.
    Misconfigured,
    /// A world of another kind with the bypass on, and with false alarms.
    Bypassed,
}

impl Kind {
    /// All kinds, with their names on the command line.
    pub const ALL: [(&str, Self); 19] = [
        ("usual", Self::Usual),
        ("deaf", Self::Deaf),
        ("disks", Self::Disks),
        ("large", Self::Large),
        ("links", Self::Links),
        ("moving", Self::Moving),
        ("paused", Self::Paused),
        ("relays", Self::Relays),
        ("switches", Self::Switches),
        ("torn", Self::Torn),
        ("mismatched", Self::Mismatched),
        ("operated", Self::Operated),
        ("configured", Self::Configured),
        ("beyond", Self::Beyond),
        ("tied", Self::Tied),
        ("restarted", Self::Restarted),
        ("witnessed", Self::Witnessed),
        ("misconfigured", Self::Misconfigured),
        ("bypassed", Self::Bypassed),
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, kind)| *kind == self).map_or("", |(name, _)| name)
    }

    #[must_use]
    pub fn draw(self, seed: u64) -> Plan {
        let plan = match self {
            Self::Usual => draw(seed),
            Self::Deaf => deaf::deaf(seed),
            Self::Disks => disks::disks(seed),
            Self::Large => large::large(seed),
            Self::Links => links::links(seed),
            Self::Moving => moving::moving(seed),
            Self::Paused => paused::paused(seed),
            Self::Relays => relays::relays(seed),
            Self::Switches => switches::switches(seed),
            Self::Torn => torn::torn(seed),
            Self::Mismatched => votes::mismatched(seed),
            Self::Operated => votes::operated(seed),
            Self::Configured => votes::configured(seed),
            Self::Beyond => votes::beyond(seed),
            Self::Tied => votes::tied(seed),
            Self::Restarted => restarts::restarted(seed),
            Self::Witnessed => votes::witnessed(seed),
            Self::Misconfigured => votes::misconfigured(seed),
            Self::Bypassed => bypassed::bypassed(seed),
        };
        Plan { kind: Some(self), ..plan }
    }
}
