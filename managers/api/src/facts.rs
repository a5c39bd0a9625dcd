//! The state of a cluster as one node sees it, and its problems.
//!
//! The tools and the monitor call [`Facts::collect`], and [`Assessment::of`] judges the result, so
//! that all interfaces report the same problems.

use std::thread::{self, ScopedJoinHandle};

use client::map::{FENCE_DEVICES, SERVICES};
use client::picture::{Picture, is_there};
use client::{Connection, Error, HistoryEvent, Node};
use confdb::cluster::modes::Modes;
use fence::domain::FenceReason;
use health::{
    FencedNode, Headline, Kind, ManagerView, MissingProgram, Problem, Program, Programs, Service,
    Times,
};
use services::machine::LocalState;
use text::{printable, quote};

use crate::{FenceRecord, FenceView, Managers, ServiceView, Unknown, failures};

/// Longest time from a fencing by hand until the ring notices the loss, seconds.
const FENCING_TO_LOSS: i64 = 60;

const FIND_CAUSE: &str = "find the cause with: cluster check";

/// Replies of the cluster daemon and the managers of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Facts {
    pub picture: Picture,
    /// Recent changes of membership and quorum. Empty with a daemon of release 0.1.0.
    pub history: Vec<HistoryEvent>,
    /// Managers that the configuration requires.
    pub required: Programs,
    /// Standby nodes and the maintenance mode. Without `rgmanager`, only root can read them.
    pub modes: Modes,
    pub fencing: Result<FenceView, Unknown>,
    pub services: Result<ServiceView, Unknown>,
    /// Problems of `cluster-files`.
    pub files: Vec<Problem>,
}

impl Facts {
    /// Facts about a node without managers.
    #[must_use]
    pub fn new(picture: Picture) -> Self {
        Self {
            picture,
            history: Vec::new(),
            required: Programs::default(),
            modes: Modes::default(),
            fencing: Err(Unknown::NotRunning),
            services: Err(Unknown::NotRunning),
            files: Vec::new(),
        }
    }

    /// Queries the daemon and the managers.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn collect(daemon: &mut Connection, managers: &Managers) -> Result<Self, Error> {
        // The managers may take long, and the members should be the more recent information.
        // They are queried in parallel, so that several hanging ones cost one timeout.
        let (fencing, files, mut services) = thread::scope(|scope| {
            let (fencing, files) =
                (scope.spawn(|| managers.fencing()), scope.spawn(|| managers.files()));
            let services = managers.services();
            (joined(fencing), joined(files), services)
        });
        let picture = Picture::take(daemon)?;
        if let Ok(view) = &mut services {
            view.see(&picture.nodes);
        }
        let history = match daemon.history() {
            Ok(history) => history,
            Err(why) if why.is_harmless() => Vec::new(),
            Err(why) => return Err(why),
        };
        let modes = match (daemon.running(), &services) {
            (Ok(running), _) => {
                Modes::read(&confdb::load::xml::load("cluster.conf", &running.text).tree)
            }
            (Err(_), Ok(view)) => modes(view),
            (Err(_), Err(_)) => Modes::default(),
        };
        Ok(Self { picture, history, required: required(daemon)?, modes, fencing, services, files })
    }

    /// Name of the node that has replied.
    #[must_use]
    pub fn here(&self) -> &str {
        &self.picture.status.me.name
    }

    /// Judges the facts at the Unix time `now`.
    #[must_use]
    pub fn assess(&self, now: i64) -> Assessment {
        let sources = Sources {
            away: None,
            picture: Some(&self.picture),
            history: &self.history,
            required: self.required,
            modes: &self.modes,
            fencing: self.fencing.as_ref(),
            services: self.services.as_ref(),
            files: &self.files,
        };
        Assessment::of(&sources, now)
    }
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The managers that the configuration requires.
fn required(daemon: &mut Connection) -> Result<Programs, Error> {
    let fenced = daemon.map_has_any(FENCE_DEVICES)?;
    Ok(Programs { fenced, rgmanager: daemon.map_has_any(SERVICES)? })
}

/// The modes that the resource managers apply.
#[must_use]
pub fn modes(view: &ServiceView) -> Modes {
    let policies = view.services.policies();
    Modes { maintenance: policies.maintenance, standby: policies.standby_nodes() }
}

