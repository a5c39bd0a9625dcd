//! Tests with Debian's resource agents, as far as they can run on the build host.

use std::fs;
use std::path::Path;

use super::Lab;
use crate::runner::{Host, Outcome};

/// Uses the agents of this machine. `None` if there are none, or without root privileges.
fn lab(name: &str) -> Option<Lab> {
    let dir = std::env::temp_dir().join(format!("resources-{}-{name}", std::process::id()));
    let host = Host { work: dir.join("work"), ..Host::default() };
    let agent = host.folders.ocf.join("resource.d/heartbeat/Dummy");
    let is_root = rustix::process::geteuid().is_root();
    if !kit::need(agent.is_file() && is_root, "apt install resource-agents, and run as root") {
        return None;
    }
    Some(Lab::of(dir, host))
}

#[tokio::test]
async fn an_ocf_agent_runs_unchanged() {
    let Some(lab) = lab("dummy") else { return };
    let state = lab.dir.join("state");
    let service = lab
        .service(&format!("<ocf type=\"heartbeat:Dummy\" state=\"{}\"/>", state.display()))
        .await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert!(state.exists() && lab.runner.probe(&service).await.is_up);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!state.exists() && lab.runner.probe(&service).await.is_stopped());
}

#[tokio::test]
async fn stopping_a_file_system_kills_processes_that_use_it() {
    let Some(lab) = lab("mount") else { return };
    let (source, target) = (lab.dir.join("source"), lab.dir.join("target"));
    fs::create_dir(&source).unwrap();
    fs::create_dir(&target).unwrap();
    fs::write(source.join("page"), "hello").unwrap();
    let [from, to] = [&source, &target].map(|path| path.display().to_string());
    let element = format!(
        "<bind-mount name=\"b\" source=\"{from}\" mountpoint=\"{to}\" force_unmount=\"1\"/>"
    );
    let service = lab.service(&element).await;
    match lab.runner.start(&service).await {
        Outcome::Done => {}
        Outcome::Failed { reason, .. } if reason.contains("permission denied") => return,
        other @ (Outcome::Partial(_) | Outcome::Failed { .. }) => panic!("{other:?}"),
    }
    assert_eq!(fs::read_to_string(target.join("page")).unwrap(), "hello");
    let mut user = std::process::Command::new("sleep").arg("1000").current_dir(&target).spawn();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!Path::new(&target).join("page").exists());
    user.as_mut().unwrap().wait().expect("the process is killed");
}

/// An operator has a shell in the mount point, and `force_unmount` is off.
#[tokio::test]
async fn users_of_a_busy_mount_are_reported() {
    let Some(lab) = lab("busy") else { return };
    let (source, target) = (lab.dir.join("source"), lab.dir.join("target"));
    fs::create_dir(&source).unwrap();
    fs::create_dir(&target).unwrap();
    let [from, to] = [&source, &target].map(|path| path.display().to_string());
    let limit = "<action name=\"stop\" timeout=\"2\"/>";
    let element = format!(
        "<bind-mount name=\"b\" source=\"{from}\" mountpoint=\"{to}\">{limit}</bind-mount>"
    );
    let service = lab.service(&element).await;
    match lab.runner.start(&service).await {
        Outcome::Done => {}
        Outcome::Failed { reason, .. } if reason.contains("permission denied") => return,
        other @ (Outcome::Partial(_) | Outcome::Failed { .. }) => panic!("{other:?}"),
    }
    let mut user = std::process::Command::new("sleep").arg("1000").current_dir(&target).spawn();
    let user = user.as_mut().unwrap();
    let Outcome::Failed { resource, reason, .. } = lab.runner.stop(&service).await else {
        panic!("the stop fails")
    };
    let expected = format!("{to} is in use by process {} (sleep of root)", user.id());
    assert!(resource == "bind-mount:b" && reason.starts_with(&expected), "{reason}");
    user.kill().and_then(|()| user.wait()).expect("it can be killed");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}

/// The script stays when the package is removed, or arrives with the files of another node.
#[tokio::test]
async fn the_init_script_of_a_missing_package_is_no_running_service() {
    for name in ["nginx", "ssh", "slapd"] {
        let script = fs::read_to_string(format!("/etc/init.d/{name}"));
        let script = kit::need_ok(script.map_err(|_| format!("install the package of {name}")));
        let Some(script) = script else { continue };
        let lab = Lab::new(&format!("orphan-{name}"));
        lab.program(name, &script.replace("/usr/sbin/", "/nonexistent/"));
        let file = lab.dir.join(name);
        let service =
            lab.service(&format!("<script name=\"s\" file=\"{}\"/>", file.display())).await;
        assert!(lab.runner.probe(&service).await.is_stopped(), "{name}");
        let outcome = lab.runner.start(&service).await;
        assert!(super::failed(&outcome).1.ends_with("its package is not installed"), "{outcome:?}");
        assert_eq!(lab.runner.stop(&service).await, Outcome::Done, "{name}");
    }
}

#[tokio::test]
async fn a_silent_init_script_with_its_program_runs() {
    let lab = Lab::new("silent");
    let script = "#!/bin/sh\ntest -x /bin/sh || exit 0\ncase $1 in start) : >$0.on;;\n\
                  stop) rm -f $0.on;; status) test -e $0.on || exit 3;;\n\
                  *) echo Usage: $0 start; exit 2;; esac\n";
    lab.program("silent", script);
    let file = lab.dir.join("silent");
    let service = lab.service(&format!("<script name=\"s\" file=\"{}\"/>", file.display())).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert!(lab.runner.probe(&service).await.is_up);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}
