//! The keys of `cluster-files` in the register, and the secret for transfers.

use std::fs;

use super::Hosts;

impl Hosts {
    fn until_keys(&self, groups: &[&str]) {
        self.until(0, "true", |_| {
            let view = self.lab.connect(0).and_then(|mut it| it.register("files/"));
            let keys = view.unwrap_or_default().entries.into_keys();
            keys.filter(|it| !it.starts_with("files/host:"))
                .eq(groups.iter().map(|it| format!("files/{it}")))
        });
    }
}

#[test]
#[ignore = "root"]
fn the_key_of_a_removed_group_leaves_the_register_and_its_history_returns_with_the_group() {
    let hosts = Hosts::with_version();
    hosts.change(1, "rm old");
    hosts.reconfigure(2, "name=\"web\"", "name=\"other\"");
    hosts.until_keys(&["other"]);
    hosts.reconfigure(3, "name=\"other\"", "name=\"web\"");
    hosts.until_keys(&["web"]);
    hosts.change(2, "echo 3 >a");
    hosts.expect(0, "cluster-files log", 0, "web version 3");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_file_that_was_removed_under_another_name_of_the_group_does_not_return() {
        let mut hosts =
            Hosts::start_with(|it| it.replace("name=\"web\"", "auto_push=\"yes\" name=\"web\""));
        hosts.push_first();
        hosts.reconfigure(2, "name=\"web\"", "name=\"other\"");
        hosts.until_keys(&["other"]);
        hosts.change(0, "echo 1 >removed");
        hosts.until(0, "true", |_| hosts.contents("removed") == ["1\n"; 3]);
        drop(hosts.daemons[2].take());
        hosts.change(0, "rm removed");
        hosts.reconfigure(3, "name=\"other\"", "name=\"web\"");
        hosts.restart(2);
        hosts.write(2, "edit", "2\n");
        hosts.until(0, "true", |_| hosts.contents("edit") == ["2\n"; 3]);
        assert_eq!(hosts.contents("removed"), ["", "", "1\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_version_does_not_return_with_its_group() {
        let mut hosts = Hosts::with_version();
        drop(hosts.daemons[2].take());
        hosts.change(0, "echo 2 >a");
        hosts.start_alone(2, &lab::programs());
        hosts.consent(2, "lacks version 2");
        hosts.reconfigure(2, "name=\"web\"", "name=\"other\"");
        hosts.until_keys(&["other"]);
        hosts.reconfigure(3, "name=\"other\"", "name=\"web\"");
        (0..2).for_each(|host| hosts.restart(host));
        hosts.consent(2, "has found no version");
        hosts.converge();
        assert_eq!(hosts.contents("a")[2], "1\n");
    }

    #[test]
    #[ignore = "root"]
    fn a_key_that_cannot_be_read_needs_a_consent() {
        let hosts = Hosts::with_version();
        let mut daemon = hosts.lab.connect(0).expect("it runs");
        let stamp = daemon.register("files/").expect("it runs").entries["files/web"].stamp;
        let swapped = daemon.swap("files/web", Some(stamp), Some("?".into()));
        swapped.expect("it runs").expect("nobody else swaps");
        hosts.consent(0, "has found no version");
        hosts.change(2, "echo 3 >a");
        hosts.expect(0, "cluster-files log", 0, "web version 2");
    }

    #[test]
    #[ignore = "root"]
    fn a_node_with_a_damaged_register_holds_up_no_push() {
        let mut hosts = Hosts::with_version();
        drop(hosts.daemons[2].take());
        let _ = hosts.lab.terminate(2);
        let _ = hosts.lab.ended(2);
        fs::write(hosts.lab.home(2).dir().join("lib/register"), "").expect("the file is ours");
        hosts.lab.start(2, &[]);
        hosts.lab.agree(&[0, 1, 2]);
        hosts.restart(2);
        hosts.write(0, "a", "2\n");
        hosts.expect(0, "cluster-files push", 1, "Incomplete: iscsi3 ");
        assert_eq!(hosts.contents("a"), ["2\n", "2\n", "1\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_version_of_the_configuration_replaces_the_secrets_and_pushes_continue() {
        let hosts = Hosts::with_version();
        let count = |host| {
            let log = fs::read_to_string(hosts.lab.home(host).dir().join("log/cluster-files.log"));
            log.unwrap_or_default().matches("the secret for transfers was replaced").count()
        };
        let before = [0, 1, 2].map(count);
        hosts.reconfigure(2, "*~", "*.bak");
        hosts.until(0, "true", |_| (0..3).all(|host| count(host) > before[host]));
        hosts.change(1, "echo 2 >a");
        hosts.has_everywhere(&[("a", "2\n")]);
    }

    #[test]
    #[ignore = "root"]
    fn the_files_survive_the_loss_of_the_register_on_all_hosts_with_a_consent() {
        let mut hosts = Hosts::with_version();
        hosts.change(1, "rm old");
        hosts.stop_all();
        for host in 0..3 {
            let _ = hosts.lab.terminate(host);
            let _ = hosts.lab.ended(host);
            fs::remove_file(hosts.lab.home(host).dir().join("lib/register")).expect("it exists");
        }
        hosts.lab.start_all();
        hosts.lab.agree(&[0, 1, 2]);
        (0..3).for_each(|host| hosts.restart(host));
        hosts.consent(0, "has lost the register");
        hosts.change(2, "echo 3 >a");
        hosts.expect(0, "cluster-files log", 0, "web version 3");
        hosts.ok(0, "cluster-files status");
    }
}
