//! Hosts that were dropped get no key, log-in or vote. The hosts use the plain `ssh`, and each has
//! its own host key and home directory of root.

mod members_off;
mod old_texts;
mod setups;
mod stores;

use super::Hosts;

/// Prepares a host once.
const INSTALL: &str = "set -e; rm -r /etc/cluster/* /etc/ssh/ssh_host_*
    sed -i '/^root:/s,:/root:,:/var/lib/root:,' /etc/passwd; mkdir -p -m 700 /var/lib/root/.ssh
    ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
    printf 'UsePAM no\\nPidFile none\\nSetEnv PATH=%s\\n' \"$PATH\" >/etc/ssh/sshd_config";

/// What systemd starts on a node.
const START: &str = "cman_tool -t 60 -w join && \
                     { ! grep -q '<device model' /etc/cluster/cluster.conf || corosync-qdevice; }";

/// Logs in with any key that a host has.
const LOG_IN: &str = "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -i /etc/cluster/ssh_key \
                      -i ~/.ssh/id_ed25519";

/// Nodes `node1` and so on, with the numbers from 1, and the witness.
struct Site {
    hosts: Hosts,
    witness: usize,
}

impl Site {
    fn new(nodes: usize) -> Self {
        let mut site = Self { hosts: Hosts::blank(nodes), witness: nodes + 1 };
        for host in 1..=site.witness {
            site.ok(host, INSTALL);
            site.start(host, "sshd", "mkdir -p /run/sshd; exec /usr/sbin/sshd -D -e");
        }
        let qnetd = "corosync-qnetd-certutil -i && exec corosync-qnetd -f -s req";
        site.start(site.witness, "qnetd", qnetd);
        site.until(site.witness, "corosync-qnetd-tool -s");
        site
    }

    fn shell(line: &str) -> String {
        format!("unset CLUSTER_SSH SSH_AUTH_SOCK; export HOME=/var/lib/root; {line}")
    }

    fn start(&mut self, host: usize, name: &'static str, line: &str) {
        let line = format!("PATH={}:$PATH; {}", self.hosts.programs, Self::shell(line));
        self.hosts.place.start(host - 1, name, &line).expect("it is on");
    }

    #[track_caller]
    fn ok(&self, host: usize, line: &str) -> String {
        self.exits(0, host, line)
    }

    #[track_caller]
    fn exits(&self, status: i32, host: usize, line: &str) -> String {
        let ran = self.hosts.run(host - 1, &Self::shell(line));
        let logs = || self.hosts.place.last_log_lines(8);
        assert_eq!(ran.code, Some(status), "{line}: {}\n{}", ran.output, logs());
        ran.output
    }

    /// Runs a command that must print this text, with any exit status.
    #[track_caller]
    fn shows(&self, host: usize, line: &str, text: &str) {
        let output = self.hosts.run(host - 1, &Self::shell(line)).output;
        assert!(output.contains(text), "{line}: {text} is missing:\n{output}");
    }

    fn until(&self, host: usize, line: &str) {
        self.hosts.until(host - 1, &Self::shell(line));
    }

    fn name(&self, host: usize) -> &str {
        self.hosts.place.machines[host - 1].name()
    }

    /// Authorizes root's personal key of a host on others, as the tutorial does.
    fn authorize(&self, from: usize, hosts: &[usize]) {
        let create = "test -e id_ed25519 || ssh-keygen -q -t ed25519 -N '' -C admin -f id_ed25519";
        let key = self.ok(from, &format!("cd ~/.ssh; {create}; cat id_ed25519.pub"));
        for &host in hosts {
            self.ok(host, &format!("echo {} >>~/.ssh/authorized_keys", key.trim()));
            self.until(from, &format!("{LOG_IN} {} true", self.name(host)));
        }
    }

    /// Deletes the lines of [`Site::authorize`].
    fn unauthorize(&self, hosts: &[usize]) {
        for &host in hosts {
            self.ok(host, "sed -i '/ admin$/d' ~/.ssh/authorized_keys");
        }
    }

