//! Hosts return with old data: after they were off, wiped, or restored from a copy.

use lab::old_release::former;

use super::{Site, with_edited_site, with_site};

impl Site<'_> {
    fn all_off(&self) {
        // The vote goes first, so that the last node has no quorum for a failover.
        for host in [2, 1, 0] {
            self.rack.off(host);
            // The network of a lab host outlasts a power cut.
            self.ok(host, "ip address flush to 192.168.10.101/32");
        }
        self.actions();
    }

    /// Requires that no instance is promoted, and that the status gives this reason. Returns the
    /// command that it recommends.
    #[track_caller]
    fn until_held_back(&self, host: usize, reason: &str) -> String {
        let status = format!("cluster status | tr -s ' \\n' ' ' | grep -F '{reason}'");
        self.until(host, &format!("grep promote {}/log || {status}", self.dir));
        let actions = self.actions();
        assert!(!actions.iter().any(|it| it.starts_with("promote")), "{actions:?}");
        let status = self.ok(host, "! cluster status");
        let (_, command) = status.split_once("newer writes are lost: ").expect(&status);
        command.lines().next().unwrap_or_default().to_owned()
    }

    /// Boots all hosts, and waits until the first one is the primary.
    fn boot_all(&self) {
        self.rack.on(&[0, 1, 2]);
        self.until(0, "clustat | grep 'service:db .* started' && cluster service move db iscsi1");
        self.until(0, "clustat | grep -E 'clone:db@iscsi2 .* started'");
        self.until_key();
        self.until_healthy(0);
    }

    /// The cards of the services on the web page.
    fn cards(&self) -> String {
        let fetch = "timeout 50 cluster-monitor >/dev/null 2>&1 & until curl -s -m 5 \
                     http://127.0.0.1:9664/ | grep 'id=\"services\"'; do sleep 0.2; done; kill $!";
        let page = self.ok(0, fetch);
        let (_, rest) = page.split_once("id=\"services\"").expect(&page);
        rest.split_once("</section>").expect(&page).0.to_owned()
    }

    fn home(&self, host: usize) -> String {
        self.lab.home(host).dir().display().to_string()
    }

    /// The directory with the persistent state of a host.
    fn disk(&self, host: usize) -> String {
        self.lab.home(host).dir().join("lib").display().to_string()
    }

    /// Restores the persistent state of a host that is off from a backup.
    fn restore(&self, host: usize) {
        let (disk, backup) = (self.disk(host), format!("{}/backup.tar", self.dir));
        self.ok(0, &format!("cd {disk} && tar cf {backup} . && rm -r ./* && tar xf {backup}"));
    }

    /// Waits until both instances have seen the key of the clone.
    fn until_key(&self) {
        for host in 0..2 {
            self.until(host, &format!("grep '\"mark\"' {}/promotions.json", self.disk(host)));
        }
    }

    /// Switches the secondary off, and later the primary. The secondary returns without it.
    fn boot_old_standby(&self) {
        self.rack.on(&[0, 1, 2]);
        self.until_healthy(0);
        // Fencing boots the secondary again. With a manager, it would be current within seconds.
        self.ok(0, &format!("mv {0}/../also {0}/../later", self.disk(1)));
        let _ = self.rack.off(1);
        self.until(0, "clustat | grep -E 'clone:db@iscsi2 .* stopped'");
        // The standby cannot fence the primary back to life.
        self.ok(0, &format!("mv {0}/../also {0}/../later", self.disk(0)));
        self.all_off();
        self.ok(0, &format!("mv {0}/../later {0}/../also", self.disk(1)));
        self.rack.on(&[1, 2]);
    }

    /// Boots the first host with its manager, whether it is off or was reset by a fencing.
    fn boot_first(&self) {
        self.ok(0, &format!("mv {0}/../later {0}/../also", self.disk(0)));
        let _ = self.rack.off(0);
        self.rack.on(&[0]);
    }
}

