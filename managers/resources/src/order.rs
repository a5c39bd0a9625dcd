//! Order of the steps that start, stop or restart a service.
//!
//! A resource starts after its parent and stops before it. If a resource fails to stop, its parents
//! keep running, because it may still use them. Only the addresses of a primary stop after its
//! demotion: the secondaries need them to receive its last writes.

use std::collections::{BTreeSet, VecDeque};

use runtime::planted;

use crate::backend::ResourceBackend;
use crate::plan::{FailureScope, Resource, Role};

/// Resources of a service in start order. Each one is identified by its position.
#[derive(Debug)]
pub struct Layout<'s> {
    nodes: Vec<Node<'s>>,
}

/// Resource with its position in the tree.
#[derive(Debug)]
struct Node<'s> {
    resource: &'s Resource,
    parent: Option<usize>,
    /// Position after its last descendant.
    end: usize,
    /// Positions of the children, in the order of the configuration.
    children: Vec<usize>,
}

impl<'s> Layout<'s> {
    /// Computes the start order of the tree below `root`.
    #[must_use]
    pub fn new(root: &'s Resource) -> Self {
        let mut layout = Self { nodes: Vec::new() };
        layout.add(root, None);
        layout
    }

    /// The recursion depth is limited by the parser of the configuration.
    fn add(&mut self, resource: &'s Resource, parent: Option<usize>) -> usize {
        let own = self.nodes.len();
        self.nodes.push(Node { resource, parent, end: own, children: Vec::new() });
        let mut children: Vec<(usize, &Resource)> = resource.children.iter().enumerate().collect();
        // Children without a level start last.
        children.sort_by_key(|(_, child)| child.levels.0.map_or(u16::MAX, u16::from));
        let mut placed: Vec<(usize, usize)> =
            children.into_iter().map(|(at, child)| (at, self.add(child, Some(own)))).collect();
        placed.sort_unstable();
        let end = self.nodes.len();
        self.nodes[own].end = end;
        self.nodes[own].children = placed.into_iter().map(|(_, place)| place).collect();
        own
    }

    #[must_use]
    pub const fn count(&self) -> usize {
        self.nodes.len()
    }

    /// Resource at a position.
    #[must_use]
    pub fn resource(&self, place: usize) -> &'s Resource {
        self.nodes[place].resource
    }

    /// Positions of a resource and all its descendants.
    #[must_use]
    pub fn subtree(&self, place: usize) -> BTreeSet<usize> {
        (place..self.nodes[place].end).collect()
    }

    /// Positions of the children, in the order of the configuration.
    #[must_use]
    pub fn children(&self, place: usize) -> &[usize] {
        &self.nodes[place].children
    }

    /// Positions of a resource and its ancestors, from the resource to the root.
    pub fn lineage(&self, place: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(place), |place| self.nodes[*place].parent)
    }

    /// Non-critical part of the service that is stopped when this resource fails. `None` if the
    /// service cannot run without the resource.
    #[must_use]
    pub fn spare(&self, place: usize) -> Option<usize> {
        self.lineage(place).find(|place| self.resource(*place).stake == FailureScope::Spare)
    }

    /// Sorts positions into stop order.
    #[must_use]
    pub fn stops(&self, which: &BTreeSet<usize>) -> Vec<usize> {
        let mut order = Vec::new();
        self.stop(0, which, &mut order);
        let is_primary = |place: &usize| self.resource(*place).role == Role::Primary;
        if let Some(primary) = order.iter().copied().find(is_primary) {
            let is_its = |place: &usize| self.nodes[*place].parent == Some(primary);
            order.sort_by_key(|place| is_its(place) && self.resource(*place).is_address());
        }
        order
    }

    fn stop(&self, place: usize, which: &BTreeSet<usize>, order: &mut Vec<usize>) {
        let mut children = self.nodes[place].children.clone();
        children.reverse();
        children.sort_by_key(|child| self.resource(*child).levels.1.unwrap_or(0));
        for child in children {
            self.stop(child, which, order);
        }
        if which.contains(&place) {
            order.push(place);
        }
    }
}

/// Step of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Start(usize),
    Stop(usize),
}

/// Resource that failed to start or stop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failed {
    pub place: usize,
    /// Error message of the agent.
    pub reason: String,
}

