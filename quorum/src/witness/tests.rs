//! Each rule in a short history.

use super::*;

const TOPIC: &str = "vote";

/// A claim in which each copy has the id of its node.
fn claim(term: u64, nodes: &[u32]) -> Claim {
    Claim { term, copies: nodes.iter().map(|&node| (node, node.into())).collect() }
}

fn node(node: u32) -> Arbiter {
    Arbiter::new(node, Memory { id: node.into(), generation: 0 })
}

/// Serves requests until there is none, and returns their number.
fn serve(arbiter: &mut Arbiter, store: &mut Option<Record>) -> usize {
    let mut requests = 0;
    while let Some(request) = arbiter.poll() {
        requests += 1;
        assert!(requests < 9, "the requests do not end");
        assert_eq!(arbiter.poll(), None, "one request at a time");
        match request {
            Request::Read => arbiter.on_read(store.clone(), 77),
            Request::Write(record) => {
                *store = Some(record);
                arbiter.on_written();
            }
        }
        arbiter.on_stored(arbiter.memory());
    }
    requests
}

fn decide(arbiter: &mut Arbiter, store: &mut Option<Record>, claim: &Claim) -> Standing {
    arbiter.claim(TOPIC, claim.clone());
    serve(arbiter, store);
    arbiter.standing(TOPIC, claim).expect("it was just made").clone()
}

/// Two current nodes in term 1.
fn pair() -> (Arbiter, Arbiter, Option<Record>) {
    let (mut one, mut two, mut store, both) = (node(1), node(2), None, claim(1, &[1, 2]));
    assert_eq!(decide(&mut one, &mut store, &both), Standing::Missing);
    assert!(one.is_missing(TOPIC) && store.is_none());
    one.permit(TOPIC, Some(Permit::Create));
    assert_eq!(decide(&mut one, &mut store, &both), Standing::Granted);
    assert!(!one.is_missing(TOPIC));
    assert_eq!(decide(&mut two, &mut store, &both), Standing::Granted);
    (one, two, store)
}

#[test]
fn a_decision_takes_two_requests_and_the_loser_names_the_winner() {
    let (mut one, mut two, mut store) = pair();
    let alone = claim(2, &[2]);
    two.claim(TOPIC, alone.clone());
    assert_eq!(two.standing(TOPIC, &claim(1, &[1, 2])), None);
    assert!(two.claims().eq([(TOPIC, &alone, &Standing::Pending)]));
    assert_eq!(serve(&mut two, &mut store), 2);
    assert_eq!(two.topics()[TOPIC], alone);
    assert_eq!(store.as_ref().map(|it| (it.generation, it.nonce)), Some((3, 77)));
    two.claim(TOPIC, alone.clone());
    assert_eq!(serve(&mut two, &mut store), 0);
    assert_eq!(decide(&mut one, &mut store, &claim(2, &[1])), Standing::Outdated(alone.copies));
}

#[test]
fn a_node_without_a_claim_evicts_a_copy_with_one_write() {
    let (mut one, mut two, mut store) = pair();
    let mut three = node(3);
    assert_eq!(serve(&mut three, &mut store), 1);
    three.evict([2].into());
    assert_eq!(serve(&mut three, &mut store), 2);
    three.evict([2].into());
    assert_eq!(serve(&mut three, &mut store), 0);
    three.probe();
    assert_eq!(serve(&mut three, &mut store), 1);
    let refusal = Standing::Outdated(claim(1, &[1]).copies);
    assert_eq!(decide(&mut two, &mut store, &claim(2, &[2])), refusal);
    assert_eq!(decide(&mut one, &mut store, &claim(2, &[1])), Standing::Granted);
}

#[test]
fn a_failed_request_is_followed_by_a_read() {
    let (mut one, _, mut store) = pair();
    one.claim(TOPIC, claim(2, &[1]));
    assert_eq!(one.poll(), Some(Request::Read));
    one.on_failure();
    assert_eq!(serve(&mut one, &mut store), 2);
    assert_eq!(one.standing(TOPIC, &claim(2, &[1])), Some(&Standing::Granted));
}

#[test]
fn a_loser_is_current_again_once_the_winner_lists_it() {
    let (mut one, mut two, mut store) = pair();
    decide(&mut one, &mut store, &claim(2, &[1]));
    let both = claim(3, &[1, 2]);
    assert!(matches!(decide(&mut two, &mut store, &both), Standing::Outdated(_)));
    decide(&mut one, &mut store, &both);
    assert_eq!(decide(&mut two, &mut store, &claim(4, &[2])), Standing::Granted);
}

#[test]
fn a_wiped_node_is_another_copy() {
    let (_, _, mut store) = pair();
    let mut wiped = Arbiter::new(2, Memory { id: 9, generation: 0 });
    for copies in [[(2, 9)].into(), Copies::new()] {
        let standing = decide(&mut wiped, &mut store, &Claim { term: 5, copies });
        assert_eq!(standing, Standing::Outdated(claim(1, &[1, 2]).copies));
    }
}

#[test]
fn a_grant_remains_only_while_copies_are_added() {
    for (next, remains) in [
        (claim(1, &[1, 2, 3]), true),
        (claim(2, &[1, 2, 3]), false),
        (claim(1, &[1]), false),
        (Claim { term: 1, copies: [(1, 1), (2, 9)].into() }, false),
    ] {
        let (mut one, ..) = pair();
        one.claim(TOPIC, next.clone());
        assert_eq!(one.standing(TOPIC, &next) == Some(&Standing::Granted), remains, "{next:?}");
    }
}

