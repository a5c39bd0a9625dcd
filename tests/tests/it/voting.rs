//! Runs the simulator with random worlds that test vote counting: different expected votes,
//! additional rules, quorum devices, and deliberate bugs that the checkers must find.
//!
//! The seeds are fixed. `SEEDS` selects others, and `SIM_ECHO` prints the trace
//! of a failed run.

use simulator::campaign::run;
use simulator::plan::Plan;
use simulator::plan::draw::restarts::restarted;
use simulator::plan::draw::votes::{
    beyond, configured, misconfigured, mismatched, operated, tied, witnessed,
};
use simulator::script::replay;
use simulator::trace::Detail;

type Draw = fn(u64) -> Plan;

/// Number of worlds of each kind.
const SEEDS: u64 = 60;

/// Seeds of rare cases:
///
/// - 281, 634: a node joins a quorate partition and receives a new version of the configuration.
///   It must not wait for all nodes.
/// - 428, 1545: a node returns with a newer version, and joins after the remedy in the log.
/// - 711: two nodes with different expected votes wait for a new version.
/// - 961: a node without a vote restarts, and has no new count to announce.
/// - 5557: the network splits while a node returns to lowered votes.
/// - 10333: nodes leave with `remove`, and start again apart from those that stayed.
/// - 11559: a single member loses a node that is joining, and with it the quorum.
const REGRESSIONS: [u64; 9] = [281, 428, 634, 711, 961, 1545, 5557, 10333, 11559];

/// Runs the worlds of the selected seeds. A failed one runs again, with a trace.
fn check(draw: Draw) {
    let echo = std::env::var_os("SIM_ECHO").is_some();
    kit::check_seeds_in_parallel(kit::seeds(0..SEEDS).chain(REGRESSIONS), |seed| {
        let with_trace = |first| run(draw(seed), Detail::Story, echo).1.err().unwrap_or(first);
        run(draw(seed), Detail::Nothing, false).1.map_err(with_trace)
    });
}

#[test]
#[ignore = "slow"]
fn a_new_version_never_costs_quorum() {
    check(configured);
}

#[test]
#[ignore = "slow"]
fn a_join_never_costs_quorum() {
    check(mismatched);
}

#[test]
#[ignore = "slow"]
fn votes_set_during_a_state_transfer_reach_the_joining_node() {
    check(operated);
}

#[test]
#[ignore = "slow"]
fn additional_quorum_rules_never_allow_two_quorate_partitions() {
    check(beyond);
}

#[test]
#[ignore = "slow"]
fn the_tie_breaker_of_pcs_never_allows_two_quorate_partitions() {
    check(tied);
}

#[test]
#[ignore = "slow"]
fn no_restart_makes_two_partitions_quorate() {
    check(restarted);
}

#[test]
#[ignore = "slow"]
fn unsafe_files_never_allow_two_quorate_partitions() {
    check(misconfigured);
}

#[test]
#[ignore = "slow"]
fn a_witness_allows_one_quorate_partition_and_costs_no_quorum() {
    check(witnessed);
}

/// Runs the commands of a scenario, which `;` separates. Returns the trace.
fn play(steps: &str) -> Result<String, String> {
    let script = format!("{}\n----\n", steps.replace("; ", "\n"));
    replay(&script).map_err(|why| format!("{steps}\n{why}"))
}

