//! Which instance of a promotable clone is promoted, and what its agent sees.

mod long;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::power::Rack;
use lab::{Lab, Setup};

const AGENTS: &str = "/usr/lib/ocf/resource.d";

/// The first two nodes run the clone, and it prefers the first one. The third node is only a vote.
fn conf(dir: &str) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    let member = |id: u32| format!("<failoverdomainnode name=\"iscsi{id}\" priority=\"{id}\"/>");
    format!(
        "<cluster name=\"iscsicluster\" config_version=\"1\"><totem token=\"3000\"/><clusternodes>\
         {}</clusternodes><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/>\
         </fencedevices><rm><failoverdomains><failoverdomain name=\"d\" ordered=\"1\" \
         restricted=\"1\" nofailback=\"1\">{}</failoverdomain></failoverdomains>\
         <clone name=\"db\" promotable=\"1\" domain=\"d\"><ocf type=\"test:db\" dir=\"{dir}\"/>\
         <ip address=\"192.168.10.101/24\"/></clone></rm></cluster>",
        [1, 2, 3].map(node).concat(),
        [1, 2].map(member).concat(),
    )
}

pub(in crate::live) struct Site<'l> {
    pub(in crate::live) lab: &'l Lab,
    pub(in crate::live) rack: Rack<'l>,
    dir: String,
}

/// Runs a test on three hosts that are off. The third one gets a manager only with `is_managed`:
/// without one, it remembers as little as a witness.
pub(in crate::live) fn with_site(is_managed: bool, test: impl FnOnce(&Site<'_>)) {
    with_edited_site(is_managed, |conf| conf, test);
}

fn with_edited_site(
    is_managed: bool,
    edit: impl FnOnce(String) -> String,
    test: impl FnOnce(&Site<'_>),
) {
    let scratch = tempfile::tempdir().expect("a directory");
    let dir = scratch.path().display().to_string();
    let lab = Lab::new(&Setup::new(&edit(conf(&dir)), 4));
    let site = Site { lab: &lab, rack: Rack::new(&lab), dir: dir.clone() };
    site.ok(0, &format!("cp -a {AGENTS} {dir}/agents && mkdir {dir}/agents/test && : >{dir}/log"));
    let agent = scratch.path().join("agents/test/db");
    fs::write(&agent, include_str!("promotion/agent.sh")).expect("writable");
    fs::set_permissions(agent, fs::Permissions::from_mode(0o755)).expect("writable");
    for host in 0..2 + usize::from(is_managed) {
        let also = format!("mount --bind {dir}/agents {AGENTS}\nrgmanager &\n");
        fs::write(lab.home(host).dir().join("also"), also).expect("writable");
    }
    test(&site);
}

#[test]
#[ignore = "root"]
fn an_agent_that_is_installed_after_the_start_of_the_managers_is_used() {
    let rename = |conf: String| conf.replace("test:db", "test:late");
    with_edited_site(true, rename, |site| {
        site.rack.on(&[0, 1, 2]);
        let until =
            |text| format!("until cluster status --full | grep '{text}'; do sleep .2; done");
        site.ok(0, &until("late is not installed"));
        site.ok(0, &format!("cd {}/agents/test && cp -a db .new && mv .new late", site.dir));
        site.ok(0, "until clustat | grep 'service:db .*started'; do sleep .2; done");
    });
}

impl Site<'_> {
    #[track_caller]
    pub(in crate::live) fn ok(&self, host: usize, line: &str) -> String {
        let ran = self.lab.run(host, line);
        let log = self.lab.home(host).dir().join("log/rgmanager.log");
        let state = || self.lab.run(host, "cluster status; cluster service show").stdout;
        let log = || fs::read_to_string(log).unwrap_or_default();
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}\n{}", state(), log());
        ran.stdout
    }

    #[track_caller]
    pub(in crate::live) fn until(&self, host: usize, line: &str) {
        self.ok(host, &format!("until {line}; do sleep 0.3; done"));
    }

    /// Waits until the primary runs on this host.
    #[track_caller]
    fn until_primary(&self, host: usize) {
        self.until(host, &format!("clustat | grep -E 'service:db +iscsi{} +started'", host + 1));
    }

    /// Waits until the primary runs on this host, and the other one could take over.
    #[track_caller]
    pub(in crate::live) fn until_healthy(&self, host: usize) {
        self.until_primary(host);
        self.until(host, "cluster service show db | grep 'may run on *iscsi1, iscsi2'");
    }

    /// The actions of the agents since the last call.
    pub(in crate::live) fn actions(&self) -> Vec<String> {
        let log = self.ok(0, &format!("cat {0}/log && : >{0}/log", self.dir));
        log.lines().map(str::to_owned).collect()
    }
}

#[test]
#[ignore = "root"]
fn a_move_demotes_first_and_respects_the_veto_of_an_agent() {
    with_site(true, |site| {
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(0);
        site.actions();
        site.ok(0, "cluster service move db iscsi2");
        assert_eq!(site.actions(), ["demote iscsi1", "promote iscsi2"]);
        site.until(0, &format!("grep -x iscsi2 {}/primary.iscsi1", site.dir));

        site.ok(0, &format!("touch {}/veto.iscsi1", site.dir));
        site.until(1, "cluster status | grep 'clone:db@iscsi1 runs, but must not be promoted'");
        site.ok(1, "! cluster status");
        let refused = site.ok(1, "! cluster service move db iscsi1 2>&1");
        assert!(refused.contains("its agent forbids a promotion: it lags"), "{refused}");
        let refused = site.ok(1, "! cluster service promote db iscsi1 2>&1");
        assert!(refused.contains("service:db has not stopped on iscsi2"), "{refused}");
        assert_eq!(site.actions(), [""; 0]);
    });
}

#[test]
#[ignore = "root"]
fn a_secondary_that_something_else_has_promoted_is_restarted() {
    with_site(true, |site| {
        site.rack.on(&[0, 1, 2]);
        site.until_healthy(0);
        site.actions();
        let boot = site.lab.home(1).dir().join("boot-id");
        site.ok(1, &format!("echo 8 >{}/role.$(cat {})", site.dir, boot.display()));
        site.until(1, &format!("grep -x 'start iscsi2' {}/log", site.dir));
        site.until_healthy(0);
        let actions =
            ["demote without the address", "demote iscsi2", "stop iscsi2", "start iscsi2"];
        assert_eq!(site.actions(), actions);
    });
}
