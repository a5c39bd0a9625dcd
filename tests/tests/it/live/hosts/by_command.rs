//! Services and fence devices by command, from a fresh cluster to a web server that has moved.

use std::path::Path;

use lab::managers::place::Condition;

use super::Hosts;

/// The program of the service. It must exist on both nodes.
const PROGRAM: &str = r#"cat >/etc/web <<'END'
#!/bin/sh
case $1 in
start) touch /run/web ;;
stop) rm -f /run/web ;;
status) test -e /run/web ;;
esac
END
chmod 755 /etc/web"#;

/// A program that receives events.
const NOTIFY: &str = r#"mkdir -p -m 1777 /run/alerts
cat >/etc/notify <<'END'
#!/bin/sh
echo "$(id -un) $CLUSTER_EVENT" >>/run/alerts/log
END
chmod 755 /etc/notify"#;

/// A comment of the administrator, and irregular layout.
const OWN: &str = r#"c=/etc/cluster/cluster.conf
sed -i -e 's/config_version="1"/config_version="2"/' \
    -e 's/  <fencedevices/  <!-- ours: ask Anna -->\n\t<fencedevices/' $c && cman_tool version -r"#;

/// Adds the attribute of a newer version with a typo.
const TYPO: &str = r#"c=/etc/cluster/cluster.conf
v=$(sed -n 's/.*config_version="\([0-9]*\)".*/\1/p' $c)
sed -i -e "s/config_version=\"$v\"/config_version=\"$((v + 1))\"/" \
    -e 's/<cman /<cman expected_vote="2" /' $c"#;

/// Whether the file is at least as new as the version in use.
const WRITTEN: &str = r#"test "$(sed -n 's/.*config_version="\([0-9]*\)".*/\1/p' \
    /etc/cluster/cluster.conf)" -ge "$(cman_tool version | sed 's/.* //')""#;

impl Hosts {
    /// Starts the managers of both nodes, which systemd would do.
    fn managers(&mut self) {
        for host in 0..2 {
            for name in ["fenced", "rgmanager"] {
                let line = format!("exec {}/{name}", self.programs);
                self.place.start(host, name, &line).expect("it is built");
                if name == "fenced" {
                    self.until(host, "fence_tool join -w 20");
                }
            }
        }
    }

    /// Runs a command that must be refused with this text, and without a change.
    fn refused(&self, line: &str, why: &str) {
        let conf = "cat /etc/cluster/cluster.conf";
        // After a change on the other node, this one writes the file a moment later.
        self.until(0, WRITTEN);
        let before = self.fine(0, conf);
        let ran = self.run(0, line);
        assert!(ran.code == Some(3) && ran.contains(why), "{line}: {:?} {}", ran.code, ran.output);
        assert_eq!(self.fine(0, conf), before, "{line}");
    }

    /// The node that has an address.
    fn at(&self, address: &str) -> usize {
        let mut found = None;
        let look = |_: &lab::managers::place::Hosts| {
            found = (0..2).find(|host| {
                let ran =
                    self.run(*host, &format!("test -e /run/web && ip -o addr | grep {address}/"));
                ran.fine()
            });
            Ok(Condition::when(found.is_some(), "nobody has it"))
        };
        self.place.until(address, look).expect("it has started");
        found.expect("it has started")
    }
}

#[test]
#[ignore = "root"]
fn services_and_fence_devices_are_managed_by_command() {
    let _alone = lab::alone();
    kit::need(Path::new("/usr/sbin/fence_dummy").exists(), "apt install fence-agents");
    let mut hosts = Hosts::new();
    let output = hosts.fine(0, "cluster setup san node1 node2");
    (0..2).for_each(|host| drop(hosts.fine(host, PROGRAM)));
    let _ = hosts.fine(0, OWN);
    hosts.managers();
    fence_devices(&hosts, &output);
    services(&hosts);
    alerts(&mut hosts);
    versions(&hosts);
    together_and_apart(&hosts);
    address_of_a_primary(&hosts);

    let text = hosts.fine(1, "cat /etc/cluster/cluster.conf");
    assert!(text.contains("  <!-- ours: ask Anna -->\n\t<fencedevices"), "{text}");
    let _ = hosts.fine(0, TYPO);
    let ran = hosts.run(0, "cman_tool version -r");
    assert!(ran.code == Some(1) && ran.contains("(expected: expected_votes)"), "{}", ran.output);
    hosts.refused("cluster service add x --script /etc/web", "changes that are not in use");
    let forced = ran.output.lines().find_map(|line| line.strip_suffix(" loads it as it is"));
    let _ = hosts.fine(0, forced.expect("it says how"));
}

