//! The report for the other keepers, and the view for `rgmanager` and the tools.

use std::collections::BTreeSet;

use postgresql::key::{Named, Names};
use postgresql::rule::Mark;
use postgresql::timeline::History;
use postgresql::view::{Activity, Fitness, Loss, Replica, Role, View};

use super::duty::MIN_FREE;
use super::state::State;
use crate::progress::Progress;
use crate::record;
use crate::report::{Primary, Report};
use crate::server::repair::Method;
use crate::server::settings::OVERRIDDEN;

const STALLED: &str = "it gets no WAL from the primary: check the network and the server's log";
const WAITING: &str = "all commits wait for a standby: start one, or change min_copies to 1";
const OUTDATED: &str = "it runs the program from before an upgrade until the service restarts";

/// The `application_name` of a repair on a node.
pub(super) fn repair_name(node: u32) -> String {
    format!("repair_{node}")
}

impl State {
    pub(super) fn invalid_line(&self) -> Option<String> {
        self.sample().and(self.seen.details.ignored_line.clone())
    }

    fn ignored_file(&self) -> Option<String> {
        let line = self.invalid_line()?;
        Some(format!("{line} has an error, so the server cannot restart: correct it"))
    }

    fn awaits_standby(&self) -> bool {
        let partner = self.register.hint().and_then(|it| it.names.partner);
        self.leads()
            && self.config().is_some_and(|it| !it.may_go_alone)
            && partner.is_none_or(|it| self.is_lost(it))
    }

    pub(super) fn problem(&self) -> Option<String> {
        let fixed = if self.is_foreign() && self.register.key.is_some() {
            Some("its directory has another database: stop that server, and move its data away")
        } else if self.primary().is_some_and(|it| self.has_other_platform(it.0)) {
            Some("its processor or C library is not that of the primary, so it cannot take over")
        } else {
            self.is_overridden().then_some(OVERRIDDEN)
        };
        let trouble = self.sample().and(self.seen.trouble.as_ref());
        let changing = self
            .error
            .as_ref()
            .or(self.seen.error.as_ref())
            .or(self.seen.death.as_ref())
            .or(trouble);
        let problem = fixed.map(str::to_owned).or_else(|| changing.cloned());
        let failed = self.seen.server.as_ref().filter(|_| self.cannot_start());
        let failed =
            || Some(format!("the server does not start; {} has the cause", failed?.log.display()));
        let refusal = self.refusal.as_ref().filter(|_| self.seen.process.is_none());
        problem
            .or_else(|| refusal.map(|it| it.why.clone()))
            .or_else(failed)
            .or_else(|| self.awaits_standby().then(|| WAITING.to_owned()))
            .or_else(|| self.ignored_file())
            .or_else(|| self.primary().filter(|_| self.ladder.is_stalled()).map(|_| STALLED.into()))
            .or_else(|| (self.leads() && self.is_outdated()).then(|| OUTDATED.to_owned()))
            .filter(|_| self.holds(self.cluster.node))
    }

    fn activity(&self, repair: Option<Method>) -> Activity {
        match (repair, self.sample()) {
            (Some(Method::Copy), _) => Activity::Copying { done: 0, total: 0 },
            (Some(Method::Rewind(_)), _) => Activity::Rewinding,
            (None, _) if self.me().is_none() => Activity::NoData,
            (None, Some(it)) if !it.is_standby => Activity::Serving,
            (None, Some(it)) if it.is_streaming => Activity::Streaming,
            (None, Some(_)) => Activity::Disconnected,
            (None, None) if self.seen.is_running => Activity::Starting,
            (None, None) => Activity::Stopped,
        }
    }

    pub(super) fn report(&self, repair: Option<Method>, progress: Option<Progress>) -> Report {
        let (seen, sample) = (&self.seen, self.sample().filter(|_| repair.is_none()));
        let token = sample.and_then(|it| it.token.as_ref()?.parse().ok()).unwrap_or_default();
        let primary = sample
            .zip(seen.process.as_ref())
            .filter(|_| self.leads() && !seen.details.timelines.is_empty());
        let id = self.me().map(|it| it.id);
        let followed = self.record.and_then(|it| it.source());
        Report {
            id,
            activity: self.activity(repair),
            source: self.source.filter(|_| sample.is_some_and(|it| it.is_standby)),
            mark: Mark { token, lsn: sample.map_or(0, |it| it.lsn) },
            flushed: followed.zip(progress.filter(|it| Some(it.id) == id).map(|it| it.flushed)),
            timeline: seen.data.map_or(0, |it| it.timeline),
            is_alien: self.is_alien(),
            needs_repair: self.is_fresh && self.needed_repair().is_some(),
            is_broken: self.cannot_start() && !self.is_refused()
                || self.record.is_some_and(|it| matches!(it.role, record::Role::Recovering(_))),
            invalid_line: self.invalid_line(),
            platform: self.platform.clone(),
            has_room: seen.data.is_some_and(|it| it.space.free >= 2 * MIN_FREE),
            is_leaving: self.leaving.is_some(),
            problem: self.problem(),
            settings: sample.map(|_| seen.details.settings.clone()).unwrap_or_default(),
            primary: primary.map(|(sample, process)| Primary {
                addresses: self.cluster.addresses.clone(),
                port: process.port,
                history: History {
                    timelines: seen.details.timelines.clone(),
                    oldest: seen.details.oldest,
                    lsn: sample.lsn,
                },
                slots: seen.details.slots.clone(),
                senders: sample.senders.clone(),
            }),
        }
    }