/// Nodes return to members that have lowered their expected votes. The network splits at each
/// moment of the return, so that sometimes only the other side has counted them.
#[test]
#[ignore = "slow"]
fn a_split_during_a_return_leaves_one_quorate_partition() {
    let five = "nodes 1 2 3 4 5; set rules wait window 500ms; run 1s; crash 4; crash 5; run 3s";
    let two = format!("{five}; crash 3; run 3s");
    let tie = "nodes 1 2 3; set rules wait tie lowest downscale; run 1s; leave 3; run 1s";
    let returns = [
        (format!("{tie}; start 3"), "1"),
        (format!("{tie}; reload 1; run 1s; start 3"), "1"),
        (format!("{five}; start 4; start 5"), "1 2"),
        (format!("{two}; start 3; start 4; start 5"), "1 2"),
        (format!("{two}; reload 1; run 1s; start 3; start 4; start 5"), "1 2"),
    ];
    let mut failures = Vec::new();
    for (before, side) in returns {
        for delay in 20..100 {
            let steps = format!("{before}; run {delay}ms; split {side}; run 3s");
            failures.extend(play(&steps).err());
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The role of the tie-breaker returns with node 1. The network splits at each moment of that.
#[test]
#[ignore = "slow"]
fn a_split_during_a_return_leaves_one_quorate_partition_with_the_tie_breaker_of_pcs() {
    let rule = r#"set corosync "auto_tie_breaker: 1"; run 1s"#;
    let (two, four) = (format!("nodes 1 2; {rule}"), format!("nodes 1 2 3 4; {rule}"));
    let returns = [
        (format!("{two}; leave 1; run 1s; start 1"), "1"),
        (format!("{two}; crash 2; run 3s; start 2"), "1"),
        (format!("{four}; crash 1; run 3s; start 1"), "1 3"),
        (format!("{four}; crash 1; run 3s; crash 4; run 3s; start 1; start 4"), "1 4"),
        (format!("{four}; crash 1; run 3s; crash 4; run 3s; start 1"), "1 3"),
    ];
    for (before, side) in returns {
        for delay in 20..100 {
            let steps = format!("{before}; run {delay}ms; split {side}; run 3s");
            play(&steps).unwrap_or_else(|why| panic!("{why}"));
        }
    }
}

/// Node 3 seems to stay with the first two, but goes with the nodes that they have lost before.
#[test]
#[ignore = "slow"]
fn nodes_that_are_lost_in_two_steps_of_a_return_are_all_expected() {
    let start = "nodes 1 2 3 4 5; set rules wait tie lowest window 500ms; run 1s; crash 4; crash 5";
    for (lowering, returns) in
        [("run 3s; crash 3; run 3s", "start 3; start 4; start 5"), ("run 3s", "start 4; start 5")]
    {
        for delay in 35..48 {
            for (stays, first, second) in [(3, 4, 5), (4, 3, 5), (5, 3, 4)] {
                let steps = format!(
                    "{start}; {lowering}; {returns}; run {delay}ms; split 1 2 {stays}; \
                     pause {first} 1200ms; pause {second} 1200ms; split 1 2 when 1 installing; \
                     run until sprung; join; split 1 2; run 6s"
                );
                play(&steps).unwrap_or_else(|why| panic!("{why}"));
            }
        }
    }
}

/// Node 1 has inherited the role from node 4, and node 3 is lost before it has confirmed that.
#[test]
fn the_loss_of_a_joining_node_interrupts_the_handover_of_the_tie_breaker() {
    let four = "nodes 1 2 3 4 5; set rules wait tie 4,1 downscale; run 1s; leave 5; run 1s";
    for delay in 35..48 {
        let steps = format!(
            "{four}; leave 3; run 1s; start 3; run {delay}ms; split 1 2 3; pause 4 1200ms; \
             split 1 2 when 1 installing; run until sprung; join; split 1 2 5; run 500ms; \
             start 5; run 4s"
        );
        play(&steps).unwrap_or_else(|why| panic!("{why}"));
    }
}

#[test]
fn the_clean_stop_of_a_node_that_was_never_admitted_costs_no_quorum() {
    let alone = "nodes 1 2; down 2; version 2 7; set rules wait downscale; set operated; run 1s";
    let steps = format!("{alone}; expected 1 1; run 1s; start 2; run 5s; leave 2; run 5s");
    let trace = play(&steps).unwrap_or_else(|why| panic!("{why}"));
    let last = trace.lines().rfind(|line| line.contains("quorate: "));
    assert!(last.is_some_and(|line| line.contains("  quorate: 1 of 1 votes")), "{trace}");
}

/// Whatever the moment of the second request, at most one of the two may start alone afterwards.
#[test]
fn two_nodes_that_leave_together_do_not_both_start_alone() {
    for (first, second, delay) in (0..12).flat_map(|delay| [(1, 2, delay), (2, 1, delay)]) {
        let steps = format!(
            "nodes 1 2; set two-node; run 1s; leave {first}; run {delay}ms; leave {second}; \
             run 2s; split 1; start 1; start 2; run 3s"
        );
        let trace = play(&steps).unwrap_or_else(|why| panic!("{why}"));
        let (_, apart) = trace.split_once("partition around").expect("the network splits");
        assert!(apart.matches("  quorate: ").count() <= 1, "{trace}");
        assert!(apart.contains("waiting for the last quorum"), "{trace}");
    }
}

#[cfg(feature = "planted")]
#[test]
#[ignore = "slow"]
fn every_deliberate_quorum_bug_is_found() {
    use quorum::Planted;
    use simulator::check::quorum::{JOIN, NAME};
    use simulator::world::witness::{KEPT, SIDES, STALE};

    // The search begins at a seed that has found the bug.
    let bugs: [(Planted, Draw, &str, u64); 7] = [
        (Planted::JoiningNodeDecides, mismatched, JOIN, 41),
        (Planted::WaitForAllNotRearmed, beyond, NAME, 6),
        (Planted::StaleWitnessVoteCounts, witnessed, SIDES, 29),
        (Planted::WitnessNotAwaited, witnessed, KEPT, 0),
        (Planted::WitnessTimeoutIgnored, witnessed, STALE, 334),
        (Planted::LocalVoteTableCounts, operated, NAME, 1),
        (Planted::RecordIgnored, restarted, NAME, 0),
    ];
    kit::check_bugs(bugs, |(bug, draw, property, first)| {
        kit::find_bug(bug, (first..2_000).chain(0..first), |seed, bug| {
            let mut plan = draw(seed);
            plan.voting.bug = bug;
            let violation = run(plan, Detail::Nothing, false).1.err();
            violation.filter(|it| bug.is_none() || it.property == property)
        })
    });
}