#[test]
#[ignore = "root"]
fn a_standby_that_was_off_is_promoted_only_by_an_operator() {
    with_site(false, |site| {
        site.boot_old_standby();
        let command = site.until_held_back(1, "iscsi2: it may have missed writes of iscsi1");
        assert_eq!(command, "cluster service promote service:db iscsi2");
        site.ok(1, &format!("{command} --dry-run && ! cluster service enable db"));
        site.until(1, "cluster service show db | grep 'to do *cluster service promote'");
        assert_eq!(site.ok(1, &command).lines().last(), Some("service:db runs on iscsi2"));
        site.ok(1, &command);
        assert_eq!(site.actions(), ["promote iscsi2"]);

        // The former primary has the old data now, although the clone prefers it.
        site.all_off();
        site.boot_first();
        site.rack.on(&[1, 2]);
        site.until_healthy(1);
        assert!(!site.actions().contains(&"promote iscsi1".to_owned()));
    });
}

#[test]
#[ignore = "root"]
fn a_failover_and_the_return_of_the_last_primary_need_no_operator() {
    with_site(false, |site| {
        site.boot_old_standby();
        site.until_held_back(1, "it may have missed writes of iscsi1");
        site.boot_first();
        site.until_healthy(0);
        let _ = site.rack.crash(0);
        site.until_primary(1);
    });
}

#[test]
#[ignore = "root"]
fn a_restored_host_is_not_listed_and_one_consent_covers_the_last_copy() {
    with_site(false, |site| {
        site.boot_all();
        site.all_off();
        site.restore(0);
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(1);
        assert!(!site.actions().contains(&"promote iscsi1".to_owned()));

        site.ok(1, "cluster standby iscsi1 --force");
        site.all_off();
        site.restore(1);
        site.rack.on(&[0, 1, 2]);
        site.until(0, "cluster unstandby iscsi1 -t 1; clustat | grep 'clone:db@iscsi1 .* started'");
        site.until(0, "cluster service show db | grep 'iscsi2: it was wiped or restored'");
        site.until_held_back(0, "no instance may be promoted");
        site.ok(0, "cluster accept-loss | grep 'db .*iscsi1'");
        site.ok(0, "cluster accept-loss --force");
        site.until_healthy(0);
    });
}

#[test]
#[ignore = "root"]
fn a_consent_on_a_wiped_host_is_not_overruled_by_an_old_primary() {
    with_site(false, |site| {
        site.boot_all();
        site.ok(0, &format!("mv {0}/also {0}/later", site.home(0)));
        site.all_off();
        site.ok(0, &format!("rm {0}/register {0}/promotions.json", site.disk(1)));
        // The fencing would boot the first host.
        site.rack.set_device(Some("moved=1"));
        site.rack.on(&[1, 2]);
        site.until(1, "cluster service show db | grep 'to do *cluster accept-loss'");
        site.ok(1, "! cluster service promote db iscsi2");
        assert!(!site.actions().iter().any(|it| it.starts_with("promote")));
        site.ok(1, "cluster accept-loss --force");
        site.until_primary(1);

        site.all_off();
        site.rack.set_device(None);
        site.boot_first();
        site.rack.on(&[1, 2]);
        site.until_healthy(1);
        assert!(!site.actions().contains(&"promote iscsi1".to_owned()));
    });
}

#[test]
#[ignore = "root"]
fn a_listed_secondary_is_promoted_after_all_hosts_were_off() {
    with_site(false, |site| {
        site.boot_all();
        site.ok(0, &format!("mv {0}/also {0}/later", site.home(0)));
        site.all_off();
        site.rack.on(&[1, 2]);
        site.until_primary(1);
    });
}

#[test]
#[ignore = "root"]
fn the_records_of_another_cluster_are_set_aside() {
    with_site(true, |site| {
        let disk = site.disk(1);
        site.boot_all();
        site.all_off();
        site.ok(0, &format!("echo name other >{disk}/services.cluster"));
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(0);
        site.until(0, "cluster status --full | grep 'on iscsi2: delete services.foreign'");
        site.ok(1, &format!("cd {disk}; test -e services.foreign/promotions.json"));
        site.ok(1, &format!("rm -r {disk}/services.foreign"));
        site.until(0, "! cluster status --full | grep services.foreign");
    });
}