/// Adds a device for each node with the command that `cluster setup` prints.
fn fence_devices(hosts: &Hosts, output: &str) {
    let hint = output.lines().find_map(|line| line.trim().strip_prefix("for each node: "));
    let hint = hint.expect("cluster setup says how to go on");
    let device = |node: &str| {
        let device = format!("status_file=/run/{node} test_only=1");
        hint.replace("node1", node)
            .replace("NAME", &format!("power-{node}"))
            .replace("fence_ipmilan", "fence_dummy")
            .replace("HYPERVISOR_AGENT", "fence_dummy")
            .replace(":GUEST", "")
            .replace("ip=ADDRESS username=USER", &device)
    };
    let _ = hosts.fine(0, "printf on >/run/node1; printf off >/run/node2");
    let output = hosts.fine(0, &device("node1"));
    assert!(output.contains("power-node1 fences node1\n"), "{output}");
    hosts.refused(&device("node2"), "this port is not its own");
    let _ = hosts.fine(0, "printf on >/run/node2");
    let preview = hosts.fine(0, &format!("{} --dry-run", device("node2")));
    assert!(preview.contains("\n+          <device name=\"power-node2\"/>\n"), "{preview}");
    let _ = hosts.fine(0, &device("node2"));
    assert_eq!(
        hosts.fine(0, "cluster fence list"),
        "power-node1: fence_dummy for node1\npower-node2: fence_dummy for node2\n"
    );
    assert!(hosts.fine(1, "fence_tool check || true").contains("power-node2"));

    // The metadata of the agent tells which arguments are missing. A password is read from a file,
    // because other users can see the command line.
    let add = "cluster fence add bmc --agent fence_ipmilan --node node1";
    hosts.refused(&format!("{add} username=me"), "add ip=VALUE --password-file FILE");
    hosts.refused(&format!("{add} pasword=x"), "did you mean password?");
    hosts.refused(
        "cluster fence add x --agent fence_ipmlan --node node1",
        "did you mean fence_ipmilan?",
    );
    // The address belongs to no host of this network.
    let absent = "ip=192.168.10.99 username=me --password-file - ipmitool_timeout=2";
    let output = hosts.fine(0, &format!("echo hunter2 | {add} {absent}"));
    assert_eq!(output.matches("bmc does not work from here").count(), 1, "{output}");
    let device = hosts.fine(1, "grep fence_ipmilan /etc/cluster/cluster.conf");
    assert!(device.contains("password=\"hunter2\""), "{device}");
    let change = "cluster fence change bmc --without node1 lanplus=1";
    assert!(hosts.fine(0, change).contains("bmc fences no node"));
    assert!(hosts.fine(1, "cluster fence remove bmc").contains("bmc is removed"));
}

/// A program on both nodes receives the events of the cluster.
fn alerts(hosts: &mut Hosts) {
    let add = "cluster alert add /etc/notify";
    hosts.refused(add, "there is no program /etc/notify");
    let _ = hosts.fine(0, NOTIFY);
    hosts.refused(add, "on node1: scp -p /etc/notify node2:/etc/notify");
    let _ = hosts.fine(1, &format!("{NOTIFY}; chmod 700 /etc/notify"));
    hosts.refused(add, "PROBLEM node2: user nobody may not execute /etc/notify");
    let _ = hosts.fine(1, "chmod 755 /etc/notify");
    for host in 0..2 {
        let line = format!("exec {}/cluster-monitor alerts", hosts.programs);
        hosts.place.start(host, "alerts", &line).expect("it is built");
    }
    let output = hosts.fine(0, add);
    assert!(output.ends_with("/etc/notify receives the events of node1 and node2\n"), "{output}");
    assert_eq!(hosts.fine(1, "cluster alert list"), "/etc/notify (as nobody)\n");
    for host in 0..2 {
        let look = |place: &lab::managers::place::Hosts| {
            let log = place.machines[host].printed("alerts");
            Ok(Condition::when(log.contains("sending events to 1 programs"), &log))
        };
        hosts.place.until("the new alert", look).expect("the configuration is read");
    }
    let _ = hosts.fine(0, "clusvcadm -R service:www");
    for host in 0..2 {
        hosts.until(host, "grep -x 'nobody service_started' /run/alerts/log");
    }
    // A new node joins without the program. The check at the end finds problems, because `fenced`
    // does not run there.
    let output = hosts.run(0, "cluster add node3 --verbose 2>&1").output;
    let warning = output.find("WARNING node3: there is no program /etc/notify");
    assert!(warning.is_some_and(|at| Some(at) < output.find("nodes use version")), "{output}");
    let _ = hosts.run(0, "cluster remove node3");
    let _ = hosts.fine(0, "! grep 'node name=.node3' /etc/cluster/cluster.conf");
    let output = hosts.fine(1, "cluster alert remove /etc/notify");
    assert!(output.ends_with("/etc/notify receives no more events\n"), "{output}");
    // The other node uses the new version, and is about to write its file.
    hosts.until(0, "test -z \"$(cluster alert list)\"");
    hosts.refused("cluster alert remove /etc/notify", "/etc/notify receives no events");
}

