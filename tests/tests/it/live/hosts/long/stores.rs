//! The commands for a witness with a URL: `cluster-witness serve`, or a mock of a bucket.

use super::Site;

const ADD: &str = "cluster witness add http://witness/web";
const SETUP: &str = "cluster setup web node1 node2 --witness http://witness/web";
const SERVE: &str = "mkdir -p /var/lib/records; exec cluster-witness serve /var/lib/records";
const BUCKET: &str = "s3://bucket/web --endpoint http://witness:9000";
const STORED: &str = "/etc/cluster/witness.credentials";

/// Writes credentials with the key id `$id`.
const CREDENTIALS: &str =
    "printf 'AWS_ACCESS_KEY_ID=%s\\nAWS_SECRET_ACCESS_KEY=S3cret-%s\\n' $id $id >/run/$id";

const COROSYNC_CONF: &str = "totem {\n version: 2\n config_version: 1\n cluster_name: web\n \
    crypto_cipher: aes256\n crypto_hash: sha256\n}\nnodelist {\n node {\n  name: node1\n  \
    ring0_addr: node1\n  nodeid: 1\n }\n node {\n  name: node2\n  ring0_addr: node2\n  nodeid: 2\n \
    }\n}\nquorum {\n provider: corosync_votequorum\n two_node: 1\n}\n";

impl Site {
    /// Hosts with a running server. The first node can log in to the others.
    fn with_server(nodes: usize) -> Self {
        let mut site = Self::new(nodes);
        site.authorize(1, &Vec::from_iter(2..=nodes));
        site.start_server();
        site
    }

    fn start_server(&mut self) {
        self.start(self.witness, "server", SERVE);
        self.until(self.witness, "ss -tlnH | grep -q ':5406 '");
    }

    fn stop_server(&mut self) {
        self.hosts.place.stop(self.witness - 1, "server").expect("it runs");
    }

    /// Starts the bucket, which accepts the credentials `/run/FIRST` and `/run/SECOND` of node 1.
    fn start_bucket(&mut self) {
        let script = self.hosts.place.scratch().join("bucket.py");
        std::fs::write(&script, include_str!("bucket.py")).expect("the directory is ours");
        self.ok(self.witness, "echo FIRST SECOND >/run/bucket-keys");
        self.start(self.witness, "bucket", &format!("exec python3 {}", script.display()));
        self.until(self.witness, "ss -tlnH | grep -q ':9000 '");
        self.ok(1, &format!("for id in FIRST SECOND WRONG; do {CREDENTIALS}; done"));
    }

    #[track_caller]
    fn refuses(&self, host: usize, line: &str, reason: &str) -> String {
        let output = self.exits(3, host, line);
        assert!(output.contains(reason), "{line}: {reason} is missing:\n{output}");
        output
    }

    #[track_caller]
    fn has_votes(&self, votes: usize, is_two_node: bool) {
        for host in [1, 2] {
            let status = self.ok(host, "cman_tool status");
            assert!(status.contains(&format!("Total votes: {votes}")), "{status}");
            assert_eq!(status.contains("2node"), is_two_node, "{status}");
        }
    }

    /// Runs `work`, and checks that the first two nodes report no loss of quorum in that time.
    fn keeps_quorum(&mut self, work: impl FnOnce(&Self)) {
        for host in [1, 2] {
            self.start(host, "quorum", "exec stdbuf -oL corosync-quorumtool -m");
            self.until(host, "grep -q '^Quorate: *Yes' /var/log/quorum.out");
        }
        work(self);
        for host in [1, 2] {
            self.ok(
                host,
                "pidof corosync-quorumtool && ! grep '^Quorate: *No' /var/log/quorum.out",
            );
        }
    }
}