/// The input of [`Assessment::of`]. The fields are those of [`Facts`].
#[derive(Clone, Copy, Debug)]
pub struct Sources<'a> {
    /// Cause and start of an outage of the local cluster daemon.
    pub away: Option<(&'a str, Option<i64>)>,
    /// The last reply of the daemon.
    pub picture: Option<&'a Picture>,
    pub history: &'a [HistoryEvent],
    pub required: Programs,
    pub modes: &'a Modes,
    pub fencing: Result<&'a FenceView, &'a Unknown>,
    pub services: Result<&'a ServiceView, &'a Unknown>,
    pub files: &'a [Problem],
}

/// The health of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Assessment {
    pub headline: Headline,
    /// All problems, the most serious first. Their remedies are commands of `cluster`.
    pub problems: Vec<Problem>,
    /// Nodes of the fence domain; `None` if unknown.
    pub fencing: Option<Vec<FencedNode>>,
    /// The services; `None` if unknown.
    pub services: Option<Vec<Service>>,
    /// Members that do not run a required manager.
    pub missing: Vec<MissingProgram>,
    pub times: Times,
}

impl Assessment {
    /// Judges replies at the Unix time `now`.
    #[must_use]
    pub fn of(sources: &Sources<'_>, now: i64) -> Self {
        let fencing = sources.fencing.ok().map(|view| view.domain.facts());
        let services = sources.services.ok().map(services_of);
        let rgmanagers: Option<Vec<u32>> =
            sources.services.ok().map(|view| view.services.present().collect());
        let runs = |why: Option<&Unknown>| why != Some(&Unknown::NotRunning);
        let here = Programs {
            fenced: runs(sources.fencing.err()),
            rgmanager: runs(sources.services.err()),
        };
        let managers = ManagerView {
            required: sources.required,
            here,
            fencing: fencing.as_deref(),
            rgmanagers: rgmanagers.as_deref(),
        };
        let missing = sources.picture.map(|it| managers.missing(it, now)).unwrap_or_default();
        let facts = health::Facts {
            away: sources.away,
            picture: sources.picture,
            history: sources.history,
            fencing: fencing.as_deref(),
            services: services.as_deref(),
            missing_programs: &missing,
            standby: &sources.modes.standby,
            maintenance: sources.modes.maintenance,
        };
        let mut problems = health::problems(&facts);
        if let Some(picture) = sources.picture.filter(|_| sources.away.is_none()) {
            if let Ok(view) = sources.fencing {
                problems.iter_mut().for_each(|problem| explain_fencing(problem, view, picture));
            }
            problems.extend(unknowns(sources, &picture.status.me, &missing));
            problems.extend(sources.services.ok().and_then(|view| locks(view, picture)));
            problems.extend(sources.services.into_iter().flat_map(unresponsive));
            problems.extend(sources.services.into_iter().flat_map(vetoes));
            problems
                .extend(sources.services.into_iter().flat_map(|it| failures::problems(it, now)));
            problems.extend_from_slice(sources.files);
            problems.sort_by_key(|problem| (problem.severity, problem.kind));
        }
        let (headline, times) = (health::headline(&facts, &problems), Times::of(&facts));
        Self { headline, problems, fencing, services, missing, times }
    }
}

/// The services as [`health`] judges them, with commands of `cluster` as their remedies.
#[must_use]
pub fn services_of(view: &ServiceView) -> Vec<Service> {
    let mut services = view.facts();
    // A frozen service keeps its phase, even after its node was fenced.
    for service in services.iter_mut().filter(|it| it.frozen && it.is_running()) {
        let record = view.services.services().get(&service.name);
        if record.and_then(|it| it.local_states.get(&it.owner?)) == Some(&LocalState::Clean) {
            "stopped".clone_into(&mut service.state);
            "it has ended on its node while it was frozen".clone_into(&mut service.reason);
            service.last_owner = service.owner.take();
        }
    }
    for service in services.iter_mut().filter(|it| !it.next.is_empty()) {
        let Some(remedy) = view.services.remedy(&service.name, &view.members) else { continue };
        if let Some(reason) = service.summary.strip_suffix(&service.next) {
            service.summary = format!("{reason}{remedy}");
        }
        service.next = remedy.to_string();
    }
    services
}

pub(crate) fn problem(kind: Kind, names: Vec<String>, [what, why, remedy]: [String; 3]) -> Problem {
    let [what, why] = [what, why].map(|text| printable(&text).into_owned());
    Problem { kind, severity: kind.severity(), names, what, why, remedy, since: None }
}