#[test]
#[ignore = "root"]
fn a_secondary_that_starts_after_a_change_has_demoted_the_primary_is_not_promoted() {
    with_site(true, |site| {
        site.boot_all();
        site.ok(0, "cluster standby iscsi2 --force && cluster service freeze db");
        let change = "cluster service change db --force --resource ocf:type=test:db";
        site.ok(0, &format!("{change},dir={}/.", site.dir));
        site.ok(0, &format!("grep -x 'demote iscsi1' {}/log", site.dir));
        site.ok(0, "cluster unstandby iscsi2");
        site.until(0, "clustat | grep -E 'clone:db@iscsi2 .* started'");
        site.actions();
        site.ok(0, &format!("touch {0}/slow {0}/broken.iscsi1 && clusvcadm -U db", site.dir));
        let is_down = "clustat | grep -E 'service:db .* stopped'";
        site.until(0, &format!("grep promote {}/log || {is_down}", site.dir));
        assert!(!site.actions().contains(&"promote iscsi2".to_owned()));
        site.ok(0, "cluster service show db | grep 'iscsi2: it may have missed writes'");
    });
}

#[test]
#[ignore = "root"]
fn a_restart_of_the_whole_clone_needs_no_consent() {
    with_site(true, |site| {
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(0);
        site.ok(0, &format!("touch {}/slow", site.dir));
        site.ok(0, "cluster service restart clone:db");
        site.until_healthy(1);
        site.ok(0, &format!("rm {}/slow", site.dir));
        site.ok(0, "clusvcadm -R clone:db");
        site.until_healthy(0);
    });
}

#[test]
#[ignore = "root"]
fn a_move_and_a_standby_are_refused_while_the_secondary_still_starts() {
    with_site(true, |site| {
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(0);
        site.ok(0, &format!("touch {}/slow", site.dir));
        for (old, new, line) in [(1, 2, "service move db iscsi2"), (2, 1, "standby iscsi2")] {
            site.actions();
            site.ok(0, &format!("clusvcadm -R clone:db@iscsi{new} >/dev/null 2>&1 &"));
            site.until(0, &format!("clustat | grep -E 'clone:db@iscsi{new} .* starting'"));
            site.ok(0, &format!("clusvcadm -r db -m iscsi{new} | grep 'try again'"));
            site.ok(0, &format!("cluster {line}; test $? = 3"));
            site.until_healthy(old - 1);
            site.ok(0, &format!("cluster {line}"));
            let order = [("stop", new), ("start", new), ("demote", old), ("promote", new)];
            let mut actions = site.actions();
            actions.retain(|it| *it != format!("stop iscsi{old}"));
            assert_eq!(actions, order.map(|(action, id)| format!("{action} iscsi{id}")));
        }
    });
}