#[test]
#[ignore = "root"]
fn a_witness_with_a_url_is_tested_added_and_removed() {
    let _alone = lab::alone();
    let site = Site::with_server(2);
    site.refuses(1, &SETUP.replace(" node2", ""), "a single node gains nothing");
    site.ok(1, "cluster setup web node1 node2 && cp /etc/cluster/cluster.conf /run/before");
    site.refuses(1, "cluster witness add http://witness:9/web", "failed the test");
    site.refuses(1, &format!("{ADD} --credentials /dev/null"), "only a bucket");
    site.refuses(1, "cluster witness add http://witness", "no address of a witness");
    site.shows(1, "cluster accept-loss --force", "nothing waits for a consent");
    let closed = "nft 'add table inet t; add chain inet t o { type filter hook output priority 0; \
                  }; add rule inet t o tcp dport 5406 reject'";
    site.ok(2, closed);
    site.refuses(1, ADD, "PROBLEM node2: http://witness:5406/web failed the test");
    site.ok(2, "nft delete table inet t; cman_tool -w leave");
    site.refuses(1, ADD, "node2 is not a member");
    site.ok(2, "cman_tool -w join && cluster wait");

    let text = "sed 's, two_node=.1.,,; s, expected_votes=.1.,,; \
                s,</cluster>,<witness url=\"http://witness/web\"/>&,' /run/before >/run/new";
    site.ok(1, text);
    let remedy = "cluster witness add http://witness:5406/web";
    for line in ["apply /run/new -f", "config restore /run/new -f", "config edit -f"] {
        site.refuses(1, &format!("VISUAL='cp /run/new' cluster {line}"), remedy);
    }
    site.ok(1, &format!("{ADD} --dry-run && cmp /etc/cluster/cluster.conf /run/before"));
    let output = site.ok(1, remedy);
    assert!(
        output.ends_with("http://witness:5406/web is the witness of cluster web\n"),
        "{output}"
    );
    site.has_votes(3, false);
    site.ok(2, "! grep wait_for_all /etc/cluster/cluster.conf");
    site.shows(2, &format!("{ADD} --json"), "\"changed\":false");
    site.refuses(1, "cluster config restore /run/before", "cluster witness remove");
    site.refuses(1, "cluster witness add witness", "cluster witness remove");
    // An interrupted run has not started the program on one node.
    site.ok(2, "f=/run/cluster/witness.pid; kill $(cat $f) && flock $f true");
    site.ok(1, ADD);
    site.ok(2, "pidof cluster-witness");

    site.ok(2, "cluster witness remove && ! pidof cluster-witness");
    site.has_votes(2, true);
    site.ok(1, ADD);

    // A new cluster has another key, and must not take the record.
    site.shows(1, "cluster destroy web", "the record in http://witness:5406/web stays");
    site.ok(2, "! pidof cluster-witness && ! test -e /var/lib/cluster/witness.json");
    site.authorize(1, &[2]);
    site.ok(1, &format!("install -D -m 600 /dev/null {STORED}"));
    site.refuses(1, SETUP, "belongs to another cluster");
    site.ok(1, &format!("test -e {STORED} && ! test -e /etc/cluster/cluster.conf"));
    site.ok(1, "cluster setup web node1 node2");
    site.has_votes(2, true);
    site.refuses(1, ADD, "belongs to another cluster");
    site.has_votes(2, true);
    site.ok(1, "cluster witness add http://witness/other");
}

#[test]
#[ignore = "root"]
fn one_command_moves_a_cluster_between_witnesses_and_it_keeps_its_quorum() {
    let _alone = lab::alone();
    let mut site = Site::with_server(2);
    site.start_bucket();
    site.authorize(1, &[3]);
    site.ok(1, "cluster setup web node1 node2 --witness witness");
    site.unauthorize(&[3]);
    site.start(2, "access", "exec cluster key watch");
    let state = "/var/lib/cluster/witness.json";
    site.keeps_quorum(|site| {
        let output = site.ok(2, ADD);
        assert!(!output.contains("still accepts"), "{output}");
        site.has_votes(3, false);
        let gone = "! pidof corosync-qdevice && ! test -e /etc/corosync/qdevice/net/nssdb";
        (1..=2).for_each(|host| drop(site.ok(host, &format!("{gone} && test -e {state}"))));
        site.ok(3, "! grep clusterd ~/.ssh/authorized_keys");
        site.ok(3, "certutil -L -d /etc/corosync/qnetd/nssdb | grep p,p,p");

        let add = format!("cluster witness add {BUCKET}");
        site.refuses(1, &add, "cannot read the credentials in /etc/cluster/witness.credentials");
        let careless = add.replace("bucket", "careless") + " --credentials /run/FIRST";
        let mut printed = site.refuses(1, &careless, "it accepted");
        printed += &site.refuses(1, &format!("{add} --credentials /run/WRONG"), "failed the test");
        for options in ["FIRST --dry-run --json", "FIRST --dry-run", "FIRST -v", "SECOND --json"] {
            printed += &site.ok(1, &format!("{add} --credentials /run/{options}"));
        }
        site.ok(3, "echo SECOND >/run/bucket-keys");
        printed += &site.ok(2, &format!("{add} && cluster report /run/r.tar.gz"));
        printed += &site.ok(2, "zcat /run/r.tar.gz | tr -cd '[:print:]'; cat /var/log/cluster/*");
        assert!(!printed.contains("S3cret"), "{printed}");
        let copies = site.ok(2, "stat -c '%a %n' $(grep -rl S3cret /etc/cluster /var/lib/cluster)");
        assert_eq!(copies, "600 /etc/cluster/witness.credentials\n");

        site.ok(1, ADD);
        site.ok(2, "! test -e /etc/cluster/witness.credentials");
        site.has_votes(3, false);
    });
}

