use proptest::prelude::*;
use quorum::Votes;
use totem::{Identity, Limits, Timing};

use super::super::StoredConfiguration;
use super::super::command::{NodeEntry, SessionId};
use super::super::effect::Reply;
use super::super::lookup::Shown;
use super::*;

mod surveys;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn ring(seq: u64) -> RingId {
    RingId { seq: RingSeq::new(seq), representative: node(1) }
}

fn database() -> Database {
    database_with(StoredConfiguration {
        text: b"text".as_slice().into(),
        ..StoredConfiguration::default()
    })
}

fn database_with(held: StoredConfiguration) -> Database {
    let identity = Identity { me: node(1), boot: 1, weight: 1, seed: 1 };
    let limits = Limits::for_packet(1400);
    let votes = [(node(1), Votes::ONE)].into();
    Database::new(&Config {
        ring: totem::Config::new(identity, Timing::default(), limits).expect("defaults work"),
        last: RingSeq::new(0),
        cluster: "c".to_owned(),
        cluster_id: 1,
        config_version: 5,
        nodes: Vec::<NodeEntry>::new(),
        voting: quorum::Config::new(node(1), votes, None, false).expect("valid"),
        disallowed: false,
        shutdown_timeout: std::time::Duration::from_secs(5),
        held,
        shown: Shown::default(),
    })
}

/// Message of a database, without the two bytes that identify the service.
fn encoded(database: &Database, kind: u8, content: &[u8]) -> Bytes {
    let mut outbox = Outbox::default();
    database.send(kind, Guarantee::Agreed, content, &mut outbox);
    let pending = outbox.next_message(totem::Lane::Sync).expect("it is on a ring");
    pending.message.slice(2..)
}

#[test]
fn an_introduction_contains_the_replica_state_and_the_hello() {
    let mut database = database();
    database.on_ended(false, ring(8));
    let holding = database.replica.state();
    let content = [&holding.encode()[..], b"hello"].concat();
    let message = encoded(&database, INTRODUCTION, &content);
    let expected = Received::Introduction(holding, Bytes::from_static(b"hello"));
    assert_eq!(database.on_message(node(2), message.clone()), Ok(expected));
    database.on_ended(false, ring(12));
    assert_eq!(
        database.on_message(node(2), message),
        Ok(Received::Nothing),
        "of a ring that ended"
    );
}

#[test]
fn the_first_member_with_access_to_the_directory_polls_it() {
    let mut database = database();
    database.on_ended(false, ring(8));
    let members: NodeSet = [node(1), node(2), node(3)].into();
    let report = |database: &mut Database, who, sees: bool| {
        let message = encoded(database, LOOKED, &[u8::from(sees)]);
        assert_eq!(database.on_message(node(who), message), Ok(Received::Nothing));
    };
    assert_eq!(database.looks(&members), Some(node(1)));
    report(&mut database, 1, false);
    report(&mut database, 2, false);
    assert_eq!(database.looks(&members), Some(node(3)));
    report(&mut database, 3, false);
    assert_eq!(database.looks(&members), Some(node(1)), "somebody must");
    report(&mut database, 2, true);
    assert_eq!(database.looks(&members), Some(node(2)));
    database.on_ended(false, ring(12));
    assert_eq!(database.looks(&members), Some(node(1)), "who still cannot says so again");
    assert_eq!(database.looks(&NodeSet::new()), None);
    let wrong = encoded(&database, LOOKED, &[2]);
    let error = database.on_message(node(2), wrong).expect_err("neither yes nor no");
    assert_eq!(error.to_string(), "sight of a message about a directory is 2");
    let long = encoded(&database, LOOKED, &[0, 0]);
    database.on_message(node(2), long).expect_err("one byte");
}

#[test]
fn lost_access_to_the_directory_is_announced_once_per_ring() {
    let mut database = database();
    database.on_ended(false, ring(8));
    let mut outbox = Outbox::default();
    let mut note = |database: &mut Database, sees| {
        database.set_directory_readable(sees, &mut outbox);
        outbox.next_message(totem::Lane::Sync).is_some()
    };
    assert!(!note(&mut database, true), "nothing new");
    assert!(note(&mut database, false));
    assert!(!note(&mut database, false));
    database.on_ended(false, ring(12));
    let mut outbox = Outbox::default();
    database.on_synced(core::iter::empty(), &States::default(), &mut outbox);
    assert!(outbox.next_message(totem::Lane::Sync).is_some(), "the others may not have heard it");
}

#[test]
fn malformed_messages_are_refused_by_name() {
    let mut database = database();
    database.on_ended(false, ring(8));
    let unknown = encoded(&database, 9, b"");
    let error = database.on_message(node(2), unknown).expect_err("there is no such kind");
    assert_eq!(error.to_string(), "kind of a message of the configuration is 9");
    let short = encoded(&database, REPLICA, b"");
    let error = database.on_message(node(2), short).expect_err("it says nothing");
    assert_eq!(error.to_string(), "configuration message is truncated by at least 1 bytes");
}

