//! Installs, upgrades and removes the Debian packages on fresh test hosts. Nothing is installed on
//! this machine.

pub(super) mod corosync;
mod guard;
mod rolling;
mod rpm;

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use lab::old_release::{OldRelease, former};
use lab::programs;
use lab::systemd::{Image, Machines};
use rustix::fs::FlockOperation;
use testbed::scratch::Scratch;

/// Root of the source tree.
pub(in crate::live) const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Tested packages of older releases.
const FORMER: [&str; 4] = ["clusterd", "libcluster1", "cluster-monitor", "fenced"];

/// All tested packages.
const ALL: [&str; 7] = [
    "clusterd",
    "libcluster1",
    "cluster-monitor",
    "fenced",
    "qdiskd",
    "cluster-files",
    "cluster-witness",
];

/// Queries the monitor for the quorum state.
const METRICS: &str = "bash -c \"exec 3<>/dev/tcp/127.0.0.1/9664; \
                       printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; \
                       grep '^ha_cluster_corosync_quorate 1' <&3\"";

/// Builds packages with this version from a source tree and compiled programs.
pub(super) fn packages(source: &Path, programs: &Path, version: &str, out: &Path) {
    let build = Build { source, programs, version };
    // Every build uses the same directories below `debian`, also in other processes of the tests.
    let lock = File::create(Path::new(SOURCE).join("target/packages.lock"));
    let lock = lock.expect("the directory is writable");
    rustix::fs::flock(&lock, FlockOperation::LockExclusive).expect("a local file can be locked");
    // A build takes half a minute, so the tests of one run of nextest share it.
    let shared = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages").join(version);
    let Ok(run) = std::env::var("NEXTEST_RUN_ID") else { return build.run(out) };
    let inputs = format!("{run} {} {}", source.display(), programs.display());
    let copy = || -> io::Result<()> {
        let (stamp, files) = (shared.join("inputs"), shared.join("files"));
        if !fs::read_to_string(&stamp).is_ok_and(|built| built == inputs) {
            if shared.exists() {
                fs::remove_dir_all(&shared)?;
            }
            build.run(&files);
            fs::write(stamp, &inputs)?;
        }
        fs::create_dir_all(out)?;
        for file in fs::read_dir(files)? {
            let file = file?;
            fs::copy(file.path(), out.join(file.file_name()))?;
        }
        Ok(())
    };
    copy().expect("the directories are writable");
}

/// Packages of a source tree with finished programs.
struct Build<'a> {
    source: &'a Path,
    programs: &'a Path,
    version: &'a str,
}

impl Build<'_> {
    /// Writes the packages to `out`.
    fn run(&self, out: &Path) {
        let &Self { source, programs, version } = self;
        let made = Command::new("debian/rules")
            .arg("binary")
            .current_dir(source)
            .envs([("PROGRAMS", programs), ("LIBRARIES", programs), ("OUT", out)])
            .env("VERSION", version)
            // Compression would take most of the time.
            .env("DPKG_DEB_COMPRESSOR_TYPE", "none")
            .stdin(Stdio::null())
            .output()
            .expect("it is a program");
        let output = String::from_utf8_lossy(&made.stderr);
        assert!(made.status.success(), "{output}{}", String::from_utf8_lossy(&made.stdout));
    }
}

/// Builds packages and copies those in `names` to `/root` of each host.
fn with_built(image: Image, scratch: &Path, build: &Build<'_>, names: &[&str]) -> Image {
    let &Build { source, programs, version } = build;
    let out = scratch.join(version);
    packages(source, programs, version, &out);
    names.iter().fold(image, |image, name| {
        let file = file_name(name, version);
        image.copy(&out.join(&file), &format!("/root/{version}/{file}"))
    })
}

/// Adds these packages of the current programs to each host, in `/root/1`.
pub(super) fn with_current(image: Image, scratch: &Path, names: &[&str]) -> Image {
    let build = Build { source: Path::new(SOURCE), programs: &programs(), version: "1" };
    with_built(image, scratch, &build, names)
}

/// The same with the packages of a node that runs services.
pub(super) fn with_all_packages(image: Image, scratch: &Path) -> Image {
    with_current(image, scratch, &[&ALL[..], &["rgmanager"]].concat())
}

/// File of a package.
fn file_name(name: &str, version: &str) -> String {
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    format!("{name}_{version}_{architecture}.deb")
}

/// Adds these packages of an older release to each host, in a directory with its number.
fn with_former(image: Image, former: &OldRelease, scratch: &Path, names: &[&str]) -> Image {
    let OldRelease { release, programs, source } = former;
    with_built(image, scratch, &Build { source, programs, version: release }, names)
}

