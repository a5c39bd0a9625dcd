//! Latest state of the cluster: nodes, fence domain and services, recent events, and the health of
//! other clusters.
//!
//! This module is pure: callers pass the current time as `at`, in Unix time. The number of stored
//! events is limited. If the daemon does not reply, the last state is kept and marked as old.

use std::collections::{BTreeMap, VecDeque};

use client::HistoryEvent;
use client::faults::NodeFaults;
use control::{Assessment, Sources};
use control::{Facts, Unknown, Witness};
use fence::shell::control::View;
use health::picture::{News, Picture};
use health::{Code, Problem, Programs};
use runtime::files::Summary;
use services::shell::control::ServiceView;

pub(crate) use crate::event::Event;
use crate::problem_events::OpenProblems;
use crate::summary::OtherCluster;
use crate::{fence_events, service_events};

const MAX_EVENTS: usize = 200;

/// The daemon does not reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Away {
    /// Unix time.
    pub since: i64,
    /// Error message of the client library.
    pub why: String,
}

#[derive(Debug, Default)]
pub struct ClusterState {
    picture: Option<Picture>,
    away: Option<Away>,
    /// Pacemaker or another manager for Corosync was seen in this cluster.
    has_other_managers: bool,
    /// Names of the members that run Pacemaker now.
    pacemaker_nodes: Vec<String>,
    witness: Option<Witness>,
    open_problems: OpenProblems,
    fencing: Option<View>,
    /// Last state from `rgmanager`.
    received: Option<ServiceView>,
    /// The same, updated with the current members.
    services: Option<ServiceView>,
    /// Why `fenced` and `rgmanager` gave no reply to the last query, although they run. Their
    /// subscriptions cannot show that: a manager that hangs just sends no changes.
    fencing_error: Option<Unknown>,
    services_error: Option<Unknown>,
    /// Problems that `cluster-files` reports for all nodes.
    file_problems: Vec<Problem>,
    /// Identical files; `None` if `cluster-files` does not run on this node.
    files: Option<Summary>,
    /// Number of the last state change that was turned into an event.
    last_step: Option<u64>,
    /// Recent changes of membership, from the cluster daemon.
    history: Vec<HistoryEvent>,
    /// The local faults of each node.
    faults: Vec<NodeFaults>,
    register: Option<client::register::View>,
    /// Programs that the configuration requires.
    required: Programs,
    /// Other clusters in the order of the options; `None` before the first reply.
    others: Vec<Option<OtherCluster>>,
    events: VecDeque<Event>,
    counts: BTreeMap<&'static str, u64>,
}

impl ClusterState {
    /// Evaluates the state at the Unix time `now`.
    pub(crate) fn assess(&self, now: i64) -> Assessment {
        let modes = self.services().map(control::modes).unwrap_or_default();
        let [no_fencing, no_services] = self.unknown();
        let sources = Sources {
            away: self.away().map(|away| (away.why.as_str(), Some(away.since))),
            picture: self.picture(),
            history: self.history(),
            faults: &self.faults,
            register: self.register.as_ref(),
            required: self.required(),
            modes: &modes,
            fencing: self.fencing().ok_or(no_fencing),
            services: self.services().ok_or(no_services),
            files: self.file_problems(),
            pacemaker: self.pacemaker_nodes(),
            witness: self.witness(),
        };
        Assessment::of(&sources, now)
    }

    /// The state of the cluster at the last reply of the daemon.
    #[must_use]
    pub const fn picture(&self) -> Option<&Picture> {
        self.picture.as_ref()
    }

    /// Set while the daemon does not reply.
    #[must_use]
    pub const fn away(&self) -> Option<&Away> {
        self.away.as_ref()
    }

    /// The fence domain; `None` if `fenced` does not run on this node, or does not reply.
    #[must_use]
    pub const fn fencing(&self) -> Option<&View> {
        if self.fencing_error.is_some() { None } else { self.fencing.as_ref() }
    }