#[test]
fn a_disconnected_client_gets_no_reply() {
    let mut database = database();
    let mut outbox = Outbox::default();
    let session = SessionId(3);
    let request = RequestId { session, number: 1 };
    database.reload(request, Wanted::default(), &mut outbox);
    assert_eq!(outbox.poll(), Some(Effect::File(FileJob::Fetch(request))));
    database.remove_session(session);
    database.fetched(request, Err("no file".to_owned()), &mut outbox);
    assert_eq!(outbox.poll(), None);
}

#[test]
fn an_unreadable_or_invalid_file_is_refused_with_the_reason() {
    let mut database = database();
    let mut outbox = Outbox::default();
    let mut refused = |fetched| {
        let request = RequestId { session: SessionId(3), number: 1 };
        database.reload(request, Wanted::default(), &mut outbox);
        outbox.poll();
        database.fetched(request, fetched, &mut outbox);
        match outbox.poll() {
            Some(Effect::Reply { reply: Reply::Reload(Err(why)), .. }) => why,
            other => panic!("no refusal: {other:?}"),
        }
    };
    let why = refused(Err("cannot read it".to_owned()));
    assert_eq!(why, NotReloaded::Unreadable("cannot read it".to_owned()));
    let text = "<cluster name=\"c\" config_version=\"x\">\n<bogus/></cluster>";
    let why = refused(Ok(("cluster.conf".to_owned(), text.into())));
    assert!(matches!(why, NotReloaded::Invalid(_)));
    let lines = why.to_string();
    assert!(lines.contains("cluster.conf:1: cluster.config_version"), "{lines}");
    assert!(lines.lines().count() > 1, "all that is wrong: {lines}");
}

#[test]
fn a_ring_change_while_the_file_is_read_interrupts_the_reload() {
    let text = |version: u32| {
        let nodes = "<clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes>";
        format!("<cluster name=\"c\" config_version=\"{version}\">{nodes}</cluster>").into_bytes()
    };
    let mut database = database();
    database.replica = Replica::new(1, database.edition(), 0, text(5).into(), Vec::new());
    database.set_quorate(true, false);
    let mut outbox = Outbox::default();
    let request = RequestId { session: SessionId(3), number: 1 };
    database.reload(request, Wanted::default(), &mut outbox);
    outbox.poll();
    database.on_ended(true, ring(8));
    database.fetched(request, Ok(("cluster.conf".to_owned(), text(6))), &mut outbox);
    let Some(Effect::Reply { reply: Reply::Reload(Err(why)), .. }) = outbox.poll() else {
        panic!("no refusal");
    };
    assert_eq!(why, NotReloaded::Interrupted);
}

#[test]
fn a_rename_in_the_directory_waits_for_the_last_upgrade() {
    let text = |version: u32, service: &str| {
        let nodes = "<clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes>";
        let rm = format!("<rm><service name=\"{service}\"/></rm>");
        format!("<cluster name=\"c\" config_version=\"{version}\">{nodes}{rm}</cluster>")
    };
    let is_staged = |service: &str, features: Features, force: bool| {
        let text_in_use = text(5, "www").into_bytes().into();
        let held = StoredConfiguration { text: text_in_use, copied: true, ..Default::default() };
        let (mut database, mut outbox) = (database_with(held), Outbox::default());
        database.on_ended(true, ring(8));
        database.set_quorate(true, false);
        database.replica.on_states([(1, database.replica.state())].into());
        let request = RequestId { session: SessionId(3), number: 1 };
        database.reload(request, Wanted { force, ..Wanted::default() }, &mut outbox);
        let fetched = Ok(("ldap".to_owned(), text(6, service).into_bytes()));
        database.fetched(request, fetched, &mut outbox);
        database.step(features, &mut outbox);
        while let Some(sent) = outbox.next_message(totem::Lane::Sync) {
            database.on_message(node(1), sent.message.slice(2..)).expect("its own message");
            database.step(features, &mut outbox);
        }
        std::iter::from_fn(|| outbox.poll())
            .any(|it| matches!(it, Effect::File(FileJob::Stage { .. })))
    };
    assert!(!is_staged("web", Features::NEGOTIATION, false));
    assert!(is_staged("web", Features::NEGOTIATION, true));
    assert!(is_staged("www", Features::NEGOTIATION, false));
    assert!(is_staged("web", Features::ALL, false));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>, kind in 0..4_u8) {
        let mut database = database();
        database.on_ended(false, ring(8));
        let _ = database.on_message(node(2), bytes.clone().into());
        let message = encoded(&database, kind, &bytes);
        let _ = database.on_message(node(2), message);
    }
}
