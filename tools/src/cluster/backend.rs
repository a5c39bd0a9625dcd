//! All access of plans to the cluster. [`RealCluster`] uses sockets and `ssh`; the model test has
//! another implementation.

use std::path::Path;
use std::time::{Duration, Instant};

use client::map::{IRREPLACEABLE, Map};
use client::{Connection, Error, NodeState, Step};
use confdb::load::configuration;
use control::{Code, Facts, Managers, Operation, Unknown};

use super::condition::Unmet;
use super::edit::{ActivationError, Editor};
use super::execute::{FailedStep, run_tasks};
use super::finding::Finding;
use super::plan::HostTask;
use super::question::Question;
use super::remote::{Remote, RemoteError, hostname, in_parallel};
use super::source::{no_cluster, uses_corosync_conf};
use super::witness::record::Voters;
use super::witness::store;
use super::{CONF, NAME};
use crate::loader::{Environment, read_file};

/// Process group of the resource managers.
const GROUP: &[u8] = b"rgmanager\0";

/// Seconds.
const QUESTION_TIMEOUT: u32 = 60;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The source of the running configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Source {
    /// A `cluster.conf`, with its version and text.
    File(u64, Vec<u8>),
    Directory,
    Corosync,
}

/// Questions that change nothing.
pub(super) trait Inspect {
    fn facts(&self) -> Result<Facts, Finding>;

    /// Fails if a change of the configuration would replace edits that are not active yet.
    fn configuration(&self) -> Result<Source, Finding>;

    /// The version and the text that the daemon uses, if it replies.
    fn text_in_use(&self) -> Option<(u64, Vec<u8>)> {
        None
    }

    /// The present and the needed votes without a member, if the others would lose quorum.
    fn lacking_votes(&self, node: u32) -> Result<Option<(u32, u32)>, Finding>;

    /// Why the other members would not get the vote of the witness, if they need it without this
    /// member.
    fn witness_refusal(&self, _node: u32) -> Result<Option<String>, Finding> {
        Ok(None)
    }

    /// Names of the nodes that run `rgmanager`.
    fn managers(&self) -> Result<Vec<String>, Finding>;

    /// Whether these services run, as another node sees it.
    fn running_on(&self, _host: &str, _names: &[String]) -> Result<Result<(), Unmet>, RemoteError> {
        Ok(Ok(()))
    }

    /// The output of a shell command on each of these hosts.
    fn query(&self, hosts: &[String], line: &str) -> Vec<Result<String, RemoteError>>;
}

/// Changes, and the clock. Timeouts are in seconds.
pub(super) trait Backend: Inspect {
    /// Returns the first failure of each host.
    fn run(&self, tasks: &[HostTask], seconds: u32) -> Vec<FailedStep>;

    /// Returns the new version. Nothing is changed if this fails.
    fn activate(&self, editor: &Editor) -> Result<u64, ActivationError>;

    fn operate(&self, names: &[String], it: Operation, seconds: u32) -> Vec<Result<Code, Unknown>>;

    fn confirm(&self, node: u32, seconds: u32) -> Result<(), Unknown>;

    /// Sleeps until the next poll, and returns the time that has passed since the last one.
    fn pause(&self, last_poll: Instant) -> Duration;
}

/// The cluster of this host. Each query has a new connection, because the daemon may restart.
pub(super) struct RealCluster {
    pub(super) remote: Remote,
    environment: Environment,
}

impl RealCluster {
    pub(super) fn new(remote: Remote) -> Self {
        Self { remote, environment: Environment::from_env() }
    }

    /// The cluster of the daemon at this socket, without access to other hosts.
    pub(super) fn at(socket: &Path) -> Self {
        let environment = Environment { socket: socket.to_owned(), ..Environment::from_env() };
        Self { remote: Remote::new("false", false, []), environment }
    }

    /// The absent nodes whose hosts may still run, so that no other host may replace them. `None`
    /// if the daemon is too old to tell.
    pub(super) fn irreplaceable(&self) -> Result<Option<Vec<String>>, Finding> {
        self.daemon(|daemon| match daemon.map_get(Map::Keys, IRREPLACEABLE) {
            Ok(names) => Ok(names.as_text().map(|it| it.lines().map(str::to_owned).collect())),
            Err(Error::Refused { .. }) => Ok(None),
            Err(why) => Err(why),
        })
    }

    fn sockets(&self) -> Managers {
        Managers::beside(&self.environment.socket)
    }