/// Replaces the cause of a missing node if an operator has fenced it: nothing has to be diagnosed.
fn explain_fencing(problem: &mut Problem, view: &FenceView, picture: &Picture) {
    let (Kind::NodeMissing, [name]) = (problem.kind, &problem.names[..]) else { return };
    let has_left = |node: &Node| node.departure == Some(client::proto::Departure::Left);
    if picture.nodes.iter().any(|node| node.name == *name && has_left(node)) {
        return;
    }
    let last = view.domain.history().iter().rev().find(|it| it.name == *name);
    let Some(last) = last.map(FenceRecord::with_reason) else { return };
    let is_off = view.domain.nodes().get(&last.victim).is_some_and(|node| node.is_safe());
    // An older record belongs to an earlier absence.
    let at = i64::try_from(last.at).unwrap_or(i64::MAX).saturating_add(FENCING_TO_LOSS);
    if is_off && last.stopped && last.why == FenceReason::Asked && problem.since <= Some(at) {
        "an operator has fenced it".clone_into(&mut problem.why);
        problem.remedy = format!("if it does not return by itself: cluster start {}", quote(name));
    }
}

/// Managers whose state is required and unknown, unless they are reported as `missing`.
fn unknowns(sources: &Sources<'_>, me: &Node, missing: &[MissingProgram]) -> Vec<Problem> {
    let unknown = |subject: &str, program: Program, why: &Unknown| {
        let (name, node) = (program.name(), quote(&me.name));
        let remedy = match why {
            Unknown::NotRunning => format!("if it does not start by itself: cluster start {node}"),
            Unknown::NoReply | Unknown::Refused(_) | Unknown::Broken(_) => FIND_CAUSE.to_owned(),
        };
        let what = format!("the state of {subject} is unknown");
        problem(Kind::ProgramMissing, Vec::new(), [what, format!("{name} {why}"), remedy])
    };
    let is_reported =
        missing.iter().any(|it| it.node == me.name && it.program == Program::Rgmanager);
    let fencing = sources.fencing.err().filter(|why| **why != Unknown::NotRunning);
    let fencing = fencing.map(|why| unknown("fencing", Program::Fenced, why));
    let services = match sources.services {
        _ if !sources.required.rgmanager || is_reported => None,
        Err(why) => Some(unknown("the services", Program::Rgmanager, why)),
        Ok(view) if view.services.policies().nodes.is_empty() => {
            let what = "the state of the services is unknown".to_owned();
            let why = "rgmanager has not loaded the configuration yet".to_owned();
            Some(problem(Kind::Waiting, Vec::new(), [what, why, String::new()]))
        }
        Ok(_) => None,
    };
    services.into_iter().chain(fencing).collect()
}

/// Other nodes whose `rgmanager` hangs.
fn unresponsive(view: &ServiceView) -> impl Iterator<Item = Problem> {
    view.services.unresponsive().iter().map(|id| {
        let name = view.services.policies().name(*id).to_string();
        let what = format!("the state of the services on {name} is unknown");
        let [why, remedy] = ["rgmanager does not answer there", FIND_CAUSE].map(str::to_owned);
        problem(Kind::ProgramMissing, vec![name], [what, why, remedy])
    })
}

/// Instances of promotable clones that could not take over.
fn vetoes(view: &ServiceView) -> impl Iterator<Item = Problem> {
    services::internal::vetoed_instances(&view.services).into_iter().map(|(name, reason)| {
        let what = format!("{name} runs, but must not be promoted");
        let texts = [what, format!("its agent reports: {reason}"), String::new()];
        problem(Kind::Waiting, vec![name.clone()], texts)
    })
}

/// Members on which no service may start, because of `cluster stop --all` or `clusvcadm -l`.
fn locks(view: &ServiceView, picture: &Picture) -> Option<Problem> {
    let is_locked = |node: &&Node| view.services.nodes().get(&node.id).is_some_and(|it| it.locked);
    let locked = picture.nodes.iter().filter(|node| is_there(node)).filter(is_locked);
    let names: Vec<&str> = locked.map(|node| node.name.as_str()).collect();
    let what = format!("no service may start on {}", client::picture::several(&names));
    let why = "the lock of an unfinished stop of all nodes, or of an operator, is set".to_owned();
    let texts = [what, why, "cluster start --all".to_owned()];
    let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
    (!names.is_empty()).then(|| problem(Kind::Waiting, names, texts))
}
