//! `cluster standby` and `cluster maintenance` on three hosts. The services themselves record their
//! owners, and whether there were two at the same time.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT};

const SERVICE: &str = include_str!("modes/service.sh");

const SERVICES: [&str; 3] = ["a", "b", "c"];

/// Three nodes. All services prefer the second one.
fn conf(dir: &Path) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\"><device \
             name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>\n"
        )
    };
    let service = |name: &str| {
        format!(
            "<service name=\"{name}\" domain=\"second\"><script name=\"{name}\" \
             file=\"{}/{name}\"><action name=\"status\" depth=\"*\" interval=\"1\"/></script>\
             </service>\n",
            dir.display()
        )
    };
    format!(
        "<cluster name=\"modes\" config_version=\"1\"><totem token=\"1000\"/>\n\
         <fence_daemon post_join_delay=\"3\"/><clusternodes>\n{}</clusternodes>\
         <!-- kept --><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/>\
         </fencedevices><rm><failoverdomains><failoverdomain name=\"second\" ordered=\"1\">\
         <failoverdomainnode name=\"iscsi2\" priority=\"1\"/></failoverdomain></failoverdomains>\n\
         {}</rm></cluster>",
        (1..=3).map(node).collect::<String>(),
        SERVICES.map(service).concat()
    )
}

/// The hosts, and the files of their services.
struct Site<'l> {
    lab: &'l Lab,
    rack: Rack<'l>,
    dir: PathBuf,
}

impl Site<'_> {
    /// Runs a command on a host, which must succeed. Returns its output.
    fn run_ok(&self, host: usize, line: &str) -> String {
        let ran = self.lab.run(host, line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", self.log());
        ran.stdout + &ran.stderr
    }

    /// Waits until a shell condition holds on the first host.
    fn until(&self, line: &str) {
        let end = Instant::now() + TIMEOUT;
        while self.lab.run(0, line).code != Some(0) {
            let shown = || self.lab.run(0, "clustat -l; cman_tool nodes").stdout;
            assert!(Instant::now() < end, "never: {line}\n{}\n{}", shown(), self.log());
        }
    }

    /// Waits until all services are started, and have these owners.
    fn until_on(&self, owner: &str) {
        let count = SERVICES.len();
        self.until(&format!("test $(clustat | grep -c ' {owner} .* started') = {count}"));
    }

    fn log(&self) -> String {
        let read = |host| fs::read_to_string(self.lab.home(host).dir().join("log/rgmanager.log"));
        (0..3).map(|host| read(host).unwrap_or_default()).collect()
    }

    /// All owners of the services so far.
    fn owners(&self) -> String {
        let read = |name: &str| fs::read_to_string(self.dir.join(format!("{name}.owners")));
        let owners: String = SERVICES.map(|name| read(name).unwrap_or_default()).concat();
        assert!(!owners.contains("TWO OWNERS"), "{owners}\n{}", self.log());
        owners
    }

    /// Kills the processes of a service on a host.
    fn kill(&self, host: usize, name: &str) {
        fs::write(self.lab.home(host).dir().join("kill"), format!("{name}\n"))
            .expect("the host reads it");
    }
}

