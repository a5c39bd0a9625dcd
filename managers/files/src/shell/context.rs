//! Access of a user's request to the state of the daemon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::register::{Failure, Stamp};
use confdb::cluster::files;
use runtime::replica::{HANG_TIMEOUT, Standing, State};
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::Event;
use super::error::RequestError;
use super::register::{Layout, Register, Swap};
use super::upkeep::Purpose;
use super::worker::Handle;
use crate::control::Reply;
use crate::entry::{display, parse};
use crate::table::{Command, Table};
use crate::transfer::export::{Export, Provider};

/// Time for a new machine to copy all files.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

/// Interval of the messages that show a client that its request is running.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Longer than the time after which the group continues without a daemon that hangs.
const FLUSH_TIMEOUT: Duration = HANG_TIMEOUT.saturating_add(Duration::from_secs(5));

/// The command of a group that is repeated until it has had its effect; `None` after that.
pub(super) type ProposalUpdate = (String, Option<Command>);

#[derive(Clone)]
pub(super) struct Context {
    pub(super) me: u32,
    pub(super) names: Arc<BTreeMap<u32, String>>,
    /// Groups that the configuration gives this node.
    pub(super) groups: Vec<files::Group>,
    /// Their names, with that of the own files of this host.
    pub(super) configured: Vec<String>,
    /// The stored versions name another cluster, and will be set aside.
    pub(super) has_foreign_state: bool,
    pub(super) worker: Handle,
    pub(super) states: watch::Receiver<State<Table>>,
    pub(super) proposals: mpsc::UnboundedSender<ProposalUpdate>,
    /// Locked while files are distributed.
    pub(super) push_lock: Arc<Mutex<()>>,
    /// The channel to a client that follows its request.
    pub(super) progress: Option<watch::Sender<Reply>>,
    /// The layout when the request began, and the present one.
    pub(super) layout: Arc<Layout>,
    pub(super) layouts: watch::Receiver<Arc<Layout>>,
    /// A change wakes the receivers of `states` too.
    pub(super) registers: watch::Receiver<Arc<Register>>,
    pub(super) events: mpsc::UnboundedSender<Event>,
}

/// The names of nodes, for messages.
pub(super) fn list(names: &BTreeMap<u32, String>, nodes: &[u32]) -> String {
    let name = |node: &u32| names.get(node).cloned().unwrap_or_else(|| format!("node {node}"));
    nodes.iter().map(name).collect::<Vec<_>>().join(", ")
}

impl Context {
    pub(super) fn name(&self, node: u32) -> String {
        list(&self.names, &[node])
    }

    /// A node by its name; this one without a name.
    pub(super) fn node(&self, name: Option<&str>) -> Result<u32, RequestError> {
        let Some(name) = name else { return Ok(self.me) };
        let node = self.names.iter().find(|(_, known)| *known == name).map(|(node, _)| *node);
        node.ok_or_else(|| RequestError::NoSuchNode(name.to_owned()))
    }

    /// The configured nodes of a group.
    pub(super) fn nodes(&self, group: &files::Group) -> Vec<u32> {
        self.names.iter().filter(|(_, name)| group.has_node(name)).map(|(node, _)| *node).collect()
    }

    /// Whether the present configuration gives this node the group.
    pub(super) fn is_in_group(&self, group: &str) -> bool {
        self.layouts.borrow().get(group).is_some_and(|nodes| nodes.contains(&self.me))
    }

    pub(super) fn export(&self, group: &str) -> Export {
        self.worker.export(group).unwrap_or_default()
    }

    /// A path that all nodes have in common, as it is on this node.
    pub(super) fn local(&self, group: &str, path: &str) -> String {
        display(&self.export(group).scope.local(&parse(path)))
    }

    /// The local paths of files that a user has named.
    pub(super) fn paths(&self, group: &str, files: &[String]) -> Vec<Vec<u8>> {
        let scope = self.export(group).scope;
        files.iter().map(|file| scope.local(&parse(file))).collect()
    }

    pub(super) fn shared(&self) -> Arc<Table> {
        Arc::clone(&self.states.borrow().shared)
    }

    pub(super) fn register(&self) -> Arc<Register> {
        Arc::clone(&self.registers.borrow())
    }

    /// Writes to the register. Afterwards, [`Context::register`] is at least as new as the result.
    pub(super) async fn swap(&self, swap: Swap) -> Result<Stamp, Failure> {
        let (to, answer) = oneshot::channel();
        // Without a receiver, the daemon is ending.
        let _ = self.events.send(Event::Swap(swap, Purpose::Task(to)));
        answer.await.unwrap_or(Err(Failure::Unknown))
    }

    pub(super) fn is_quorate(&self) -> bool {
        self.states.borrow().standing == Standing::Acting
    }

    /// Waits for the end of a flush, during which the quorum is unknown.
    pub(super) async fn has_lost_quorum(&self) -> bool {
        let mut states = self.states.clone();
        if states.borrow().standing == Standing::Outside {
            self.report("cluster-files on the other nodes".to_owned());
            let known = states.wait_for(|it| it.standing != Standing::Outside);
            drop(timeout(FLUSH_TIMEOUT, known).await);
        }
        !self.is_quorate()
    }

    /// Runs a request for a client that follows its progress.
    pub(super) async fn follow(
        mut self,
        answer: oneshot::Sender<Reply>,
        work: impl AsyncFnOnce(&mut Self) -> Reply,
    ) {
        let (progress, replies) = watch::channel(Reply::Waiting(String::new()));
        drop(answer.send(Reply::Follow(replies)));
        self.progress = Some(progress.clone());
        let mut result = std::pin::pin!(work(&mut self));
        let reply = loop {
            match timeout(HEARTBEAT, &mut result).await {
                Ok(reply) => break reply,
                Err(_) => progress.send_modify(|_| {}),
            }
        };
        progress.send_replace(reply);
    }

    pub(super) fn list(&self, nodes: &[u32]) -> String {
        list(&self.names, nodes)
    }

    /// Shows the user what the request waits for.
    pub(super) fn report(&self, text: String) {
        if let Some(progress) = &self.progress {
            progress.send_replace(Reply::Waiting(text));
        }
    }

    /// Whether the user has ended the command.
    pub(super) fn is_cancelled(&self) -> bool {
        self.progress.as_ref().is_some_and(watch::Sender::is_closed)
    }

    /// Waits until the replicated state has a value. Returns `None` after `limit`.
    pub(super) async fn wait<T>(
        &mut self,
        limit: Duration,
        found: impl Fn(&Table) -> Option<T>,
    ) -> Option<T> {
        let end = Instant::now() + limit;
        loop {
            let value = {
                let state = self.states.borrow_and_update();
                if state.standing == Standing::Acting { found(&state.shared) } else { None }
            };
            if value.is_some() {
                return value;
            }
            timeout_at(end, self.states.changed()).await.ok()?.ok()?;
        }
    }

    /// Waits until this node has the agreed versions of all its groups.
    pub(super) async fn catch_up(&mut self) -> Result<(), RequestError> {
        let (names, me, registers) = (self.configured.clone(), self.me, self.registers.clone());
        let is_current = |table: &Table| {
            names.iter().all(|it| registers.borrow().is_installed(table, me, it)).then_some(())
        };
        self.wait(CATCH_UP_TIMEOUT, is_current).await.ok_or(RequestError::NotCurrent)
    }
}
