//! `clusterd` behaves like the Corosync of this machine, with the same files and the same events.
//!
//! The program `differential` runs more seeds, see [`lab::differential`].

use lab::differential::plan::{Change, Conf, Plan, Step};
use lab::differential::{Comparison, Engines, files, generator, history};

fn engines() -> Engines {
    kit::need_ok(Engines::new(&lab::programs(), None))
}

/// A file with lines for `totem` and `quorum`. In the lines of a node, `@` stands for its id.
fn file(totem: &str, quorum: &str, nodes: usize, lines: &str) -> String {
    let node = |id: usize| {
        format!("node {{\nname: node@\nnodeid: @\n{lines}\n}}\n").replace('@', &id.to_string())
    };
    let nodes: String = (1..=nodes).map(node).collect();
    format!(
        "totem {{\nversion: 2\ncluster_name: demo\n{totem}\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
    )
}

/// Checks that the engines behave alike.
fn assert_same_files(texts: &[String]) {
    let engines = engines();
    let mut bench = files::Bench::new(&engines).expect("the hosts can be created");
    let verdicts: Vec<Comparison> = texts.iter().map(|text| bench.compare(text)).collect();
    assert!(verdicts.iter().all(|it| *it == Comparison::Same), "{verdicts:#?}");
}

/// Runs a history. The engines must agree after each step.
fn assert_history(conf: Conf, steps: Vec<Step>) {
    let engines = engines();
    match history::compare(&engines, &Plan::new(conf, steps)) {
        Comparison::Same | Comparison::NotRepeated(_) => {}
        Comparison::Intended(names) => panic!("the history ends early, by {names:?}"),
        Comparison::Different(what) | Comparison::NotRun(what) => panic!("{what}"),
    }
}

/// Runs a history that must end with the intended difference `name`.
fn assert_intended(plan: &Plan, name: &'static str) {
    let engines = engines();
    // On a busy machine, Corosync can lose its ring during a step. That run proves nothing.
    let mut verdict = history::compare(&engines, plan);
    if matches!(verdict, Comparison::NotRepeated(_)) {
        verdict = history::compare(&engines, plan);
    }
    assert_eq!(verdict, Comparison::Intended([name].into()));
}

const LINK0: &str = "ring0_addr: 192.168.10.1@";

#[test]
#[ignore = "root"]
fn links_have_the_numbers_and_ports_of_the_file() {
    let priority = "interface {\nlinknumber: 0\nknet_link_priority: 0\n}";
    assert_same_files(&[
        file("", "", 3, "ring1_addr: 192.168.11.1@"),
        file("", "", 3, "ring0_addr: 192.168.10.1@\nring5_addr: 192.168.11.1@"),
        file(priority, "", 3, LINK0),
    ]);
}

#[test]
#[ignore = "root"]
fn timeouts_are_those_of_corosync() {
    let totems = ["token: 0", "consensus: 0", "token: 30000\nconsensus: 36000"];
    assert_same_files(&totems.map(|totem| file(totem, "", 3, LINK0)));
}

#[test]
#[ignore = "root"]
fn ip_version_selects_the_address_of_a_name() {
    let totems = ["", "ip_version: ipv4", "ip_version: ipv6", "ip_version: ipv4-6"];
    assert_same_files(&totems.map(|totem| file(totem, "", 2, "ring0_addr: both@-0")));
}

#[test]
#[ignore = "root"]
fn quorum_options_combine_as_in_corosync() {
    assert_same_files(&[
        file("", "two_node: 1", 2, LINK0),
        file("", "two_node: 1\nauto_tie_breaker: 1", 2, LINK0),
        file("", "last_man_standing: 1\nwait_for_all: 0", 3, LINK0),
        file("", "auto_tie_breaker: 1", 4, LINK0),
    ]);
}

#[test]
#[ignore = "root"]
fn a_device_that_does_not_vote_raises_too_few_expected_votes() {
    let quorum = "expected_votes: 4\ndevice {\nmodel: net\nvotes: 1\n}";
    assert_same_files(&[file("", quorum, 1, &format!("{LINK0}\nquorum_votes: 4"))]);
}

#[test]
#[ignore = "root"]
fn sections_can_be_nested() {
    let monitor = "resources {\nsystem {\nmemory_used {\nrecovery: none\nmax: 80\n}\n}\n}\n";
    assert_same_files(&[file("", "", 3, LINK0) + monitor]);
}

#[test]
#[ignore = "root"]
fn generated_files_differ_only_as_intended() {
    let engines = engines();
    kit::in_parallel(1..=16, 2, |next| {
        let mut bench = files::Bench::new(&engines).expect("the hosts can be created");
        while let Some(seed) = next() {
            if let Comparison::Different(what) = bench.compare(&generator::file(seed)) {
                panic!("seed {seed}:\n{what}");
            }
        }
    });
}