#[test]
#[ignore = "root"]
fn services_follow_standby_and_maintenance_and_have_one_owner() {
    let dir = std::env::temp_dir().join(format!("modes-{}", std::process::id()));
    let lab = Lab::new(&Setup::new(&conf(&dir), 4));
    fs::create_dir_all(&dir).expect("the temporary directory is writable");
    for name in SERVICES {
        fs::write(dir.join(name), SERVICE).expect("the directory is ours");
        fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
    let also = format!(
        "rgmanager &\ntest -p \"$home/kill\" || mkfifo \"$home/kill\"\n(while read -r name \
         <\"$home/kill\"; do kill -KILL $(cat {}/$name.$(hostname).$(cat \
         /proc/sys/kernel/random/boot_id)); done) &\n",
        dir.display()
    );
    for host in 0..3 {
        fs::write(lab.home(host).dir().join("also"), &also).expect("the directory is ours");
    }
    let site = Site { lab: &lab, rack: Rack::new(&lab), dir };
    site.rack.on(&[0, 1, 2]);
    site.until("test $(clustat | grep -c rgmanager) = 3");
    site.until_on("iscsi2");
    standby(&site);
    standby_of_a_node_that_is_down(&site);
    maintenance(&site);
    site.owners();
    let _ = fs::remove_dir_all(&site.dir);
}

fn standby(site: &Site<'_>) {
    let output = site.run_ok(0, "cluster standby iscsi2");
    assert!(output.contains("waiting until the services of iscsi2 have moved"), "{output}");
    let shown = site.run_ok(0, "clustat");
    assert!(!shown.contains("iscsi2                         started"), "{shown}");
    assert!(shown.contains("Online, rgmanager, standby"), "{shown}");
    assert!(shown.contains("to end it: cluster unstandby iscsi2"), "{shown}");
    site.until("! clustat | grep ' iscsi2 .* started'");
    assert!(site.run_ok(2, "clustat -x").contains(" standby=\"1\"/>"));
    assert!(site.run_ok(2, "cman_tool status").contains("\nStandby: iscsi2\n"));
    assert!(site.run_ok(2, "cman_tool top --once").contains("NOTE    iscsi2 is in standby\n"));
    let text = fs::read_to_string(site.lab.home(0).config()).expect("the node has it");
    assert!(text.contains("standby=\"1\"") && text.contains("<!-- kept -->"), "{text}");
    // An operator cannot start a service there by mistake.
    let before = site.owners().matches("iscsi2").count();
    let refused = site.lab.run(0, "clusvcadm -r a -m iscsi2");
    assert_eq!(refused.code, Some(250), "{refused:?}");
    // The fence device switches the host off and on again, slowly enough to see it offline.
    site.rack.set_device(Some("waits=5"));
    let _ = site.rack.off(1);
    site.until("clustat | grep 'iscsi2 .* Offline, standby'");
    site.until("clustat | grep 'iscsi2 .* Online, rgmanager, standby'");
    site.rack.set_device(None);
    assert_eq!(site.owners().matches("iscsi2").count(), before, "no service has started there");
    assert!(site.run_ok(1, "cman_tool nodes").contains("  M  "), "it is a member");
    site.run_ok(0, "cluster unstandby iscsi2");
    site.until_on("iscsi2");
}

fn standby_of_a_node_that_is_down(site: &Site<'_>) {
    site.rack.set_device(Some("waits=5"));
    let _ = site.rack.off(1);
    site.until("clustat | grep 'iscsi2 .* Offline'");
    site.run_ok(0, "cluster standby iscsi2");
    site.until("clustat | grep 'iscsi2 .* Online, rgmanager, standby'");
    site.rack.set_device(None);
    site.until("! clustat | grep ' iscsi2 .* started' && test $(clustat | grep -c started) = 3");
    site.run_ok(2, "cluster unstandby iscsi2");
    site.until_on("iscsi2");
}

fn maintenance(site: &Site<'_>) {
    site.run_ok(0, "cluster maintenance on");
    site.until("clustat | grep 'Maintenance Mode: on'");
    let status = site.lab.run(0, "cluster status").stdout;
    assert!(status.contains("maintenance mode") && !status.contains("unwatched"), "{status}");
    let before = site.owners();
    site.kill(1, "a");
    site.until("clustat 2>&1 | grep 'service:a is left as it is during the maintenance'");
    let refused = site.lab.run(0, "clusvcadm -r b");
    assert_eq!(refused.code, Some(245), "{refused:?}");
    assert!(refused.stderr.contains("cluster maintenance off"), "{refused:?}");
    let output = site.run_ok(0, "cluster standby iscsi2");
    assert!(output.contains("until: cluster maintenance off"), "{output}");
    site.run_ok(0, "cluster unstandby iscsi2");
    assert_eq!(site.owners(), before, "no service was touched");
    site.run_ok(0, "cluster maintenance off");
    let count = before.lines().count() + 1;
    site.until(&format!("test $(cat {}/*.owners | wc -l) -ge {count}", site.dir.display()));
    site.until_on("iscsi2");
    assert_eq!(site.owners().lines().count(), count, "only the killed service was started");
}
