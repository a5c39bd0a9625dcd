//! The state of a cluster as one node sees it, and its problems.
//!
//! The tools and the monitor call [`Facts::collect`], and [`Assessment::of`] judges the result, so
//! that all interfaces report the same problems.

use std::thread::{self, ScopedJoinHandle};

use client::faults::{FaultKind, NodeFaults};
use client::map::{FENCE_DEVICES, SERVICES};
use client::register::View;
use client::{Connection, Error, HistoryEvent};
use confdb::cluster::modes::Modes;
use confdb::witness::MAP_KEY;
use health::picture::{Picture, is_there};
use health::{
    FencedNode, Headline, ManagerView, MissingProgram, Problem, Programs, Service, Times, Wait,
};
use services::machine::LocalState;

use crate::witness::{self, Witness};
use crate::{
    FenceView, Managers, Proof, ServiceView, Unknown, problems, register, unfinished_adoption,
};

/// Process group of Pacemaker's controller.
const PACEMAKER_GROUP: &[u8] = b"crmd\0";

/// Replies of the cluster daemon and the managers of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Facts {
    pub picture: Picture,
    /// Recent changes of membership and quorum.
    pub history: Vec<HistoryEvent>,
    /// The local faults of each node of the ring, also of those that have reported nothing.
    pub faults: Vec<NodeFaults>,
    /// The register without its entries; `None` if the daemon has none.
    pub register: Option<View>,
    /// Managers that the configuration requires.
    pub required: Programs,
    /// Standby nodes and the maintenance mode. Without `rgmanager`, only root can read them.
    pub modes: Modes,
    pub fencing: Result<FenceView, Unknown>,
    pub services: Result<ServiceView, Unknown>,
    /// Problems of `cluster-files`, and the journal of an unfinished adoption.
    pub files: Vec<Problem>,
    /// Names of the members that run Pacemaker.
    pub pacemaker: Vec<String>,
    /// `None` if the configuration has no witness.
    pub witness: Option<Witness>,
}

impl Facts {
    /// Facts about a node without managers.
    #[must_use]
    pub fn new(picture: Picture) -> Self {
        Self {
            picture,
            history: Vec::new(),
            faults: Vec::new(),
            register: None,
            required: Programs::default(),
            modes: Modes::default(),
            fencing: Err(Unknown::NotRunning),
            services: Err(Unknown::NotRunning),
            files: Vec::new(),
            pacemaker: Vec::new(),
            witness: None,
        }
    }

    /// Queries the daemon and the managers.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn collect(daemon: &mut Connection, managers: &Managers) -> Result<Self, Error> {
        // The managers may take long, and the members should be the more recent information.
        // They are queried in parallel, so that several hanging ones cost one timeout.
        let (fencing, mut files, view, mut services) = thread::scope(|scope| {
            let view = scope.spawn(|| witness::status(managers));
            let (fencing, files) =
                (scope.spawn(|| managers.fencing()), scope.spawn(|| managers.files()));
            let services = managers.services();
            (joined(fencing), joined(files), joined(view), services)
        });
        let register = register::read(daemon, register::NO_ENTRIES)?;
        let picture = Picture::take(daemon)?;
        if let Ok(view) = &mut services {
            view.see(&picture.nodes);
        }
        let (history, faults) = (daemon.history()?, faults(daemon, &picture)?);
        files.extend(unfinished_adoption(&picture.status.me.name));
        let modes = match (daemon.running(), &services) {
            (Ok(running), _) => {
                Modes::read(&confdb::load::xml::load("cluster.conf", &running.text).tree)
            }
            (Err(_), Ok(view)) => modes(view),
            (Err(_), Err(_)) => Modes::default(),
        };
        let (required, pacemaker) = (required(daemon)?, pacemaker(daemon, &picture)?);
        let witness = daemon.map_has_any(MAP_KEY)?.then_some(Witness { view });
        Ok(Self {
            picture,
            history,
            faults,
            register,
            required,
            modes,
            fencing,
            services,
            files,
            pacemaker,
            witness,
        })
    }

    /// Name of the node that has replied.
    #[must_use]
    pub fn here(&self) -> &str {
        &self.picture.status.me.name
    }

    /// Judges the facts at the Unix time `now`.
    #[must_use]
    pub fn assess(&self, now: i64) -> Assessment {
        Assessment::of(&self.sources(), now)
    }

    /// Whether it is known that no group of files, clone or database needs the register.
    #[must_use]
    pub fn is_register_idle(&self) -> bool {
        is_register_idle(&self.sources())
    }

    fn sources(&self) -> Sources<'_> {
        Sources {
            away: None,
            picture: Some(&self.picture),
            history: &self.history,
            faults: &self.faults,
            register: self.register.as_ref(),
            required: self.required,
            modes: &self.modes,
            fencing: self.fencing.as_ref(),
            services: self.services.as_ref(),
            files: &self.files,
            pacemaker: &self.pacemaker,
            witness: self.witness.as_ref(),
        }
    }
}