#[test]
fn a_late_claim_does_not_list_lost_copies_again() {
    let (mut one, mut two, mut store) = pair();
    decide(&mut two, &mut store, &claim(3, &[1, 2]));
    assert_eq!(decide(&mut one, &mut store, &claim(2, &[1, 2, 3])), Standing::Superseded);
}

#[test]
fn a_read_from_before_a_claim_does_not_refuse_it() {
    let (mut one, mut two, mut store) = pair();
    decide(&mut one, &mut store, &claim(2, &[1]));
    two.probe();
    assert_eq!(two.poll(), Some(Request::Read));
    let (read, both) = (store.clone(), claim(3, &[1, 2]));
    decide(&mut one, &mut store, &both);
    two.claim(TOPIC, both.clone());
    two.on_read(read, 0);
    assert_eq!(two.standing(TOPIC, &both), Some(&Standing::Pending));
    assert_eq!(decide(&mut two, &mut store, &both), Standing::Granted);
}

#[test]
fn an_accepted_loss_is_used_once_and_ends_the_other_grant() {
    let (mut one, mut two, mut store) = pair();
    let (first, second) = (claim(9, &[1]), claim(2, &[2]));
    decide(&mut one, &mut store, &first);
    decide(&mut two, &mut store, &second);
    two.permit(TOPIC, Some(Permit::Create));
    assert!(matches!(decide(&mut two, &mut store, &second), Standing::Outdated(_)));
    two.permit(TOPIC, Some(Permit::AcceptLoss));
    assert_eq!(decide(&mut two, &mut store, &second), Standing::Granted);
    one.probe();
    assert_eq!(decide(&mut one, &mut store, &first), Standing::Outdated(second.copies.clone()));
    one.permit(TOPIC, Some(Permit::AcceptLoss));
    serve(&mut one, &mut store);
    two.probe();
    assert_eq!(decide(&mut two, &mut store, &second), Standing::Outdated(first.copies));
}

#[test]
fn a_permit_ends_when_it_is_withdrawn_or_the_topic_is_found() {
    let (mut one, mut two, mut store) = pair();
    let alone = claim(2, &[2]);
    decide(&mut one, &mut store, &claim(2, &[1]));
    decide(&mut two, &mut store, &alone);
    two.permit(TOPIC, None);
    assert_eq!(serve(&mut two, &mut store), 0);
    two.permit(TOPIC, Some(Permit::AcceptLoss));
    two.permit(TOPIC, None);
    assert!(matches!(decide(&mut two, &mut store, &alone), Standing::Outdated(_)));
    two.permit(TOPIC, Some(Permit::Create));
    serve(&mut two, &mut store);
    two.probe();
    assert_eq!(decide(&mut two, &mut None, &alone), Standing::Missing);
}

#[test]
fn an_emptied_or_older_witness_ends_no_grant_and_gives_none() {
    for is_emptied in [true, false] {
        let (mut one, _, mut store) = pair();
        let (mut earlier, alone) = (store.clone().filter(|_| !is_emptied), claim(2, &[1]));
        decide(&mut one, &mut store, &alone);
        one.probe();
        assert_eq!(decide(&mut one, &mut earlier, &alone), Standing::Granted);
        assert!(one.is_missing(TOPIC));
        assert_eq!(decide(&mut one, &mut earlier, &claim(3, &[1])), Standing::Missing);
        one.permit(TOPIC, Some(Permit::Create));
        serve(&mut one, &mut earlier);
        assert_eq!(earlier.map(|it| it.generation), Some(4));
    }
}

#[test]
fn a_restored_backup_is_another_copy() {
    let (_, mut two, mut store) = pair();
    let backup = two.memory();
    for _ in 0..2 {
        let mut restarted = Arbiter::new(2, backup);
        serve(&mut restarted, &mut store.clone());
        assert_eq!(restarted.memory().id, 2, "the record notes no later memory");
        two.probe();
        serve(&mut two, &mut store);
    }
    let mut restored = Arbiter::new(2, backup);
    restored.claim(TOPIC, claim(2, &[2]));
    assert_eq!(serve(&mut restored, &mut store), 1);
    assert_eq!((restored.memory().id, restored.claims().count()), (77, 0));
}

#[test]
fn a_write_keeps_the_topics_that_it_does_not_claim() {
    let (mut one, _, mut store) = pair();
    one.release(TOPIC);
    one.claim("files", claim(7, &[1]));
    one.permit("files", Some(Permit::Create));
    serve(&mut one, &mut store);
    assert_eq!(one.claims().count(), 1);
    assert!(store.unwrap().topics.into_values().eq([claim(7, &[1]), claim(1, &[1, 2])]));
}

#[test]
fn only_the_anchor_starts_a_record() {
    for permit in [Permit::Create, Permit::AcceptLoss] {
        let (mut one, _, mut store) = pair();
        let (mut second, data) = (None, claim(7, &[1]));
        one.set_anchor(TOPIC);
        one.claim("files", data.clone());
        serve(&mut one, &mut store);
        assert_eq!(one.missing_anchor(), None);
        // The address leads to an empty store after the permit was given.
        one.permit("files", Some(permit));
        serve(&mut one, &mut second);
        assert_eq!((&second, one.missing_anchor()), (&None, Some(TOPIC)));
        one.permit(TOPIC, Some(permit));
        serve(&mut one, &mut second);
        assert_eq!(one.missing_anchor(), None);
        assert_eq!(one.standing("files", &data), Some(&Standing::Missing));
        one.permit("files", Some(permit));
        serve(&mut one, &mut second);
        assert_eq!(one.standing("files", &data), Some(&Standing::Granted));
    }
}
