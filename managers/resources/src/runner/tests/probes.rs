//! Probes of mounts that stay, and of non-critical resources.

use std::fs;

use super::{Lab, Outcome, Service};
use crate::Checked;

const MOUNT: &str = "<clusterfs name=\"d\" device=\"/dev/d\" mountpoint=\"/d\">\
                     <action name=\"status\" depth=\"*\" timeout=\"1\"/></clusterfs>";

const NON_CRITICAL: &str = "<thing name=\"web\"/><thing name=\"cache\" \
                            __independent_subtree=\"2\"><thing name=\"feed\"/></thing>";

/// Sets the shell command that answers for the status of the mount.
fn set_status(lab: &Lab, command: &str) {
    let agent = format!("#!/bin/sh\n[ $1 != monitor ] || {command}\n");
    lab.program("ocf/resource.d/heartbeat/Filesystem", &agent);
}

async fn check_now(lab: &Lab, service: &Service) -> Checked {
    lab.runner.expire_checks(&service.name);
    lab.runner.check(service).await
}

#[tokio::test]
#[ignore = "slow"]
async fn the_fault_of_a_mount_that_stays_counts_only_where_its_service_runs() {
    let lab = Lab::new("mount-stays");
    let cases = [("exit 7", [1, 0, 0]), ("exit 1", [0, 1, 0]), ("exec sleep 1000", [0, 0, 1])];
    for rest in ["<thing name=\"web\"/>", ""] {
        for (status, faults) in cases {
            set_status(&lab, "true");
            let service = lab.service(&format!("{MOUNT}{rest}")).await;
            assert_eq!(lab.runner.start(&service).await, Outcome::Done);
            set_status(&lab, status);
            let found = lab.runner.probe(&service).await;
            let counts = [found.stopped.len(), found.unsure.len(), found.unanswered.len()];
            assert_eq!((found.is_up, counts), (false, faults), "{status} {rest}");
            assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
            assert!(lab.runner.probe(&service).await.is_stopped(), "{status} {rest}");
        }
    }
}

#[tokio::test]
async fn the_rest_of_a_non_critical_part_is_stopped_after_a_probe() {
    let lab = Lab::new("part-found");
    let service = lab.service(NON_CRITICAL).await;
    lab.mark("web");
    lab.mark("cache");
    assert!(lab.runner.probe(&service).await.is_up);
    assert!(matches!(lab.runner.check(&service).await.outcome, Outcome::Partial(_)));
    assert_eq!(lab.log(), ["stop feed", "stop cache"]);
}

#[tokio::test]
async fn a_non_critical_part_is_checked_again_once_a_probe_finds_it_running() {
    let lab = Lab::new("part-back");
    let service = lab.service(NON_CRITICAL).await;
    lab.mark("web");
    for _ in 0..2 {
        assert!(lab.runner.probe(&service).await.is_up);
        assert_eq!(check_now(&lab, &service).await.repaired, []);
    }
    lab.mark("cache");
    let feed = lab.mark("feed");
    assert!(lab.runner.probe(&service).await.is_up);
    assert_eq!(check_now(&lab, &service).await.outcome, Outcome::Done);
    fs::remove_file(feed).unwrap();
    assert_eq!(check_now(&lab, &service).await.repaired.len(), 1);
}

