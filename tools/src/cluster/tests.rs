//! A simulated cluster for the model test of commands: three nodes with the real state machine of
//! `rgmanager`. Commands run on the first node, through the real plans and the real runner.

mod commands;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use client::NodeState;
use control::forecast::{jobs, policy};
use control::{Code, Facts, Operation, ServiceView, Unknown};
use health::picture::Picture;
use services::machine::{Command, Done, Job, Outcome, Request, Services, Ticket};

use super::backend::{Backend, Inspect, Source};
use super::edit::{ActivationError, Editor};
use super::execute::FailedStep;
use super::finding::Finding;
use super::plan::HostTask;
use super::remote::RemoteError;

const HERE: u32 = 1;

/// Limit of rounds until the cluster is idle.
const MAX_ROUNDS: usize = 100;

#[derive(Clone)]
struct World {
    picture: Picture,
    conf: String,
    state: Services,
    daemons: BTreeSet<u32>,
    managers: BTreeSet<u32>,
    /// The services that really run, with their nodes.
    running: BTreeMap<String, u32>,
    /// Running services that were stopped since the test has cleared this.
    stopped: BTreeSet<String>,
    /// A service that fails to start on a node.
    broken: Option<(String, u32)>,
    /// Whether `rgmanager` of the first node does not answer.
    hangs: bool,
    /// Number of changes until the command is interrupted.
    budget: u32,
    /// Source of tickets and boot ids.
    counter: u64,
}

fn name(node: u32) -> String {
    format!("n{node}")
}

fn id(name: &str) -> u32 {
    name[1..].parse().unwrap()
}

impl World {
    fn parsed(&self) -> confdb::Configuration {
        confdb::load::configuration("", self.conf.as_bytes()).unwrap()
    }

    fn configure(&mut self) {
        let policy = Box::new(policy(&self.parsed()));
        self.state.on_command(HERE, Command::Configure(policy, 0));
    }

    fn change_view(&mut self) {
        if self.managers.is_empty() {
            self.state = Services::default();
        }
        self.state.on_rules(5);
        self.state.on_view(self.managers.iter().map(|node| (*node, 1)));
    }

    fn start_manager(&mut self, node: u32) {
        if self.managers.insert(node) {
            self.counter += 1;
            self.change_view();
            let (boot, arrival) = (self.counter.to_string(), self.counter);
            self.state.on_command(node, Command::Arrive { boot, arrival, first: true, at: 0 });
            self.configure();
        }
    }

    /// Lets a node crash, and the cluster fence it.
    fn crash(&mut self, node: u32) {
        self.daemons.remove(&node);
        self.managers.remove(&node);
        self.running.retain(|_, it| *it != node);
        self.change_view();
        let boot = self.state.nodes().get(&node).map(|it| it.boot.clone()).unwrap_or_default();
        self.state.on_command(HERE, Command::Off { node, boot, how: "fenced".into(), at: 0 });
    }

    /// Completes the jobs that are due, and ends the managers that have left. Returns whether
    /// anything has happened.
    fn tick(&mut self) -> bool {
        let due = jobs(&self.state);
        for (node, service, job, generation) in due.clone() {
            let is_here = self.running.get(&service) == Some(&node);
            let result = match job {
                Job::Start if self.broken == Some((service.clone(), node)) => {
                    Outcome::NotStarted("broken".to_owned())
                }
                Job::Start => {
                    let other = self.running.insert(service.clone(), node);
                    assert!(other.is_none_or(|it| it == node), "{service} runs twice");
                    Outcome::Started
                }
                Job::Stop if is_here => {
                    self.running.remove(&service);
                    self.stopped.insert(service.clone());
                    Outcome::Stopped
                }
                Job::Stop => Outcome::Stopped,
                Job::Look | Job::Watch if is_here => Outcome::Runs,
                Job::Look | Job::Watch => Outcome::Absent,
            };
            self.state.on_command(node, Command::Done(Done { service, generation, result, at: 0 }));
        }
        let is_leaving = |node: &u32| self.state.nodes()[node].leaving;
        let gone: Vec<u32> = self.managers.iter().copied().filter(is_leaving).collect();
        if due.is_empty() && !gone.is_empty() {
            self.managers.retain(|node| !gone.contains(node));
            self.change_view();
        }
        !due.is_empty() || !gone.is_empty()
    }

    fn settle(&mut self) {
        assert!((0..MAX_ROUNDS).any(|_| !self.tick()), "the cluster does not come to rest");
    }

    fn request(&mut self, node: u32, service: &str, operation: Operation) -> Ticket {
        self.counter += 1;
        let (ticket, service) = (Ticket { node, number: self.counter }, service.to_owned());
        self.state
            .on_command(node, Command::Ask(Request { ticket, service, wish: operation, at: 0 }));
        ticket
    }

    /// Whether the command may make another change before it is interrupted.
    fn may_change(&mut self) -> bool {
        let may = self.budget > 0;
        self.budget = self.budget.saturating_sub(1);
        may
    }

