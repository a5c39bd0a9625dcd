use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::{Host, Outcome, Runner};
use crate::plan::{Plan, Service};
use crate::types::{Folders, Types};

mod backends;
mod checks;
mod claims;
mod debian;
mod depths;
mod drbd;
mod guests;
mod parts;
mod probes;
mod promotion;
mod servers;
mod stops;
mod units;

/// Fake OCF agent whose service is a file. Marker files next to it make it fail, hang or report a
/// false success.
const THING: &str = r#"#!/bin/sh
d=$OCF_RESKEY_dir i=$OCF_RESOURCE_INSTANCE
case $1 in
meta-data) cat <<E
<resource-agent name="thing"><parameters>
<parameter name="dir" required="1"><content type="string"/></parameter>
<parameter name="colour"><content type="string"/></parameter></parameters>
<actions><action name="start" timeout="20"/><action name="stop" timeout="20"/>
<action name="monitor" timeout="20" interval="10" depth="0"/></actions></resource-agent>
E
exit 0;;
monitor) [ -e $d/$i.mute ] && exec sleep 1000; [ -e $d/$i ] && exit 0; exit 7;;
esac
echo "$1 $i" >> $d/log
[ -e $d/$i.hang ] && while :; do sleep 1000; done
[ -e $d/$i.$1 ] && { echo "ocf-exit-reason:$i was told to fail" >&2; exit 1; }
[ -e $d/$i.lie ] && exit 0
if [ $1 = start ]; then touch $d/$i; else rm -f $d/$i; fi
"#;

/// Fake host in a temporary directory.
struct Lab {
    dir: PathBuf,
    host: Host,
    lines: Arc<Mutex<Vec<String>>>,
    runner: Runner,
}

