//! The life of a cluster: hosts come and go, return old, empty or removed, and all stop and start
//! in any order. Services, a promotable clone, a lock, files, a witness and fencing run together,
//! on hosts with systemd and the real packages.
//!
//! [`plan`] draws the steps from a seed, the [`operator`] carries them out on the [`site`], and the
//! [`oracle`] checks the properties after each one. `life/root` has the files of the hosts.
//!
//! `SEEDS=A..B` selects the lives.

mod log;
mod operator;
mod oracle;
mod plan;
mod site;
mod switch;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use lab::Template;

use self::log::Log;
use self::operator::Operator;
use self::oracle::Property;
use self::plan::Step::{Cut, Edit, Migrate, Move, Remove, Replace, Shutdown, Start, StopAll};
use self::plan::{LONG_TOKEN, Life, Removal, Step, Stop, Witness};
use self::site::Site;

/// Lives that run at the same time. They mostly wait for timeouts.
const AT_ONCE: usize = 5;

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

/// The witness is emptied and stopped, and still refuses the node that was away.
fn weak_witness() -> Life {
    let faults = [Step::EmptyWitness, Step::StopWitness, Step::StartWitness];
    let absence = [Shutdown(2), Cut(1), Start(vec![2]), Start(vec![1])];
    Life { witness: Witness::Server, ..Life::of(2, [&faults[..], &absence].concat()) }
}

/// The nodes withdraw the vote of a stopped witness. After its return, a failover needs no consent.
fn returned_witness() -> Life {
    let steps = [Step::StopWitness, Cut(1), Start(vec![1]), Step::StartWitness];
    let failover = [Cut(1), Start(vec![1])];
    Life { witness: Witness::Server, ..Life::of(2, [&steps[..], &failover].concat()) }
}

/// Each with the property that release 0.4 violates.
fn named_lives() -> [(&'static str, Life, Property); 5] {
    [
        ("old-files", old_files(), Property::NoEditIsLost),
        ("replaced-host", replaced_host(), Property::RemovedHostHasNoVote),
        ("dropped-host", dropped_host(), Property::RemovedHostHasNoLogin),
        ("migrated-guest", migrated_guest(), Property::OneOwner),
        ("old-standby", old_standby(), Property::NoWriteIsLost),
    ]
}

#[test]
#[ignore = "root"]
fn the_generator_can_produce_the_named_lives() {
    for (_, life, _) in named_lives() {
        assert!(life.can_be_drawn(), "{life:?}");
    }
    assert!(weak_witness().can_be_drawn());
    assert!(returned_witness().can_be_drawn());
    assert!(!Life::of(2, [Step::Wipe(1)]).can_be_drawn(), "a running host is not wiped");
}

/// Plays a life. Returns the violated properties, and the reason if it has ended early.
fn play(name: &str, life: &Life, template: &Template) -> Vec<String> {
    let log = Log::new(name);
    log.write(&format!("{life:?}"));
    let mut operator = Operator::new(Site::new(template, log.clone()), life);
    let ended = catch_unwind(AssertUnwindSafe(|| {
        operator.set_up()?;
        for (number, step) in (1..).zip(&life.steps) {
            log.write(&format!("step {number}: {step:?}"));
            operator.take(step).map_err(|why| format!("step {number}: {why}"))?;
        }
        operator.finish()
    }));
    let ended = ended.unwrap_or_else(|_| Err("the test has panicked".to_owned()));
    let faults: Vec<String> = operator.violations().chain(ended.err()).collect();
    if faults.is_empty() {
        println!("{name} has passed with {} nodes in {} s", life.nodes, log.seconds());
    } else {
        operator.site.save_journals();
        let place = log.directory.display();
        println!("{name} FAILED: {life:?}\n{}\nlog and journals: {place}", faults.join("\n"));
    }
    faults
}

/// Plays several lives at once, with an earlier `release` or with today's programs. Returns the
/// faults of those that fail, by name, or
fn play_all(release: Option<&str>, lives: Vec<(String, Life)>) -> BTreeMap<String, Vec<String>> {
    let (_original, template) = site::installation(release);
    let failed = Mutex::new(BTreeMap::new());
    kit::for_each_in_parallel(lives.into_iter(), AT_ONCE, |(name, life)| {
        let faults = play(&name, &life, &template);
        if !faults.is_empty() {
            failed.lock().expect("a map does not panic").insert(name, faults);
        }
    });
    failed.into_inner().expect("a map does not panic")
}

mod long {
    use super::{Life, named_lives, play_all, returned_witness, weak_witness};

    #[test]
    #[ignore = "root"]
    fn no_host_from_the_past_wins_in_the_named_lives() {
        let lives = named_lives().map(|(name, life, _)| (name.to_owned(), life));
        let failed = play_all(None, lives.into());
        assert!(failed.is_empty(), "{failed:#?}");
    }

    #[test]
    #[ignore = "root"]
    fn a_witness_that_was_emptied_and_stopped_refuses_an_outdated_node() {
        let lives = vec![("weak-witness".to_owned(), weak_witness())];
        let failed = play_all(None, lives);
        assert!(failed.is_empty(), "{failed:#?}");
    }

    #[test]
    #[ignore = "root"]
    fn a_witness_that_has_returned_allows_a_failover_without_consent() {
        let lives = vec![("returned-witness".to_owned(), returned_witness())];
        let failed = play_all(None, lives);
        assert!(failed.is_empty(), "{failed:#?}");
    }

    #[test]
    #[ignore = "root"]
    fn each_named_life_finds_its_fault_in_release_0_4() {
        let lives = named_lives().map(|(name, life, _)| (name.to_owned(), life));
        let failed = play_all(Some("0.4.0"), lives.into());
        for (name, _, property) in named_lives() {
            let is_expected = |it: &String| it.contains(&format!("violates {property:?}:"));
            let is_found = failed.get(name).is_some_and(|it| it.iter().any(is_expected));
            assert!(is_found, "{name} does not violate {property:?}: {failed:#?}");
        }
    }

    #[test]
    #[ignore = "root"]
    fn drawn_lives_violate_no_property() {
        let lives = kit::seeds(0..3).map(|seed| (format!("seed-{seed}"), Life::draw(seed)));
        let failed = play_all(None, lives.collect());
        assert!(failed.is_empty(), "SEEDS=N repeats a life: {failed:#?}");
    }
}
