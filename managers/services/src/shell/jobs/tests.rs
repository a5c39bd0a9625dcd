//! Changes of a running service that overlap with other events, with real scripts.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use resources::runner::Host;
use resources::{Plan, Runner, Service, Types};
use tempfile::TempDir;

use super::{Job, Jobs, Journal, News, Outcome};

const SERVICE: &str = "service:s";

/// The resource is a file. A stop waits while the file `hold` exists. With `fail`, a running
/// resource fails its stop and its status.
const SCRIPT: &str = r#"#!/bin/sh
cd "${0%/*}"
case $1 in
start) touch "$0.up" ;;
stop) echo "${0##*/}" >>stopping; while [ -e hold ]; do sleep 0.02; done
    [ -e "$0.up" -a -e fail ] && exit 1; rm -f "$0.up" ;;
status) [ -e "$0.up" -a -e fail ] && exit 150; [ -e "$0.up" ] || exit 3 ;;
esac
"#;

fn manager(dir: &Path) -> Jobs {
    let [systemd, units, guests, work] =
        ["systemd", "units", "guests", "work"].map(|name| dir.join(name));
    let host = Host { systemd, units, guests, work, ..Host::default() };
    Jobs::new(Runner::new(host, Arc::new(|_: &str| {})), Journal)
}

struct Node {
    jobs: Jobs,
    dir: TempDir,
}

impl Node {
    /// Runs the scripts `a` and `b`, and begins to replace `b` by `c`.
    async fn amid_a_change() -> Self {
        let dir = tempfile::tempdir().unwrap();
        // A file that this process has open for writing could not be executed.
        let write = r#"for it in a b c d; do printf %s "$0" >$it; chmod +x $it; done; touch hold"#;
        let written = Command::new("sh").args(["-c", write, SCRIPT]).current_dir(&dir).status();
        assert!(written.unwrap().success());
        let mut node = Self { jobs: manager(dir.path()), dir };
        node.configure("ab");
        assert_eq!(node.finish(Job::Start).await, Outcome::Started);
        node.jobs.run(SERVICE, Job::Watch, true, None);
        node.configure("ac");
        node.until(|node| node.dir.path().join("stopping").exists()).await;
        node
    }

    /// A capital letter is the resource `a` with that other script.
    fn service(&self, name: &str, scripts: &str) -> Service {
        let dir = self.dir.path().display();
        let script = |it: char| {
            let name = if it.is_uppercase() { 'a' } else { it };
            format!("<script name=\"{name}\" file=\"{dir}/{}\"/>", it.to_lowercase())
        };
        let scripts: String = scripts.chars().map(script).collect();
        let text =
            format!("<cluster><rm><service name=\"{name}\">{scripts}</service></rm></cluster>");
        let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
        Plan::read(&tree, &Types::new()).services.remove(0)
    }

    fn configure(&mut self, scripts: &str) {
        self.jobs.configure([(SERVICE.to_owned(), Arc::new(self.service("s", scripts)))].into());
    }

    /// The service is frozen and changed, and its manager restarts.
    fn restart_with_unapplied(&mut self, scripts: &str) {
        let old = self.jobs.definitions().clone();
        self.jobs = manager(self.dir.path());
        self.configure(scripts);
        self.jobs.remember(self.jobs.definitions().clone());
        self.jobs.remember(old);
    }

    async fn finish(&mut self, job: Job) -> Outcome {
        self.jobs.run(SERVICE, job, false, None);
        loop {
            let news = tokio::time::timeout(Duration::from_secs(60), self.jobs.next()).await;
            if let News::Ended(_, outcome) = news.expect("the job ends") {
                return outcome;
            }
        }
    }

    async fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        for _ in 0..6000 {
            if holds(self) {
                return;
            }
            let news = tokio::time::timeout(Duration::from_millis(10), self.jobs.next()).await;
            assert!(!matches!(news, Ok(News::Ended(..))), "the service has failed");
        }
        panic!("timed out with these scripts running: {}", self.running());
    }

    fn release_stops(&self) {
        fs::remove_file(self.dir.path().join("hold")).unwrap();
    }

    fn running(&self) -> String {
        "abcd".chars().filter(|it| self.dir.path().join(format!("{it}.up")).exists()).collect()
    }

    /// The scripts that run when the manager reports that all changes are applied.
    async fn result(&mut self) -> String {
        self.release_stops();
        self.until(|node| node.jobs.unchanged().next().is_none()).await;
        self.running()
    }
}