    /// The services, updated with the current members; `None` if `rgmanager` does not run on this
    /// node, or does not reply.
    #[must_use]
    pub const fn services(&self) -> Option<&ServiceView> {
        if self.services_error.is_some() { None } else { self.services.as_ref() }
    }

    /// Why there is no state of the fence domain, and of the services.
    pub(crate) fn unknown(&self) -> [&Unknown; 2] {
        [&self.fencing_error, &self.services_error]
            .map(|it| it.as_ref().unwrap_or(&Unknown::NotRunning))
    }

    pub(crate) fn file_problems(&self) -> &[Problem] {
        &self.file_problems
    }

    /// Stores the result of a query, and returns the new events. The views of the managers come
    /// from their subscriptions, which miss no change.
    pub(crate) fn update_facts(&mut self, at: i64, facts: Facts, first: bool) -> Vec<Event> {
        self.pacemaker_nodes = facts.pacemaker.clone();
        self.faults.clone_from(&facts.faults);
        self.register.clone_from(&facts.register);
        self.set_witness(facts.witness.clone());
        self.has_other_managers |= !self.pacemaker_nodes.is_empty();
        let Facts { picture, history, required, fencing, services, files, .. } = facts;
        let runs = |why: &Unknown| *why != Unknown::NotRunning;
        (self.fencing_error, self.services_error) =
            (fencing.err().filter(runs), services.err().filter(runs));
        (self.history, self.required, self.file_problems) = (history, required, files);
        self.update(at, picture, first)
    }

    /// `None` if the configuration has no witness.
    pub(crate) const fn witness(&self) -> Option<&Witness> {
        self.witness.as_ref()
    }

    pub(crate) fn set_witness(&mut self, witness: Option<Witness>) {
        self.witness = witness;
    }

    pub(crate) fn pacemaker_nodes(&self) -> &[String] {
        &self.pacemaker_nodes
    }

    /// Returns the events for problems that have begun or ended, with their codes.
    pub(crate) fn update_problems(&mut self, at: i64) -> Vec<(Event, Code)> {
        let assessment = self.assess(at);
        let new = self.open_problems.update(at, &assessment.problems);
        self.record(new.iter().map(|(event, _)| event.clone()).collect());
        new
    }

    /// Identical files; `None` if `cluster-files` does not run on this node.
    #[must_use]
    pub const fn files(&self) -> Option<&Summary> {
        self.files.as_ref()
    }

    /// Whether `fenced` and `rgmanager` manage this cluster, so that their state can be shown under
    /// the names of Pacemaker. Next to Pacemaker, it would contradict that of Pacemaker.
    #[must_use]
    pub const fn has_own_managers(&self) -> bool {
        !self.has_other_managers || self.fencing.is_some() || self.services.is_some()
    }

    /// Records that Pacemaker runs in this cluster. It still manages the cluster while it restarts.
    pub const fn see_pacemaker(&mut self) {
        self.has_other_managers = true;
    }

    fn refresh_services(&mut self) {
        self.services.clone_from(&self.received);
        if let (Some(services), Some(picture)) = (&mut self.services, &self.picture) {
            services.see(&picture.nodes);
        }
    }

    /// Recent changes of membership and quorum, oldest first.
    #[must_use]
    pub fn history(&self) -> &[HistoryEvent] {
        &self.history
    }

    pub fn set_history(&mut self, history: Vec<HistoryEvent>) {
        self.history = history;
    }

    /// Programs that the configuration requires on each member.
    #[must_use]
    pub const fn required(&self) -> Programs {
        self.required
    }

    pub const fn set_required(&mut self, required: Programs) {
        self.required = required;
    }

    /// Other clusters that have been queried.
    pub fn other_clusters(&self) -> impl Iterator<Item = &OtherCluster> {
        self.others.iter().flatten()
    }

    /// Stores the result of a query. `place` is the place of the cluster on the page.
    pub fn set_other_cluster(&mut self, place: usize, seen: OtherCluster) {
        if self.others.len() <= place {
            self.others.resize(place + 1, None);
        }
        self.others[place] = Some(seen);
    }

