//! The life of a cluster: hosts come and go, return old, empty or removed, and all stop and start
//! in any order. Services, a promotable clone, a lock, files, a witness and fencing run together,
//! on hosts with systemd and the real packages.
//!
//! [`plan`] draws the steps from a seed, the [`operator`] carries them out on the [`site`], and the
//! [`oracle`] checks the properties after each one. `life/root` has the files of the hosts.
//!
//! `SEEDS=A..B` selects the lives. `CLUSTER_FORMER` names an earlier release to test instead.

mod operator;
mod oracle;
mod plan;
mod site;
mod switch;

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use self::operator::Operator;
use self::plan::Step::{Cut, Edit, Migrate, Move, Remove, Replace, Shutdown, Start, StopAll};
use self::plan::{LONG_TOKEN, Life, Removal, Stop};
use self::site::{Packages, Site};

/// A node that was away must not roll the others back to its old files.
fn old_files() -> Life {
    Life::of(2, [Shutdown(2), Edit(1), Shutdown(1), Start(vec![2]), Start(vec![1])])
}

/// A replaced host must not get the vote of the witness while the cluster is stopped.
fn replaced_host() -> Life {
    Life::of(2, [Cut(1), Replace(1, 3), StopAll(Stop::Command), Start(vec![1]), Start(vec![2, 3])])
}

/// A host that was deleted from the description must not log in.
fn dropped_host() -> Life {
    Life::of(3, [Cut(3), Remove(3, Removal::Apply), Start(vec![3])])
}

/// A guest that has migrated must not count as fenced.
fn migrated_guest() -> Life {
    Life { token: LONG_TOKEN, ..Life::of(4, [Move(2), Migrate]) }
}

/// A standby that was off must not be promoted.
fn old_standby() -> Life {
    Life::of(2, [Shutdown(2), Cut(1), Start(vec![2]), Start(vec![1])])
}

#[test]
fn the_generator_can_produce_the_named_lives() {
    for life in [old_files(), replaced_host(), dropped_host(), migrated_guest(), old_standby()] {
        assert!(life.can_be_drawn(), "{life:?}");
    }
    assert!(!Life::of(2, [plan::Step::Wipe(1)]).can_be_drawn(), "a running host is not wiped");
}

/// Plays a life. Returns the report if it fails. `variables` select it together with the test.
fn play(life: &Life, packages: &Packages, variables: &str) -> Option<String> {
    let test = std::thread::current().name().unwrap_or("live::life").to_owned();
    let mut operator = Operator::new(Site::new(packages)?, life);
    let (start, mut done) = (Instant::now(), 0);
    println!("{variables}{life:?}");
    let ended = catch_unwind(AssertUnwindSafe(|| {
        operator.set_up()?;
        for step in &life.steps {
            done += 1;
            println!("{:4} s  step {done}: {step:?}", start.elapsed().as_secs());
            operator.take(step)?;
        }
        operator.finish()
    }));
    let ended = ended.unwrap_or_else(|_| Err("the test has panicked".to_owned()));
    let faults: Vec<String> = operator.violations().chain(ended.err()).collect();
    println!("{:4} s  {} faults", start.elapsed().as_secs(), faults.len());
    if faults.is_empty() {
        return None;
    }
    let mut report = format!("{} nodes, token timeout {:?}\n", life.nodes, life.token);
    for (number, step) in (1..=done).zip(&life.steps) {
        let _ = writeln!(report, "{number:2}. {step:?}");
    }
    let name = format!("{variables}{test}").replace(|it: char| !it.is_alphanumeric(), "-");
    let former = std::env::var("CLUSTER_FORMER").map(|it| format!("CLUSTER_FORMER={it} "));
    Some(format!(
        "{report}{}\njournals: {}\nrepeat: {}{variables}CLUSTER_LIVE=1 cargo test -p tests \
         --test it {test} -- --nocapture\n",
        faults.join("\n"),
        operator.site.save_journals(&name).display(),
        former.unwrap_or_default(),
    ))
}

mod long {
    use super::{Life, Packages, play};

    fn named(life: &Life) {
        let Some(packages) = Packages::build() else { return };
        if let Some(report) = play(life, &packages, "") {
            panic!("{report}");
        }
    }

    /// Plays those of the seeds that begin with this number of nodes.
    fn drawn(nodes: usize) {
        let lives = kit::seeds(0..3).map(|seed| (seed, Life::draw(seed)));
        let lives: Vec<_> = lives.filter(|(_, life)| life.nodes == nodes).collect();
        let Some(packages) = lives.first().and_then(|_| Packages::build()) else { return };
        let failed = lives.iter().filter_map(|(seed, life)| {
            let report = play(life, &packages, &format!("SEEDS={seed}..{} ", seed + 1));
            report.inspect(|report| println!("{report}"))
        });
        let reports: Vec<String> = failed.collect();
        assert!(reports.is_empty(), "{}", reports.join("\n"));
    }

    #[test]
    fn a_node_that_was_away_does_not_bring_back_its_old_files() {
        named(&super::old_files());
    }

    #[test]
    fn a_replaced_host_gets_no_vote_of_the_witness() {
        named(&super::replaced_host());
    }

    #[test]
    fn a_dropped_host_does_not_log_in() {
        named(&super::dropped_host());
    }

    #[test]
    fn a_migrated_guest_does_not_count_as_fenced() {
        named(&super::migrated_guest());
    }

    #[test]
    fn a_standby_that_was_off_is_not_promoted() {
        named(&super::old_standby());
    }

    #[test]
    fn drawn_lives_of_two_nodes() {
        drawn(2);
    }

    #[test]
    fn drawn_lives_of_three_nodes() {
        drawn(3);
    }

    #[test]
    fn drawn_lives_of_four_nodes() {
        drawn(4);
    }
}
