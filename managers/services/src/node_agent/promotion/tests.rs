//! The observations of two nodes whose agents succeed, unless a test breaks a promotion.

mod legacy;
mod register;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use client::register::{Entry, Failure, View};
use runtime::now::Now;
use runtime::replica::Standing;
use runtime::witness::WitnessView;

use super::{Promotions, Records};
use crate::clones::ClonePolicy;
use crate::machine::{Command, Job, Operation, Outcome, Request, Services, Ticket};
use crate::node_agent::{Action, Input, NodeAgent};
use crate::policy::{Claim, ClusterPolicy, NodePolicy, Policy};
use crate::promotion::Report;

const PRIMARY: &str = "service:db";

#[derive(Default)]
struct Pair {
    agents: BTreeMap<u32, NodeAgent>,
    services: Services,
    now: Duration,
    /// The node on which promotions fail.
    broken: Option<u32>,
    /// The node whose disk stores nothing.
    stalled: Option<u32>,
    /// The node whose manager takes no step.
    paused: Option<u32>,
    /// The register, once it is founded.
    register: Option<View>,
    /// The node whose disk keeps it out of the register.
    excluded: Option<u32>,
    /// The requests of the last steps for the witness.
    requests: BTreeMap<u32, Vec<runtime::witness::Request>>,
}

fn swap(promotions: &mut Promotions, view: &mut View) {
    for swap in promotions.take_swaps() {
        let present = view.entries.get(&swap.key).cloned();
        view.serial += 1;
        let stamp = client::register::Stamp { era: 1, term: 1, number: view.serial };
        if !view.is_current() || present.as_ref().map(|it| it.stamp) != swap.expected {
            promotions.on_swapped(swap.tag, Err(Failure::Conflict(present)));
            continue;
        }
        view.entries.remove(&swap.key);
        view.entries.extend(swap.value.map(|value| (swap.key, Entry { stamp, value })));
        promotions.on_swapped(swap.tag, Ok(stamp));
    }
}

impl Pair {
    /// Starts a clone with its primary on node 1.
    fn new() -> Self {
        let mut pair = Self::among(2);
        if pair.services.services()[PRIMARY].owner != Some(1) {
            pair.request(PRIMARY, Operation::Relocate { target: Some(1) });
        }
        assert_eq!(pair.services.services()[PRIMARY].owner, Some(1));
        pair
    }

    /// Starts the first two of this many nodes. The others are off.
    fn among(nodes: u32) -> Self {
        let node = |id| NodePolicy { name: format!("node{id}"), fenced: true, standby: false };
        let primary = Policy { with: Some("clone:db".to_owned()), ..Policy::default() };
        let primary = Some((PRIMARY.to_owned(), primary));
        let claims = [Claim::Shared("the agent db".to_owned())].into();
        let clone = ClonePolicy { instance: Policy { claims, ..Policy::default() }, primary };
        let policies = ClusterPolicy {
            version: 1,
            nodes: (1..=nodes).map(|id| (id, node(id))).collect(),
            clones: [("clone:db".to_owned(), clone)].into(),
            ..ClusterPolicy::default()
        };
        let mut pair = Self::default();
        pair.services.on_rules(crate::machine::RULES);
        pair.services.on_view([(1, 10), (2, 10)]);
        for id in [1, 2] {
            let mut agent = NodeAgent::new(id, format!("boot{id}"), 1, true);
            Promotions::attach(&mut agent, Records::new());
            pair.agents.insert(id, agent);
        }
        pair.run([1, 2].map(|id| (id, Input::Configured(Box::new(policies.clone())))));
        for node in 3..=nodes {
            let (boot, how) = (String::new(), "it was fenced".to_owned());
            pair.services.on_command(1, Command::Off { node, boot, how, at: 0 });
        }
        pair
    }

    /// Adds a witness that never replies.
    fn with_witness(mut self) -> Self {
        for agent in self.agents.values_mut() {
            Promotions::of(agent).unwrap().set_witness(Some(WitnessView::default()));
        }
        self.run([]);
        self
    }

    /// Processes the inputs, and all that follows from them within a second.
    fn run(&mut self, inputs: impl IntoIterator<Item = (u32, Input)>) {
        let mut inputs = VecDeque::from_iter(inputs);
        for step in 0..200 {
            self.now += Duration::from_millis(5);
            let now = Now { elapsed: self.now, unix: self.now.as_secs() };
            let (id, input) = inputs.pop_front().unwrap_or((1 + step % 2, Input::Nothing));
            if self.paused == Some(id) {
                continue;
            }
            let agent = self.agents.get_mut(&id).unwrap();
            if let Some((promotions, mut view)) = Promotions::of(agent).zip(self.register.clone()) {
                if self.excluded == Some(id) {
                    let (why, needs) = (client::register::Why::Disk, [id].into());
                    view.standing = client::register::Standing::Waiting { why, needs };
                }
                promotions.set_register(view);
            }
            let actions = agent.step(now, &self.services, Standing::Acting, input);
            if let Some(promotions) = Promotions::of(agent) {
                if self.stalled != Some(id) {
                    promotions.set_stored(promotions.legacy.records.clone());
                }
                self.register.iter_mut().for_each(|view| swap(promotions, view));
                self.requests.insert(id, promotions.take_requests());
                for message in promotions.take_messages() {
                    self.services.on_message(id, message);
                }
            }
            for action in actions {
                let (service, outcome) = match action {
                    Action::Send(command) => {
                        self.services.on_command(id, command);
                        continue;
                    }
                    Action::Run { service, job: Job::Look } => {
                        let runs = self.services.services()[&service].owner == Some(id);
                        (service, if runs { Outcome::Runs } else { Outcome::Absent })
                    }
                    Action::Run { service, job: Job::Start }
                        if service == PRIMARY && self.broken == Some(id) =>
                    {
                        (service, Outcome::NotStarted("it does not run".to_owned()))
                    }
                    Action::Run { service, job: Job::Start } => (service, Outcome::Started),
                    Action::Run { service, job: Job::Stop } => (service, Outcome::Stopped),
                    Action::Run { .. } | Action::Abort(_) | Action::Fence(_) => continue,
                };
                inputs.push_back((id, Input::Ended { service, outcome }));
            }
        }
    }

    fn request(&mut self, service: &str, wish: Operation) {
        let node = if self.paused == Some(2) { 1 } else { 2 };
        let ticket = Ticket { node, number: self.now.as_secs() };
        let request = Request { ticket, service: service.to_owned(), wish, at: 0 };
        self.run([(node, Input::Request(request))]);
    }

    fn report(&self, node: u32) -> &Report {
        &self.services.evidence(PRIMARY).unwrap().reports[&node]
    }

    fn are_current(&self) -> [bool; 2] {
        [1, 2].map(|node| self.report(node).is_current)
    }
}