    fn has_shell(&self, from: usize, host: usize) -> bool {
        let line = format!("{LOG_IN} {} 'echo $((6 * 7))th'", self.name(host));
        self.hosts.run(from - 1, &Self::shell(&line)).contains("42th")
    }

    fn switch_off(&mut self, host: usize) {
        self.hosts.place.crash(host - 1).expect("it is on");
    }

    fn switch_on(&mut self, host: usize) {
        self.hosts.place.boot(host - 1).expect("it is off");
        self.start(host, "sshd", "mkdir -p /run/sshd; exec /usr/sbin/sshd -D -e");
        self.start(host, "access", "exec cluster key watch");
        self.start(host, "start", START);
        self.until(host, "ss -tlnH | grep -q ':22 ' && cman_tool status");
    }

    fn await_members(&self, host: usize, count: usize) {
        self.until(host, &format!("cman_tool status | grep -x 'Nodes: {count}'"));
    }

    /// Waits until the witness has refused another certificate.
    fn await_refusal(&self) {
        let count = "$(grep -c 'marked as not trusted' /var/log/qnetd.out)";
        let before = self.ok(self.witness, &format!("echo {count}"));
        self.until(self.witness, &format!("test {count} -gt {}", before.trim()));
    }
}

#[test]
#[ignore = "root"]
fn a_replaced_host_gets_no_vote_when_all_members_are_stopped() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 4]);
    let output = site.ok(1, "cluster setup web node1 node2 --witness witness");
    site.switch_off(1);
    site.await_members(2, 1);
    site.authorize(2, &[3]);
    site.until(2, "cluster wait -t 1 node2");
    site.ok(2, "install -D /etc/ssh/ssh_host_ed25519_key /var/lib/cluster/files/hosts/node1/key");
    // The witness does not need its copy of the certificate.
    site.ok(4, "rm /etc/corosync/qnetd/nssdb/cluster-web.crt");
    let replaced = site.ok(2, "cluster replace node1 node3");
    assert!(
        replaced.contains("private host keys\n        erase its disk, or create"),
        "{replaced}"
    );

    site.ok(3, "cman_tool -w leave force");
    site.ok(2, "cman_tool -w leave force");
    site.switch_on(1);
    site.await_refusal();
    site.exits(1, 1, "cluster wait -t 1 node1");
    site.ok(2, START);
    site.ok(2, "cluster wait --witness node2");
    site.ok(3, &format!("{START} && cluster wait --witness"));

    assert!(output.contains("node1 and node2 can now log in as root on all nodes"), "{output}");
    for host in ["node2", "witness"] {
        let line =
            "the old host of node1 can still log in there: /var/lib/root/.ssh/authorized_keys:1";
        assert!(replaced.contains(&format!("WARNING {host}: {line}\n")), "{replaced}");
    }
    site.ok(2, "sed -i 1d ~/.ssh/authorized_keys");
    site.ok(4, "sed -i 1d ~/.ssh/authorized_keys");
    assert_eq!([2, 3, 4].map(|host| site.has_shell(1, host)), [false; 3]);
    assert!(site.has_shell(3, 2) && !site.has_shell(3, 4), "the witness runs only its script");
    site.shows(3, "cluster check", "2 nodes checked, 0 problems, 1 warnings");
}

#[test]
#[ignore = "root"]
fn a_removed_host_that_runs_loses_the_witness_and_the_last_node_keeps_its_quorum() {
    let _alone = lab::alone();
    let mut site = Site::new(2);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 --witness witness");
    site.unauthorize(&[2, 3]);
    // The nodes lose each other, and both reach the witness.
    let apart = "nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; \
                 add rule inet t c ip saddr 192.168.10.11 reject'";
    site.ok(2, apart);
    site.await_members(1, 1);
    site.until(1, "cluster wait -t 1 --witness node1");
    let connection = "corosync-qnetd-tool -l | grep -F 192.168.10.11:";
    let before = site.ok(3, connection);

    let losses = "grep -c 'quorum lost' /var/log/cluster/clusterd.log; :";
    let losses_before = site.ok(1, losses);

    site.ok(1, "cluster remove node2");
    site.ok(3, "! corosync-qnetd-tool -l | grep 'Node ID 2'");
    site.await_refusal();
    assert_eq!(site.ok(3, connection), before, "the member has lost its connection");
    assert_eq!(site.ok(1, losses), losses_before);

    // Its next connection has the new certificate.
    site.hosts.place.stop(2, "qnetd").expect("it runs");
    site.start(3, "qnetd", "exec corosync-qnetd -f");
    site.until(3, connection);
    site.shows(1, "cluster check", "it also votes for hosts without a certificate");
}