/// Gives both hosts a configuration and the same key, as described in the documentation.
fn configure(hosts: &Machines) {
    let _ = hosts.run_ok(1, "cman_keygen");
    let key = hosts.run_ok(1, "base64 -w0 /etc/cluster/key");
    let copied = format!("umask 377; echo {key} | base64 -d >/etc/cluster/key");
    let _ = hosts.run_ok(0, &copied);
    let example = "/usr/share/doc/clusterd/examples/cluster.conf";
    for host in 0..2 {
        let _ = hosts.run_ok(
            host,
            &format!("sed s/node1/iscsi1/\\;s/node2/iscsi2/ {example} >/etc/cluster/cluster.conf"),
        );
        // In two-node mode, a node waits for the other one before it joins the fence domain.
        let _ = hosts.run_ok(host, "systemctl start --no-block cman.target");
    }
}

fn install(hosts: &Machines, host: usize, version: &str) {
    let line = format!("apt-get install -qy --no-install-recommends /root/{version}/*.deb");
    let _ = hosts.run_ok(host, &line);
    assert_eq!(hosts.run_ok(host, "dpkg-query -Wf '${Version}' clusterd"), version);
}

/// Adds a fence device and a service to the configuration.
const MANAGED: &str = r#"method='<fence><method name="1"><device name="a"/></method></fence>'
devices='<fencedevices><fencedevice name="a" agent="fence_a"/></fencedevices>'
sed -i -e 's/config_version="1"/config_version="2"/' \
    -e "s,\(nodeid=\"[12]\"\)/>,\1>$method</clusternode>," \
    -e "s,</cluster>,$devices<rm><service name=\"www\"/></rm>&," /etc/cluster/cluster.conf
cman_tool version -r"#;

/// Installs empty packages with the names of two packages of Debian, which hosts without a network
/// cannot download.
const DEBIAN: &str = r#"set -e
cd /root/all
for name in fence-agents resource-agents; do
    mkdir -p $name/DEBIAN
    printf 'Package: %s\nVersion: 9:9\nArchitecture: all\nMaintainer: none\nDescription: empty\n' \
        $name >$name/DEBIAN/control
    dpkg-deb -b $name $name.deb
done
dpkg -i fence-agents.deb resource-agents.deb"#;

/// Runs the commands that install missing programs of a member, as `cluster check` prints them, and
/// simulates every other `apt install` that a program recommends.
fn recommended_packages_can_be_installed(hosts: &Machines, host: usize) {
    // The operator answers "yes".
    let settings = "APT::Install-Recommends no; APT::Get::Assume-Yes yes;";
    let plain = format!("echo '{settings}' >/etc/apt/apt.conf.d/plain");
    let _ = hosts.run_ok(host, &format!("{plain}; apt-get remove -qy fenced && ! pidof fenced"));
    let _ = hosts.run_ok(host, "ln -s /root/2/*.deb /root/all/");
    let _ = hosts.run_ok(host, MANAGED);
    is_every_package_known(hosts, host);
    let _ = hosts.run_ok(host, DEBIAN);
    for program in ["fenced", "rgmanager"] {
        let shown = format!("cluster check --here | grep -A1 '{program} is not installed'");
        let command = hosts.run_ok(host, &format!("{shown} | tail -n 1"));
        let _ = hosts.run_ok(host, &format!("cd /root/all && {}", command.trim()));
        let _ = hosts.run_ok(host, &format!("! {shown} && systemctl is-active {program}"));
    }
}