impl Drop for Lab {
    fn drop(&mut self) {
        // A leftover in the temporary directory of the system is harmless.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

impl Lab {
    fn new(name: &str) -> Self {
        let dir = std::env::temp_dir().join(format!("resources-{}-{name}", std::process::id()));
        // An agent of an earlier test with the same pid may have written to it after the cleanup.
        let _ = fs::remove_dir_all(&dir);
        let folders = Folders { own: dir.join("own"), ocf: dir.join("ocf") };
        let [systemctl, systemd, units, guests, work] =
            ["systemctl", "systemd", "units", "guests", "work"].map(|name| dir.join(name));
        let host = Host { folders, systemctl, systemd, units, guests, work, run_dir: dir.clone() };
        let lab = Self::of(dir, host);
        lab.program("ocf/resource.d/test/thing", THING);
        lab
    }

    fn of(dir: PathBuf, host: Host) -> Self {
        fs::create_dir_all(&dir).unwrap();
        let lines = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&lines);
        let log = Arc::new(move |line: &str| log.lock().unwrap().push(line.to_owned()));
        Self { runner: Runner::new(host.clone(), log), dir, host, lines }
    }

    fn program(&self, name: &str, text: &str) {
        let file = self.dir.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        crate::install(&file, text);
    }

    /// Creates a marker file that changes the behaviour of an agent until it is removed.
    fn mark(&self, name: &str) -> PathBuf {
        let file = self.dir.join(name);
        fs::write(&file, "").unwrap();
        file
    }

    /// Returns the calls of the agents since the last call of this function.
    fn log(&self) -> Vec<String> {
        let file = self.dir.join("log");
        let text = fs::read_to_string(&file).unwrap_or_default();
        fs::write(file, "").unwrap();
        text.lines().map(str::to_owned).collect()
    }

    async fn service(&self, content: &str) -> Service {
        let thing = format!("<ocf type=\"test:thing\" dir=\"{}\" ", self.dir.display());
        let content = content.replace("<thing ", &thing).replace("</thing>", "</ocf>");
        let text = format!(
            "<cluster name=\"c\" config_version=\"1\"><rm><service name=\"s\">{content}</service>\
             </rm></cluster>"
        );
        let loaded = confdb::load::xml::load("cluster.conf", text.as_bytes());
        assert!(loaded.well_formed, "{:?}", loaded.problems);
        let mut types = Types::new();
        let faults = types.learn(&loaded.tree, &self.host.folders).await;
        assert_eq!(faults, Vec::<String>::new());
        let plan = Plan::read(&loaded.tree, &types);
        plan.services.into_iter().next().expect("the service exists")
    }
}

fn failed(outcome: &Outcome) -> (&str, &str) {
    match outcome {
        Outcome::Failed { resource, reason, .. } => (resource, reason),
        Outcome::Done | Outcome::Partial(_) => panic!("{outcome:?}"),
    }
}

const TWO: &str = "<thing name=\"disk\"><thing name=\"db\"/></thing><thing name=\"web\"/>";

#[tokio::test]
async fn a_service_starts_in_order_and_stops_in_reverse() {
    let lab = Lab::new("order");
    let service = lab.service(TWO).await;
    assert!(lab.runner.probe(&service).await.is_stopped());
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(lab.log(), ["start disk", "start db", "start web"]);
    let found = lab.runner.probe(&service).await;
    assert!(found.is_up && found.stopped.is_empty() && found.unsure.is_empty(), "{found:?}");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert_eq!(lab.log(), ["stop web", "stop db", "stop disk"]);
    assert!(lab.runner.probe(&service).await.is_stopped());
}

#[tokio::test]
async fn a_failed_start_reports_the_error_of_the_agent() {
    let lab = Lab::new("failure");
    let service = lab.service(TWO).await;
    lab.mark("db.start");
    let outcome = lab.runner.start(&service).await;
    assert_eq!(failed(&outcome), ("ocf:db", "db was told to fail"));
    assert_eq!(lab.log(), ["start disk", "start db"]);
    let found = lab.runner.probe(&service).await;
    assert!(!found.is_up && found.running == ["ocf:disk"], "{found:?}");
    let log = lab.lines.lock().unwrap().join("\n");
    let line = "start on ocf \"db\" returned 1 (generic error): db was told to fail";
    assert!(log.contains(line), "{log}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_stop_is_verified_by_the_status() {
    let lab = Lab::new("lie");
    let service = lab.service(TWO).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    let lie = lab.mark("db.lie");
    let outcome = lab.runner.stop(&service).await;
    let words = "its agent said that it stopped, and it still runs";
    assert_eq!(failed(&outcome), ("ocf:db", words));
    fs::remove_file(lie).unwrap();
    lab.mark("db.stop");
    lab.log();
    assert_eq!(failed(&lab.runner.stop(&service).await), ("ocf:db", "db was told to fail"));
    let tries = ["stop web", "stop db", "stop db", "stop db"];
    assert_eq!(lab.log(), tries, "its parent keeps running");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_hanging_agent_is_killed_after_the_timeout() {
    let lab = Lab::new("hang");
    let slow = "<thing name=\"db\"><action name=\"start\" timeout=\"1\"/></thing>";
    let service = lab.service(slow).await;
    let hang = lab.mark("db.hang");
    let began = Instant::now();
    let outcome = lab.runner.start(&service).await;
    assert_eq!(failed(&outcome), ("ocf:db", "its start took longer than 1 s"));
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
    fs::remove_file(hang).unwrap();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}

/// Action with an interval that makes a check due at each call.
const OFTEN: &str = "<action name=\"status\" interval=\"1us\"/>";

#[tokio::test]
async fn an_independent_subtree_restarts_alone() {
    let lab = Lab::new("subtree");
    let part = "<thing name=\"disk\"/><thing name=\"db\" __independent_subtree=\"1\" \
                __max_restarts=\"1\"><thing name=\"web\">";
    let service = lab.service(&format!("{part}{OFTEN}</thing></thing>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    lab.log();
    fs::remove_file(lab.dir.join("web")).unwrap();
    let checked = lab.runner.check(&service).await;
    assert_eq!(checked.outcome, Outcome::Done);
    assert_eq!(checked.repaired[0].resource, "ocf:web");
    assert_eq!(lab.log(), ["stop web", "stop db", "start db", "start web"]);
    assert_eq!(lab.runner.check(&service).await.repaired, []);
    fs::remove_file(lab.dir.join("web")).unwrap();
    let checked = lab.runner.check(&service).await;
    assert_eq!(failed(&checked.outcome), ("ocf:web", "it does not run any more"));
    assert_eq!(lab.log(), Vec::<String>::new());
}

#[tokio::test]
async fn a_service_runs_without_non_critical_resources() {
    let lab = Lab::new("spare");
    let spare = "<thing name=\"db\"/><thing name=\"web\" __independent_subtree=\"2\">";
    let service = lab.service(&format!("{spare}{OFTEN}</thing>")).await;
    let broken = lab.mark("web.start");
    let Outcome::Partial(without) = lab.runner.start(&service).await else { panic!("it starts") };
    assert_eq!((&*without[0].resource, &*without[0].reason), ("ocf:web", "web was told to fail"));
    assert_eq!(lab.log(), ["start db", "start web", "stop web"]);
    assert!(matches!(lab.runner.check(&service).await.outcome, Outcome::Partial(_)));
    assert!(lab.runner.probe(&service).await.is_up);
    fs::remove_file(broken).unwrap();
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(lab.runner.check(&service).await.outcome, Outcome::Done);
    fs::remove_file(lab.dir.join("web")).unwrap();
    assert!(matches!(lab.runner.check(&service).await.outcome, Outcome::Partial(_)));
}

#[tokio::test]
async fn a_new_configuration_restarts_only_changed_resources() {
    let lab = Lab::new("apply");
    let old = lab.service(TWO).await;
    assert_eq!(lab.runner.start(&old).await, Outcome::Done);
    lab.log();
    let new = lab.service(&TWO.replace("\"db\"", "\"db\" colour=\"red\"")).await;
    let applied = lab.runner.apply(&old, &new, || ()).await;
    assert_eq!(applied.outcome, Outcome::Done);
    assert_eq!(applied.delta.to_string(), "ocf:db restarts; ocf:disk, ocf:web stay");
    assert_eq!(lab.log(), ["stop db", "start db"]);
}

#[tokio::test]
async fn dropping_a_start_kills_its_agent() {
    let lab = Lab::new("dropped");
    let service = lab.service(TWO).await;
    lab.mark("db.hang");
    let started = async {
        while !fs::read_to_string(lab.dir.join("log")).is_ok_and(|log| log.contains("db")) {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        outcome = lab.runner.start(&service) => panic!("{outcome:?}"),
        () = started => {}
    }
    fs::remove_file(lab.dir.join("db.hang")).unwrap();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}
