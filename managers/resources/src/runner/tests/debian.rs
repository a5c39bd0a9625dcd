//! Tests with Debian's resource agents, as far as they can run on the build host.

use std::fs;
use std::path::Path;

use super::Lab;
use crate::runner::{Host, Outcome};

/// Uses the agents of this machine.
fn lab(name: &str) -> Lab {
    let dir = std::env::temp_dir().join(format!("resources-{}-{name}", std::process::id()));
    let host = Host { work: dir.join("work"), ..Host::default() };
    let agent = host.folders.ocf.join("resource.d/heartbeat/Dummy");
    let is_root = rustix::process::geteuid().is_root();
    kit::need(agent.is_file() && is_root, "apt install resource-agents, and run as root");
    Lab::of(dir, host)
}

#[tokio::test]
#[ignore = "root"]
async fn an_ocf_agent_runs_unchanged() {
    let lab = lab("dummy");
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
#[ignore = "root"]
async fn stopping_a_file_system_kills_processes_that_use_it() {
    let lab = lab("mount");
    let (source, target) = (lab.dir.join("source"), lab.dir.join("target"));
    fs::create_dir(&source).unwrap();
    fs::create_dir(&target).unwrap();
    fs::write(source.join("page"), "hello").unwrap();
    let [from, to] = [&source, &target].map(|path| path.display().to_string());
    let element = format!(
        "<bind-mount name=\"b\" source=\"{from}\" mountpoint=\"{to}\" force_unmount=\"1\"/>"
    );
    let service = lab.service(&element).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert_eq!(fs::read_to_string(target.join("page")).unwrap(), "hello");
    let mut user = std::process::Command::new("sleep").arg("1000").current_dir(&target).spawn();
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!Path::new(&target).join("page").exists());
    user.as_mut().unwrap().wait().expect("the process is killed");
}

/// An operator has a shell in the mount point, and `force_unmount` is off.
#[tokio::test]
#[ignore = "root"]
async fn users_of_a_busy_mount_are_reported() {
    let lab = lab("busy");
    let (source, target) = (lab.dir.join("source"), lab.dir.join("target"));
    fs::create_dir(&source).unwrap();
    fs::create_dir(&target).unwrap();
    let [from, to] = [&source, &target].map(|path| path.display().to_string());
    let place = format!("name=\"b\" source=\"{from}\" mountpoint=\"{to}\"");
    let service = lab.service(&format!("<bind-mount {place}/>")).await;
    // Only the stop that must fail has a short limit, which a busy machine can exceed.
    let limit = "<action name=\"stop\" timeout=\"2\"/>";
    let limited = lab.service(&format!("<bind-mount {place}>{limit}</bind-mount>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    let mut user = std::process::Command::new("sleep").arg("1000").current_dir(&target).spawn();
    let user = user.as_mut().unwrap();
    let Outcome::Failed { resource, reason, .. } = lab.runner.stop(&limited).await else {
        panic!("the stop fails")
    };
    let expected = format!("{to} is in use by process {} (sleep of root)", user.id());
    assert!(resource == "bind-mount:b" && reason.starts_with(&expected), "{reason}");
    user.kill().and_then(|()| user.wait()).expect("it can be killed");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
}

/// A loop device without blocks fails no read, so the device node is replaced by one of no disk.
#[tokio::test]
#[ignore = "root"]
async fn a_mounted_cluster_file_system_does_not_start_without_its_disk() {
    let lab = lab("lost-disk");
    let run = |line: &str| {
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-ec", line]).current_dir(&lab.dir).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    };
    let dir = lab.dir.display();
    let place = format!("name=\"d\" device=\"{dir}/disk\" mountpoint=\"{dir}/data\"");
    let service = lab.service(&format!("<clusterfs {place} fstype=\"ext4\"/>")).await;
    run("truncate -s 8M image; mkfs.ext4 -q image; mkdir data; loop=$(losetup -f --show image); \
         cp -a $loop disk; mount $PWD/disk data; losetup -d $loop");
    let with_disk = lab.runner.start(&service).await;
    run("rm disk; mknod disk b 0 0");
    let without = lab.runner.start(&service).await;
    let stop = lab.runner.stop(&service).await;
    run("umount data");
    assert_eq!((with_disk, stop), (Outcome::Done, Outcome::Done));
    assert!(super::failed(&without).1.contains("dd "), "{without:?}");
}

/// The script stays when the package is removed, or arrives with the files of another node.
#[tokio::test]
#[ignore = "root"]
async fn the_init_script_of_a_missing_package_is_no_running_service() {
    for name in ["nginx", "ssh", "slapd"] {
        let script = fs::read_to_string(format!("/etc/init.d/{name}"));
        let script = kit::need_ok(script.map_err(|_| format!("install the package of {name}")));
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