#[tokio::test]
async fn a_part_is_not_given_up_once_a_change_starts_it_removes_it_or_makes_it_critical() {
    let changed = NON_CRITICAL.replace("name=\"cache\"", "name=\"cache\" colour=\"red\"");
    let critical = NON_CRITICAL.replace("__independent_subtree=\"2\"", "");
    for content in [changed.as_str(), critical.as_str(), "<thing name=\"web\"/>"] {
        let lab = Lab::new("part-changed");
        let (old, new) = (lab.service(NON_CRITICAL).await, lab.service(content).await);
        lab.mark("web");
        assert!(lab.runner.probe(&old).await.is_up);
        assert_eq!(lab.runner.given_up()["service:s"], ["ocf:cache"]);
        assert_eq!(lab.runner.apply(&old, &new, || ()).await.outcome, Outcome::Done);
        assert!(lab.runner.given_up().is_empty(), "{content}");
        assert!(lab.runner.probe(&new).await.stopped.is_empty(), "{content}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_mount_that_hangs_leaves_a_probe_open_only_for_a_service_that_was_up_here() {
    let lab = Lab::new("mount-hangs");
    lab.mark("web");
    for (status, open) in [("exec sleep 1000", 0), ("true", 0), ("exec sleep 1000", 1)] {
        set_status(&lab, status);
        let service = lab.service(&format!("{MOUNT}<thing name=\"web\"/>")).await;
        assert_eq!(lab.runner.probe(&service).await.unanswered.len(), open);
    }
}

#[tokio::test]
async fn a_change_starts_no_child_of_a_part_that_was_given_up() {
    let lab = Lab::new("child-changed");
    let changed = NON_CRITICAL.replace("name=\"feed\"", "name=\"feed\" colour=\"red\"");
    let (old, new) = (lab.service(NON_CRITICAL).await, lab.service(&changed).await);
    lab.mark("web");
    assert!(lab.runner.probe(&old).await.is_up);
    let applied = lab.runner.apply(&old, &new, || ()).await;
    assert_eq!(lab.log(), ["stop feed"]);
    assert_eq!(applied.delta.to_string(), "ocf:web stays");
}

#[tokio::test]
async fn the_next_job_finishes_the_interrupted_stop_of_a_part() {
    for job in ["check", "apply", "start"] {
        let lab = Lab::new("part-interrupted");
        let service = lab.service(NON_CRITICAL).await;
        let [_, _, hang] = ["web", "feed", "feed.hang"].map(|name| lab.mark(name));
        let stops = async {
            while !fs::read(lab.dir.join("log")).is_ok_and(|log| log == b"stop feed\n") {
                tokio::task::yield_now().await;
            }
        };
        assert!(lab.runner.probe(&service).await.is_up);
        tokio::select! {
            checked = lab.runner.check(&service) => panic!("the stop hangs: {checked:?}"),
            () = stops => assert_eq!(lab.runner.given_up()["service:s"], ["ocf:cache"]),
        }
        fs::remove_file(hang).unwrap();
        lab.log();
        let outcome = match job {
            "check" => lab.runner.check(&service).await.outcome,
            "apply" => lab.runner.apply(&service, &service, || ()).await.outcome,
            _ => lab.runner.start(&service).await,
        };
        assert!(outcome.is_good(), "{job}");
        assert_eq!(lab.log()[..2], ["stop feed", "stop cache"], "{job}");
        check_now(&lab, &service).await;
        assert!(lab.log().is_empty(), "{job}");
    }
}

#[tokio::test]
async fn a_change_that_interrupts_a_restart_starts_the_parent_first() {
    let lab = Lab::new("restart-interrupted");
    let text = "<thing name=\"disk\" __independent_subtree=\"1\"><thing name=\"db\"/></thing>";
    let old = lab.service(text).await;
    let new = lab.service(&text.replace("/>", " colour=\"red\"/>")).await;
    assert!(lab.runner.start(&old).await.is_good());
    fs::remove_file(lab.dir.join("disk")).unwrap();
    let hang = lab.mark("disk.hang");
    let restarts = async {
        while !fs::read(lab.dir.join("log")).is_ok_and(|log| log.ends_with(b"stop disk\n")) {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        checked = check_now(&lab, &old) => panic!("the restart hangs: {checked:?}"),
        () = restarts => fs::remove_file(hang).unwrap(),
    }
    lab.log();
    assert!(lab.runner.apply(&old, &new, || ()).await.outcome.is_good());
    assert_eq!(lab.log(), ["stop db", "stop disk", "start disk", "start db"]);
}

#[tokio::test]
async fn a_missing_script_is_an_obstacle_unless_a_mount_may_bring_it() {
    let lab = Lab::new("obstacle");
    set_status(&lab, "exit 7");
    lab.program("bin/there", "#!/bin/sh\n");
    lab.program("mounted/stale", "#!/bin/sh\n");
    std::os::unix::fs::symlink(lab.dir.join("mounted/run"), lab.dir.join("bin/link")).unwrap();
    let dir = lab.dir.display().to_string();
    let mount = format!("<clusterfs name='d' device='/dev/d' mountpoint='{dir}/mounted'/>");
    for (before, file, is_obstacle) in [
        ("", "bin/there", false),
        ("", "bin/gone", true),
        ("", "absent/run", true),
        (mount.as_str(), "bin/gone", true),
        (mount.as_str(), "mounted/run", false),
        (mount.as_str(), "bin/link", false),
        (mount.as_str(), "absent/run", false),
    ] {
        let service = lab.service(&format!("{before}<script name='a' file='{dir}/{file}'/>")).await;
        let expected = is_obstacle.then(|| format!("script:a: there is no {dir}/{file}"));
        assert_eq!(lab.runner.find_obstacle(&service).await, expected, "{before} {file}");
    }
}