/// A service comes back with an earlier version of the configuration, and with a backup.
fn versions(hosts: &Hosts) {
    let conf = "/etc/cluster/cluster.conf";
    let _ = hosts.fine(0, &format!("cp {conf} /run/backup"));
    let _ = hosts.fine(1, "cluster service remove www");
    let list = hosts.fine(1, "cluster config list");
    let removed = list.lines().next().expect("one is in use");
    assert!(removed.contains("in use") && removed.contains("service \"www\" removed"), "{list}");
    let before = list.lines().nth(1).and_then(|line| line.split(' ').next());
    let restore = format!("cluster config restore {}", before.expect("it is kept"));
    let preview = hosts.fine(1, &format!("{restore} --dry-run"));
    let added = |line: &str| line.starts_with('+') && line.contains("<service name=\"www\"");
    assert!(preview.lines().any(added), "{preview}");
    assert!(preview.contains("\nservice:www is new\n"), "{preview}");
    let _ = hosts.fine(1, &restore);
    let _ = hosts.at("192.168.10.100");

    for (change, why) in [
        ("s/name=\"san\"/name=\"other\"/", "needs a restart"),
        ("s/expected_votes/expected_vote/", "expected: expected_votes"),
        // Only the nodes can find this. The first one has written its file by then.
        ("s,keyfile=\"[^\"]*\",keyfile=\"/etc/cluster/none\",", "/etc/cluster/none"),
    ] {
        let _ = hosts.fine(0, &format!("sed '{change}' /run/backup >/run/changed"));
        hosts.refused("cluster config restore /run/changed", why);
    }
    hosts.refused("cluster config restore 999", "cluster config list shows the versions");
    let _ = hosts.fine(0, "cluster service remove www");
    let output = hosts.fine(0, "cluster config restore /run/backup");
    assert!(output.ends_with("/run/backup is restored\n"), "{output}");
    let _ = hosts.at("192.168.10.100");
}

fn services(hosts: &Hosts) {
    let add = |name: &str, words: &str| format!("cluster service add {name} {words}");
    hosts.refused(&add("www", "--ip 10.9.9.9/24"), "is in no subnet of this node");
    hosts.refused(&add("www", "--ip 192.168.10.12/24"), "it already has the address");
    hosts.refused(&add("www", "--ip 192.168.10.13/24"), "another host already uses");
    hosts.refused(&add("www", "--script /etc/wbe"), "the service could not start: script:wbe");
    hosts.refused(&add("www", "--script /etc/web recovery=mve"), "is not restart or relocate");
    let www = add("www", "--ip 192.168.10.100/24 --script /etc/web --prefer node2");
    let preview = hosts.fine(0, &format!("{www} --dry-run"));
    let line = "<ip address=\"192.168.10.100/24\"/>";
    let added = |it: &str| it.strip_prefix('+').is_some_and(|it| it.trim_start() == line);
    assert!(preview.lines().any(added), "{preview}");

    let output = hosts.fine(0, &www);
    assert!(output.ends_with("service:www runs on node2\n"), "{output}");
    assert_eq!(hosts.at("192.168.10.100"), 1);
    verbs(hosts);
    let output = hosts.fine(0, "cluster service change www --only node1");
    assert!(output.ends_with("service:www runs on node1\n"), "{output}");
    assert_eq!(hosts.at("192.168.10.100"), 0);
    hosts.refused(&www, "there is already a service www");
    let output =
        hosts.fine(1, "cluster service change www --ip 192.168.10.101/24 recovery=relocate");
    assert!(output.contains("service:www runs on "), "{output}");
    let _ = hosts.at("192.168.10.101");
    let listed = "www: ip:192.168.10.101/24, script:web (domain=www recovery=relocate)\n";
    assert_eq!(hosts.fine(0, "cluster service list"), listed);

    let output = hosts.fine(0, "cluster service remove www");
    assert!(output.starts_with("stopping service:www\n"), "{output}");
    for host in 0..2 {
        let _ = hosts.fine(host, "! test -e /run/web && ! ip -o addr | grep 192.168.10.101/");
    }
    let _ = hosts.fine(0, &www);
}