#[test]
#[ignore = "root"]
fn an_outdated_node_continues_only_with_consent() {
    let _alone = lab::alone();
    let mut site = Site::with_server(2);
    site.ok(1, SETUP);
    site.shows(2, "cluster witness accept-loss", "nothing waits for a consent");
    site.stop_server();
    site.refuses(1, "cluster stop node2", "would need the vote of the witness: node1: the witness");
    site.start_server();

    // The other side runs, and only the ring is cut.
    site.ok(2, "cman_tool -w leave");
    site.until(1, "cluster wait -t 1 --witness node1");
    let cut = "nft 'add table inet t; add chain inet t i { type filter hook input priority 0; }; \
               add rule inet t i meta l4proto udp ip saddr != 192.168.10.12 drop; \
               add chain inet t o { type filter hook output priority 0; }; \
               add rule inet t o meta l4proto udp ip daddr != 192.168.10.12 drop'";
    site.ok(2, &format!("{cut} && cman_tool -w join"));
    site.until(2, "cluster accept-loss -t 1 2>&1 | grep 'node1: it runs with quorum'");
    site.refuses(2, "cluster accept-loss --force", "it runs with quorum");

    site.switch_off(1);
    let remedy = "cluster accept-loss --force";
    let refused = site.refuses(2, "cluster accept-loss", remedy);
    assert!(refused.contains("node1 may have continued without it"), "{refused}");
    site.ok(2, &format!("{remedy} --dry-run && ! cman_tool -t 1 -q wait"));
    site.ok(2, &format!("{remedy} && cman_tool -t 1 -q wait"));
}

#[test]
#[ignore = "root"]
fn the_nodes_need_consent_if_the_record_lists_none_of_them() {
    let _alone = lab::alone();
    let site = Site::with_server(2);
    site.ok(1, SETUP);
    let forget = "f=/run/cluster/witness.pid; kill $(cat $f) && \
                  flock $f rm /var/lib/cluster/witness.json";
    (1..=2).for_each(|host| drop(site.ok(host, forget)));
    let remedy = "cluster accept-loss";
    let failed = site.exits(1, 1, ADD);
    assert!(failed.contains("node1: wait until") && failed.contains(remedy), "{failed}");
    site.until(1, &format!("cluster status --json | grep 'on one member: {remedy}'"));
    site.refuses(1, remedy, "the former host of node1");
    site.ok(1, &format!("{remedy} --force && {ADD}"));
}

#[test]
#[ignore = "root"]
fn new_hosts_get_the_credentials_and_old_ones_lose_the_vote() {
    let _alone = lab::alone();
    let mut site = Site::with_server(3);
    site.start_bucket();
    site.ok(
        1,
        &format!("cluster setup web node1 node2 --witness {BUCKET} --credentials /run/FIRST"),
    );
    site.ok(1, "cluster add node3");
    site.ok(3, "grep -q S3cret /etc/cluster/witness.credentials && cluster wait --witness");
    site.ok(2, "cluster key rotate");
    site.ok(1, "cluster remove node3");
    site.ok(3, "! pidof cluster-witness && ! ls /etc/cluster /var/lib/cluster | grep witness");

    site.ok(4, ": >/run/bucket-keys");
    let version = site.ok(1, "cman_tool version");
    let refused = site.exits(3, 1, "cluster key rotate");
    assert!(refused.contains("would keep the old key"), "{refused}");
    assert_eq!(site.ok(1, "cman_tool version"), version);
    let failed = site.exits(1, 1, "cluster key rotate --force");
    assert!(failed.contains("a former host may get its vote"), "{failed}");
    site.ok(4, "echo FIRST >/run/bucket-keys");
    site.ok(1, "cluster key rotate");

    site.switch_off(2);
    site.await_members(1, 1);
    site.until(1, "cluster wait -t 1 --witness node1");
    site.authorize(1, &[3]);
    let output = site.ok(1, "cluster replace node2 node3");
    assert!(output.contains("may still have the credentials of the bucket"), "{output}");
    site.switch_off(1);
    site.await_members(3, 1);
    site.until(3, "cluster wait -t 1 --witness node3");
    site.switch_on(2);
    site.until(2, "cluster accept-loss -f -t 1 2>&1 | grep 'has another key'");
    site.ok(2, "! cman_tool -t 1 -q wait");
}