/// Sequence of steps that starts, stops or restarts a service. It adapts to failures.
#[derive(Debug)]
pub struct Sequence<'l, 's> {
    layout: &'l Layout<'s>,
    todo: VecDeque<Operation>,
    /// Resources that may be running because this sequence started them.
    begun: BTreeSet<usize>,
    spared: Vec<Failed>,
    failed: Option<Failed>,
    /// Whether a resource failed to stop.
    stuck: bool,
}

impl<'l, 's> Sequence<'l, 's> {
    /// Starts the resources at these positions.
    #[must_use]
    pub fn start(layout: &'l Layout<'s>, which: &BTreeSet<usize>) -> Self {
        Self::new(layout, which.iter().copied().map(Operation::Start).collect())
    }

    /// Stops the resources at these positions.
    #[must_use]
    pub fn stop(layout: &'l Layout<'s>, which: &BTreeSet<usize>) -> Self {
        Self::new(layout, layout.stops(which).into_iter().map(Operation::Stop).collect())
    }

    /// Restarts the resources at these positions.
    #[must_use]
    pub fn restart(layout: &'l Layout<'s>, which: &BTreeSet<usize>) -> Self {
        let mut course = Self::stop(layout, which);
        course.todo.extend(which.iter().copied().map(Operation::Start));
        course
    }

    const fn new(layout: &'l Layout<'s>, todo: VecDeque<Operation>) -> Self {
        Self {
            layout,
            todo,
            begun: BTreeSet::new(),
            spared: Vec::new(),
            failed: None,
            stuck: false,
        }
    }

    /// Returns the current step, or `None` at the end.
    #[must_use]
    pub fn next(&self) -> Option<Operation> {
        self.todo.front().copied()
    }

    /// Records the result of the current step.
    pub fn answer(&mut self, answer: Result<(), String>) {
        match (self.todo.pop_front(), answer) {
            (None, _) => {}
            (Some(Operation::Start(place)), Ok(())) => {
                self.begun.insert(place);
            }
            (Some(Operation::Start(place)), Err(reason)) => {
                // A failed start may leave a part of the resource running.
                self.begun.insert(place);
                self.on_start_failure(Failed { place, reason });
            }
            (Some(Operation::Stop(place)), Ok(())) => {
                self.begun.remove(&place);
            }
            (Some(Operation::Stop(place)), Err(reason)) => {
                self.on_stop_failure(Failed { place, reason });
            }
        }
    }

    fn on_start_failure(&mut self, failed: Failed) {
        let Some(spare) = self.layout.spare(failed.place).filter(|_| !planted!(SpareCounts)) else {
            self.failed = Some(failed);
            self.todo.clear();
            return;
        };
        let part = self.layout.subtree(spare);
        self.todo.retain(|step| !matches!(step, Operation::Start(place) if part.contains(place)));
        if !planted!(SpareLeftRunning) {
            let begun = self.begun.intersection(&part).copied().collect();
            let stops = self.layout.stops(&begun).into_iter().map(Operation::Stop);
            stops.rev().for_each(|stop| self.todo.push_front(stop));
        }
        self.spared.push(failed);
    }

    /// Keeps the parents of the resource running, and stops all others. In particular an IP address
    /// must go, since a failover would configure it twice.
    fn on_stop_failure(&mut self, failed: Failed) {
        let below: BTreeSet<usize> = self.layout.lineage(failed.place).collect();
        self.todo.retain(|step| match step {
            Operation::Start(_) => planted!(StartAfterFailedStop),
            Operation::Stop(place) => !below.contains(place) || planted!(GroundIsStopped),
        });
        self.failed.get_or_insert(failed);
        self.stuck = true;
    }

    /// Whether a resource may still be running, because it was started or failed to stop.
    #[must_use]
    pub fn may_be_running(&self) -> bool {
        let idle = |place: &usize| {
            matches!(
                self.layout.resource(*place).means,
                ResourceBackend::Nothing | ResourceBackend::Missing(_)
            )
        };
        self.stuck || !self.begun.iter().all(idle)
    }

    /// First critical failure, which makes the whole service fail.
    #[must_use]
    pub const fn failed(&self) -> Option<&Failed> {
        self.failed.as_ref()
    }

    /// Failed non-critical resources, without which the service keeps running.
    #[must_use]
    pub fn spared(&self) -> &[Failed] {
        &self.spared
    }
}

#[cfg(test)]
mod tests;