    fn fitness(&self) -> Fitness {
        let Some(hint) = self.register.hint() else {
            let is_unknown = self.register.current.is_some() || self.register.is_unused;
            let why = "the database is not converted: run cluster service add where its data is";
            return if is_unknown { Fitness::Unfit(why.to_owned()) } else { Fitness::Unknown };
        };
        match self.me().filter(|it| hint.names.contains(*it)) {
            _ if self.seen.round == 0 => Fitness::Unknown,
            Some(me) if !hint.names.primary.is(me) => Fitness::Partner,
            Some(_) if self.is_failing() => Fitness::Failing,
            Some(_) => Fitness::Primary,
            None => Fitness::Unfit("its copy is not the partner, and may lack commits".to_owned()),
        }
    }

    /// `own` is the report of this keeper.
    pub(super) fn view(&self, own: &Report) -> View {
        let Some((stamp, key)) = self.register.key.as_ref().filter(|_| self.seen.round > 0) else {
            return View { fitness: self.fitness(), ..View::default() };
        };
        let of = |node: u32| {
            if node == self.cluster.node {
                Some(own)
            } else {
                self.peers.get(&node).map(|it| &it.0)
            }
        };
        let holders: BTreeSet<u32> = self.config().map(|it| it.holders.clone()).unwrap_or_default();
        let leader = of(key.names.primary.node).filter(|it| it.primary.is_some());
        let is_lost = |it: Named| {
            !self.cluster.members.contains(&it.node)
                || of(it.node).is_some_and(|report| report.id != Some(it.id) || report.is_broken)
        };
        let present =
            holders.iter().filter_map(|it| Some((Named { node: *it, id: of(*it)?.id? }, of(*it)?)));
        let best = present
            .filter(|it| !it.1.is_broken)
            .max_by_key(|(_, it)| (!it.is_alien, it.timeline, it.mark.lsn));
        let loss = best.filter(|_| key.names.all().all(is_lost));
        let copy = |node: u32| {
            let mut copy = replica(node, of(node), key.names, leader);
            copy.can_take_over &= self.register.current.is_some() && self.may_serve(node);
            (node, copy)
        };
        View {
            fitness: self.fitness(),
            named: key.names.all().map(|it| it.node).collect(),
            copies: holders.iter().copied().map(copy).collect(),
            loss: loss.map(|(keeps, _)| Loss { stamp: stamp.to_string(), keeps }),
        }
    }
}

/// `leader` is the report of the running primary.
fn replica(node: u32, report: Option<&Report>, names: Names, leader: Option<&Report>) -> Replica {
    let is = |it: Named| it.node == node && report.is_none_or(|report| report.id == Some(it.id));
    let role = match (is(names.primary), names.partner.is_some_and(is)) {
        (true, _) => Role::Primary,
        (false, true) => Role::Partner,
        (false, false) => Role::Spare,
    };
    let Some(report) = report else { return Replica { role, ..Replica::default() } };
    let primary = leader.and_then(|it| it.primary.as_ref());
    let sender = |name: String| primary?.senders.get(&name);
    let activity = match (report.activity, sender(repair_name(node))) {
        (Activity::Copying { .. }, Some(it)) => {
            Activity::Copying { done: it.copied.unwrap_or(0), total: it.total.unwrap_or(0) }
        }
        (other, _) => other,
    };
    let is_standby = matches!(activity, Activity::Streaming | Activity::Disconnected);
    let replayed =
        report.id.and_then(|it| sender(it.to_string())?.replayed).unwrap_or(report.mark.lsn);
    let theirs = leader.map(|it| &it.settings).filter(|_| is_standby);
    let all = theirs.into_iter().flat_map(|it| it.keys().chain(report.settings.keys()));
    let differs =
        |name: &&String| theirs.is_some_and(|it| it.get(*name) != report.settings.get(*name));
    Replica {
        role,
        activity,
        lag: primary.filter(|_| is_standby).map(|it| it.history.lsn.saturating_sub(replayed)),
        can_take_over: role == Role::Partner && is_standby,
        problem: report.problem.clone(),
        invalid_line: report.invalid_line.clone(),
        differences: Vec::from_iter(BTreeSet::from_iter(all.filter(differs).cloned())),
    }
}
