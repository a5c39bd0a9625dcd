//! Power control for the hosts of a lab: power supplies, and the fence devices that switch them.
//! Cutting the power kills all processes of a host at once and takes its network down.
//!
//! The devices only switch hosts that this lab has started. They run on the last host, which is not
//! a cluster node, and real fence agents connect to them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use rustix::fs::{Mode, mkfifoat};
use testbed::lan;
use testbed::process::{self, Process};

use super::{Lab, TIMEOUT};

/// Scripts that implement the devices, by name.
const PROGRAMS: [(&str, &str); 5] = [
    ("supply", include_str!("power/supply.sh")),
    ("chassis", include_str!("power/chassis.sh")),
    ("outlets", include_str!("power/outlets.sh")),
    ("switch", include_str!("power/switch.sh")),
    ("fence_lab", include_str!("power/fence_lab.sh")),
];

/// Script that boots a host when it gets power.
const BOOT: &str = include_str!("power/boot.sh");

/// Configuration of the simulated BMC, for `ipmi_sim`.
const BMC: &str = "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 1 1 0x9f 0x1291 0xf02\n\
                   mc_enable 0x20\n";

/// Port of the first host's BMC.
const FIRST_PORT: usize = 9001;

/// Object id (`sysObjectID`) of an APC power strip, which `snmpd` reports.
const STRIP: &str = ".1.3.6.1.4.1.318.1.3.4.5";

/// OID under which an APC power strip has its outlets.
const OUTLETS: &str = ".1.3.6.1.4.1.318.1.1.12.3";

/// Power supplies and fence devices of a lab. The devices end when this value is dropped.
#[derive(Debug)]
pub struct Rack<'l> {
    lab: &'l Lab,
    dir: PathBuf,
    /// Number of the host that runs the devices.
    at: usize,
    devices: BTreeMap<String, Process>,
}

impl<'l> Rack<'l> {
    /// Prepares the power supplies of the hosts, which are off. The last host runs the devices.
    ///
    /// # Panics
    /// If the files of the devices cannot be written.
    #[must_use]
    pub fn new(lab: &'l Lab) -> Self {
        let fenced = lab.at(0).programs.join("fenced");
        assert!(fenced.is_file(), "{} is missing: cargo build -p fence", fenced.display());
        let dir = lab.scratch().join("rack");
        fs::create_dir(&dir).expect("the directory is ours");
        for (name, text) in PROGRAMS {
            let path = dir.join(name);
            fs::write(&path, text).expect("the directory is ours");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it is ours");
        }
        mkfifoat(rustix::fs::CWD, dir.join("pipe"), Mode::RUSR | Mode::WUSR).expect("it is ours");
        let at = lab.len() - 1;
        let mut rack = Self { lab, dir, at, devices: BTreeMap::new() };
        (0..at).for_each(|host| rack.wire(host));
        let pipe = rack.dir.join("pipe");
        let mut switch = Command::new(rack.dir.join("switch"));
        rack.place("switch", switch.arg(pipe));
        rack
    }

    fn wire(&self, host: usize) {
        let home = self.lab.home(host);
        let [net, uts, hub] = self.lab.at(host).host.namespaces();
        let (net, uts, hub) = (net.display(), uts.display(), hub.display());
        let entries = format!("net={net} uts={uts} hub={hub} port=port{host}\n");
        let mut settled = Command::new("none");
        home.settle(&mut settled);
        let path = std::env::var("PATH").unwrap_or_default();
        let path =
            format!("{}:{}:{path}", self.lab.at(host).programs.display(), self.dir.display());
        let line = |(name, value): (&std::ffi::OsStr, Option<&std::ffi::OsStr>)| {
            let name = name.display();
            value.map_or_else(
                || format!("unset {name}\n"),
                |value| format!("export {name}='{}'\n", value.display()),
            )
        };
        let environment: String = settled.get_envs().map(line).collect();
        let environment = format!("{environment}export PATH='{path}'\n");
        for (name, text) in [("entries", &*entries), ("environment", &environment), ("boot", BOOT)]
        {
            fs::write(home.dir().join(name), text).expect("the directory is ours");
        }
        let outlet = self.dir.join(format!("outlet.{}", host + 1));
        symlink(home.dir(), outlet).expect("the directory is ours");
    }

    /// Switches hosts on: their daemons start, and join the cluster and the fence domain.
    ///
    /// # Panics
    /// If the power supply cannot be switched.
    pub fn on(&self, hosts: &[usize]) {
        hosts.iter().for_each(|&host| drop(self.supply(host, "on")));
    }

    /// Cuts the power of a host. Returns the time just before.
    ///
    /// # Panics
    /// If the power supply cannot be switched.
    pub fn off(&self, host: usize) -> Instant {
        let before = Instant::now();
        let _ = self.supply(host, "off");
        before
    }

    /// Crashes a host: kills all its processes and takes its network down, with the power still on.
    /// Returns the time just before.
    ///
    /// # Panics
    /// If the power supply cannot be switched.
    pub fn crash(&self, host: usize) -> Instant {
        let before = Instant::now();
        let _ = self.supply(host, "crash");
        before
    }

    /// Kills the cluster daemon of a host, and no other process. Returns the time just before.
    ///
    /// # Panics
    /// If the host has no cluster daemon.
    pub fn end_daemon(&self, host: usize) -> Instant {
        process::kill(self.lab.pid(host), Instant::now() + TIMEOUT).expect("it is ours")
    }