    fn daemon<T>(
        &self,
        query: impl FnOnce(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Finding> {
        let mut daemon = Connection::open(&self.environment.socket, NAME).map_err(|why| {
            let remedy = if uses_corosync_conf(&self.environment) {
                "its cluster is configured in corosync.conf: use pcs, crm or ha-manager".to_owned()
            } else if !self.environment.file().exists() && !self.environment.uses_directory() {
                no_cluster()
            } else {
                "run this on a member of the cluster; to start this one: cluster start".to_owned()
            };
            Finding::problem([self.here()], why.to_string(), remedy)
        })?;
        query(&mut daemon)
            .map_err(|why| Finding::problem([self.here()], why.to_string(), "run this as root"))
    }

    fn here(&self) -> String {
        self.remote.own().cloned().unwrap_or_else(hostname)
    }
}

impl Inspect for RealCluster {
    fn facts(&self) -> Result<Facts, Finding> {
        self.daemon(|daemon| Facts::collect(daemon, &self.sockets()))
    }

    fn text_in_use(&self) -> Option<(u64, Vec<u8>)> {
        let running = self.daemon(Connection::running).ok()?;
        Some((running.version, running.text.to_vec()))
    }

    fn configuration(&self) -> Result<Source, Finding> {
        if self.environment.uses_directory() {
            return Ok(Source::Directory);
        }
        let problem = |what: &str, remedy| Finding::problem([self.here()], what, remedy);
        // The daemon writes the file after it has activated a version, so the file is read first.
        let file = read_file(self.environment.file()).unwrap_or_default();
        let running = self.daemon(Connection::running)?;
        let conf = configuration(CONF, &running.text).map_err(|_| {
            let remedy = "run cman_tool leave on all nodes; cluster setup then writes one";
            problem("the cluster has no configuration", remedy)
        })?;
        if conf.tree.original().is_some() {
            return Ok(Source::Corosync);
        }
        let file = configuration(CONF, &file).map_or(0, |conf| conf.cluster.config_version);
        if u64::from(file) > running.version {
            let what = format!("version {file} of {CONF} is not active yet, and would be replaced");
            return Err(problem(&what, "activate it first: cman_tool version -r"));
        }
        Ok(Source::File(running.version, running.text.to_vec()))
    }

    fn lacking_votes(&self, node: u32) -> Result<Option<(u32, u32)>, Finding> {
        let trial = self.daemon(|daemon| daemon.what_if(&[Step::Leave(vec![node])]))?;
        let lost = trial.steps.first().filter(|verdict| !verdict.quorate);
        Ok(lost.map(|verdict| (verdict.present, verdict.needed)))
    }

    fn witness_refusal(&self, node: u32) -> Result<Option<String>, Finding> {
        let conf = self.daemon(|it| Ok(it.running().ok()))?;
        let conf = conf.and_then(|it| configuration(CONF, &it.text).ok());
        let Some(address) = conf.as_ref().and_then(store::address) else { return Ok(None) };
        let (trial, mut nodes) =
            self.daemon(|it| Ok((it.what_if(&[Step::Leave(vec![node])])?, it.nodes()?)))?;
        nodes.retain(|it| it.id != node && it.state == NodeState::Member);
        let votes = nodes.iter().map(|it| it.votes).fold(0, u32::saturating_add);
        if trial.steps.first().is_some_and(|verdict| votes >= verdict.needed) {
            return Ok(None);
        }
        let mut members: Vec<String> = nodes.into_iter().map(|it| it.name).collect();
        members.sort_by_key(|it| Some(it) != self.remote.own());
        Ok(Voters { remote: self.remote.clone(), members, address }.refusal())
    }

    fn managers(&self) -> Result<Vec<String>, Finding> {
        let (group, nodes) = self.daemon(|it| Ok((it.group_members(GROUP)?, it.nodes()?)))?;
        let name = |id: u32| nodes.iter().find(|node| node.id == id).map(|node| node.name.clone());
        Ok(group.into_iter().filter_map(|it| name(it.node)).collect())
    }

    fn running_on(&self, host: &str, names: &[String]) -> Result<Result<(), Unmet>, RemoteError> {
        Question::Running(names.to_vec()).send(&self.remote, host)
    }

    fn query(&self, hosts: &[String], line: &str) -> Vec<Result<String, RemoteError>> {
        in_parallel(hosts, |host| self.remote.run_idempotent(host, line, QUESTION_TIMEOUT))
    }
}

impl Backend for RealCluster {
    fn run(&self, tasks: &[HostTask], seconds: u32) -> Vec<FailedStep> {
        run_tasks(&self.remote, tasks, seconds)
    }

    fn activate(&self, editor: &Editor) -> Result<u64, ActivationError> {
        editor.activate(&mut Connection::open(&self.environment.socket, NAME)?)
    }

    fn operate(&self, names: &[String], it: Operation, seconds: u32) -> Vec<Result<Code, Unknown>> {
        let (sockets, timeout) = (self.sockets(), Duration::from_secs(seconds.into()));
        in_parallel(names, |name| sockets.operate(name, it, timeout))
    }

    fn confirm(&self, node: u32, seconds: u32) -> Result<(), Unknown> {
        self.sockets().confirm(node, Duration::from_secs(seconds.into()))
    }

    fn pause(&self, last_poll: Instant) -> Duration {
        std::thread::park_timeout(POLL_INTERVAL);
        last_poll.elapsed()
    }
}