fn is_every_package_known(hosts: &Machines, host: usize) {
    let sources = ["tools/src", "daemon/src", "daemon/ldap/src", "managers"];
    let sources = sources.map(|dir| Path::new(SOURCE).join(dir));
    let mut grep = Command::new("grep");
    grep.args(["-rhoE", "--include=*.rs", r#"apt install( [-./_*a-z0-9]*[a-z0-9])+"#])
        .args(["--exclude=tests.rs", "--exclude-dir=tests"])
        .args(sources);
    let found = grep.output().expect("it is installed");
    let found = String::from_utf8(found.stdout).expect("source files are text");
    assert!(found.contains("apt install ./fenced_*.deb\n"), "{found}");
    // Without package lists, `apt-get` finds only the packages of the project.
    let is_listed = hosts.run(host, "apt-cache show corosync").code == Some(0);
    for command in found.lines() {
        let names = command.trim_start_matches("apt install ");
        if is_listed || names.split(' ').all(|name| name.starts_with("./")) {
            let _ = hosts.run_ok(host, &format!("cd /root/all && apt-get install -s {names}"));
        }
    }
}

#[test]
#[ignore = "root"]
fn packages_are_installed_upgraded_and_removed() {
    let programs = programs();
    kit::need(Command::new("dh").arg("--version").output().is_ok(), "apt install debhelper");
    let scratch = Scratch::new("cluster-packages").expect("the temporary directory is writable");
    let place = scratch.path();
    let source = Path::new(SOURCE);
    let mut image = with_built(
        Image::default(),
        place,
        &Build { source, programs: &programs, version: "1" },
        &ALL,
    );
    image = with_built(image, place, &Build { source, programs: &programs, version: "2" }, &ALL);
    let rgmanager = file_name("rgmanager", "2");
    image = image.copy(&place.join("2").join(&rgmanager), &format!("/root/all/{rgmanager}"));
    let former = former();
    let first = former.release.as_str();
    image = with_former(image, &former, place, &FORMER);
    let mut hosts = Machines::new(&image, 2);
    for (host, version) in [(0, first), (1, "1")] {
        hosts.boot(host, &[]);
        install(&hosts, host, version);
        let state = hosts.run(host, "systemctl is-active clusterd; systemctl --failed -q").stdout;
        assert_eq!(state, "inactive\n", "no unit starts or fails");
    }
    let untold = "for it in $(dpkg -L clusterd fenced qdiskd cluster-files cluster-witness | \
        sed -n s,^/usr/sbin/,,p); do \
        test -s /usr/share/man/man8/$it.8.gz || echo $it; done";
    assert_eq!(hosts.run_ok(1, untold), "", "every program has its manual page");
    // The search path of cron.
    let _ = hosts.run_ok(1, "env -i PATH=/usr/bin:/bin cluster-lock --version");
    configure(&hosts);
    (0..2).for_each(|host| hosts.until(host, "cman_tool status | grep '^Nodes: 2'"));
    servers_run_only_on_request(&hosts);

    // A node stores the highest time that its clock has shown. Here it is a year ahead.
    let boot = "/var/lib/cluster/boot";
    let ahead =
        hosts.run_ok(0, &format!("echo $(($(cat {boot}) + 31536000000000000)) | tee {boot}"));
    let conf = hosts.run_ok(0, "sha256sum /etc/cluster/*");
    // Each node joins the fence domain when it starts.
    let together = "cman_tool status | grep '^Nodes: 2' && fence_tool ls | grep '^member count  2'";
    // An upgrade of the daemon alone must not remove `fenced`.
    let alone =
        hosts.run_ok(1, "apt-get install -s /root/2/clusterd_*.deb /root/2/libcluster1_*.deb");
    assert!(alone.contains("Inst clusterd") && !alone.contains("Remv"), "{alone}");
    for host in 0..2 {
        install(&hosts, host, "2");
        hosts.until(host, &format!("systemctl is-active cman.target && {together}"));
        // The other node stays quorate all the time.
        let _ = hosts.run_ok(1 - host, "! journalctl -t clusterd -o cat | grep 'quorum lost'");
    }
    assert_eq!(hosts.run_ok(0, "sha256sum /etc/cluster/*"), conf);
    let _ = hosts.run_ok(0, &format!("test $(cat {boot}) -gt {}", ahead.trim()));
    hosts.reboot(0);
    hosts.until(0, &format!("systemctl is-active cman.target && {together}"));
    let seen = hosts.run_ok(1, "journalctl -t clusterd -o cat | grep 'lost node 1'");
    assert!(seen.lines().all(|line| line.contains("(iscsi1) (left)")), "in order: {seen}");

    recommended_packages_can_be_installed(&hosts, 1);
    hosts.until(1, together);
    remove(&hosts);
}

fn servers_run_only_on_request(hosts: &Machines) {
    assert_eq!(hosts.run(1, "systemctl is-enabled cluster-monitor").stdout, "disabled\n");
    let witness =
        "systemctl is-active cluster-witness; systemctl is-enabled cluster-witness-server";
    assert_eq!(hosts.run(1, witness).stdout, "active\ndisabled\n");
    let _ = hosts.run_ok(1, "systemctl start cluster-monitor");
    hosts.until(1, METRICS);
}

/// Removes the packages of the first host, and then their files.
fn remove(hosts: &Machines) {
    let _ = hosts.run_ok(0, "systemctl enable cluster-fence-watch.service");
    let _ = hosts.run_ok(0, "apt-get remove -qy clusterd");
    hosts.until(1, "cman_tool status | grep '^Nodes: 1'");
    let _ = hosts.run_ok(0, "! pidof clusterd && test -s /etc/cluster/key -a -s /etc/default/cman");
    // The first host was upgraded, and dpkg keeps the modes of configuration files.
    let modes = hosts.run_ok(1, "stat -c %a /etc/default/cman /etc/default/cluster-monitor");
    assert_eq!(modes, "640\n640\n");
    let all = "clusterd cluster-files cluster-monitor cluster-witness fenced libcluster1";
    let _ = hosts.run_ok(0, &format!("apt-get purge -qy {all}"));
    let left = "find / -xdev -path /root -prune -o -path /proc -prune -o -name 'cluster*' -print \
                | sort";
    let kept = "/etc/cluster\n/etc/cluster/cluster.conf\n/etc/cluster/cluster.conf.1\n";
    assert_eq!(hosts.run_ok(0, left), kept);
}