    /// Changes the behavior of the device `switch` with a line for `fence_lab`, such as `fails=1`
    /// or `lasts=4`. `None` restores the configured behavior.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn set_device(&self, line: Option<&str>) {
        let (file, new) = (self.dir.join("device"), self.dir.join("device.new"));
        let Some(line) = line else {
            // The file is missing if the device was never changed.
            let _ = fs::remove_file(file);
            return;
        };
        // The complete file is renamed into place, so that an agent never reads half a line.
        fs::write(&new, format!("{line}\n")).expect("the directory is ours");
        fs::rename(new, file).expect("it is ours");
    }

    /// Names of the devices that have switched a host off, with one entry for each time.
    #[must_use]
    pub fn stopped_by(&self, host: usize) -> Vec<String> {
        let file = self.lab.home(host).dir().join("stopped-by");
        let text = fs::read_to_string(file).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// IP address of the devices.
    #[must_use]
    pub fn address(&self) -> String {
        lan::address(self.at).to_string()
    }

    /// Port of the BMC of a host.
    #[must_use]
    pub const fn bmc_port(host: usize) -> usize {
        FIRST_PORT + host
    }

    /// Starts a BMC that switches the power of a host, with user `fence` and password `secret`.
    ///
    /// # Panics
    /// If `ipmi_sim` does not respond.
    pub fn bmc(&mut self, host: usize) {
        let (address, port) = (self.address(), Self::bmc_port(host));
        let (home, dir) = (self.lab.home(host).dir().display(), self.dir.display());
        let conf = format!(
            "name \"host{host}\"\nset_working_mc 0x20\nstartlan 1\n  addr {address} {port}\n  \
             priv_limit admin\n  allowed_auths_admin md5\n  guid {host:032x}\nendlan\n\
             chassis_control \"{dir}/chassis {home}\"\nuser 2 true \"fence\" \"secret\" admin 10\n"
        );
        let [conf, commands] =
            [("conf", &*conf), ("emu", BMC)].map(|(kind, text)| self.file(host, kind, text));
        let mut bmc = Command::new("ipmi_sim");
        bmc.arg("-c").arg(conf).arg("-f").arg(commands).arg("-s").arg(&self.dir).arg("-n");
        self.place(&format!("bmc{host}"), &mut bmc);
        // `ipmitool` retries until the BMC responds.
        self.answers(&format!(
            "ipmitool -I lan -R 20 -N 1 -H {address} -p {port} -U fence -P secret chassis status"
        ));
    }

    /// Stops the BMC of a host, as if it had lost its power together with the host.
    pub fn lose_bmc(&mut self, host: usize) {
        self.devices.remove(&format!("bmc{host}"));
    }

    /// Starts an APC power strip with the SNMP community `redhat123`. Host `n` is on outlet `n` +
    /// 1.
    ///
    /// # Panics
    /// If `snmpd` does not respond.
    pub fn strip(&mut self) {
        let program = self.dir.join("outlets");
        let conf = format!("sysObjectID {STRIP}\npass {OUTLETS} {}\n", program.display());
        self.snmp("strip", &conf);
    }

    /// Starts `snmpd` with this configuration. Agents that switch network interfaces also use it.
    ///
    /// # Panics
    /// If `snmpd` does not respond.
    pub fn snmp(&mut self, name: &str, conf: &str) {
        let address = self.address();
        let conf = format!("rwcommunity redhat123 192.168.10.0/24\n{conf}");
        let conf = self.file(self.at, name, &conf);
        let mut snmpd = Command::new("snmpd");
        snmpd.args(["-f", "-Lo", "-C", "-c"]).arg(conf).arg(format!("udp:{address}:161"));
        self.place(name, &mut snmpd);
        self.answers(&format!("snmpget -v1 -c redhat123 -r 20 -t 1 {address} .1.3.6.1.2.1.1.2.0"));
    }

    fn file(&self, host: usize, kind: &str, text: &str) -> PathBuf {
        let path = self.dir.join(format!("{host}.{kind}"));
        fs::write(&path, text).expect("the directory is ours");
        path
    }

    fn answers(&self, question: &str) {
        let ran = self.lab.run(self.at, question);
        assert_eq!(ran.code, Some(0), "{question}: {ran:?}");
    }

    fn place(&mut self, name: &str, command: &mut Command) {
        let log = fs::File::create(self.dir.join(format!("{name}.log"))).expect("it is ours");
        let errors = log.try_clone().expect("it is open");
        command.stdin(Stdio::null()).stdout(log).stderr(errors);
        self.devices.insert(name.to_owned(), self.lab.spawn(self.at, command));
    }

    fn supply(&self, host: usize, operation: &str) -> String {
        let (supply, home) = (self.dir.join("supply"), self.lab.home(host).dir());
        let line = format!("{} {} {operation}", supply.display(), home.display());
        let ran = self.lab.run(self.at, &line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    }
}

/// Fails the test unless all of these programs are installed.
pub fn need(programs: &[&str]) {
    let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    let is_there = |name: &&&str| path.split(':').any(|dir| Path::new(dir).join(name).is_file());
    let missing: Vec<&str> = programs.iter().filter(|it| !is_there(it)).copied().collect();
    let packages = "fence-agents openipmi ipmitool snmp snmpd";
    kit::need(
        missing.is_empty(),
        format!("{} missing: apt install {packages}", missing.join(", ")),
    );
}