#[tokio::test]
async fn a_second_change_waits_for_the_first() {
    for scripts in ["acd", "ab", "ac", "d"] {
        let mut node = Node::amid_a_change().await;
        node.configure(scripts);
        assert_eq!(node.result().await, scripts);
    }
}

#[tokio::test]
async fn a_freeze_does_not_interrupt_a_change() {
    for further in [None, Some("acd"), Some("ab")] {
        let mut node = Node::amid_a_change().await;
        node.jobs.abort(SERVICE);
        further.into_iter().for_each(|scripts| node.configure(scripts));
        node.jobs.run(SERVICE, Job::Watch, true, None);
        assert_eq!(node.result().await, further.unwrap_or("ac"));
    }
}

#[tokio::test]
async fn a_stop_ends_all_changes() {
    let mut node = Node::amid_a_change().await;
    for scripts in ["a", "c", "ad", "cd", "d"] {
        node.configure(scripts);
    }
    node.release_stops();
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "");
    let stops = fs::read_to_string(node.dir.path().join("stopping")).unwrap();
    assert!(stops.trim_start_matches("b\n").starts_with("a\nd\n"), "{stops}");
    assert_eq!(node.finish(Job::Start).await, Outcome::Started);
    node.jobs.run(SERVICE, Job::Watch, true, None);
    assert_eq!((node.running().as_str(), node.jobs.unchanged().next()), ("d", None));
}

#[tokio::test]
async fn a_probe_and_a_repair_wait_for_a_change() {
    for (job, outcome) in [(Job::Look, Outcome::Runs), (Job::Start, Outcome::Started)] {
        let mut node = Node::amid_a_change().await;
        node.configure("d");
        node.release_stops();
        assert_eq!(node.finish(job).await, outcome);
        assert_eq!(node.running(), "d");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_failed_change_fails_all_jobs_until_the_next_stop() {
    let mut node = Node::amid_a_change().await;
    node.configure("d");
    fs::write(node.dir.path().join("fail"), "").unwrap();
    node.release_stops();
    assert!(matches!(node.finish(Job::Look).await, Outcome::Partly(_)));
    assert!(matches!(node.finish(Job::Watch).await, Outcome::Broken(_)));
    assert!(matches!(node.finish(Job::Start).await, Outcome::NotStarted(_)));
    assert_eq!(node.running(), "ab");
    assert!(matches!(node.finish(Job::Stop).await, Outcome::NotStopped(_)));
    assert_eq!(node.finish(Job::Start).await, Outcome::Started);
}

#[tokio::test]
async fn too_many_unfinished_changes_fail_the_service() {
    let mut node = Node::amid_a_change().await;
    for scripts in ["ad", "ac"].repeat(16) {
        node.configure(scripts);
    }
    let failure = Outcome::Broken("32 changes have not finished".to_owned());
    assert_eq!(node.finish(Job::Watch).await, failure);
}

#[tokio::test]
async fn a_probe_finds_the_resources_of_an_older_definition() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    node.restart_with_unapplied("d");
    for _ in 0..2 {
        assert!(matches!(node.finish(Job::Look).await, Outcome::Partly(_)));
    }
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "");
}

#[tokio::test]
async fn a_stop_spares_a_resource_that_another_service_has_now() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    assert!(node.jobs.runner.start(&node.service("other", "b")).await.is_good());
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "b");
}

#[tokio::test]
async fn a_resource_with_older_attributes_is_found_after_a_maintenance() {
    let mut node = Node::amid_a_change().await;
    node.configure("a");
    assert_eq!(node.result().await, "a");
    node.restart_with_unapplied("D");
    node.jobs.maintain(true);
    node.jobs.run(SERVICE, Job::Watch, true, None);
    assert!(matches!(node.jobs.next().await, News::Unanswered(..)));
    node.jobs.maintain(false);
    assert!(matches!(node.finish(Job::Look).await, Outcome::Partly(_)));
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_change_can_repair_the_stop_that_it_needs() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    for (old, new) in [("a", "d"), ("a.up", "d.up")] {
        fs::rename(node.dir.path().join(old), node.dir.path().join(new)).unwrap();
    }
    node.configure("Dc");
    assert!(matches!(node.finish(Job::Watch).await, Outcome::Broken(_)));
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "");
}

