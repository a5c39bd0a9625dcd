//! Node 1 of four, with blocks that the test writes for the others.

use std::time::Duration;

use crate::election::{Access, Action, Election, Ring, Role, Settings};
use crate::format::{NodeMask, State, Status};

const SECTOR: usize = 512;

struct Node {
    election: Election,
    disk: Vec<Vec<u8>>,
    seconds: u64,
    votes: u32,
}

impl Node {
    fn new(members: &[u32]) -> Self {
        let settings = Settings {
            me: 1,
            nodes: (1..=4).collect(),
            interval: Duration::from_secs(1),
            tko: 6,
            tko_up: 1,
            upgrade_wait: 1,
            master_wait: 2,
            ring_timeout: Duration::from_secs(12),
            sector: SECTOR,
        };
        let disk = (1..=16).map(|node| Status { node, ..Status::default() }.encode(SECTOR));
        let election = Election::new(settings, 1);
        let mut new = Self { election, disk: disk.collect(), seconds: 0, votes: 0 };
        new.join(members);
        new
    }

    fn join(&mut self, members: &[u32]) {
        let members = members.iter().copied().collect();
        let ring = Ring { generation: self.seconds, representative: 1, members };
        self.election.on_ring(Duration::from_secs(self.seconds), ring);
    }

    /// Runs some intervals, in which the `others` write these states and rings.
    fn run(&mut self, intervals: u32, others: &[(u8, State, &[u32])]) {
        for _ in 0..intervals {
            self.seconds += 1;
            for &(id, state, members) in others {
                let (node, members) = (id.into(), members.iter().copied().collect());
                let base = Status { incarnation: 1, counter: self.seconds, ..Status::default() };
                let status = Status { node, state, members, ..base };
                self.disk[usize::from(id - 1)] = status.encode(SECTOR);
            }
            let now = Duration::from_secs(self.seconds);
            self.election.on_time(now, 0);
            while let Some(action) = self.election.poll() {
                self.votes += u32::from(matches!(action, Action::Vote { .. }));
                let Action::Access(sector) = action else { continue };
                self.disk[0] = sector;
                let sectors = Ok(self.disk.clone());
                let access =
                    Access { write_started: now, read_started: now, read_finished: now, sectors };
                self.election.on_access(now, &access);
            }
        }
    }
}

const ALL: &[u32] = &[1, 2, 3, 4];

/// Its new ring would delay a takeover in the ring of the master.
#[test]
fn a_member_that_is_cut_off_writes_the_ring_of_its_vote() {
    let mut node = Node::new(ALL);
    node.run(4, &[(2, State::Master, ALL)]);
    node.join(&[1, 4]);
    node.run(1, &[(2, State::Master, ALL)]);
    let written = Status::decode(&node.disk[0]).expect("it is valid").members;
    assert_eq!(written, ALL.iter().copied().collect::<NodeMask>());
}

#[test]
fn a_ring_that_has_joined_delays_no_takeover() {
    let mut node = Node::new(&[1]);
    node.run(4, &[(2, State::Master, &[2, 3]), (3, State::Running, &[2, 3])]);
    node.join(&[1, 2, 3]);
    node.run(2, &[(2, State::Master, &[1, 2, 3]), (3, State::Running, &[1, 2, 3])]);
    node.join(&[1, 3]);
    node.run(4, &[(2, State::None, &[]), (3, State::Running, &[])]);
    assert_eq!(node.election.role(), Role::Master);
}

#[test]
fn the_damaged_block_of_a_member_is_no_master() {
    let mut node = Node::new(ALL);
    node.run(2, &[(3, State::Running, ALL)]);
    node.disk[2].fill(0xff);
    node.run(4, &[]);
    assert_eq!(node.votes, 0);
}
