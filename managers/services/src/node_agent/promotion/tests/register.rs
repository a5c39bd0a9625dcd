//! The rule of the register, and the way from the old rule to it and back.

use client::register::{Era, Standing, View, Why};
use runtime::witness::{Claim, Request, WitnessView};

use super::{PRIMARY, Pair, Records};
use crate::machine::promotion::CONSENT;
use crate::machine::{Operation, Phase, RULES};
use crate::node_agent::promotion::{MAX_PAUSE, Promotions};
use crate::node_agent::{Input, NodeAgent};
use crate::policy::{ClusterPolicy, Policy};
use crate::promotion::Obstacle;
use crate::promotion::listing::Listing;

const ENABLE: Operation = Operation::Enable { target: None, only: false };

impl Pair {
    fn found(mut self) -> Self {
        let (era, copies) = (Some(Era::default()), [(1, 10), (2, 20)].into());
        self.register = Some(View { standing: Standing::Current, era, copies, ..View::default() });
        self.run([]);
        self
    }

    fn view(&mut self) -> &mut View {
        self.register.as_mut().unwrap()
    }

    /// The primary and the copies in the only key.
    fn listed(&mut self) -> (u32, Vec<u32>) {
        assert_eq!(self.view().entries.len(), 1);
        let listing = Listing::decode(&self.view().entries.values().next().unwrap().value);
        (listing.primary, listing.copies.into_keys().collect())
    }

    fn runs_on(&self) -> Option<u32> {
        let mut primaries = self.services.primaries().map(|it| &self.services.services()[it.1]);
        primaries.find(|it| it.phase == Phase::Started)?.owner
    }

    fn obstacles(&self) -> [Option<Obstacle>; 2] {
        [1, 2].map(|node| self.services.promotion_obstacle(PRIMARY, node))
    }

    /// Stops the primary, and lets both managers forget what they have watched.
    fn cool_down(&mut self) {
        self.request(PRIMARY, Operation::Disable);
        self.now += MAX_PAUSE;
        self.run([]);
    }

    fn consent(&mut self, node: u32) {
        let start = Operation::Enable { target: Some(node), only: true };
        self.request(&format!("{CONSENT}{PRIMARY}"), start);
        self.request(PRIMARY, start);
    }

    fn configure(&mut self, change: impl FnOnce(&mut ClusterPolicy)) {
        let mut policies = self.agents[&1].policies().clone();
        policies.version += 1;
        change(&mut policies);
        self.run([1, 2].map(|id| (id, Input::Configured(Box::new(policies.clone())))));
    }
}

#[test]
fn the_running_primary_creates_the_key_and_keeps_its_list() {
    let mut pair = Pair::new().found();
    assert_eq!(pair.listed(), (1, vec![1, 2]));
    let serial = pair.view().serial;
    pair.now += MAX_PAUSE / 2;
    pair.run([]);
    assert_eq!(pair.view().serial, serial, "an idle clone writes nothing");
    for (name, stop, start) in [
        ("clone:db@node2", Operation::Disable, ENABLE),
        ("clone:db@node2", Operation::Freeze, Operation::Thaw),
        (PRIMARY, Operation::Freeze, Operation::Thaw),
    ] {
        pair.request(name, stop);
        assert_eq!(pair.listed(), (1, vec![1]), "{name} {stop:?}");
        pair.request(name, start);
        assert_eq!(pair.listed(), (1, vec![1, 2]));
    }
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    assert_eq!((pair.runs_on(), pair.listed()), (Some(2), (2, vec![1, 2])));
}

#[test]
fn the_primary_that_the_old_rule_permits_creates_the_key() {
    let mut pair = Pair::new();
    pair.cool_down();
    let mut pair = pair.found();
    assert_eq!(pair.obstacles(), [None, Some(Obstacle::NotLast(1))]);
    assert!(pair.view().entries.is_empty());
    pair.request(PRIMARY, ENABLE);
    assert_eq!((pair.runs_on(), pair.listed()), (Some(1), (1, vec![1, 2])));
}

#[test]
fn the_last_primary_comes_first_unless_it_is_absent_or_replaced() {
    let mut pair = Pair::new().found();
    pair.cool_down();
    assert_eq!(pair.obstacles(), [None, Some(Obstacle::NotLast(1))]);
    pair.view().copies.insert(1, 11);
    pair.run([]);
    assert_eq!(pair.obstacles(), [Some(Obstacle::Replaced), None]);
    pair.view().copies.insert(1, 10);
    pair.paused = Some(1);
    pair.services.on_view([(2, 10)]);
    pair.run([]);
    assert_eq!(pair.obstacles()[1], None);
}

