//! Reloads on node 1 that overlap with a change of versions.

use confdb::replica::version::revised;

use super::*;

const FILE: &str = "totem {\nversion: 2\ncluster_name: c\n}\n\
                    nodelist {\nnode {\nring0_addr: 192.168.10.11\nnodeid: 1\n}\n\
                    node {\nring0_addr: 192.168.10.12\nnodeid: 2\n}\n\
                    node {\nring0_addr: 192.168.10.13\nnodeid: 3\n}\n}\n\
                    quorum {\nprovider: corosync_votequorum\n}\n";

const REQUEST: RequestId = RequestId { session: SessionId(1), number: 1 };

/// Node 1 of three members.
fn member() -> Database {
    let mut database = database_with(StoredConfiguration {
        text: FILE.as_bytes().into(),
        revised: Some(revised(0, 1)),
        ..StoredConfiguration::default()
    });
    database.on_ended(true, ring(8));
    assert_eq!(effects(&mut database), []);
    database.set_quorate(true, false);
    database.replica.on_states([1, 2, 3].map(|id| (id, database.replica.state())).into());
    database
}

/// Starts a reload with this file. Returns the reply, unless it waits for the other nodes.
fn reload(database: &mut Database, file: &str) -> Option<Effect> {
    database.reload(REQUEST, Wanted::default(), &mut Outbox::default());
    let mut outbox = Outbox::default();
    database.fetched(REQUEST, Ok(("corosync.conf".to_owned(), file.into())), &mut outbox);
    outbox.poll()
}

fn asking() -> Database {
    let mut database = member();
    assert_eq!(reload(&mut database, FILE), None);
    assert_eq!(effects(&mut database), []);
    database
}

fn unchanged() -> Effect {
    Effect::Reply { to: REQUEST, reply: Reply::Reload(Err(NotReloaded::Unchanged)) }
}

/// The effects of the next step, without those for the log.
fn effects(database: &mut Database) -> Vec<Effect> {
    let mut outbox = Outbox::default();
    assert_eq!(database.step(Features::ALL, &mut outbox), None);
    std::iter::from_fn(|| outbox.poll()).filter(|it| !matches!(it, Effect::Report(_))).collect()
}

fn announce(database: &mut Database, id: u32, edition: Edition) -> Vec<Effect> {
    database.on_hellos(node(id), ReplicaState { edition, ..database.replica.state() });
    effects(database)
}

fn former() -> Edition {
    Edition { version: revised(0, 0), digest: Digest::of(b"former") }
}

#[test]
fn a_reload_does_not_wait_for_nodes_that_have_fallen_behind() {
    let mut database = asking();
    assert_eq!(announce(&mut database, 2, former()), []);
    assert_eq!(announce(&mut database, 3, former()), [unchanged()]);
}

#[test]
fn a_reload_starts_again_if_a_node_has_become_a_member_without_an_answer() {
    let mut database = asking();
    for edition in [former(), database.edition()] {
        assert_eq!(announce(&mut database, 2, edition), []);
    }
    assert_eq!(announce(&mut database, 3, former()), [Effect::File(FileJob::Fetch(REQUEST))]);
}

#[test]
fn a_restart_undoes_a_later_reload_only_with_a_higher_number() {
    for (reloads, line, reply) in [
        (vec![], "token: 5000", None),
        (vec![(revised(0, 2), with("token: 4000"))], "token: 5000", Some(unchanged())),
        (vec![numbered(5)], "config_version: 6", None),
        // A return to a lower number is the next revision of the higher one.
        (vec![numbered(5), (revised(5, 1), numbered(3).1)], "config_version: 5", Some(unchanged())),
    ] {
        let mut database = member();
        database.note_newer_file();
        database.set_restart_request(REQUEST);
        for (version, text) in reloads {
            switch(&mut database, version, text.as_bytes());
        }
        assert_eq!(reload(&mut database, &with(line)), reply, "{line}");
    }
}

#[test]
fn only_a_client_selects_the_file_of_another_node_with_a_replaced_number() {
    for (is_restart, number, is_refused) in [(true, 5, true), (true, 6, false), (false, 5, false)] {
        let mut database = member();
        switch(&mut database, revised(5, 1), numbered(3).1.as_bytes());
        while database.replica.poll().is_some() {}
        if is_restart {
            database.note_newer_file();
            database.set_restart_request(REQUEST);
        }
        assert_eq!(reload(&mut database, &numbered(4).1), None);
        for id in [2, 3] {
            // An answer to the first survey of node 1, about a changed file with this number.
            let answer = [&[2][..], &[1, 1, number].map(u32::to_be_bytes).concat()].concat();
            database.on_file(node(id), answer.into()).expect("it is valid");
        }
        let is_reply = |it: &Effect| matches!(it, Effect::Reply { .. });
        assert_eq!(effects(&mut database).iter().any(is_reply), is_refused, "{number}");
    }
}

fn with(line: &str) -> String {
    FILE.replace("version: 2", &format!("version: 2\n{line}"))
}

/// The first version with this `config_version`, and its text.
fn numbered(number: u32) -> (u64, String) {
    (revised(number, 0), with(&format!("config_version: {number}")))
}

/// Lets all members activate a text of node 2.
fn switch(database: &mut Database, version: u64, text: &[u8]) {
    let (base, replica) = (database.edition(), &mut database.replica);
    let edition = Edition { version, digest: Digest::of(text) };
    let size = u32::try_from(text.len()).expect("it is short");
    replica.on_message(2, Message::Propose { number: 1, base, edition, size });
    replica.on_message(2, Message::Part { number: 1, offset: 0, bytes: text.to_vec() });
    for id in [1, 2, 3] {
        replica.on_message(id, Message::Accept { proposer: 2, number: 1, key_fingerprint: 0 });
    }
    assert_eq!(database.edition(), edition);
}
