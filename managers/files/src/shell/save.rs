//! Keeps copies of this host's own files on the other nodes, and gives them back to its
//! replacement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use confdb::cluster::files;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tracing::{info, warn};

use super::context::Context;
use super::error::RequestError;
use super::inventory::Inventory;
use super::push::push_group;
use super::status::{content, encode};
use super::worker::Job;
use super::{DIRECTORY, Event, Manager};
use crate::control::{Pushed, Reply};
use crate::entry::parse;
use crate::hosts::{INVENTORY_PATH, OWN, group_of};
use crate::member::Request;
use crate::table::Table;
use crate::transfer::client::Peer;

/// Time between two copies of changed files.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// State of the copies.
#[derive(Debug, Default)]
pub(super) struct Save {
    /// A copy is being made.
    is_busy: bool,
    /// Files have changed since the last copy.
    is_needed: bool,
    /// Time of the next copy.
    at: Duration,
    /// The last failure, which is logged once.
    failure: Option<String>,
    /// Time of the next check of the inventory.
    inventory_at: Duration,
    inventory: Arc<Mutex<Inventory>>,
    has_inventory: Arc<AtomicBool>,
}

impl Save {
    /// Whether the list of packages and units exists. Before that, a new machine must not install
    /// the one of its predecessor: its own would replace it on all nodes.
    pub(super) fn has_inventory(&self) -> bool {
        self.has_inventory.load(Ordering::Relaxed)
    }

    /// Time of the next step. In the past if there is none.
    pub(super) fn deadline(&self) -> Duration {
        if self.is_needed { self.at.min(self.inventory_at) } else { self.inventory_at }
    }
}

impl Manager {
    /// Distributes changed files of this host to the other nodes, which keep them.
    pub(super) fn save(&mut self, table: &Table, now: Duration) {
        let name = group_of(&self.name);
        let Some(group) = self.groups.get(&name) else { return };
        if now >= self.save.inventory_at {
            self.save.inventory_at = now + SAVE_INTERVAL;
            let (directory, events) =
                (self.paths.lib_dir.join(DIRECTORY).join(OWN), self.events.0.clone());
            let (name, inventory) = (name.clone(), Arc::clone(&self.save.inventory));
            let has_inventory = Arc::clone(&self.save.has_inventory);
            tokio::spawn(async move {
                // The previous one may still be running.
                let Ok(mut inventory) = inventory.try_lock() else { return };
                match inventory.update(&directory).await {
                    Ok(false) => {}
                    Ok(true) => {
                        has_inventory.store(true, Ordering::Relaxed);
                        // Without a receiver, the daemon is ending.
                        drop(events.send(Event::Scan(name)));
                    }
                    Err(why) => {
                        warn!(error = %why, "the inventory of this host cannot be written: {why}");
                    }
                }
            });
        }
        self.save.is_needed = group.note.as_ref().is_some_and(|it| it.edited > 0)
            && self.is_current(table, &name)
            && !self.save.is_busy;
        if !self.save.is_needed || now < self.save.at {
            return;
        }
        (self.save.is_busy, self.save.at) = (true, now + SAVE_INTERVAL);
        let (mut context, saved) = (self.context(), self.events.0.clone());
        tokio::spawn(async move {
            let group = files::Group { name, ..files::Group::default() };
            let request =
                Request { source: context.me, allow_removals: true, ..Request::default() };
            let result = push_group(&mut context, &group, request, &mut Pushed::default()).await;

            // Without a receiver, the daemon is ending.
            let _ = saved.send(Event::Saved(result.map(drop)));
        });
    }

    pub(super) fn on_saved(&mut self, result: Result<(), Reply>) {
        self.save.is_busy = false;
        let failure = result.err().map(Reply::into_text);
        match &failure {
            None if self.save.failure.is_some() => {
                info!("the other nodes have the files of this host");
            }
            Some(why) if self.save.failure.as_ref() != Some(why) => {
                warn!(error = why, "the other nodes keep older files of this host: {why}");
            }
            None | Some(_) => {}
        }
        self.save.failure = failure;
    }
}

/// Returns the inventory that this host had, from another node.
pub(super) async fn inventory(context: &mut Context) -> Result<Reply, RequestError> {
    context.catch_up().await?;
    let group = group_of(&context.name(context.me));
    let installed = context.export(&group).installed.1;
    let entry = installed.version(INVENTORY_PATH);
    if installed.is_empty() {
        return Err(RequestError::NoCopies);
    } else if entry.is_missing() {
        // The host was lost before its first inventory.
        return Ok(Reply::File { node: context.name(context.me), content: Some(String::new()) });
    }
    let table = &context.shared();
    let others = table.reports().filter(|(node, _)| *node != context.me);
    let others: Vec<_> = others.map(|(node, report)| (node, report.clone())).collect();
    for (node, report) in others {
        let (group, entry) = (group.clone(), entry.clone());
        let found =
            spawn_blocking(move || content(&mut Peer::connect(&report, &group)?, &entry, false));
        if let Ok(Ok(Some(bytes))) = found.await {
            let (node, content) = (context.name(node), Some(encode(&bytes)));
            return Ok(Reply::File { node, content });
        }
    }
    Err(RequestError::CopiesUnreachable)
}

/// Replaces the files of this host by those of the cluster.
pub(super) async fn adopt(
    context: &mut Context,
    keep: bool,
    files: &[String],
) -> Result<Reply, RequestError> {
    context.catch_up().await?;
    let _lock = context.push_lock.lock().await;
    let files = files.iter().map(|file| parse(file)).collect();
    context.worker.call(|answer| Job::Adopt { keep, files, answer }).await.map(Reply::Adopted)
}