#[test]
#[ignore = "root"]
fn an_incomplete_lock_out_is_reported_and_completed() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3, 4]);
    site.ok(1, "cluster setup web node1 node2 node3 --witness witness");
    site.unauthorize(&[2, 3, 4]);
    site.switch_off(3);
    site.await_members(1, 2);
    site.until(1, "cluster wait -t 1 node1");
    site.hosts.place.stop(3, "sshd").expect("it runs");
    let failed = site.exits(1, 1, "cluster remove node3");
    assert!(failed.contains("when ssh from here reaches it: cluster key revoke"), "{failed}");
    let failed = site.exits(1, 1, "cluster config restore /etc/cluster/cluster.conf");
    assert!(failed.contains("cluster key revoke"), "{failed}");

    site.start(4, "sshd", "exec /usr/sbin/sshd -D -e");
    site.switch_on(3);
    site.until(4, "ss -tlnH | grep -q ':22 ' && corosync-qnetd-tool -l | grep 'Node ID 3'");
    let found = site.exits(1, 2, "cluster check");
    for part in ["node3: its old host is not locked out", "is its client as node 3, and no member"]
    {
        assert!(found.contains(part), "{found}");
    }
    site.ok(2, "cluster key revoke");
    site.await_refusal();
    site.ok(1, "cluster check");
    site.switch_off(2);
    site.await_members(1, 1);
    site.ok(1, "cluster wait --witness node1");
}

#[test]
#[ignore = "root"]
fn a_node_that_was_off_locks_the_removed_host_out_by_itself() {
    let _alone = lab::alone();
    let mut site = Site::new(4);
    site.authorize(1, &[2, 3, 4, 5]);
    site.ok(1, "cluster setup web node1 node2 node3 node4 --witness witness");
    site.unauthorize(&[2, 3, 4, 5]);
    site.switch_off(3);
    site.switch_off(4);
    site.await_members(1, 2);
    site.until(1, "cluster wait -t 1 node1");
    let removed = site.exits(1, 1, "cluster remove node4");

    // Both have the old key of the ring, so neither learns the new configuration from the members.
    site.switch_on(4);
    site.switch_on(3);
    site.until(3, "! grep clusterd:node4 ~/.ssh/authorized_keys");
    assert_eq!([1, 2, 3, 5].map(|host| site.has_shell(4, host)), [false; 4]);
    assert!(!site.has_shell(3, 1), "the removed host may have copied that key");
    let unknown = "PROBLEM node3: it is unknown whether the old host of node4 can log in";
    assert!(removed.contains(unknown), "{removed}");

    let refused = site.ok(3, "! cluster stop node1 2>&1");
    assert!(refused.contains("on node1: cluster replace node3"), "{refused}");
    site.ok(3, "! cluster disable node1");

    let old_key = site.ok(3, "cat /etc/cluster/ssh_key.pub");
    site.ok(1, "cluster replace node3");
    assert!(site.has_shell(3, 1) && site.ok(3, "cat /etc/cluster/ssh_key.pub") != old_key);
    site.until(5, "corosync-qnetd-tool -l | grep 'Node ID 3'");
    site.shows(3, "cluster check", "3 nodes checked, 0 problems, 1 warnings");
}

