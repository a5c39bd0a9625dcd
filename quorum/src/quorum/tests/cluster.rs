//! Simulated clusters with repeated network partitions.

use super::*;
use alloc::collections::BTreeSet;

const WINDOW: core::time::Duration = core::time::Duration::from_secs(10);

/// Vote counters of all nodes, and the partition of each.
pub(super) struct Cluster {
    pub(super) configs: Vec<Config>,
    pub(super) counters: Vec<Quorum>,
    pub(super) parts: Vec<u8>,
}

fn id(index: usize) -> NodeId {
    node(u32::try_from(index + 1).expect("a small number"))
}

impl Cluster {
    /// Nodes with these votes, expected votes and rules. Every node starts alone.
    pub(super) fn new(votes: &[u32], expected: &[Option<u32>], rules: &Rules) -> Self {
        let all: BTreeMap<NodeId, Votes> =
            votes.iter().enumerate().map(|(at, &votes)| (id(at), Votes::new(votes))).collect();
        let config = |at: usize| {
            let expected = expected.get(at).copied().flatten().map(Votes::new);
            let config = Config::new(id(at), all.clone(), expected, false).expect("valid");
            config.with_rules(rules.clone()).expect("valid rules")
        };
        let configs: Vec<Config> = (0..votes.len()).map(config).collect();
        let counters = configs.iter().map(Quorum::new).collect();
        let parts = (0..).take(votes.len()).collect();
        Self { configs, counters, parts }
    }

    fn all(&self) -> core::ops::Range<usize> {
        0..self.counters.len()
    }

    pub(super) fn members(&self, part: u8) -> Vec<usize> {
        self.all().filter(|&at| self.parts[at] == part).collect()
    }

    /// Changes the partitions, and exchanges states in each of them.
    pub(super) fn divide(&mut self, parts: &[u8], leaving: &NodeSet) {
        self.divide_with(parts, leaving, |_, _| {});
        self.counters.iter_mut().for_each(|counter| while counter.poll().is_some() {});
    }

    /// Like [`Self::divide`], but keeps the outputs, and calls `prepare` before each node counts.
    pub(super) fn divide_with(
        &mut self,
        parts: &[u8],
        leaving: &NodeSet,
        prepare: impl Fn(usize, &mut Quorum),
    ) {
        for me in self.all() {
            let left =
                |other: &usize| self.parts[*other] == self.parts[me] && parts[*other] != parts[me];
            let gone: NodeSet = self.all().filter(left).map(id).collect();
            let left = gone.intersection(leaving).copied().collect();
            let gone = Departure { all: gone, left, ..Departure::default() };
            if !gone.all.is_empty() {
                self.counters[me].on_departure(NOW, &gone);
            }
        }
        self.parts = parts.to_vec();
        let states: Vec<State> = self.counters.iter().map(Quorum::state).collect();
        for me in self.all() {
            let here = self.members(self.parts[me]);
            let received = here.iter().map(|&other| (id(other), states[other].clone())).collect();
            prepare(me, &mut self.counters[me]);
            self.counters[me].on_states(NOW, &received);
        }
    }

    /// The partitions after this node has got one of its own.
    fn isolating(&self, at: usize) -> Vec<u8> {
        let mut parts = self.parts.clone();
        parts[at] = (100..u8::MAX).find(|part| !parts.contains(part)).expect("there are few nodes");
        parts
    }

    /// Restarts a node in a partition of its own.
    pub(super) fn restart(&mut self, at: usize) {
        let parts = self.isolating(at);
        self.divide(&parts, &NodeSet::new());
        self.counters[at] = Quorum::new(&self.configs[at]);
        self.divide(&parts, &NodeSet::new());
    }

    /// Shuts a node down cleanly and restarts it in a partition of its own.
    pub(super) fn leave(&mut self, at: usize) {
        let parts = self.isolating(at);
        self.divide(&parts, &[id(at)].into());
        self.counters[at] = Quorum::new(&self.configs[at]);
        self.divide(&parts, &NodeSet::new());
    }

    /// Moves a node to the partition of another one. Like a node that has to fetch the
    /// configuration, it replays the exchange of states, and joins afterwards.
    fn join_late(&mut self, at: usize, other: usize) {
        let parts = self.isolating(at);
        self.divide(&parts, &NodeSet::new());
        let members = self.members(parts[other]);
        let states = members.iter().map(|&it| (id(it), self.counters[it].state())).collect();
        self.divide(&parts, &NodeSet::new());
        let late = &mut self.counters[at];
        late.on_departure(NOW, &Departure { all: [id(at)].into(), ..Departure::default() });
        let announced = [(id(at), late.state())].into();
        late.on_join(NOW, &states);
        self.parts[at] = parts[other];
        for member in self.members(parts[other]) {
            self.counters[member].on_join(NOW, &announced);
        }
    }

    /// Lets all timers expire, and delivers the resulting messages within each partition.
    pub(super) fn wait(&mut self) {
        for at in self.all() {
            self.counters[at].on_timeout(NOW + WINDOW);
            while let Some(output) = self.counters[at].poll() {
                let Output::Multicast(message) = output else { continue };
                for other in self.members(self.parts[at]) {
                    let _ = self.counters[other].on_message(id(at), &message);
                }
            }
        }
    }