/// Plays the daily operation, from the script with its expected results.
fn verbs(hosts: &Hosts) {
    let (functions, parts) = include_str!("verbs.sh").split_once("\n\n").expect("it has parts");
    for part in parts.split("\n\n") {
        let _ = hosts.fine(0, &format!("{functions}\n{part}"));
    }
}

/// The address of a promotable clone moves with its primary. `live::services::clones` tests all
/// else, on hosts that cannot change their addresses.
fn address_of_a_primary(hosts: &Hosts) {
    let add = "cluster service add sql --promotable --resource ocf:type=heartbeat:Stateful";
    let output = hosts.fine(0, &format!("{add} --ip 192.168.10.102/24"));
    assert!(output.contains("on node1 and node2; its primary service:sql runs on "), "{output}");
    let role = "cat /run/resource-agents/Stateful-*; ip -o addr | grep -c 192.168.10.102/ || :";
    for primary in 0..2 {
        let _ = hosts.fine(0, &format!("clusvcadm -r sql -m node{}", primary + 1));
        let roles = [primary, 1 - primary].map(|host| hosts.fine(host, role));
        assert_eq!(roles, ["master\n1\n", "slave\n0\n"]);
    }
    let _ = hosts.fine(0, "cluster service remove sql");
}

/// Keeps two services on one node, then on different ones.
fn together_and_apart(hosts: &Hosts) {
    for host in 0..2 {
        let _ = hosts.fine(host, "sed 's/web/db/' /etc/web >/etc/db && chmod 755 /etc/db");
    }
    // Waits until the two services run on these nodes.
    let run_on = |db: usize, www: usize| {
        let files = [(db, "db"), (www, "web")];
        for host in 0..2 {
            let test = files.map(|(node, file)| {
                format!("{} test -e /run/{file}", if node == host { "" } else { "!" })
            });
            hosts.until(host, &test.join(" && "));
        }
    };
    let output = hosts.fine(0, "cluster service add db --script /etc/db --only node1");
    assert!(output.ends_with("service:db runs on node1\n"), "{output}");
    let output = hosts.fine(0, "cluster service change www --with db");
    assert!(output.ends_with("service:www runs on node1\n"), "{output}");
    run_on(0, 0);
    let _ = hosts.fine(1, "cluster service change db --only ''");
    let _ = hosts.fine(1, "clusvcadm -r db -m node2");
    run_on(1, 1);
    let ran = hosts.run(0, "clusvcadm -r www -m node1");
    assert!(!ran.fine() && ran.contains("it runs only with service:db"), "{}", ran.output);
    let _ = hosts.fine(0, "cluster standby node2");
    run_on(0, 0);
    let output =
        hosts.fine(0, "cluster unstandby node2 && script -qec 'clusvcadm -d db' /dev/null");
    assert!(output.contains("clusvcadm: warning: service:www would stop, because"), "{output}");
    hosts.until(0, "! test -e /run/web");
    let output = hosts.fine(0, "clustat -l -s service:www || true");
    assert!(output.contains("Waits For       : service:db, which it needs"), "{output}");
    let _ = hosts.fine(0, "clusvcadm -e db -m node2");
    run_on(1, 1);

    hosts.refused("cluster service change db --with www", "need each other");
    hosts.refused("cluster service change www --apart-from db", "because of \"with\"");
    let output = hosts.fine(0, "cluster service change www --with '' --apart-from db");
    assert!(output.ends_with("service:www runs on node1\n"), "{output}");
    run_on(1, 0);
    hosts.refused("cluster service remove db", "cluster service change www --apart-from");
    let _ = hosts.fine(0, "cluster service change www --apart-from ''");
    let _ = hosts.fine(0, "cluster service remove db");
}