/// Lines as release 0.4 wrote them: root's personal key, without options.
#[test]
#[ignore = "root"]
fn lines_of_release_0_4_are_revoked_and_replaced() {
    let _alone = lab::alone();
    let mut site = Site::new(5);
    for node in 1..=5 {
        site.authorize(node, &Vec::from_iter((1..=5).filter(|it| *it != node)));
    }
    site.ok(1, "cluster setup web node1 node2 node3 node4 node5 --ssh 'ssh -q'");
    for node in 1..=5 {
        let key = site.ok(node, "cut -d ' ' -f 2 ~/.ssh/id_ed25519.pub");
        let mark = format!("sed -i '\\,{},s/ admin$/ clusterd:node{node}/'", key.trim());
        (1..=5).for_each(|host| drop(site.ok(host, &format!("{mark} ~/.ssh/authorized_keys"))));
    }
    let found = site.ok(1, "cluster check");
    site.switch_off(2);
    site.await_members(1, 4);
    site.shows(1, "cluster remove node5", "node5 is not in cluster web");
    site.switch_on(2);
    site.await_members(1, 4);
    site.until(2, "! grep clusterd:node5 ~/.ssh/authorized_keys");
    assert_eq!([1, 2, 3].map(|host| site.has_shell(5, host)), [false; 3]);

    assert!(found.contains("with root's personal key\n        cluster key ssh\n"), "{found}");
    site.ok(2, "cluster key ssh");
    site.ok(3, "test $(grep -c '^from=\"[0-9.]*\",restrict ' ~/.ssh/authorized_keys) = 4");
    site.exits(255, 2, "ssh -o BatchMode=yes node3 true");
    site.shows(2, "cluster check", "4 nodes checked, 0 problems, 1 warnings");
}

#[test]
#[ignore = "root"]
fn a_machine_from_another_cluster_counts_as_a_new_host() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3");
    let reuse = "cman_tool -w leave && cd /etc/cluster && cp key ssh_key /run && rm ssh_key* && \
        ssh-keygen -q -N '' -f ssh_key && sed -i 's/name=.web./name=\"other\"/' cluster.conf";
    site.ok(3, reuse);
    site.await_members(1, 2);
    site.ok(1, "cluster replace node3 --overwrite");
    site.ok(3, "! cmp /run/key /etc/cluster/key");
    site.exits(255, 3, "ssh -o BatchMode=yes -i /run/ssh_key node1 true");
}

#[test]
#[ignore = "root"]
fn a_host_without_a_known_key_counts_as_the_old_one_with_a_warning() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3 --ssh 'ssh -q'");
    site.ok(3, "cman_tool -w leave && cp /etc/cluster/key /run");
    site.await_members(1, 2);
    let replaced = site.ok(1, "cluster replace node3 --ssh 'ssh -q'");
    assert!(replaced.contains("lock the old one out: cluster key revoke"), "{replaced}");
    site.ok(1, "cluster key revoke --ssh 'ssh -q'");
    site.ok(3, "! cmp /run/key /etc/cluster/key");

    site.ok(3, "cman_tool -w leave");
    site.await_members(1, 2);
    let removed = site.ok(1, "cluster remove node3 --ssh 'ssh -q'");
    assert!(removed.contains("lock the old one out: cluster key revoke"), "{removed}");
}

/// Without a log-in of their own, the nodes cannot change the key when another tool drops a node.
#[test]
#[ignore = "root"]
fn a_new_key_file_comes_with_the_ssh_keys_of_the_nodes() {
    let _alone = lab::alone();
    let site = Site::new(2);
    site.authorize(1, &[2]);
    site.ok(1, "cluster setup web node1 node2 --ssh 'ssh -q'");
    assert!(!site.has_shell(2, 1));
    site.ok(1, "cluster key rotate");
    assert!(site.has_shell(2, 1));
}

#[test]
#[ignore = "root"]
fn remove_locks_the_old_host_out_if_it_has_erased_another_machine() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3");
    site.ok(3, "cman_tool -w leave && rm /etc/cluster/ssh_key*");
    site.await_members(1, 2);
    site.ok(1, "cp /etc/cluster/key /run && cluster remove node3");
    site.ok(1, "! cmp /run/key /etc/cluster/key");
    site.ok(3, "! test -e /etc/cluster/key");
}

/// Deletes `node3` from a text.
const WITHOUT_NODE: &str = "sed -i /<clusternode.name=.node3/d";

