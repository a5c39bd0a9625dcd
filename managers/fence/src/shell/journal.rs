//! Log of `fenced` in the wording of CMAN, and the buffer for `fence_tool dump`.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use runtime::log::{self, LogFile};
use runtime::now::unix_time;
use tracing::info;

use super::call::Called;
use crate::domain::Domain;
use crate::node_agent::race::Race;
use crate::plan::{Device, Plan};

/// Size of the debug buffer for `fence_tool dump`, in bytes, as in CMAN.
const DEBUG_BUFFER: usize = 1 << 20;

/// The node that an agent is called for, and the numbers of the fence method and its device.
pub(super) struct Target {
    pub(super) id: u32,
    pub(super) node: String,
    pub(super) method: usize,
    pub(super) device: usize,
}

/// Debug buffer beside the log. Clones write to the same one.
#[derive(Clone)]
pub(super) struct Journal {
    debug: bool,
    kept: Arc<Mutex<VecDeque<u8>>>,
}

impl Journal {
    pub(super) fn open(file: &Path, debug: bool) -> Self {
        // Fails only if a program that embeds this manager has a log of its own.
        let _ = log::start("fence", Some(LogFile { path: file.to_owned(), daemon: "fenced" }));
        Self { debug, kept: Arc::default() }
    }

    /// Logs a message for operators.
    pub(super) fn log(&self, text: &str) {
        self.keep(text);
        info!("{text}");
    }

    /// Logs a message about the node with this id.
    pub(super) fn log_node(&self, node: u32, text: &str) {
        self.keep(text);
        info!(node, "{text}");
    }

    /// Logs a debug message. Without debug logging it goes to the buffer only.
    pub(super) fn note(&self, text: &str) {
        if self.debug {
            self.log(text);
        } else {
            self.keep(text);
        }
    }

    fn keep(&self, text: &str) {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.extend(format!("{} {}\n", unix_time(), text::printable(text)).as_bytes());
        let surplus = kept.len().saturating_sub(DEBUG_BUFFER);
        kept.drain(..surplus);
    }

    pub(super) fn dump(&self) -> String {
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let (front, back) = kept.as_slices();
        String::from_utf8_lossy(&[front, back].concat()).into_owned()
    }

    /// Logs the result of an agent call.
    pub(super) fn answered(&self, word: &str, target: &Target, device: &Device, called: &Called) {
        let Target { id, node, method, device: number } = target;
        let agent = if device.agent.is_empty() { "none" } else { &device.agent };
        let result = called.result();
        let text = format!("{word} {node} dev {method}.{number} agent {agent} result: {result}");
        if called.worked() {
            self.note(&text);
        } else {
            let error = called.full_output().replace('\n', "; ");
            let text = format!("{text}: {error}");
            self.keep(&text);
            info!(node = id, device = device.name, error, "{text}");
        }
    }

    /// Logs the changes between two states of the domain.
    pub(super) fn compare(&self, before: &Domain, after: &Domain, me: u32, plan: &Plan) {
        for (id, node) in after.nodes() {
            let old = before.nodes().get(id);
            let name = &node.name;
            let began = |node: &crate::domain::Node| node.work.map(|work| (work.by, work.shooting));
            let work = began(node).filter(|work| old.and_then(began) != Some(*work));
            match work {
                Some((by, _)) if by == me => self.log_node(*id, &format!("fencing node {name}")),
                Some((by, _)) => {
                    let by = after.nodes().get(&by).map_or("", |node| node.name.as_str());
                    self.log_node(*id, &format!("fencing deferred to {by}"));
                }
                None => {}
            }
            if node.victim.is_some() && old.is_none_or(|old| old.victim.is_none()) {
                self.note(&format!("add_victims node {id} {name}"));
                if after.is_vacant_victim(*id) {
                    self.log_node(*id, &format!("{name} ran nothing, so its fencing may wait"));
                }
            }
            let contest =
                |node: &crate::domain::Node| node.victim.as_ref().is_some_and(|it| it.contest);
            if *id != me && contest(node) && !old.is_some_and(contest) {
                let this = after.nodes().get(&me).map_or("", |node| node.name.as_str());
                let race = Race { plan, domain: after, me, rival: *id };
                let winner = if race.is_won() { this } else { name };
                let text =
                    format!("{this} and {name} may both act: {winner} wins if both are alive");
                self.log_node(*id, &text);
            }
            let trouble = &node.trouble;
            if old.is_none_or(|old| old.trouble != *trouble) && !trouble.is_empty() {
                let text = format!("{name} could not be stopped if it were lost: {trouble}");
                self.log_node(*id, &text);
            }
        }
        // A node that has just joined receives the history of earlier fencings, which is not new.
        let known = if before.nodes().is_empty() { after } else { before }.history();
        let fresh = after.history().iter().rev().take_while(|it| !known.contains(it));
        for record in fresh.collect::<Vec<_>>().into_iter().rev().filter(|it| it.by == me) {
            let result = if record.stopped { "success" } else { "failed" };
            self.log_node(record.victim, &format!("fence {} {result}", record.name));
            let lost = after.nodes().get(&record.victim).is_some_and(|node| node.victim.is_some());
            if !record.stopped && lost {
                let text = format!(
                    "{} may still run: it is tried again. If you have made sure that it is off: \
                     cluster fence confirm {}",
                    record.name,
                    text::operand(&record.name),
                );
                self.log_node(record.victim, &text);
            }
        }
    }
}