#[test]
#[ignore = "root"]
fn a_host_joins_only_with_the_same_store_and_a_replacement_needs_the_record() {
    let _alone = lab::alone();
    let mut site = Site::with_server(3);
    site.ok(1, SETUP);
    // On the new host, the name of the witness leads to another server.
    site.start(3, "server", "mkdir -p /var/lib/other; exec cluster-witness serve /var/lib/other");
    site.until(3, "ss -tlnH | grep -q ':5406 '");
    site.ok(3, "{ echo 127.0.0.1 witness; grep -v witness /etc/hosts; } >/run/names");
    site.ok(3, "mount --bind /run/names /etc/hosts");
    let other = "PROBLEM node3: http://witness:5406/web failed the test: it does not have";
    site.refuses(1, "cluster add node3", other);
    site.switch_off(2);
    site.await_members(1, 1);
    site.until(1, "cluster wait -t 1 --witness node1");
    let replace = "cluster replace node2 node3";
    site.refuses(1, replace, other);
    site.ok(3, "! test -e /etc/cluster/key && umount /etc/hosts");

    site.stop_server();
    let failed = site.exits(1, 1, replace);
    for part in ["the old host of node2 has to stay off", "may get its vote, and has to stay off"] {
        assert!(failed.contains(part), "{failed}");
    }
    site.start_server();
    site.until(3, "cluster wait -t 1 --witness node3");
    site.ok(1, replace);
}

#[test]
#[ignore = "root"]
fn a_description_creates_a_cluster_with_a_witness() {
    let _alone = lab::alone();
    let site = Site::with_server(2);
    let text = "<cluster name=\"web\"><clusternodes><clusternode name=\"node1\" nodeid=\"1\"/>\
                <clusternode name=\"node2\" nodeid=\"2\"/></clusternodes>\
                <witness url=\"http://witness:9/web\"/></cluster>";
    site.refuses(1, &format!("echo '{text}' >/run/d && cluster apply /run/d"), "failed the test");
    site.ok(1, "! test -e /etc/cluster/key && sed -i s/:9// /run/d && cluster apply /run/d");
    site.has_votes(3, false);
    site.shows(1, "cluster apply /run/d --json", "\"changed\":false");
}

#[test]
#[ignore = "root"]
fn a_corosync_conf_gets_a_witness_and_loses_it() {
    let _alone = lab::alone();
    let mut site = Site::with_server(2);
    let files = "/etc/corosync/corosync.conf /etc/corosync/authkey";
    site.ok(1, &format!("printf '{COROSYNC_CONF}' >/etc/corosync/corosync.conf; corosync-keygen"));
    site.ok(1, &format!("tar c {files} | ssh node2 tar xC /"));
    (1..=2).for_each(|host| site.start(host, "clusterd", "exec clusterd"));
    site.until(1, "cluster wait -t 1");
    site.start_bucket();
    site.keeps_quorum(|site| {
        site.ok(1, ADD);
        site.has_votes(3, false);
        site.until(2, "grep 'url: http://witness:5406/web' /etc/corosync/corosync.conf");

        // The new text cannot be written, so the changes fail at their activation.
        site.ok(1, &format!("mkdir /etc/corosync/corosync.conf.new; cp /run/FIRST {STORED}"));
        site.refuses(1, &format!("cluster witness add {BUCKET}"), "corosync.conf.new");
        site.exits(1, 1, "cluster witness remove");
        site.has_votes(3, false);
        site.ok(2, &format!("pidof cluster-witness && ! test -e {STORED}"));
        site.ok(1, &format!("cmp /run/FIRST {STORED} && rmdir /etc/corosync/corosync.conf.new"));
        // A repetition finds the new configuration, and erases the credentials that are left.
        site.ok(1, &format!("{ADD} && ! test -e {STORED}"));
        site.ok(1, "cluster witness remove");
        site.has_votes(2, true);
        site.ok(1, &format!("touch {STORED} && cluster witness remove && ! test -e {STORED}"));
    });
}
