//! `cluster invite` and `cluster join`: a blank host becomes a node without `ssh`.

use lab::managers::place::Condition;

use super::Hosts;

/// Lets no `ssh` work, as in a cluster that does not use it.
const NO_SSH: &str = "export CLUSTER_SSH=/nonexistent";

const FIREWALL: &str = "nft 'add table inet filter; add chain inet filter input { type filter hook \
                        input priority 0; }; add rule inet filter input tcp dport 11111 drop'";

impl Hosts {
    /// Runs `cluster invite` on the first node in the background. Returns the command that it
    /// prints.
    fn invite(&mut self, words: &str) -> String {
        let printed = |hosts: &lab::managers::place::Hosts| -> Vec<String> {
            let output = hosts.machines[0].printed("invite");
            let commands = output.lines().filter_map(|line| line.strip_prefix("    cluster join "));
            commands.map(|words| format!("cluster join {words}")).collect()
        };
        let before = printed(&self.place).len();
        let path = format!("export PATH={}:$PATH", self.programs);
        let line = format!("{path}; {NO_SSH}; exec cluster invite {words}");
        self.place.start(0, "invite", &line).expect("it is built");
        let look = |hosts: &lab::managers::place::Hosts| {
            let output = hosts.machines[0].printed("invite");
            Ok(Condition::when(printed(hosts).len() > before, &output))
        };
        self.place.until("an invitation", look).expect("it prints a command");
        printed(&self.place).pop().expect("it was counted")
    }

    /// Runs a command on the third host that must be refused with this text.
    fn turned_away(&self, line: &str, why: &str) -> String {
        let ran = self.run(2, line);
        assert!(ran.code == Some(3) && ran.contains(why), "{line}: {:?} {}", ran.code, ran.output);
        ran.output
    }

    fn nodes_in_conf(&self) -> String {
        self.fine(0, "grep -c '<clusternode ' /etc/cluster/cluster.conf").trim().to_owned()
    }
}

#[test]
#[ignore = "root"]
fn an_invited_host_joins_a_cluster_with_a_witness() {
    let _alone = lab::alone();
    let mut hosts = Hosts::new();
    let _ = hosts.fine(0, "cluster setup san node1 node2 --witness witness");
    let join = hosts.invite("node3");

    let wrong = format!("cluster join 192.168.10.11 {}", "0".repeat(32));
    let _ = hosts.turned_away(&wrong, "the token is wrong, or belongs to an earlier invitation");
    let other =
        "mkdir -p /etc/cluster; sed 's/\"san\"/\"other\"/' >/etc/cluster/cluster.conf <<'END'\n";
    let conf = hosts.fine(0, "cat /etc/cluster/cluster.conf");
    let _ = hosts.fine(2, &format!("{other}{conf}END"));
    let output = hosts.turned_away(&join, "it has a /etc/cluster/cluster.conf of another cluster");
    assert!(output.contains("the invitation is still open"), "{output}");
    let _ = hosts.fine(
        2,
        "rm /etc/cluster/cluster.conf; echo 127.0.1.1 node3 >/run/hosts; grep \
                           -v node3 /etc/hosts >>/run/hosts; mount --bind /run/hosts /etc/hosts",
    );
    let _ = hosts.turned_away(&join, "it resolves node3 to 127.0.1.1");
    let _ = hosts.fine(2, "umount /etc/hosts");
    assert_eq!(hosts.fine(0, "cat /etc/cluster/cluster.conf"), conf, "nothing was changed");

    let planned = hosts.fine(2, &format!("{NO_SSH}; {join} --dry-run"));
    assert_eq!(planned.matches("WARNING node2: ").count(), 1, "{planned}");
    let output = hosts.fine(2, &format!("{NO_SSH}; {join}"));
    assert!(output.contains("node3 is a member of cluster san"), "{output}");
    hosts.place.finish(0, "invite").expect("the invitation ends with success");
    let output = hosts.place.machines[0].printed("invite");
    assert!(output.contains("192.168.10.13 has tried a wrong token"), "{output}");
    let _ = hosts.turned_away(&join, "no invitation is open at 192.168.10.11:11111");

    let status = hosts.fine(2, "cluster status");
    assert!(status.starts_with("OK      quorate, all 3 nodes are members"), "{status}");
    let votes = hosts.fine(2, "cman_tool status | grep votes:");
    assert!(votes.contains("Total votes: 4"), "the witness votes too: {votes}");
    let output = hosts.fine(0, "cluster check");
    assert!(output.contains("\n3 nodes checked, 0 problems"), "{output}");
    let refused = hosts.run(0, "cluster invite node3");
    assert!(refused.code == Some(3) && refused.contains("already a member"), "{}", refused.output);
}

#[test]
#[ignore = "root"]
fn invitations_expire_and_half_finished_joins_are_completed_or_undone() {
    let _alone = lab::alone();
    let mut hosts = Hosts::new();
    let _ = hosts.fine(0, "cluster setup san node1 node2");
    let expired = hosts.run(0, "cluster invite node3 -t 1");
    let is_clear = expired.contains("the invitation has expired, and nothing was changed");
    assert!(expired.code == Some(1) && is_clear, "{}", expired.output);
    for line in ["invite node3", "standby node2 --force"] {
        let refused = hosts.run(0, &format!("CONFIG_LOADER=ldapconfig cluster {line}"));
        assert!(
            refused.code == Some(3) && refused.contains("rhcsClusternode"),
            "{}",
            refused.output
        );
    }

    // The remedy for a closed port is sufficient. After that, the daemon of the new node does not
    // start.
    let join = hosts.invite("node3");
    let _ = hosts.fine(0, FIREWALL);
    let output = hosts.turned_away(&join, "a firewall may block the port");
    let (_, open) = output.split_once("on the member: ").expect("it has a remedy");
    let _ = hosts.fine(0, open.lines().next().unwrap_or_default());
    let broken = format!("mount --bind /bin/false {}/clusterd", hosts.programs);
    let _ = hosts.fine(2, &broken);
    let half = "node3 is configured, but not a member. To complete the join: cluster invite node3; \
                to undo it: cluster remove node3";
    let failed = hosts.run(2, &join);
    assert!(failed.code == Some(1) && failed.contains(half), "{}", failed.output);
    assert_eq!(hosts.nodes_in_conf(), "3");
    let _ = hosts.fine(0, "cluster remove node3");
    assert_eq!(hosts.nodes_in_conf(), "2");
    let _ = hosts.fine(0, "grep 'two_node=\"1\"' /etc/cluster/cluster.conf");

    let failed = {
        let join = hosts.invite("");
        hosts.run(2, &join)
    };
    assert!(failed.code == Some(1) && failed.contains(half), "{}", failed.output);
    let _ = hosts.fine(2, &format!("umount {}/clusterd", hosts.programs));
    let join = hosts.invite("node3");
    let output = hosts.fine(2, &join);
    assert!(output.contains("node3 is a member of cluster san"), "{output}");
    let status = hosts.fine(0, "cluster status");
    assert!(status.starts_with("OK      quorate, all 3 nodes are members"), "{status}");
    let refused = hosts.run(0, &format!("{NO_SSH}; cluster remove node3"));
    let remedy = "on node3: systemctl stop clusterd; then run this command again";
    assert!(refused.code == Some(3) && refused.contains(remedy), "{}", refused.output);
}