/// Runs a command on `node1` that must drop `node3`, which is off. `/run/two` is a text without it.
fn locks_out(line: &str) {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3, 4]);
    site.ok(1, "cluster setup web node1 node2 node3 --witness witness");
    site.unauthorize(&[2, 3, 4]);
    site.switch_off(3);
    site.await_members(1, 2);
    site.until(1, "cluster wait -t 1 --witness node1");
    let copy = "cp /etc/cluster/cluster.conf /run/three && cp /run/three /run/two";
    site.ok(1, &format!("export VISUAL='{WITHOUT_NODE}'; {copy} && $VISUAL /run/two && {line}"));
    site.ok(2, "cluster check");

    // No text brings the keys back.
    site.ok(1, "cluster config restore /run/three");
    site.ok(1, "VISUAL='cp /run/three' cluster config edit");
    site.switch_on(3);
    assert_eq!([1, 2].map(|host| site.has_shell(3, host)), [false; 2]);
    site.await_refusal();
    site.until(1, "grep 'packets with another key' /var/log/cluster/clusterd.log");
}

#[test]
#[ignore = "root"]
fn apply_locks_out_the_node_that_it_drops() {
    locks_out("cluster apply /run/two && cluster apply /run/two --json | grep 'changed.:false'");
}

#[test]
#[ignore = "root"]
fn config_edit_locks_out_the_node_that_it_drops() {
    locks_out("cluster config edit");
}

#[test]
#[ignore = "root"]
fn config_restore_locks_out_the_node_that_it_drops() {
    locks_out("cluster config restore /run/two");
}

#[test]
#[ignore = "root"]
fn a_node_that_another_tool_has_dropped_is_reported_and_locked_out() {
    let next = r#"sed -i 's/config_version="[0-9]*"/config_version="9"/' /run/two"#;
    locks_out(&format!(
        "{next} && cp /run/two /etc/cluster/cluster.conf && cman_tool version -r && \
         cluster check | grep 'PROBLEM node3: its old host is not locked out' && \
         cluster remove node3"
    ));
}

#[test]
#[ignore = "root"]
fn the_service_for_access_locks_out_a_node_that_another_tool_has_dropped() {
    locks_out(&format!(
        "{BY_HAND} && {{ cluster key watch >/run/watch 2>&1 & }} && \
         until grep 'lock' /run/watch; do sleep 0.2; done && kill $! && \
         grep 'locked out the hosts' /run/watch"
    ));
}

/// Deletes `node3` and its entry in the access list, as another tool would.
const BY_HAND: &str = r#"sed -i -e /node3/d -e 's/config_version="[0-9]*"/config_version="9"/' \
    /etc/cluster/cluster.conf && cman_tool version -r"#;

#[test]
#[ignore = "root"]
fn a_node_that_is_deleted_with_its_access_entry_is_reported_and_locked_out() {
    locks_out(&format!(
        "{BY_HAND} && cluster check | grep 'PROBLEM node3: its old host is not locked out' && \
         cluster remove node3"
    ));
}

#[test]
#[ignore = "root"]
fn revoke_locks_out_a_host_of_which_no_record_is_left() {
    let forget = "rm /etc/cluster/ssh_list /etc/cluster/cluster.conf.[1-8]";
    locks_out(&format!(
        "{BY_HAND} && ssh -i /etc/cluster/ssh_key node2 '{forget}' && {forget} && \
         cluster key revoke && ! grep '<dropped' /etc/cluster/cluster.conf"
    ));
}

#[test]
#[ignore = "root"]
fn a_text_drops_a_node_without_ssh_and_a_later_apply_locks_it_out() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3 --ssh 'ssh -q'");
    site.switch_off(3);
    site.await_members(2, 2);
    let edited = site.ok(2, &format!("VISUAL='{WITHOUT_NODE}' cluster config edit"));
    assert!(edited.contains("WARNING node3: its old host is not locked out"), "{edited}");
    site.ok(1, "cp /etc/cluster/key /run && cluster config show >/run/two");
    site.ok(1, "cluster apply /run/two && ! cmp /run/key /etc/cluster/key && cluster check");
}

