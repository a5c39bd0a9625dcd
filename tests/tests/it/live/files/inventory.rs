//! The lists of packages and units: a failure is never taken for an empty list, and `adopt`
//! verifies the units.

use std::fs;
use std::os::unix::fs::symlink;

use super::{Hosts, set_lister};

/// The inventory of the third host, as the first one keeps it.
const COPY: &str = "lib/files/hosts/iscsi3/state/inventory";

const WANTS: &str = "etc/systemd/system/multi-user.target.wants";

impl Hosts {
    fn until_copy(&self, wanted: impl Fn(&str) -> bool) {
        let copy = self.lab.home(0).dir().join(COPY);
        self.until(0, &format!("cat {}", copy.display()), |ran| wanted(&ran.stdout));
    }

    /// Lets the real `systemctl` manage four units in a directory, of which these are enabled.
    /// `a.service` names `b.service` in `Also=`, and `c.service` names `d.service`.
    fn set_units(&self, enabled: &[&str]) {
        let root = self.files.path().join("root");
        let _ = fs::remove_dir_all(&root);
        let (units, wants) = (root.join("lib/systemd/system"), root.join(WANTS));
        [&units, &wants].iter().for_each(|it| fs::create_dir_all(it).expect("it is ours"));
        for (unit, also) in [("a", "b.service"), ("b", ""), ("c", "d.service"), ("d", "")] {
            let text = format!("[Install]\nWantedBy=multi-user.target\nAlso={also}\n");
            fs::write(units.join(format!("{unit}.service")), text).expect("it is ours");
        }
        for unit in enabled {
            symlink(format!("/lib/systemd/system/{unit}"), wants.join(unit)).expect("it is ours");
        }
        let line =
            format!("[ $1 != --root=/ ] || shift; /bin/systemctl --root={} $*", root.display());
        set_lister(&self.files, "systemctl", &line);
    }

    fn enabled_units(&self) -> String {
        self.ok(2, &format!("ls {} | xargs", self.files.path().join("root").join(WANTS).display()))
    }

    /// Replaces the third host by a machine with these enabled units.
    fn replace_with(&mut self, enabled: &[&str]) {
        self.wipe(2);
        self.set_units(enabled);
        self.restart(2);
        self.until(2, "cluster-files adopt -n", |ran| ran.code == Some(0));
    }

    /// Lets the real `apt-mark` fail, and starts the third host without an earlier inventory.
    fn lose_the_packages(&mut self) {
        self.until_copy(|copy| copy.contains("package base-files"));
        let sources = self.files.path().join("sources.list");
        fs::write(&sources, "deb broken\n").expect("the directory is ours");
        let line = format!("/usr/bin/apt-mark -o Dir::Etc::SourceList={} $*", sources.display());
        set_lister(&self.files, "apt-mark", &line);
        drop(self.daemons[2].take());
        fs::remove_file(self.lab.home(2).dir().join("lib/files/own/inventory")).expect("it exists");
        self.restart(2);
        self.until_copy(|copy| !copy.contains("package base-files"));
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn adopt_fails_if_the_predecessor_could_not_list_its_packages() {
        let mut hosts = Hosts::start();
        hosts.lose_the_packages();
        hosts.wipe(2);
        set_lister(&hosts.files, "apt-mark", "echo base-files");
        hosts.restart(2);
        hosts.until(2, "cluster-files adopt -n", |ran| ran.code == Some(0));
        let printed = hosts.expect(2, "cluster-files adopt", 1, "Packages: unknown").stdout;
        assert!(printed.contains("Units: none missing"), "{printed}");
    }

    #[test]
    #[ignore = "root"]
    fn a_failed_listing_is_logged_and_repeated() {
        let mut hosts = Hosts::start();
        hosts.lose_the_packages();
        let log = hosts.lab.home(2).dir().join("log/cluster-files.log");
        hosts.until(2, &format!("cat {}", log.display()), |ran| ran.stdout.contains("Malformed"));
        set_lister(&hosts.files, "apt-mark", "echo base-files");
        hosts.until_copy(|copy| copy.contains("package base-files"));
    }

    #[test]
    #[ignore = "root"]
    fn adopt_changes_nothing_if_this_machine_cannot_list_its_units() {
        let hosts = Hosts::start();
        hosts.until_copy(|copy| copy.contains("package base-files"));
        set_lister(&hosts.files, "systemctl", "echo no bus >&2; exit 1");
        let ran = hosts.run(2, "cluster-files adopt");
        assert!(ran.code != Some(0) && ran.stderr.contains("no bus"), "{ran:?}");
        assert!(!ran.stdout.contains("Files:"), "{ran:?}");
        hosts.until(2, "cluster-files adopt --keep", |ran| ran.code == Some(0));
    }

    #[test]
    #[ignore = "root"]
    fn adopt_keeps_the_units_if_the_predecessor_has_left_no_list() {
        let mut hosts = Hosts::start();
        hosts.until_copy(|copy| copy.contains("package base-files"));
        hosts.replace_with(&["b.service"]);
        hosts.expect(2, "cluster-files adopt", 1, "Units: unknown");
        assert_eq!(hosts.enabled_units(), "b.service\n");
        hosts.until(2, "cluster-files adopt --force", |ran| ran.code == Some(0));
    }

    #[test]
    #[ignore = "root"]
    fn adopt_corrects_the_units_that_systemctl_changes_with_others() {
        let mut hosts = Hosts::start();
        hosts.set_units(&["b.service", "c.service"]);
        hosts.restart(2);
        hosts.until_copy(|copy| copy.contains("unit c.service"));
        hosts.replace_with(&["a.service", "b.service"]);
        hosts.ok(2, "cluster-files adopt");
        assert_eq!(hosts.enabled_units(), "b.service c.service\n");
    }
}