#[test]
#[ignore = "root"]
fn the_rule_holds_beside_a_manager_of_the_last_release() {
    let former = former();
    with_site(false, |site| {
        let old = former.programs.join("rgmanager").display().to_string();
        site.ok(0, &format!("sed -i 's|^rgmanager|{old}|' {}/also", site.home(0)));
        site.boot_old_standby();
        site.until_held_back(1, "it may have missed writes of iscsi1");
        site.boot_first();
        site.until_healthy(0);
        assert!(!site.actions().contains(&"promote iscsi2".to_owned()));
        site.ok(1, "cluster service move db iscsi2 && cluster service move db iscsi1");
        let (file, edit) = (format!("{}/renamed", site.dir), r#"/<clone /s/name="db"/name="x"/"#);
        site.ok(1, &format!("cluster config show --passwords | sed '{edit}' >{file}"));
        site.ok(1, &format!("cluster apply {file} 2>&1 | grep 'older rgmanager does not wait'"));
        let conf = site.lab.home(1).config().display().to_string();
        let raise = r#"s/config_version="/&9/"#;
        site.ok(1, &format!("cp {conf} {file} && sed -i '{raise}; {edit}' {conf}"));
        site.ok(1, "cman_tool version -r -Dwarn 2>&1 | grep 'older rgmanager does not wait'");
        site.ok(1, &format!("cman_tool version -r -f --dry-run && cp {file} {conf}"));
        // The fencing boots the host with the manager of this release, which ends the upgrade.
        site.ok(0, &format!("sed -i 's|^{old}|rgmanager|' {}/also", site.home(0)));
        let _ = site.rack.crash(0);
        site.until_healthy(1);
        site.until_key();
        let _ = site.rack.crash(1);
        site.until_primary(0);
    });
}

#[test]
#[ignore = "root"]
fn a_change_of_the_agent_returns_after_the_restart_of_all_instances() {
    with_site(true, |site| {
        site.boot_all();
        site.actions();
        // The same directory under another name is a new parameter.
        let change =
            format!("cluster service change db --resource ocf:type=test:db,dir={}/.", site.dir);
        let watch = "while kill -0 $! && ! cluster status --json | grep resources_changing; do :; \
                     done";
        let shown = site.ok(0, &format!("{change} --force & {watch}; wait $!"));
        let actions = site.actions();
        for action in ["start iscsi1", "start iscsi2", "promote iscsi1"] {
            assert!(actions.iter().any(|it| it == action), "{action}: {actions:?}");
        }
        assert!(shown.contains("resources_changing"), "{shown}");
        site.ok(1, "cluster log | grep 'clone:db@iscsi2 changing (iscsi2): its resources follow'");
        site.ok(1, "cluster service show db | grep '^clone:db@iscsi2: started'");
    });
}

#[test]
#[ignore = "root"]
fn the_web_page_has_one_card_for_the_clone() {
    with_site(true, |site| {
        site.boot_all();
        let cards = site.cards();
        assert_eq!(cards.matches("<li class=\"tile").count(), 1, "{cards}");
    });
}

#[test]
#[ignore = "root"]
fn the_web_page_names_the_primary() {
    with_site(true, |site| {
        site.boot_all();
        let cards = site.cards();
        assert!(cards.contains("primary: <bdi>iscsi1</bdi>; secondary: <bdi>iscsi2"), "{cards}");
    });
}

#[test]
#[ignore = "root"]
fn the_web_page_warns_of_a_primary_without_a_secondary() {
    with_site(true, |site| {
        site.boot_all();
        site.ok(0, "cluster standby iscsi2 --force");
        site.until(0, "! clustat | grep -E 'clone:db@iscsi2 .* (started|stopping)'");
        let cards = site.cards();
        assert!(cards.contains("tile warning") && cards.contains("no secondary"), "{cards}");
    });
}

#[test]
#[ignore = "root"]
fn one_of_two_is_promoted_only_when_the_other_daemon_has_ended() {
    for cuts_only_the_network in [false, true] {
        let edit = |text: String| {
            let (start, end) = ("<clusternode name=\"iscsi3\"", "</clusternodes>");
            let third = text.find(start).zip(text.find(end)).expect("it has three nodes");
            let option =
                if cuts_only_the_network { "network_fencing='1' cut_off_suffices='1'" } else { "" };
            text.replace(&text[third.0..third.1], "")
                .replace("<totem", "<cman two_node=\"1\" expected_votes=\"1\"/><totem")
                .replace("<device ", &format!("<device action=\"off\" {option} "))
        };
        with_edited_site(false, edit, |site| {
            site.rack.on(&[0, 1]);
            site.until_key();
            site.until(
                0,
                "clustat | grep 'service:db .* started' && cluster service move db iscsi1",
            );
            site.until_healthy(0);
            site.actions();
            let _ = site.rack.crash(0);
            if cuts_only_the_network {
                site.until(1, "cluster service show db | grep 'waits for *the register'");
                assert_eq!(site.actions(), [""; 0]);
                site.ok(1, "cluster fence confirm iscsi1");
            }
            site.until_primary(1);
            assert_eq!(site.rack.stopped_by(0).len(), 1);
        });
    }
}
