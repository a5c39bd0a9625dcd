//! Hosts that a consent has given up return with any version, in any order.

use confdb::replica::Consent;

use super::super::command::Wanted;
use super::versions::reload;
use super::*;

/// The version that the consent keeps.
const KEPT: u64 = 5;

/// Three nodes whose disks have a version and a consent.
struct Cluster {
    world: World,
    disks: BTreeMap<u32, (u64, Consent)>,
}

impl Cluster {
    fn new(disks: [(u64, u64); 3]) -> Self {
        let disks = (1..).zip(disks.map(|(version, at)| (version, Consent(at)))).collect();
        Self { world: World::new(), disks }
    }

    fn store(&mut self, id: u32, consent: Consent) {
        self.disks.get_mut(&id).expect("it exists").1 = consent;
        let stack = self.world.stacks.get_mut(&node(id)).expect("it runs");
        stack.consent_stored(self.world.now, consent);
        self.world.drain(node(id));
    }

    /// Starts or restarts these nodes together, and runs until nothing changes.
    fn start(&mut self, ids: &[u32]) {
        for &id in ids {
            let (version, consent) = self.disks[&id];
            self.world.start(&[id], File { version, ..THREE });
            self.store(id, consent);
        }
        self.settle();
    }

    fn settle(&mut self) {
        let running = Vec::from_iter(self.world.stacks.keys().map(|it| it.get()));
        self.world.wait_for_ring(&running);
        let end = self.world.now + Duration::from_millis(300);
        while self.world.now < end {
            self.world.step();
            for &id in &running {
                let stack = &self.world.stacks[&node(id)];
                self.disks.get_mut(&id).expect("it exists").0 = stack.config_version();
                if let Some(consent) = stack.consent_to_store() {
                    self.store(id, consent);
                }
            }
        }
    }

    fn cut_power(&mut self) {
        (1..=3).for_each(|id| self.world.kill(id));
    }

    fn is_member(&self, id: u32) -> bool {
        self.world.stacks[&node(id)].is_member()
    }
}

#[test]
fn a_given_up_version_neither_replaces_nor_excludes_the_kept_one() {
    let orders: [&[&[u32]]; 4] =
        [&[&[2], &[1, 3]], &[&[2], &[1], &[3]], &[&[1], &[2], &[3]], &[&[3], &[1, 2]]];
    for (order, lost) in orders.into_iter().flat_map(|it| [(it, 4), (it, 9)]) {
        for earlier in [Consent::NEVER.0, 6] {
            let mut cluster = Cluster::new([(lost, earlier), (KEPT, 7), (lost, earlier)]);
            let check = |cluster: &Cluster| {
                let case = format!("{order:?}, version {lost}: {:?}", cluster.disks);
                assert!(cluster.is_member(2) && cluster.disks[&2].0 == KEPT, "{case}");
                let follows = lost < KEPT;
                let disk = if follows { (KEPT, Consent(7)) } else { (lost, Consent(earlier)) };
                for id in [1, 3] {
                    let is_stranded = cluster.world.stacks[&node(id)].is_stranded();
                    let found = (cluster.is_member(id), is_stranded, cluster.disks[&id]);
                    assert_eq!(found, (follows, !follows, disk), "{case}");
                }
            };
            for _ in 0..2 {
                order.iter().for_each(|ids| cluster.start(ids));
                check(&cluster);
                cluster.start(&[1]);
                check(&cluster);
                cluster.cut_power();
            }
        }
    }
}

#[test]
fn all_members_store_a_consent_and_pass_it_on() {
    let mut cluster = Cluster::new([(KEPT, 1), (KEPT, 1), (9, 1)]);
    cluster.start(&[1, 2]);
    cluster.store(1, Consent(7));
    cluster.settle();
    cluster.cut_power();
    cluster.start(&[2, 3]);
    assert_eq!([2, 3].map(|id| cluster.is_member(id)), [true, false]);
}

#[test]
fn only_all_nodes_together_show_that_there_has_been_no_consent() {
    let mut cluster = Cluster::new([(KEPT, 0), (KEPT, Consent::NEVER.0), (KEPT, 0)]);
    cluster.start(&[1, 2]);
    assert_eq!(cluster.disks[&1].1, Consent::UNKNOWN);
    cluster.start(&[3]);
    assert_eq!([1, 2, 3].map(|id| cluster.disks[&id].1), [Consent::NEVER; 3]);
}

#[test]
fn nodes_that_have_lost_a_consent_keep_their_later_changes() {
    let mut cluster = Cluster::new([(KEPT, 7), (9, 0), (9, 0)]);
    cluster.start(&[2, 3]);
    cluster.cut_power();
    cluster.start(&[1, 2]);
    assert_eq!([1, 2].map(|id| cluster.disks[&id]), [(9, Consent(7)); 2]);
}

#[test]
fn a_consent_that_is_stored_at_any_step_of_a_change_leaves_all_nodes_current() {
    for steps in 0..40 {
        let mut cluster = Cluster::new([(KEPT, 0); 3]);
        cluster.start(&[1, 2, 3]);
        cluster.world.ask(1, Command::Reload(Wanted::default()));
        (0..steps).for_each(|_| cluster.world.step());
        cluster.store(2, Consent(7));
        cluster.settle();
        cluster.world.file = 7;
        reload(&mut cluster.world, 2, Wanted::default()).expect("it has the version in use");
        cluster.settle();
        assert!(cluster.disks.values().all(|it| *it == (7, Consent(7))), "{steps}");
    }
}
