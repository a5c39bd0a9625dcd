//! Keeps the current instances of each clone in the record of the witness.
//!
//! Each clone is a topic of [`super::ballot`]. Only the node of the primary claims it,
//! for itself and the secondaries that are current. The record can lag, because a witness may be
//! gone. So a node that sees a primary without its instance also notes that on its own disk.

use std::collections::BTreeSet;

use runtime::planted;
use runtime::witness::{Health, Request};

use super::agent::Legacy;
use super::ballot::{Currency, Side};
use crate::machine::Services;
use crate::promotion::Report;

/// Each topic is this prefix and the name of a primary.
const TOPIC: &str = "clone/";

/// The ballots and the current instances of the clone of a primary.
fn side<'s>(services: &'s Services, name: &str, me: u32) -> Side<'s> {
    let reports = || services.evidence(name).into_iter().flat_map(|it| &it.reports);
    let runs =
        |id| services.instance_for(name, id).is_some_and(|(_, it)| services.is_seen_on(it, id));
    let current = reports().filter(|(id, it)| it.is_current && runs(**id));
    let owner = services.services().get(name).and_then(|it| it.owner);
    let holders = current.map(|(id, _)| *id).chain(owner).collect();
    let ballots = reports().filter_map(|(id, it)| Some((*id, it.ballot.as_ref()?))).collect();
    Side { me, ballots, holders, writers: BTreeSet::new(), has_proof: false }
}

impl Legacy {
    /// Releases the topics of clones that have a key, or were removed.
    pub(crate) fn release_topics(&mut self, services: &Services, is_used: impl Fn(&str) -> bool) {
        let Some(view) = &self.view else { return };
        self.ballots.retain(|name, _| is_used(name));
        let is_first = services.present().next() == Some(self.me);
        let recorded = view.recorded.keys().filter(|_| is_first);
        let topics: BTreeSet<&String> = view.claims.keys().chain(recorded).collect();
        let is_over = |topic: &&String| topic.strip_prefix(TOPIC).is_some_and(|it| !is_used(it));
        let release = |topic: &String| Request::Release { topic: topic.clone() };
        self.requests.extend(topics.into_iter().filter(is_over).map(release));
    }

    /// Completes the report of this node, and decides its request.
    pub(super) fn step_witness(&mut self, services: &Services, name: &str, report: &mut Report) {
        let (me, topic, is_used) = (self.me, format!("{TOPIC}{name}"), self.view.is_some());
        let mut side = side(services, name, me);
        let owner = services.services().get(name).and_then(|it| it.owner);
        let record = self.records.entry(name.to_owned()).or_default();
        // A held primary keeps running without its manager, so nobody would note a lost secondary.
        let is_unwatched = services.is_held(name) && owner.unwrap_or(record.primary) != me;
        if !is_used || is_unwatched || report.veto.is_some() {
            record.is_in_sync = false;
        } else if self.observed[name].is_fresh && owner.is_some() {
            // The start of a primary that relies on this flag makes its instance current.
            record.is_in_sync = report.is_current && side.holders.contains(&me)
                || record.is_in_sync && owner == Some(me);
        }
        let Some(view) = self.view.as_ref().filter(|_| is_used) else { return };
        let ballot = self.ballots.entry(name.to_owned()).or_default();
        (ballot.copy, ballot.is_needed) = (view.identities.get(&me).copied(), owner == Some(me));
        let listed = view.recorded.get(&topic).and_then(|it| it.copies.get(&me));
        report.is_listed = view.health == Health::Working
            && record.is_in_sync
            && listed.is_some_and(|it| Some(*it) == ballot.copy);
        if let Some(evidence) = services.evidence(name).filter(|_| owner == Some(me)) {
            let (mut evidence, nodes) = (evidence.clone(), services.instance_nodes(name));
            let mut is_proved = |is_listed| {
                evidence.reports.insert(me, Report { is_listed, ..report.clone() });
                evidence.legacy_obstacle(me, &nodes, |id| services.presence(id)).is_none()
            };
            // A promotion that is recorded has had its proof.
            side.has_proof = is_proved(false) || self.observed[name].is_last;
            side.writers.extend((side.has_proof || is_proved(report.is_listed)).then_some(me));
        }
        self.requests.extend(ballot.step(&topic, view, &side));
        report.ballot = Some(ballot.clone());
    }

    /// Whether the witness has granted the claim of the primary, and whether no instance that
    /// misses its promotion can be promoted by the record afterwards.
    pub(super) fn witness_permits(&self, services: &Services, name: &str) -> (bool, bool) {
        if self.view.is_none() {
            return (false, true);
        }
        let (side, nodes) = (side(services, name, self.me), services.instance_nodes(name));
        let is_granted = side.verdict() == Currency::Granted
            && side.ballots.get(&self.me).copied() == self.ballots.get(name);
        let record = |id: &u32| Some(&services.evidence(name)?.reports.get(id)?.record);
        let is_harmless =
            |id: &u32| side.holders.contains(id) || record(id).is_some_and(|it| !it.is_in_sync);
        let has_stored = |id: &&u32| {
            record(id).zip(self.records.get(name)).is_some_and(|(it, own)| it.covers(own))
        };
        let is_covered = nodes.iter().all(is_harmless)
            || 2 * nodes.iter().filter(has_stored).count() > nodes.len();
        (is_granted, is_granted || is_covered || planted!(PromotedBeforeGrant))
    }
}