fn is_register_idle(sources: &Sources<'_>) -> bool {
    let has_no_files =
        |it: &NodeFaults| it.is_complete() && it.of_kind(FaultKind::NeedsFiles).next().is_none();
    let has_no_primary = |view: &ServiceView| {
        let policies = view.services.policies();
        !policies.nodes.is_empty()
            && policies.clones.values().all(|it| it.primary.is_none())
            && !view.services.has_database()
    };
    !sources.faults.is_empty()
        && sources.faults.iter().all(has_no_files)
        && (!sources.required.rgmanager || sources.services.is_ok_and(has_no_primary))
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The reports of the nodes. A member without one gets an empty row, so that it counts as unknown.
fn faults(daemon: &mut Connection, picture: &Picture) -> Result<Vec<NodeFaults>, Error> {
    let (mut rows, able) = match daemon.faults() {
        Ok(rows) => (rows, true),
        // The daemon is older than this program, or waits for its network.
        Err(Error::Refused { .. }) => (Vec::new(), false),
        Err(why) => return Err(why),
    };
    for node in picture.nodes.iter().filter(|node| is_there(node)) {
        if rows.iter().all(|row| row.node != node.id) {
            rows.push(NodeFaults { node: node.id, able, ..NodeFaults::default() });
        }
    }
    Ok(rows)
}

/// The managers that the configuration requires.
fn required(daemon: &mut Connection) -> Result<Programs, Error> {
    let fenced = daemon.map_has_any(FENCE_DEVICES)?;
    Ok(Programs { fenced, rgmanager: daemon.map_has_any(SERVICES)? })
}

/// The members that run Pacemaker, whatever the source of the configuration is.
fn pacemaker(daemon: &mut Connection, picture: &Picture) -> Result<Vec<String>, Error> {
    let group = match daemon.group_members(PACEMAKER_GROUP) {
        Ok(group) => group,
        Err(why) if why.is_harmless() => Vec::new(),
        Err(why) => return Err(why),
    };
    let nodes = picture.nodes.iter().filter(|node| group.iter().any(|it| it.node == node.id));
    Ok(nodes.map(|node| node.name.clone()).collect())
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
    pub faults: &'a [NodeFaults],
    pub register: Option<&'a View>,
    pub required: Programs,
    pub modes: &'a Modes,
    pub fencing: Result<&'a FenceView, &'a Unknown>,
    pub services: Result<&'a ServiceView, &'a Unknown>,
    pub files: &'a [Problem],
    pub pacemaker: &'a [String],
    pub witness: Option<&'a Witness>,
}

/// The health of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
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
        let fencing = sources.fencing.ok().map(|view| fencing_of(view, sources.services.ok()));
        let services = sources.services.ok().map(services_of);
        let [missing, starting] = absent_programs(sources, fencing.as_deref(), now);
        let waits = waits(sources, services.as_deref().unwrap_or_default());
        let fenced = sources.fencing.map(fenced_nodes).unwrap_or_default();
        let facts = health::Facts {
            away: sources.away,
            picture: sources.picture,
            history: sources.history,
            faults: sources.faults,
            register: sources.register,
            is_register_idle: is_register_idle(sources),
            fencing: fencing.as_deref(),
            services: services.as_deref(),
            missing_programs: &missing,
            starting_programs: &starting,
            standby: &sources.modes.standby,
            maintenance: sources.modes.maintenance,
            waits: &waits,
            fenced: &fenced,
            has_witness: sources.witness.is_some(),
        };
        let mut found = health::problems(&facts);
        if let Some(picture) = sources.picture.filter(|_| sources.away.is_none()) {
            problems::explain_fencings(&mut found, sources);
            problems::explain_old_releases(&mut found);
            found.extend(problems::of_managers(sources, picture, &missing, now));
            found.extend(problems::pacemaker(sources, sources.pacemaker));
            if let Some(witness) = sources.witness {
                witness.explain(&mut found, picture, sources.faults);
            }
            found.sort_by_key(|problem| (problem.severity, problem.kind));
        }
        let (headline, times) = (health::headline(&facts, &found), facts.times());
        Self { headline, problems: found, fencing, services, missing, times }
    }
}