    fn shell(&mut self, node: u32, line: &str) {
        let is_stop = line.contains("systemctl stop") && !line.contains("dlm");
        if is_stop && self.managers.contains(&node) {
            self.state.on_command(node, Command::Leave { at: 0 });
        }
        if line.contains("stop clusterd") {
            self.daemons.remove(&node);
        } else if line.contains("start clusterd") {
            self.daemons.insert(node);
        } else if line.contains("start rgmanager") {
            self.start_manager(node);
        } else if let Some(option) = line.strip_prefix("clusvcadm ") {
            self.request(
                node,
                "",
                if option.starts_with("-l") { Operation::Lock } else { Operation::Unlock },
            );
        }
    }

    fn view(&self) -> Result<ServiceView, Unknown> {
        if !self.managers.contains(&HERE) {
            return Err(Unknown::NotRunning);
        }
        let (members, services) = (self.daemons.iter().copied().collect(), self.state.clone());
        let view = ServiceView { me: HERE, members, acting: self.daemons.len() > 1, services };
        if self.hangs { Err(Unknown::NoReply) } else { Ok(view) }
    }
}

struct Model(RefCell<World>);

impl Inspect for Model {
    fn facts(&self) -> Result<Facts, Finding> {
        let world = self.0.borrow();
        if !world.daemons.contains(&HERE) {
            return Err(Finding::problem(["n1"], "no daemon", "start it"));
        }
        let (mut facts, conf) = (Facts::new(world.picture.clone()), world.parsed());
        for node in facts.picture.nodes.iter_mut().filter(|it| !world.daemons.contains(&it.id)) {
            node.state = NodeState::Dead;
        }
        facts.picture.status.quorum.quorate = world.daemons.len() > 1;
        facts.picture.status.config_version = conf.cluster.config_version.into();
        facts.modes = confdb::cluster::modes::Modes::read(&conf.tree);
        (facts.required.rgmanager, facts.services) = (true, world.view());
        Ok(facts)
    }

    fn configuration(&self) -> Result<Source, Finding> {
        let world = self.0.borrow();
        Ok(Source::File(world.parsed().cluster.config_version.into(), world.conf.clone().into()))
    }

    fn lacking_votes(&self, _: u32) -> Result<Option<(u32, u32)>, Finding> {
        Ok((self.0.borrow().daemons.len() < 3).then_some((1, 2)))
    }

    fn managers(&self) -> Result<Vec<String>, Finding> {
        Ok(self.0.borrow().managers.iter().map(|node| name(*node)).collect())
    }

    fn query(&self, hosts: &[String], _: &str) -> Vec<Result<String, RemoteError>> {
        let is_active = |host: &str| self.0.borrow().managers.contains(&id(host));
        hosts.iter().map(|it| Ok(if is_active(it) { "active" } else { "no" }.to_owned())).collect()
    }
}

impl Backend for Model {
    fn run(&self, tasks: &[HostTask], _: u32) -> Vec<FailedStep> {
        let mut world = self.0.borrow_mut();
        if !world.may_change() {
            return vec![FailedStep::because("", "interrupted")];
        }
        tasks.iter().for_each(|task| world.shell(id(&task.host), &task.action.to_string()));
        let is_apart = world.view().is_ok_and(|it| it.caveat(&[], Operation::Lock).is_some());
        if is_apart && tasks.iter().any(|task| task.action.to_string().ends_with("clusvcadm -l")) {
            return vec![FailedStep::because("", "exit status 243")];
        }
        if tasks.iter().any(|task| task.action.to_string().contains("systemctl stop rgmanager")) {
            world.settle();
        }
        Vec::new()
    }

    fn activate(&self, editor: &Editor) -> Result<u64, ActivationError> {
        editor.require_approval()?;
        let mut world = self.0.borrow_mut();
        if !world.may_change() {
            return Err(client::Error::System(std::io::Error::other("interrupted")).into());
        }
        world.conf = editor.text();
        if !world.managers.is_empty() {
            world.configure();
        }
        Ok(editor.next_version())
    }

    fn operate(&self, names: &[String], it: Operation, _: u32) -> Vec<Result<Code, Unknown>> {
        let mut world = self.0.borrow_mut();
        if !world.may_change() || world.hangs {
            return names.iter().map(|_| Err(Unknown::NoReply)).collect();
        }
        let tickets: Vec<Ticket> = names.iter().map(|name| world.request(HERE, name, it)).collect();
        while tickets.iter().any(|it| world.state.reply(*it).is_none()) && world.tick() {}
        let reply = |it: Ticket| world.state.reply(it).map(|reply| reply.code);
        tickets.into_iter().map(|it| reply(it).ok_or(Unknown::NoReply)).collect()
    }

    fn confirm(&self, _: u32, _: u32) -> Result<(), Unknown> {
        Err(Unknown::NotRunning)
    }

    fn pause(&self, _: Instant) -> Duration {
        self.0.borrow_mut().tick();
        Duration::from_secs(1)
    }
}
