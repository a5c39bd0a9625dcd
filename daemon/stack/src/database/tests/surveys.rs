//! Nodes that announce another version while node 1 asks for their files.

use confdb::replica::version::revised;

use super::*;

const FILE: &str = "totem {\nversion: 2\ncluster_name: c\n}\n\
                    nodelist {\nnode {\nring0_addr: 192.168.10.11\nnodeid: 1\n}\n\
                    node {\nring0_addr: 192.168.10.12\nnodeid: 2\n}\n\
                    node {\nring0_addr: 192.168.10.13\nnodeid: 3\n}\n}\n\
                    quorum {\nprovider: corosync_votequorum\n}\n";

const REQUEST: RequestId = RequestId { session: SessionId(1), number: 1 };

/// Node 1 during a reload. It waits for the answers of nodes 2 and 3.
fn asking() -> Database {
    let mut database = database_with(StoredConfiguration {
        text: FILE.as_bytes().into(),
        revised: Some(revised(0, 1)),
        ..StoredConfiguration::default()
    });
    database.on_ended(true, ring(8));
    assert_eq!(effects(&mut database), []);
    database.set_quorate(true, false);
    database.set_common(Features::OWN_FILES);
    database.replica.on_states([1, 2, 3].map(|id| (id, database.replica.state())).into());
    let (file, mut outbox) = (("corosync.conf".to_owned(), FILE.into()), Outbox::default());
    database.reload(REQUEST, Wanted::default(), &mut outbox);
    database.fetched(REQUEST, Ok(file), &mut outbox);
    assert_eq!(effects(&mut database), []);
    database
}

/// The effects of the next step, without those for the log.
fn effects(database: &mut Database) -> Vec<Effect> {
    let mut outbox = Outbox::default();
    assert_eq!(database.step(&mut outbox), None);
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
    let reply = Reply::Reload(Err(NotReloaded::Unchanged));
    assert_eq!(announce(&mut database, 3, former()), [Effect::Reply { to: REQUEST, reply }]);
}

#[test]
fn a_reload_starts_again_if_a_node_has_become_a_member_without_an_answer() {
    let mut database = asking();
    for edition in [former(), database.edition()] {
        assert_eq!(announce(&mut database, 2, edition), []);
    }
    assert_eq!(announce(&mut database, 3, former()), [Effect::File(FileJob::Fetch(REQUEST))]);
}