#[test]
fn a_copy_that_is_not_listed_needs_a_consent() {
    let mut pair = Pair::new().found();
    pair.request("clone:db@node2", Operation::Disable);
    pair.request("clone:db@node1", Operation::Disable);
    pair.request("clone:db@node2", ENABLE);
    assert_eq!(pair.runs_on(), None);
    let summary = pair.services.summary(PRIMARY, &[1, 2], true);
    assert!(summary.starts_with("no instance may be promoted; waits"), "{summary}");
    assert!(summary.ends_with("cluster service promote service:db node2"), "{summary}");
    pair.consent(2);
    assert_eq!((pair.runs_on(), pair.listed()), (Some(2), (2, vec![2])));
}

#[test]
fn only_an_uninterrupted_primary_restarts_while_the_register_waits() {
    let mut pair = Pair::new().found();
    pair.view().standing = Standing::Waiting { why: Why::Proof, needs: [2].into() };
    pair.request(PRIMARY, Operation::Disable);
    assert_eq!(pair.obstacles(), [None, Some(Obstacle::Register)]);
    pair.request(PRIMARY, ENABLE);
    assert_eq!(pair.runs_on(), Some(1));
    pair.cool_down();
    pair.consent(1);
    pair.request(PRIMARY, ENABLE);
    assert_eq!(pair.runs_on(), None);
    assert_eq!(pair.services.explain(PRIMARY, &[1, 2]).next, "cluster accept-loss");
    pair.view().standing = Standing::Current;
    pair.run([]);
    assert_eq!(pair.runs_on(), Some(1));
}

#[test]
fn another_node_removes_a_copy_if_that_of_the_primary_cannot_use_the_register() {
    let mut pair = Pair::new().found();
    pair.excluded = Some(1);
    pair.request("clone:db@node2", Operation::Disable);
    assert_eq!((pair.runs_on(), pair.listed()), (Some(1), (1, vec![1])));
}

#[test]
fn a_clone_whose_key_is_lost_is_no_new_one() {
    let mut pair = Pair::new().found();
    pair.cool_down();
    pair.view().entries.clear();
    pair.run([]);
    assert_eq!(pair.obstacles(), [Some(Obstacle::Forgotten), Some(Obstacle::Forgotten)]);
    let standing = Standing::Waiting { why: Why::Unused, needs: [].into() };
    *pair.view() = View { standing, serial: 99, ..View::default() };
    let asks = |it: &mut NodeAgent| Promotions::of(it).unwrap().take_founding();
    assert_eq!(pair.agents.values_mut().map(asks).filter(|it| *it).count(), 2, "at the start");
    pair.run([]);
    assert_eq!(pair.obstacles(), [Some(Obstacle::Register), Some(Obstacle::Register)]);
    assert!(!pair.agents.values_mut().any(asks));
}

#[test]
fn a_key_that_cannot_be_read_needs_a_consent_and_outlasts_its_clone() {
    let mut pair = Pair::new().found();
    let damage = |pair: &mut Pair| {
        pair.cool_down();
        pair.view().entries.get_mut("clone/db").unwrap().value = "?".into();
        pair.run([]);
    };
    damage(&mut pair);
    assert_eq!(pair.obstacles(), [Some(Obstacle::Forgotten), Some(Obstacle::Forgotten)]);
    pair.consent(2);
    assert_eq!((pair.runs_on(), pair.listed()), (Some(2), (2, vec![1, 2])));
    damage(&mut pair);
    pair.configure(|policies| policies.clones.clear());
    assert!(pair.view().entries.contains_key("clone/db"));
}

#[test]
fn after_a_consent_only_a_later_clone_is_new() {
    let mut pair = Pair::new().found();
    pair.cool_down();
    pair.view().entries.clear();
    pair.view().era = Some(Era { id: 7, consented_at: Some(1), ..Era::default() });
    pair.agents.values_mut().for_each(|it| Promotions::attach(it, Records::new()));
    pair.request(PRIMARY, ENABLE);
    let forgotten = [Some(Obstacle::Forgotten), Some(Obstacle::Forgotten)];
    assert_eq!((pair.runs_on(), pair.obstacles()), (None, forgotten));
    let replace = |pair: &mut Pair, name: &str, claims| {
        pair.configure(|policies| {
            let (_, mut clone) = policies.clones.pop_first().unwrap();
            let primary = Policy { with: Some(format!("clone:{name}")), ..Policy::default() };
            clone.primary = Some((format!("service:{name}"), primary));
            clone.instance.claims = claims;
            policies.clones.insert(format!("clone:{name}"), clone);
        });
    };
    let claims = pair.services.instance_claims(PRIMARY).unwrap().clone();
    replace(&mut pair, "renamed", claims);
    assert_eq!(pair.runs_on(), None);
    replace(&mut pair, "other", [].into());
    assert!(pair.runs_on().is_some());
}

