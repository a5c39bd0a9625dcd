//! A witness, and `cluster-witness vote` on each node with the rule that ships.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorum::witness::{self as rule, Arbiter, Memory, Permit, Record};
use runtime::witness::{Claim, ClaimState, Health, Request, Standing, WitnessView};

struct Voter {
    arbiter: Arbiter,
    /// The content of the witness at the last read.
    read: Option<Record>,
    health: Health,
}

#[derive(Default)]
pub(crate) struct Voters {
    pub(crate) record: Option<Record>,
    pub(crate) is_gone: bool,
    /// The disks of the nodes.
    pub(crate) memories: BTreeMap<u32, Memory>,
    running: BTreeMap<u32, Voter>,
}

impl Voters {
    /// Starts the program of a node, unless it runs.
    pub(crate) fn start(&mut self, node: u32, random: &mut Rng) {
        let new = || Memory { id: random.u64(..), generation: 0 };
        let arbiter = Arbiter::new(node, *self.memories.entry(node).or_insert_with(new));
        self.running.entry(node).or_insert(Voter { arbiter, read: None, health: Health::Unknown });
    }

    pub(crate) fn stop(&mut self, node: u32) {
        self.running.remove(&node);
    }

    pub(crate) fn probe(&mut self, node: u32) {
        self.running.get_mut(&node).into_iter().for_each(|it| it.arbiter.probe());
    }

    pub(crate) fn request(&mut self, node: u32, request: Request) {
        let Some(Voter { arbiter, .. }) = self.running.get_mut(&node) else { return };
        let convert = |Claim { term, copies }| rule::Claim { term, copies };
        match request {
            Request::Claim { topic, claim } => arbiter.claim(&topic, convert(claim)),
            Request::Create { topic, claim } => {
                let is_present = arbiter.standing(&topic, &convert(claim)).is_some();
                if is_present && arbiter.is_missing(&topic) {
                    arbiter.permit(&topic, Some(Permit::Create));
                }
            }
            Request::AcceptLoss { topic } => arbiter.permit(&topic, Some(Permit::AcceptLoss)),
            Request::Status | Request::Follow | Request::Probe | Request::Release { .. } => {
                unreachable!("no manager sends {request:?}")
            }
        }
    }

    /// Performs the next access of a node, whose reply may be lost. Returns whether it had one.
    pub(crate) fn access(&mut self, node: u32, random: &mut Rng) -> bool {
        let Some(Voter { arbiter, read, health }) = self.running.get_mut(&node) else {
            return false;
        };
        let Some(request) = arbiter.poll() else { return false };
        *health = Health::Working;
        match request {
            _ if self.is_gone => {
                *health = Health::Unavailable("it is gone".to_owned());
                arbiter.on_failure();
                // The program withdraws a consent that it could not use.
                let topics: Vec<String> = arbiter.claims().map(|it| it.0.to_owned()).collect();
                topics.iter().for_each(|topic| arbiter.permit(topic, None));
            }
            rule::Request::Read => {
                read.clone_from(&self.record);
                arbiter.on_read(self.record.clone(), random.u64(..));
            }
            rule::Request::Write(record) if *read == self.record => {
                self.record = Some(record);
                if random.u8(..10) == 0 { arbiter.on_failure() } else { arbiter.on_written() }
            }
            rule::Request::Write(_) => arbiter.on_failure(),
        }
        self.memories.insert(node, arbiter.memory());
        arbiter.on_stored(arbiter.memory());
        true
    }

    pub(crate) fn view(&self, node: u32) -> WitnessView {
        let Some(Voter { arbiter, health, .. }) = self.running.get(&node) else {
            return WitnessView::default();
        };
        let convert = |it: &rule::Claim| Claim { term: it.term, copies: it.copies.clone() };
        let state = |(topic, claim, standing): (&str, _, &rule::Standing)| {
            let standing = match standing {
                rule::Standing::Pending => Standing::Pending,
                rule::Standing::Granted => Standing::Granted,
                rule::Standing::Outdated(copies) => Standing::Outdated(copies.clone()),
                rule::Standing::Superseded => Standing::Superseded,
                rule::Standing::Missing => Standing::Missing,
            };
            let is_missing = arbiter.is_missing(topic);
            (topic.to_owned(), ClaimState { claim: convert(claim), standing, is_missing })
        };
        WitnessView {
            health: health.clone(),
            identities: [(node, arbiter.memory().id)].into(),
            claims: arbiter.claims().map(state).collect(),
            recorded: arbiter
                .topics()
                .iter()
                .map(|(it, claim)| (it.clone(), convert(claim)))
                .collect(),
            ..WitnessView::default()
        }
    }
}
