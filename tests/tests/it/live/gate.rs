//! Every way to change the configuration passes the same checks, and shows no secret.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use lab::power::Rack;
use lab::{Lab, Setup};

/// Two nodes with a service. The third host has their fence devices.
pub(super) const CONF: &str = include_str!("gate/cluster.conf");

const PROGRAMS: [(&str, &str); 2] =
    [("fence_strip", include_str!("gate/fence_strip.sh")), ("job", include_str!("gate/job.sh"))];

/// The hosts for [`CONF`], with these programs or else the current ones. They are off.
pub(super) fn hosts(programs: Option<&Path>) -> Lab {
    let mut lab = Lab::new(&Setup::new("", 3).with(&[("CLUSTER_SSH", "false")]));
    let conf = CONF.replace("DIR", &lab.scratch().display().to_string());
    for (name, text) in PROGRAMS {
        let path = lab.scratch().join(name);
        fs::write(&path, text).expect("the test owns it");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("the test owns it");
    }
    for host in 0..2 {
        fs::write(lab.home(host).config(), &conf).expect("the test owns it");
        fs::write(lab.home(host).dir().join("also"), "rgmanager &\n").expect("the test owns it");
        programs.into_iter().for_each(|programs| lab.install(host, programs));
    }
    lab
}

/// Starts the nodes, and waits for their service.
pub(super) fn start(lab: &Lab) -> Rack<'_> {
    let rack = Rack::new(lab);
    rack.on(&[0, 1]);
    let ready =
        "until test $(clustat 2>&1 | grep -c 'rgmanager$\\|started') = 3; do sleep 0.1; done";
    let ran = lab.run(0, ready);
    assert_eq!(ran.code, Some(0), "{}", lab.run(0, "clustat").stdout);
    rack
}

mod long {
    mod isolated;

    use super::*;

    #[test]
    #[ignore = "root"]
    fn texts_pass_the_checks_of_the_commands_and_show_no_secret() {
        let lab = hosts(None);
        let _rack = start(&lab);
        let mut parts = crate::live::script("gate/cases.sh").split("\n\n");
        let prelude = parts.by_ref().take(2).collect::<Vec<_>>().join("\n");
        let failures = parts.filter_map(|case| {
            let ran = lab.run(0, &format!("cd '{}'\n{prelude}\n{case}", lab.scratch().display()));
            let title = case.lines().next().unwrap_or_default();
            (ran.code != Some(0)).then(|| format!("{title}\n{}{}\n", ran.stdout, ran.stderr))
        });
        let failures: String = failures.collect();
        assert!(failures.is_empty(), "{failures}");
    }
}