#[test]
fn a_node_whose_register_was_set_aside_is_the_last_advice() {
    // Node 1 has seen a key in the register with the origin 0, and node 2 has seen none.
    for (replaced, best) in [(None, 1), (Some(0), 2)] {
        let mut pair = Pair::new().found();
        pair.cool_down();
        pair.view().entries.clear();
        let ancestors = replaced.into_iter().collect();
        let era = Era { id: 7, origin: 7, ancestors, consented_at: Some(1), ..Era::default() };
        pair.view().era = Some(era);
        Promotions::attach(pair.agents.get_mut(&2).unwrap(), Records::new());
        pair.run([]);
        assert_eq!(pair.obstacles(), [Some(Obstacle::Forgotten), Some(Obstacle::Forgotten)]);
        assert_eq!(pair.services.evidence(PRIMARY).unwrap().best(1..=2), Some(best));
    }
}

#[test]
fn a_key_follows_a_rename_and_leaves_with_its_clone() {
    for last in [1, 2] {
        let mut pair = Pair::new().found();
        pair.request(PRIMARY, Operation::Relocate { target: Some(last) });
        pair.configure(|policies| {
            let mut clone = policies.clones.remove("clone:db").unwrap();
            let primary = Policy { with: Some("clone:new".to_owned()), ..Policy::default() };
            clone.primary = Some(("service:new".to_owned(), primary));
            policies.clones.insert("clone:new".to_owned(), clone);
        });
        assert_eq!((pair.runs_on(), pair.listed()), (Some(last), (last, vec![1, 2])));
        assert!(pair.view().entries.contains_key("clone/new"));
        let clones = pair.agents[&1].policies().clones.clone();
        pair.configure(|policies| policies.clones.clear());
        assert!(pair.view().entries.is_empty());
        pair.configure(|policies| policies.clones = clones);
        assert_eq!(pair.runs_on(), Some(last), "the data may still be there");
    }
}

#[test]
fn a_primary_under_the_old_rule_voids_the_key() {
    let mut pair = Pair::new().found();
    pair.services.on_rules(RULES - 1);
    pair.run([]);
    assert!([1, 2].iter().all(|node| pair.report(*node).key.is_none()));
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    assert_eq!((pair.runs_on(), pair.listed().0), (Some(2), 1));
    pair.cool_down();
    pair.services.on_rules(RULES);
    pair.run([]);
    assert!(matches!(pair.obstacles(), [Some(Obstacle::Diverged(_)), Some(Obstacle::Diverged(_))]));
    pair.consent(2);
    assert_eq!((pair.runs_on(), pair.listed()), (Some(2), (2, vec![1, 2])));

    // A running primary makes the key again by itself.
    pair.services.on_rules(RULES - 1);
    pair.run([]);
    pair.request(PRIMARY, Operation::Relocate { target: Some(1) });
    pair.services.on_rules(RULES);
    pair.run([]);
    assert_eq!((pair.listed(), pair.obstacles()), ((1, vec![1, 2]), [None, None]));
}

#[test]
fn the_old_rule_promotes_nothing_by_a_retired_record() {
    let mut pair = Pair::new().found();
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    pair.cool_down();
    pair.services.on_rules(RULES - 1);
    pair.run([]);
    assert!(pair.obstacles().iter().all(Option::is_some));
}

#[test]
fn the_topics_at_the_witness_are_released_once_the_key_exists() {
    let mut pair = Pair::new();
    let topics = ["clone/service:db", "clone/service:gone", "vote"];
    let recorded = topics.map(|it| (it.to_owned(), Claim { term: 1, copies: [].into() })).into();
    let view = WitnessView { recorded, ..WitnessView::default() };
    Promotions::of(pair.agents.get_mut(&1).unwrap()).unwrap().set_witness(Some(view));
    pair.run([]);
    assert_eq!(pair.requests[&1], []);
    let release = |topic: &&str| Request::Release { topic: (*topic).to_owned() };
    assert_eq!(pair.found().requests[&1], Vec::from_iter(topics[..2].iter().map(release)));
}