    pub(super) fn quorate_parts(&self) -> BTreeSet<u8> {
        let quorate = |(counter, &part): (&Quorum, &u8)| counter.verdict().quorate.then_some(part);
        self.counters.iter().zip(&self.parts).filter_map(quorate).collect()
    }

    /// Two members of one partition with different verdicts.
    pub(super) fn disagreement(&self) -> Option<(Tally, Tally)> {
        let pairs = self.all().flat_map(|a| self.all().map(move |b| (a, b)));
        let mut here = pairs.filter(|&(a, b)| self.parts[a] == self.parts[b]);
        let verdicts =
            |(a, b): (usize, usize)| (*self.counters[a].verdict(), *self.counters[b].verdict());
        here.find(|&(a, b)| verdicts((a, b)).0 != verdicts((a, b)).1).map(verdicts)
    }
}

/// An event in the life of a cluster.
#[derive(Clone, Debug)]
enum Event {
    Divide(Vec<u8>),
    Restart(usize),
    Leave(usize),
    JoinLate(usize, usize),
    Wait,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        4 => prop::collection::vec(0_u8..4, 8).prop_map(Event::Divide),
        2 => (0_usize..8).prop_map(Event::Restart),
        1 => (0_usize..8).prop_map(Event::Leave),
        6 => (0_usize..8, 0_usize..8).prop_map(|(at, other)| Event::JoinLate(at, other)),
        2 => Just(Event::Wait),
    ];
    prop::collection::vec(event, 1..24)
}

fn happens(cluster: &mut Cluster, event: &Event) {
    let count = cluster.counters.len();
    match event {
        Event::Divide(parts) => cluster.divide(&parts[..count], &NodeSet::new()),
        Event::Restart(at) => cluster.restart(at % count),
        Event::Leave(at) => cluster.leave(at % count),
        Event::JoinLate(at, other) if at % count == other % count => {}
        Event::JoinLate(at, other) => cluster.join_late(at % count, other % count),
        Event::Wait => cluster.wait(),
    }
}

fn some_rules() -> impl Strategy<Value = Rules> {
    let list = prop::sample::subsequence((1..=3).collect::<Vec<u32>>(), 1..=3);
    let list = list.prop_map(|ids| TieBreaker::List(ids.into_iter().map(node).collect()));
    let tie = prop_oneof![Just(TieBreaker::Lowest), Just(TieBreaker::Highest), list];
    (prop::option::of(tie), 0_u8..5).prop_map(|(tie_breaker, kind)| Rules {
        wait_for_all: kind > 0,
        tie_breaker,
        last_man_standing: (kind % 2 == 0 && kind > 0).then_some(WINDOW),
        allow_downscale: kind > 2,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_500))]

    #[test]
    #[ignore = "slow"]
    fn at_most_one_partition_is_quorate(
        votes in prop::collection::vec(0..=u32::MAX / 8, 1..=8),
        events in events(),
    ) {
        let mut cluster = Cluster::new(&votes, &[], &Rules::default());
        for event in &events {
            happens(&mut cluster, event);
            prop_assert!(cluster.quorate_parts().len() <= 1, "{:?}", cluster.parts);
            prop_assert_eq!(cluster.disagreement(), None);
        }
        cluster.divide(&std::vec![0; votes.len()], &NodeSet::new());
        let total: u64 = votes.iter().copied().map(u64::from).sum();
        prop_assert_eq!(cluster.quorate_parts().len(), usize::from(total > 0));
    }

    #[test]
    #[ignore = "slow"]
    fn at_most_one_partition_is_quorate_under_any_rules(
        nodes in 3_usize..=7,
        rules in some_rules(),
        events in events(),
    ) {
        let mut cluster = Cluster::new(&std::vec![1; nodes], &[], &rules);
        for event in &events {
            happens(&mut cluster, event);
            prop_assert!(cluster.quorate_parts().len() <= 1, "{:?}", cluster.parts);
            prop_assert_eq!(cluster.disagreement(), None);
        }
        cluster.divide(&std::vec![0; nodes], &NodeSet::new());
        prop_assert_eq!(cluster.quorate_parts().len(), 1);
    }

    #[test]
    #[ignore = "slow"]
    fn a_join_never_costs_a_quorate_partition_its_quorum(
        votes in prop::collection::vec(0_u32..4, 1..=7),
        expected in prop::collection::vec(prop::option::of(1_u32..20), 7),
        events in events(),
    ) {
        let mut cluster = Cluster::new(&votes, &expected, &Rules::default());
        for event in &events {
            let before: Vec<Vec<usize>> =
                cluster.quorate_parts().iter().map(|&part| cluster.members(part)).collect();
            let Event::Divide(parts) = event else {
                happens(&mut cluster, event);
                continue;
            };
            happens(&mut cluster, event);
            prop_assert_eq!(cluster.disagreement(), None);
            for members in before {
                let first = parts[members[0]];
                if members.iter().all(|&at| parts[at] == first) {
                    prop_assert!(cluster.quorate_parts().contains(&first), "{:?}", members);
                }
            }
        }
    }
}
