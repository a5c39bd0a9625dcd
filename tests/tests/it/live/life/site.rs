//! The machines of a life: their image, power, disks and network, and the files that all share.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use lab::systemd::{Image, Machines};
use lab::{COMMAND_TIMEOUT, Hardware, Ran, TIMEOUT, Template, old_release};
use testbed::lan;
use testbed::scratch::Scratch;

use super::log::Log;
use super::plan::{Host, MACHINES};
use super::switch::Switch;
use crate::live::packages::{SOURCE, packages};

/// Runs both kinds of witness, and the client of the database.
pub(super) const WITNESS: Host = 0;

/// Units of the image that would only slow down each boot.
const UNUSED: [&str; 3] = ["nginx.service", "logd.service", "e2scrub_reap.service"];

/// Gives a new machine its own host key.
const START_SSH: &str = "ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key && \
                         ln -s /lib/systemd/system/ssh.service \
                         /etc/systemd/system/multi-user.target.wants && systemctl start ssh";

pub(super) fn name(host: Host) -> String {
    if host == WITNESS { "witness".to_owned() } else { format!("node{host}") }
}

/// The names of hosts, separated by blanks.
pub(super) fn names(hosts: &[Host]) -> String {
    hosts.iter().copied().map(name).collect::<Vec<_>>().join(" ")
}

/// Installs the packages of the release under test on one machine, whose disk becomes the template
/// of all others.
pub(super) fn installation(release: Option<&str>) -> (Machines, Template) {
    let (mut source, mut programs) = (PathBuf::from(SOURCE), lab::programs());
    if let Some(release) = release {
        let former = old_release::built(release);
        (source, programs) = (former.source, former.programs);
    }
    let out = Scratch::new("cluster-life").expect("the temporary directory is writable");
    packages(&source, &programs, "1", out.path());
    let mut image = Image::default()
        .copy(&Path::new(SOURCE).join("tests/tests/it/live/life/root"), "/")
        .copy(out.path(), "/root/packages");
    for unit in UNUSED {
        // An empty file masks a unit.
        image = image.with(&format!("/etc/systemd/system/{unit}"), "", 0o644);
    }
    image.tutorial = true;
    let mut machines = Machines::new(&image, 1);
    machines.boot(0, &[]);
    let installed = machines.run(0, "/usr/local/bin/install-host");
    assert_eq!(installed.code, Some(0), "{installed:?}");
    machines.power_off(0);
    let template = machines.template(0);
    (machines, template)
}

pub(super) struct Site {
    /// Must precede the machines, whose directory has its pipe.
    switch: Switch,
    pub(super) machines: Machines,
    pub(super) log: Log,
}

impl Site {
    /// Creates blank machines with the packages. Only the witness is on.
    pub(super) fn new(template: &Template, log: Log) -> Self {
        let machines = template.machines(MACHINES + 1);
        let shared = machines.scratch().join("shared");
        for directory in ["owners", "ports", "powered"] {
            fs::create_dir_all(shared.join(directory)).expect("the test owns it");
        }
        (1..=MACHINES).for_each(|host| machines.cut(host));
        let mut site = Self { switch: Switch::new(&shared, log.clone()), machines, log };
        site.install(WITNESS);
        let start = "cp -a /root/packages/nssdb /etc/corosync/qnetd && \
                     echo 'COROSYNC_QNETD_OPTIONS=\"-s req\"' >>/etc/default/corosync-qnetd && \
                     systemctl start corosync-qnetd && \
                     systemd-run /usr/local/bin/ledger client";
        let _ = site.machines.run_ok(WITNESS, start);
        site
    }

    /// Gives a host that is off a blank disk, and boots it.
    pub(super) fn install(&mut self, host: Host) {
        if self.machines.disk(host).with_file_name("work").exists() {
            self.machines.replace(host);
        }
        let line = |host| format!("{} {}\n", lan::address(host), name(host));
        let lines: String = (0..=MACHINES).map(line).collect();
        self.machines.write(host, "/etc/hosts", &format!("127.0.0.1 localhost\n{lines}"));
        self.machines.write(host, "/etc/hostname", &name(host));
        self.boot(host);
        let _ = self.machines.run_ok(host, START_SSH);
    }

    pub(super) fn boot(&mut self, host: Host) {
        let Self { switch, machines, .. } = self;
        assert!(machines.ends_within(host, TIMEOUT), "{} is off", name(host));
        switch.switch_on(&name(host), || {
            machines.heal(host);
            machines.boot(host, &[]);
            machines.plug(host)
        });
    }

    pub(super) fn shut_down(&mut self, host: Host) -> Result<(), String> {
        let _ = self.run(host, "systemctl poweroff");
        if !self.machines.ends_within(host, COMMAND_TIMEOUT) {
            return Err(format!("{} does not shut down", name(host)));
        }
        self.cut_power(host);
        Ok(())
    }

    pub(super) fn cut_power(&mut self, host: Host) {
        self.switch.switch_off(&name(host));
        assert!(self.machines.ends_within(host, TIMEOUT), "{} has no power", name(host));
    }

    pub(super) fn is_on(&self, host: Host) -> bool {
        self.switch.is_on(&name(host))
    }

    /// Runs a shell command as root. It has no exit status if the host is off.
    pub(super) fn run(&self, host: Host, line: &str) -> Ran {
        if !self.is_on(host) {
            return Ran { code: None, stdout: String::new(), stderr: "the host is off".to_owned() };
        }
        let line = format!("PATH=$PATH:/usr/local/bin; {line}");
        self.machines.run(host, &line)
    }

    /// Waits until the service, the primary or the lock gets an owner, but at most half a second.
    pub(super) fn await_new_owner(&self) {
        lab::await_write(&self.shared("owners"));
    }

    /// The path of a file in `/shared` of the hosts.
    pub(super) fn shared(&self, file: &str) -> PathBuf {
        self.machines.scratch().join("shared").join(file)
    }

    /// The content of a file in `/shared`; empty if it is missing.
    pub(super) fn read_shared(&self, file: &str) -> String {
        fs::read_to_string(self.shared(file)).unwrap_or_default()
    }

    pub(super) fn write_shared(&self, file: &str, content: &str) {
        fs::write(self.shared(file), content).expect("the test owns it");
    }

    /// The content of a file that a host has written, also if it is off; empty if it is missing.
    pub(super) fn read(&self, host: Host, file: &str) -> Vec<u8> {
        fs::read(self.machines.disk(host).join(file.trim_start_matches('/'))).unwrap_or_default()
    }

    /// Writes the journal of each host beside the log.
    pub(super) fn save_journals(&self) {
        let directory = &self.log.directory;
        for host in 0..=MACHINES {
            let journal = self.machines.disk(host).join("var/log/journal");
            let mut command = Command::new("journalctl");
            command.args(["--merge", "--output=short-precise", "--directory"]).arg(journal);
            let text = command.output().map(|it| it.stdout).unwrap_or_default();
            fs::write(directory.join(name(host)), text).expect("the directory is writable");
        }
    }
}