    /// Recent events, the newest first.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().rev()
    }

    /// Number of events by kind since the start.
    #[must_use]
    pub const fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    /// Stores a reply of the daemon and returns the new events. `first` marks the first reply of a
    /// connection.
    pub fn update(&mut self, at: i64, picture: Picture, first: bool) -> Vec<Event> {
        let back = self.away.take().is_some();
        self.has_other_managers |= picture.status.is_corosync();
        if picture.status.is_corosync() {
            (self.faults, self.file_problems) = (Vec::new(), Vec::new());
        }
        let before = self.picture.replace(picture);
        self.refresh_services();
        let Some(now) = &self.picture else { return Vec::new() };
        let mut new = Vec::new();
        if first || back {
            let text = format!("the cluster daemon of this node answers: {}", now.headline());
            new.push(Event { at, kind: "daemon_answers", trouble: false, nodes: Vec::new(), text });
        }
        // A restarted daemon has no history, so a comparison would report all nodes as new.
        if let Some(before) = before.filter(|_| !first) {
            new.extend(now.news(&before).into_iter().map(|news| event(at, news)));
        }
        self.record(new)
    }

    /// Records that the daemon does not reply, and returns the new events.
    pub fn daemon_lost(&mut self, at: i64, why: String) -> Vec<Event> {
        if let Some(away) = &mut self.away {
            away.why = why;
            return Vec::new();
        }
        let text = format!("the cluster daemon of this node does not answer: {why}");
        self.away = Some(Away { since: at, why });
        if self.picture.is_none() {
            return Vec::new();
        }
        let nodes = Vec::new();
        self.record(vec![Event { at, kind: "daemon_gone", trouble: true, nodes, text }])
    }

    /// Stores a view of the fence domain and returns the new events. `None` means that `fenced`
    /// does not run.
    pub fn update_fencing(&mut self, at: i64, mut view: Option<View>) -> Vec<Event> {
        self.fencing_error = None;
        // A service whose lease does not count yet waits for the fencing of a lost node.
        if self.received.as_ref().is_some_and(|it| !it.services.needs_no_fencing())
            && let Some(View { domain, exempt, .. }) = &mut view
        {
            let lost = domain.nodes().values().filter(|it| it.victim.is_some());
            lost.for_each(|it| _ = exempt.remove(&it.name));
        }
        let before = std::mem::replace(&mut self.fencing, view);
        let Some(now) = &self.fencing else { return Vec::new() };
        let new = fence_events::news(at, &before.unwrap_or_default(), now);
        self.record(new)
    }

    /// Stores a view of the services and returns the new events. `None` means that `rgmanager` does
    /// not run. The first view causes no events.
    pub fn update_services(&mut self, at: i64, view: Option<ServiceView>) -> Vec<Event> {
        (self.received, self.services_error) = (view, None);
        self.refresh_services();
        let Some(now) = &self.received else { return Vec::new() };
        let seen = self.last_step.replace(service_events::newest(now));
        let new = seen.map(|seen| service_events::news(at, seen, now)).unwrap_or_default();
        self.record(new)
    }

    /// Stores the state of the files. `None` means that `cluster-files` does not run.
    pub fn set_files(&mut self, summary: Option<Summary>) {
        self.files = summary;
    }

    fn record(&mut self, new: Vec<Event>) -> Vec<Event> {
        for event in &new {
            *self.counts.entry(event.kind).or_default() += 1;
            self.events.push_back(event.clone());
        }
        let surplus = self.events.len().saturating_sub(MAX_EVENTS);
        self.events.drain(..surplus);
        new
    }
}

fn event(at: i64, news: News) -> Event {
    let News { kind, nodes, text } = news;
    Event { at, kind: kind.name(), trouble: kind.is_trouble(), nodes, text }
}

#[cfg(test)]
pub(crate) mod tests;
