//! Connects the rule with the cluster daemon: the process group, the rings and their votes.
//!
//! One connection has all notices, so that a list is handled after the ring that has delivered it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use client::evs::Configuration;
use client::groups::Assembly;
use client::proto::{Reason, notice};
use client::tasks::Daemon;
use client::{Connection, Error, GroupEvent, Guarantee, NodeState};
use confdb::cluster::lease;

use crate::now;
use crate::rule::{List, Rule, Terms, Votes};

/// Name of the process group.
const GROUP: &[u8] = b"fenced:leases\0";

/// The part of a configuration that concerns leases.
pub(super) struct Settings {
    pub(super) is_used: bool,
    pub(super) terms: Terms,
    votes: BTreeMap<u32, u32>,
    /// No other quorum device counts.
    has_witness: bool,
}

impl Settings {
    pub(super) fn read(text: &[u8]) -> Option<Self> {
        let read = confdb::load::configuration("cluster.conf", text).ok()?;
        let votes =
            BTreeMap::from_iter(read.cluster.nodes.iter().map(|it| (it.id.get(), it.votes)));
        Some(Self {
            is_used: lease::is_used(&read.tree),
            terms: Terms {
                nodes: votes.keys().copied().collect(),
                length: lease::length(&read.cluster),
            },
            votes,
            has_witness: confdb::witness::of(&read.tree).is_some(),
        })
    }
}

pub(super) struct Ring {
    daemon: Daemon,
    settings: Settings,
    assembly: Assembly,
    /// The present ring. `None` before the first one, and during a change.
    current: Option<Configuration>,
    /// The members that come from the last ring together with this node.
    survivors: BTreeSet<u32>,
    /// Whether this process is in the group. Before, it misses the lists of other nodes.
    has_joined: bool,
}

impl Ring {
    pub(super) async fn join(socket: &Path, rule: &mut Rule) -> Result<Self, Error> {
        let daemon = Daemon::open(socket, "fenced").await?;
        let join = |daemon: &mut Connection| {
            daemon.watch(true)?;
            daemon.attach()?;
            daemon.join_group(GROUP, std::process::id(), false)
        };
        daemon.ask(join).await?;
        let settings = configure(&daemon, rule).await?;
        // Silence counts from the first majority as a member of the group.
        rule.on_quorum_lost();
        let (assembly, survivors) = (Assembly::default(), BTreeSet::new());
        Ok(Self { daemon, settings, assembly, current: None, survivors, has_joined: false })
    }

    /// Waits for the next notice, or forever without a ring.
    pub(super) async fn next(ring: Option<&Self>) -> Result<notice::What, Error> {
        match ring {
            Some(ring) => ring.daemon.next().await,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn on_notice(
        &mut self,
        notice: notice::What,
        off: &BTreeSet<u32>,
        rule: &mut Rule,
    ) -> Result<(), Error> {
        if let notice::What::Configuration(ring) = notice {
            self.on_ring(ring.into(), rule);
        } else if let notice::What::ConfigUpdate(_) = notice {
            self.settings = configure(&self.daemon, rule).await?;
        } else if let notice::What::Quorum(quorum) = notice {
            // The next count may not see a short gap.
            if !quorum.quorate {
                rule.on_quorum_lost();
            }
        } else if let Some(event) = self.assembly.take(notice)? {
            if let GroupEvent::Message(message) = event {
                // No other program may use the group, and later releases only add fields.
                if let Ok(list) = serde_json::from_slice::<List>(&message.payload) {
                    let is_safe = message.guarantee == Guarantee::Safe && !message.transitional;
                    rule.on_list(now(), message.from.node, &list, is_safe);
                }
                return Ok(());
            }
            self.has_joined = true;
        }
        self.count_votes(off, rule).await
    }

    fn on_ring(&mut self, ring: Configuration, rule: &mut Rule) {
        let members = BTreeSet::from_iter(ring.members.iter().copied());
        if ring.transitional {
            (self.current, self.survivors) = (None, members);
        } else {
            rule.on_ring(now(), ring.generation, members, &std::mem::take(&mut self.survivors));
            self.current = Some(ring);
        }
    }

    /// Passes the votes of the present ring to the rule, as soon as the daemon has counted them.
    pub(super) async fn count_votes(
        &self,
        off: &BTreeSet<u32>,
        rule: &mut Rule,
    ) -> Result<(), Error> {
        let Some(ring) = self.current.as_ref().filter(|_| self.has_joined) else { return Ok(()) };
        let (before, nodes, status) =
            self.daemon.ask(|it| Ok((it.status()?, it.nodes()?, it.status()?))).await?;
        if ![&before, &status].iter().all(|it| it.synchronized && it.generation == ring.generation)
        {
            return Ok(());
        }
        let is_member = |id: u32| {
            let is_admitted = |state| matches!(state, NodeState::Member | NodeState::Leaving);
            ring.members.contains(&id)
                && nodes.iter().any(|it| it.id == id && is_admitted(it.state))
        };
        let sum = |counts: &dyn Fn(u32) -> bool| -> u32 {
            self.settings.votes.iter().filter(|(id, _)| counts(**id)).map(|(_, it)| it).sum()
        };
        let witness = u32::from(self.settings.has_witness);
        let votes = Votes {
            is_quorate: status.quorum.quorate && is_member(status.me.id),
            present: sum(&is_member) + witness.min(status.quorum.device),
            off: sum(&|id| !is_member(id) && off.contains(&id)),
            absent: sum(&|id| !is_member(id) && !off.contains(&id)),
            total: sum(&|_| true) + witness,
        };
        rule.on_votes(now(), votes);
        Ok(())
    }

    /// Sends the list of this host, if it is due.
    pub(super) async fn send(&self, rule: &mut Rule) -> Result<(), Error> {
        let Some(list) = self.current.as_ref().and_then(|_| rule.poll(now())) else {
            return Ok(());
        };
        let payload = serde_json::to_vec(&list).map_err(std::io::Error::from)?;
        match self.daemon.ask(move |it| it.group_send(Guarantee::Safe, &payload)).await {
            Err(Error::Refused { reason: Reason::TryAgain | Reason::Interrupted, .. }) => {
                rule.resend();
                Ok(())
            }
            sent => sent,
        }
    }
}

async fn configure(daemon: &Daemon, rule: &mut Rule) -> Result<Settings, Error> {
    let running = daemon.ask(Connection::running).await?;
    let invalid = || Error::Protocol("the running configuration is invalid".to_owned());
    let settings = Settings::read(&running.text).ok_or_else(invalid)?;
    rule.set_terms(now(), settings.terms.clone());
    Ok(settings)
}