#[test]
#[ignore = "root"]
fn no_edit_drops_the_witness_and_a_stolen_node_loses_its_shell() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3, 4]);
    site.ok(1, "cluster setup web node1 node2 node3 --witness witness");
    let refused =
        site.exits(3, 1, "VISUAL='sed -i /host=.witness/s/witness/other/' cluster config edit");
    assert!(refused.contains("remove it first: cluster witness remove"), "{refused}");
    site.ok(1, "cluster witness remove");
    site.unauthorize(&[2, 3, 4]);
    site.switch_off(3);
    site.await_members(1, 2);
    site.ok(1, "cluster key revoke --force");
    site.switch_on(3);
    assert_eq!([1, 2].map(|host| site.has_shell(3, host)), [false; 2]);
}

#[test]
#[ignore = "root"]
fn the_lines_of_the_administrator_stay() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3, 4]);
    site.authorize(3, &[2]);
    let own = "cd ~/.ssh; sed -i '2s/^/from=\"10.9.9.9\",command=\"logger clusterd: x\" /' \
               authorized_keys; echo mine >authorized_keys.new; cat authorized_keys";
    let own = site.ok(2, own);
    site.ok(1, "cluster setup web node1 node2 node3 --witness witness");
    assert_eq!(site.ok(2, "grep -v ' clusterd:node' ~/.ssh/authorized_keys"), own);
    site.exits(255, 3, "ssh -o BatchMode=yes node2 true");
    site.ok(2, "grep mine ~/.ssh/authorized_keys.new");
    let lines = |host| site.ok(host, "grep ' clusterd:node' ~/.ssh/authorized_keys");
    assert_eq!(lines(1), lines(2), "cluster files can keep them identical");

    site.ok(3, "sed -i '/clusterd:node2/s/^from=\"/no-pty,&10.1.1.1,/' ~/.ssh/authorized_keys");
    let hardened = lines(3);
    site.shows(1, "cluster key ssh --json", "\"changed\":false");
    assert_eq!(lines(3), hardened);
    site.ok(3, "sed -i '/clusterd:node2/s/from=\"[^\"]*/from=\"10.1.1.1/' ~/.ssh/authorized_keys");
    let failed = site.exits(3, 1, "cluster key ssh");
    assert!(failed.contains("node2 cannot log in there with /etc/cluster/ssh_key"), "{failed}");
    let removed = site.ok(1, "cluster remove node3");
    assert!(removed.contains("node2: the old host of node3 can still log in there"), "{removed}");
    site.ok(2, "cluster destroy web");
    assert_eq!(site.ok(2, "cat ~/.ssh/authorized_keys"), own);
}

#[test]
#[ignore = "root"]
fn remove_and_destroy_leave_no_secret() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3, 4]);
    site.ok(1, "cluster setup web node1 node2 node3 --witness witness");
    let secrets = "cd /etc/cluster; d=/var/lib/cluster/files/hosts/node3; mkdir -p description $d
        for f in description/pw files.conf.old monitor-password key.old key.next-1 $d/key
        do echo S3cret >$f; done";
    (1..=3).for_each(|host| drop(site.ok(host, secrets)));
    let left = "find /etc/cluster /etc/corosync/qdevice -type f | grep -v lock
        grep -rl S3cret /var/lib/cluster; find /var/lib/cluster -path '*/files/*'
        grep -s ' clusterd:[nw]' ~/.ssh/authorized_keys ~/.ssh/known_hosts; :";
    site.ok(1, "cluster remove node3");
    assert_eq!(site.ok(3, left), "/etc/cluster/cluster.conf.removed\n");
    site.ok(2, "! test -e /var/lib/cluster/files/hosts/node3");
    site.ok(2, "cluster destroy web");
    assert_eq!([1, 2].map(|host| site.ok(host, left)), ["", ""]);
    site.ok(4, "! grep clusterd ~/.ssh/authorized_keys");
    site.ok(4, "certutil -L -d /etc/corosync/qnetd/nssdb | grep p,p,p");
}