#[test]
#[ignore = "root"]
fn a_generated_history_has_the_same_results() {
    let plan = Plan::draw(1, 3);
    assert_history(plan.conf, plan.steps);
}

/// Histories that `tests/release` runs, since each takes 10 to 30 seconds.
mod histories {
    use lab::differential::inputs::{CRYPTO, EXPECT_FIVE, LINK_OPTIONS, SECTIONS, WRITES};

    use super::{
        Change, Comparison, Conf, Plan, Step, assert_history, assert_intended, engines, history,
    };

    fn two_links() -> Conf {
        Conf { links: vec![(0, 0), (1, 1)], ..Conf::new(3, "") }
    }

    #[test]
    #[ignore = "root"]
    fn the_last_node_stays_quorate_with_an_lms_witness() {
        let conf = Conf { witness: Some("lms"), ..Conf::new(3, "") };
        assert_history(conf, vec![Step::Kill(2), Step::Kill(1)]);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_starts_in_the_partition_that_an_lms_witness_has_refused() {
        let conf = Conf { witness: Some("lms"), ..Conf::new(4, "") };
        let steps = vec![Step::Stop(1), Step::Partition(vec![0, 1]), Step::Start(1)];
        let engines = engines();
        let verdict = history::compare(&engines, &Plan::new(conf, steps));
        assert!(
            !matches!(verdict, Comparison::Different(_) | Comparison::NotRun(_)),
            "{verdict:?}"
        );
    }

    #[test]
    #[ignore = "root"]
    fn link_0_is_removed_and_a_node_restarts() {
        let remove = Step::Reload(0, Change::Links(vec![(1, 1)]));
        assert_history(two_links(), vec![remove, Step::Stop(1), Step::Start(1)]);
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_does_not_move_the_only_link() {
        let moved = Step::Reload(0, Change::Links(vec![(0, 1)]));
        assert_history(Conf::new(2, ""), vec![moved, Step::Stop(1), Step::Start(1)]);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_restarts_after_a_reload_with_a_new_key() {
        let steps = vec![Step::Reload(0, Change::Key(2)), Step::Stop(1), Step::Start(1)];
        assert_history(Conf::new(2, ""), steps);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_restarts_after_a_reload_that_turns_encryption_on() {
        let steps = vec![Step::Reload(0, Change::Key(2)), Step::Stop(1), Step::Start(1)];
        assert_history(Conf { key: None, ..Conf::new(2, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn nodes_restart_one_by_one_with_an_edited_file() {
        let links = Change::Links(vec![(0, 0), (1, 1)]);
        let steps = vec![Step::Restart(Change::Token(1500)), Step::Restart(links)];
        assert_history(Conf::new(3, ""), steps);
    }

    #[test]
    #[ignore = "root"]
    fn nodes_restart_one_by_one_with_a_new_version_and_name() {
        let steps = vec![Step::Restart(Change::Token(1500)), Step::Restart(Change::Name("other"))];
        assert_history(Conf { version: 1, ..Conf::new(2, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn nodes_return_with_older_and_newer_files() {
        for version in [0, 5] {
            let steps = vec![Step::ReturnOlder(1, 1200), Step::ReturnNewer(0, 1400)];
            assert_history(Conf { version, ..Conf::new(3, "") }, steps);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_saved_file_with_a_lower_version_is_restored() {
        let [up, down] = [Change::Token(1500), Change::Restore(1000)].map(|it| Step::Reload(0, it));
        let steps = vec![up.clone(), down, Step::Stop(1), Step::Start(1), up];
        assert_history(Conf { version: 5, ..Conf::new(3, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn nodes_are_removed_and_added_in_the_orders_of_the_tools() {
        let both = |it| [Step::Remove { stops_first: it }, Step::Add { starts_first: it }];
        let steps = [false, true].into_iter().flat_map(both).collect();
        assert_history(Conf { version: 5, ..Conf::new(4, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn a_second_reload_completes_a_removal_that_has_cost_the_quorum() {
        let steps = vec![Step::Expected(2, 4), Step::Remove { stops_first: false }];
        assert_history(Conf { version: 5, ..Conf::new(3, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn a_read_only_directory_permits_reloads_and_restarts() {
        let debug = Change::Sections("logging {\ndebug: off\n}\n");
        let steps = vec![Step::Reload(0, Change::Token(1200)), Step::Restart(debug)];
        assert_history(Conf { is_read_only: true, ..Conf::new(3, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_reads_the_files_in_uidgid_d() {
        let steps = [Some(1001), None].map(|user| Step::Reload(0, Change::User(user)));
        assert_history(Conf::new(2, ""), steps.into());
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_reads_all_sections() {
        let steps = SECTIONS.map(|it| Step::Reload(0, Change::Sections(it)));
        assert_history(Conf::new(2, ""), steps.into());
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_reads_ciphers_keys_link_options_and_accounts() {
        let ciphers = CRYPTO.into_iter().rev().map(Change::Crypto);
        let others = [Change::LinkOptions(LINK_OPTIONS), Change::Name("other")];
        let changes = ciphers.chain(others).chain([2000, 2001].map(Change::Account));
        assert_history(Conf::new(2, ""), changes.map(|it| Step::Reload(0, it)).collect());
    }

    #[test]
    #[ignore = "root"]
    fn writes_to_the_map_apply_until_the_next_reload() {
        let mut steps = Vec::from(WRITES.map(Step::Set));
        steps.push(Step::Reload(0, Change::User(None)));
        assert_history(Conf::new(3, ""), steps);
    }

    #[test]
    #[ignore = "root"]
    fn moved_names_and_expected_votes_in_the_map_differ_as_intended() {
        let cases = [(Step::MoveNames(0), "failed-lookup"), (Step::Set(EXPECT_FIVE), "map-writes")];
        for (step, name) in cases {
            let plan = Plan::new(Conf { has_names: true, ..Conf::new(3, "") }, vec![step]);
            assert_intended(&plan, name);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_node_loses_its_vote_until_it_restarts() {
        let steps = vec![Step::Votes(2, 0), Step::Votes(1, 0), Step::Stop(2), Step::Start(2)];
        assert_history(Conf::new(3, ""), steps);
    }

    #[test]
    #[ignore = "root"]
    fn each_node_keeps_its_own_bindnetaddr() {
        let steps = vec![Step::Reload(1, Change::Token(1200)), Step::Restart(Change::Token(1400))];
        assert_history(Conf { is_per_host: true, ..Conf::new(2, "") }, steps);
    }

    #[test]
    #[ignore = "root"]
    fn the_tie_breaker_is_the_lowest_node_of_the_last_quorate_ring() {
        let steps = vec![Step::Stop(0), Step::Kill(3)];
        assert_history(Conf::new(4, "auto_tie_breaker: 1"), steps);
    }

    #[test]
    #[ignore = "root"]
    fn nodes_restart_one_by_one_with_a_file_that_adds_a_node() {
        let steps = vec![Step::Restart(Change::AddNode), Step::Start(3), Step::Kill(1)];
        assert_history(Conf::new(3, "wait_for_all: 1"), steps);
    }

    #[test]
    #[ignore = "root"]
    fn a_paused_node_returns_while_another_one_is_down() {
        let steps = vec![Step::Stop(0), Step::Pause(2), Step::Resume(2)];
        let plan = Plan::new(Conf::new(3, "wait_for_all: 1"), steps);
        let engines = engines();
        // Corosync has two outcomes, depending on its timing: on a busy machine both nodes often
        // wait for the third one. So one agreement is enough.
        let differs = |verdict: &Comparison| matches!(verdict, Comparison::Different(_));
        let verdict = (0..4).map(|_| history::compare(&engines, &plan)).find(|it| !differs(it));
        assert!(
            matches!(verdict, Some(Comparison::Same | Comparison::NotRepeated(_))),
            "{verdict:?}"
        );
    }

    #[test]
    #[ignore = "root"]
    fn changed_votes_do_not_end_the_wait_for_all() {
        let stop = [Step::Stop(2), Step::Stop(1), Step::Start(1)];
        let change = [Step::Expected(0, 3), Step::Expected(0, 5), Step::Votes(0, 2)];
        assert_history(Conf::new(3, "wait_for_all: 1"), [stop, change].concat());
    }

    #[test]
    #[ignore = "root"]
    fn nodes_wait_for_raised_expected_votes_which_only_corosync_drops_at_a_reload() {
        let conf = || Conf::new(3, "wait_for_all: 1");
        assert_history(conf(), vec![Step::Expected(1, 4), Step::Stop(0)]);
        let plan = Plan::new(conf(), vec![Step::Expected(1, 4), Step::ReturnOlder(0, 1200)]);
        assert_intended(&plan, "reload-keeps-quorum");
    }

    #[test]
    #[ignore = "root"]
    fn the_last_two_of_four_nodes_stand() {
        let steps = vec![Step::Kill(3), Step::Kill(2), Step::Kill(1)];
        assert_history(Conf::new(4, "last_man_standing: 1\nwait_for_all: 0"), steps);
    }
}