/// The nodes of the fence domain. If leases suffice, nothing waits for one without a fence method.
fn fencing_of(view: &FenceView, services: Option<&ServiceView>) -> Vec<FencedNode> {
    let policies =
        services.filter(|it| it.services.needs_no_fencing()).map(|it| it.services.policies());
    let nodes = policies.into_iter().flat_map(|it| it.nodes.values());
    let exempt = Vec::from_iter(nodes.filter(|it| !it.fenced).map(|it| &it.name));
    let all = view.domain.facts().into_iter();
    all.map(|node| if exempt.contains(&&node.name) { node.without_fencing() } else { node })
        .collect()
}

/// The required managers that are missing on members, and those that new members have not started.
fn absent_programs(
    sources: &Sources<'_>,
    fencing: Option<&[FencedNode]>,
    now: i64,
) -> [Vec<MissingProgram>; 2] {
    let Some(picture) = sources.picture else { return [Vec::new(), Vec::new()] };
    // A manager that does not act has no current list of the others.
    let acting = sources.services.ok().filter(|view| view.acting);
    let rgmanagers: Option<Vec<u32>> = acting.map(|view| view.services.present().collect());
    let runs = |why: Option<&Unknown>| why != Some(&Unknown::NotRunning);
    let has_leases = sources.services.is_ok_and(|view| {
        view.services.policies().services.values().any(|it| !it.leases.is_empty())
    });
    let managers = ManagerView {
        required: Programs { fenced: sources.required.fenced || has_leases, ..sources.required },
        here: Programs {
            fenced: runs(sources.fencing.err()),
            rgmanager: runs(sources.services.err()),
        },
        fencing: fencing.filter(|_| sources.fencing.is_ok_and(|view| view.joined && view.acting)),
        rgmanagers: rgmanagers.as_deref(),
    };
    [managers.missing(picture, now), managers.starting(picture, now)]
}

fn waits(sources: &Sources<'_>, services: &[Service]) -> Vec<(String, Wait)> {
    let waiting = services.iter().filter(|it| !it.waits_for.is_empty() || !it.next.is_empty());
    let wait = |it: &Service| Some((it.name.clone(), sources.services.ok()?.wait(&it.name)));
    waiting.filter_map(wait).collect()
}

/// Names of the nodes that were switched off, or confirmed to be off.
fn fenced_nodes(view: &FenceView) -> Vec<String> {
    let fenced = view.domain.nodes().values().filter(|node| {
        let proofs = [Proof::Fenced, Proof::External, Proof::Acknowledged];
        node.is_safe() && !node.member && node.safe.iter().any(|it| proofs.contains(&it.proof))
    });
    fenced.map(|node| node.name.clone()).collect()
}

/// The services as [`health`] judges them, with commands of `cluster` as their remedies.
#[must_use]
pub(crate) fn services_of(view: &ServiceView) -> Vec<Service> {
    let mut services = view.service_facts();
    // A frozen service keeps its phase, even after its node was fenced.
    for service in services.iter_mut().filter(|it| it.frozen && it.is_running()) {
        let record = view.services.services().get(&service.name);
        if record.and_then(|it| it.local_states.get(&it.owner?)) == Some(&LocalState::Clean) {
            "stopped".clone_into(&mut service.state);
            "it has ended on its node while it was frozen".clone_into(&mut service.reason);
            service.last_owner = service.owner.take();
        }
    }
    services
}
