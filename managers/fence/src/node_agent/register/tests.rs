use crate::domain::{Command, Domain, Proof, RULES};
use crate::node_agent::tests::{DELAYS, at, now, report, two};
use crate::node_agent::{Action, Claim, Input, NodeAgent};
use crate::plan::Plan;
use crate::power::trust::Stop;
use crate::watchdog::watchdog_id;

const POWER: &str = "fence_ipmilan";
const DISK: &str = "fence_scsi";
const WATCHDOG: &str = "fenced_watchdog";

/// Node 1 of two. The register needs the stop of node 2 as soon as that is lost.
struct Survivor {
    agent: NodeAgent,
    domain: Domain,
    second: u64,
    /// The agents that were called.
    calls: Vec<String>,
    works: bool,
    /// A node joins the ring while the next agent runs.
    joins: bool,
}

impl Survivor {
    /// Node 2 has one method for each of these agents.
    fn new(agents: &[&str]) -> Self {
        let method = |it: &&str| format!("<method name='{it}'><device name='{it}'/></method>");
        let device =
            |it: &&str| format!("<fencedevice name='{it}' agent='{it}' cut_off_suffices='1'/>");
        let methods: String = agents.iter().map(method).collect();
        let devices: String = agents.iter().map(device).collect();
        let text = format!(
            "<cluster><clusternodes><clusternode name='node2' nodeid='2'><fence>{methods}</fence>\
             </clusternode></clusternodes><fencedevices>{devices}</fencedevices></cluster>"
        );
        let (mut agent, mut domain) = two();
        let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
        agent.set_plan(DELAYS, Plan::read(&tree));
        agent.set_last_join(4);
        domain.on_rules(RULES);
        Self { agent, domain, second: 0, calls: Vec::new(), works: true, joins: false }
    }

    fn lose(&mut self, has_left: bool, watchdog: Option<u64>) {
        let mut seen = report(&[1]);
        (seen.nodes[1].silent, seen.nodes[1].left) = (!has_left, has_left);
        self.domain.on_view([(1, 1)]);
        self.agent.set_needs([(2, watchdog)].into());
        self.step(Input::Seen(seen));
    }

    fn step(&mut self, input: Input) {
        for action in at(self.second, &mut self.agent, &mut self.domain, input) {
            if let Action::Call { shooting, device, .. } = action {
                self.calls.push(device.agent);
                if std::mem::take(&mut self.joins) {
                    self.agent.set_last_join(8);
                }
                self.step(Input::Answered { shooting, worked: self.works, words: String::new() });
            }
        }
    }

    /// Returns the proofs after this time.
    fn pass(&mut self, seconds: u64) -> Vec<(u32, Stop)> {
        for _ in 0..seconds {
            self.second += 1;
            self.step(Input::Nothing);
        }
        self.agent.proofs()
    }
}

#[test]
fn only_the_end_of_the_daemon_is_a_proof() {
    let id = watchdog_id("first");
    for (agent, watchdog, proof) in [
        (POWER, None, Some(Stop::Host)),
        ("fence_sbd", None, Some(Stop::Host)),
        (DISK, None, None),
        ("fence_ifmib", None, None),
        (WATCHDOG, Some(id), Some(Stop::Watchdog(id))),
        (WATCHDOG, Some(watchdog_id("second")), None),
        (WATCHDOG, None, None),
    ] {
        let mut node = Survivor::new(&[agent]);
        node.lose(false, watchdog);
        assert_eq!(node.pass(100), Vec::from_iter(proof.map(|it| (2, it))), "{agent}");
        assert_eq!(node.calls, [agent]);
    }
}

#[test]
fn a_node_that_has_only_lost_its_disks_is_switched_off_too() {
    let mut node = Survivor::new(&[DISK, POWER]);
    node.lose(false, None);
    assert_eq!(node.pass(100), [(2, Stop::Host)]);
    assert_eq!(node.calls, [DISK, POWER]);
}

#[test]
fn a_confirmation_counts_only_for_a_node_that_is_lost() {
    let confirm = |node: &mut Survivor| {
        let claim = Claim { node: 2, how: Proof::Acknowledged, incarnation: None };
        node.agent.claim(claim, now(node.second));
    };
    let mut node = Survivor::new(&[DISK]);
    node.step(Input::Seen(report(&[1, 2])));
    confirm(&mut node);
    node.pass(5);
    node.lose(false, None);
    assert_eq!(node.pass(20), []);
    confirm(&mut node);
    assert_eq!(node.pass(1), [(2, Stop::Host)]);
}

#[test]
fn a_node_outside_of_the_domain_is_fenced_unless_it_has_left_the_cluster() {
    for has_left in [false, true] {
        let mut node = Survivor::new(&[POWER]);
        node.domain.on_command(2, Command::Leave { at: 0 });
        node.lose(has_left, None);
        assert_eq!(node.pass(100).len(), usize::from(!has_left));
        assert_eq!(node.calls.len(), usize::from(!has_left));
    }
}

#[test]
fn a_repetition_that_fails_is_retried_slowly_and_makes_no_victim() {
    let mut node = Survivor::new(&[POWER]);
    node.domain.on_command(2, Command::Leave { at: 0 });
    node.works = false;
    node.lose(false, None);
    assert_eq!((node.pass(50), node.calls.len()), (vec![], 1));
    assert_eq!((node.domain.victims().count(), node.domain.nodes()[&2].work), (0, None));
    node.works = true;
    assert_eq!(node.pass(50), [(2, Stop::Host)]);
}

#[test]
fn a_join_ends_proofs_and_attempts() {
    let mut node = Survivor::new(&[POWER]);
    node.joins = true;
    node.lose(false, None);
    assert_eq!((node.pass(100), node.calls.len()), (vec![(2, Stop::Host)], 2));
    node.agent.set_last_join(12);
    assert_eq!(node.agent.proofs(), []);
}

#[test]
fn a_member_that_fence_node_has_stopped_is_not_fenced_again() {
    for (agents, calls) in [(&[POWER][..], 0), (&[DISK, POWER], 1)] {
        let mut node = Survivor::new(agents);
        node.step(Input::Seen(report(&[1, 2])));
        node.agent.expect_manual(2, &node.domain);
        node.agent.manual().begin(2, now(0).elapsed, &node.domain).unwrap();
        node.pass(2);
        node.agent.manual().end(2, Ok(()), now(2).elapsed);
        node.lose(false, None);
        assert_eq!((node.pass(100), node.calls.len()), (vec![(2, Stop::Host)], calls));
    }
}