#[tokio::test]
async fn a_reused_name_does_not_adopt_the_resources_of_a_renamed_service() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    node.jobs.configure([].into());
    assert!(node.jobs.runner.start(&node.service("renamed", "ac")).await.is_good());
    node.configure("d");
    assert_eq!(node.finish(Job::Look).await, Outcome::Absent);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_removed_resource_that_did_not_stop_counts_until_an_operator_confirms_its_end() {
    let mut node = Node::amid_a_change().await;
    node.configure("d");
    fs::write(node.dir.path().join("fail"), "").unwrap();
    node.release_stops();
    assert!(matches!(node.finish(Job::Stop).await, Outcome::NotStopped(_)));
    assert!(matches!(node.finish(Job::Look).await, Outcome::Partly(_)));
    node.jobs.forget(SERVICE);
    assert_eq!(node.finish(Job::Look).await, Outcome::Absent);
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
}

#[tokio::test]
async fn without_its_definition_a_service_counts_as_stopped_only_if_that_is_known() {
    let answer = |jobs: &mut Jobs, job, may_run| {
        jobs.run(SERVICE, job, false, None);
        jobs.give_up(|_| may_run).remove(0).1
    };
    let mut node = Node::amid_a_change().await;
    let mut restarted = manager(node.dir.path());
    assert_eq!(answer(&mut restarted, Job::Look, false), Outcome::Absent);
    assert!(matches!(answer(&mut restarted, Job::Look, true), Outcome::Partly(_)));
    assert!(matches!(answer(&mut restarted, Job::Stop, true), Outcome::NotStopped(_)));

    assert_eq!(node.result().await, "ac");
    node.jobs.configure([].into());
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(answer(&mut node.jobs, Job::Look, true), Outcome::Absent);
    assert_eq!(answer(&mut node.jobs, Job::Stop, true), Outcome::Stopped);
}

#[tokio::test]
async fn a_change_waits_for_its_claims() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    node.jobs.defer_changes([SERVICE.to_owned()].iter());
    node.configure("d");
    assert!(!node.jobs.is_changing(SERVICE) && !node.jobs.is_applied(SERVICE));
    node.jobs.defer_changes([].iter());
    node.jobs.resume_changes();
    node.until(|node| node.jobs.is_applied(SERVICE)).await;
    assert_eq!(node.running(), "d");
}

#[tokio::test]
async fn the_next_manager_stops_the_resources_that_a_change_has_left() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    node.restart_with_unapplied("a");
    assert_eq!(node.finish(Job::Look).await, Outcome::Runs);
    node.jobs.run(SERVICE, Job::Watch, true, None);
    assert!(!node.jobs.is_applied(SERVICE));
    node.until(|node| node.jobs.is_applied(SERVICE)).await;
    assert_eq!(node.running(), "a");
}

#[tokio::test]
async fn a_reused_name_does_not_stop_the_resources_of_the_removed_service() {
    let mut node = Node::amid_a_change().await;
    assert_eq!(node.result().await, "ac");
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    node.jobs.configure([].into());
    fs::write(node.dir.path().join("c.up"), "").unwrap();
    node.configure("d");
    assert_eq!(node.finish(Job::Stop).await, Outcome::Stopped);
    assert_eq!(node.running(), "c");
}

#[tokio::test]
#[ignore = "slow"]
async fn the_action_that_delays_a_stop_is_named() {
    let mut node = Node::amid_a_change().await;
    node.jobs.run(SERVICE, Job::Stop, false, None);
    node.until(|node| !node.jobs.slow_actions().0.is_empty()).await;
    let action = &node.jobs.slow_actions().0[SERVICE];
    assert!(action.starts_with("\"stop\" of script:b, with a time limit of "), "{action}");
}
