//! The rules of a record with an anchor: its list, its room, and its return to an earlier state.

use alloc::format;

use super::*;
use crate::register::{self, Answer, Purpose};

const VOTE: &str = "vote";

fn claim(term: u64, nodes: &[u32]) -> Claim {
    Claim { term, copies: nodes.iter().map(|it| (*it, u64::from(*it))).collect() }
}

/// Executes all requests, and at least one read.
fn serve(node: &mut Arbiter, store: &mut Option<Record>) {
    node.probe();
    while let Some(request) = node.poll() {
        match request {
            Request::Read => node.on_read(store.clone(), 0),
            Request::Write(record) => {
                *store = Some(record);
                node.on_written();
            }
        }
    }
}

fn vote(node: &mut Arbiter, store: &mut Option<Record>, claim: &Claim) -> Standing {
    node.claim(VOTE, claim.clone());
    serve(node, store);
    node.standing(VOTE, claim).unwrap().clone()
}

fn start(node: u32, generation: u64) -> Arbiter {
    let mut it = Arbiter::new(node, Memory { id: node.into(), generation });
    it.set_anchor(VOTE);
    it
}

/// Two current nodes that have both written the record.
fn pair() -> (Arbiter, Arbiter, Option<Record>) {
    let topics = [(VOTE.into(), claim(4, &[1, 2]))].into();
    let mut store = Some(Record { topics, ..Record::default() });
    let (mut a, mut b) = (start(1, 0), start(2, 0));
    for node in [&mut b, &mut a] {
        assert_eq!(vote(node, &mut store, &claim(4, &[1, 2])), Standing::Granted);
    }
    (a, b, store)
}

#[test]
fn the_holder_of_the_vote_takes_back_a_record_that_has_gone_back() {
    for is_first in [true, false] {
        let (mut a, mut b, mut store) = pair();
        let earlier = store.clone();
        (0..3).for_each(|_| _ = vote(&mut b, &mut store, &claim(8, &[2])));
        store = earlier;
        if !is_first {
            assert_eq!(vote(&mut a, &mut store, &claim(8, &[1])), Standing::Granted);
        }
        assert!(b.differs(store.as_ref().unwrap()));
        assert_eq!(vote(&mut b, &mut store, &claim(8, &[2])), Standing::Granted);
        let outdated = Standing::Outdated(claim(8, &[2]).copies);
        assert_eq!(vote(&mut a, &mut store, &claim(8, &[1])), outdated);
    }
}

#[test]
fn a_restarted_node_empties_only_an_older_record_that_it_has_written() {
    let (mut a, mut b, mut store) = pair();
    let earlier = store.clone();
    vote(&mut b, &mut store, &claim(8, &[2]));
    store = earlier;
    let mut b = start(2, b.memory().generation);
    assert_eq!(vote(&mut b, &mut store, &claim(12, &[2])), Standing::Missing);
    assert_eq!(vote(&mut a, &mut store, &claim(8, &[1])), Standing::Missing);

    let topics = [(VOTE.into(), claim(4, &[1]))].into();
    let consented = Some(Record { generation: 1, topics, ..Record::default() });
    store.clone_from(&consented);
    assert_eq!(vote(&mut b, &mut store, &claim(12, &[2])), Standing::Missing);
    assert_eq!(store, consented);
}

#[test]
fn only_the_last_current_copy_may_lower_the_term() {
    let (mut a, _, mut store) = pair();
    assert_eq!(vote(&mut a, &mut store, &claim(2, &[1])), Standing::Superseded);
    assert_eq!(vote(&mut a, &mut store, &claim(8, &[1])), Standing::Granted);
    assert_eq!(vote(&mut a, &mut store, &claim(2, &[1])), Standing::Granted);
}

#[test]
fn unclaimed_and_deleted_topics_leave_a_full_record() {
    let (mut a, _, mut store) = pair();
    let name = |number: u64| format!("{number:0240}");
    let topics = &mut store.as_mut().unwrap().topics;
    topics.extend((0..300).map(|it| (name(it), claim(it, &[1, 2]))));
    a.claim(&name(0), claim(0, &[1, 2]));
    assert_eq!(vote(&mut a, &mut store, &claim(8, &[1])), Standing::Granted);
    assert!(a.topics().len() < MAX_TOPICS_SIZE / 240, "{}", a.topics().len());
    assert_eq!([0, 1, 299].map(|it| a.topics().contains_key(&name(it))), [true, false, true]);
    a.delete(&name(0));
    serve(&mut a, &mut store);
    assert!(!store.unwrap().topics.contains_key(&name(0)));
    let refused = (0..300).find(|it| {
        let has_room = a.has_room(&name(*it), &claim(0, &[1, 2]));
        a.claim(&name(*it), claim(0, &[1, 2]));
        !has_room
    });
    assert_eq!(refused, Some(92));
}

fn ask(node: &mut Arbiter, store: &mut Option<Record>, purpose: Purpose) -> Option<Answer> {
    let (term, copies) = match purpose {
        Purpose::Reduce => (2, claim(0, &[node.node]).copies),
        Purpose::Look | Purpose::Create | Purpose::Keep => (1, claim(0, &[1, 2]).copies),
    };
    node.claim_list(Some(register::Claim { purpose, era: 5, list: 6, term, copies }));
    serve(node, store);
    node.list_answer().map(|it| it.1)
}

#[test]
fn one_half_wins_the_list() {
    let (mut a, mut b, mut store) = pair();
    assert_eq!(ask(&mut a, &mut store, Purpose::Look), Some(Answer::Missing));
    assert_eq!(ask(&mut a, &mut store, Purpose::Create), Some(Answer::Granted));
    assert_eq!(ask(&mut b, &mut store, Purpose::Look), Some(Answer::Refused));
    assert_eq!(ask(&mut b, &mut store, Purpose::Reduce), Some(Answer::Granted));
    assert_eq!(ask(&mut a, &mut store, Purpose::Reduce), Some(Answer::Refused));
}

#[test]
fn a_lost_list_is_never_created_again_and_none_starts_a_record() {
    let (mut a, mut b, mut store) = pair();
    assert_eq!(ask(&mut a, &mut None, Purpose::Create), None);
    assert_eq!(ask(&mut a, &mut store, Purpose::Create), Some(Answer::Granted));
    assert_eq!(ask(&mut b, &mut store, Purpose::Keep), Some(Answer::Granted));
    store.as_mut().unwrap().list = None;
    serve(&mut a, &mut store);
    assert_eq!(ask(&mut b, &mut store, Purpose::Keep), Some(Answer::Missing));
    assert_eq!(ask(&mut b, &mut store, Purpose::Reduce), Some(Answer::Missing));
    assert_eq!(store.unwrap().list, None);
}
