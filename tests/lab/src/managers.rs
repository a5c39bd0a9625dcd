//! Compatibility tests with programs written for Corosync: Pacemaker, DLM, `corosync-qdevice` and
//! others run unmodified on `clusterd`, and on Corosync for comparison.
//!
//! A scenario that passes with Corosync is correct by definition, and must then pass with
//! `clusterd`. No scenario contains special cases for one of them.
//!
//! - [`place`] is the set of hosts with the bridge between them, and [`machine`] is one host.
//! - [`engine`] selects the cluster daemon, and [`report`] collects the results.
//! - [`tools`], [`programs`], [`sam`], [`witness`], [`companions`], [`pacemaker`] and [`www`] are
//!   the scenarios. All of them begin with [`cluster`].

mod access;
pub mod cluster;
pub mod companions;
pub mod engine;
pub mod machine;
pub mod pacemaker;
pub mod place;
pub mod programs;
pub mod report;
pub mod sam;
pub mod tools;
pub mod witness;
pub mod www;

use std::path::{Path, PathBuf};

use crate::record::Journal;

use self::engine::{ClusterShape, Engine, Transport};
use self::place::Hosts;
use self::report::Report;

/// Environment of a scenario.
#[derive(Clone, Debug)]
pub struct Setup {
    pub engine: Engine,
    /// Transport of Corosync. `clusterd` always uses its default, multicast.
    pub transport: Transport,
    /// Path of `clusterd`; not used with Corosync.
    pub clusterd: PathBuf,
    /// Directory of libraries that replace the installed ones.
    pub libraries: Option<PathBuf>,
    /// The libraries are installed like a package, instead of being found by `LD_LIBRARY_PATH`.
    pub package: bool,
    /// Keep everything running until a line is read from standard input.
    pub keep: bool,
    /// Token timeout in milliseconds; `None` for the daemon's default.
    pub token: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// Name on the command line.
    pub name: &'static str,
    /// Necessary programs and files, with their packages.
    needs: &'static [(&'static str, &'static str)],
    shape: ClusterShape,
    run: fn(&mut Hosts, &mut Report<'_>) -> Result<(), String>,
}

const THREE_NODES: ClusterShape = ClusterShape { nodes: 3, witness: false, long_token: false };

/// Installs the project's libraries into a directory with `install-libs`, which was built next to
/// `clusterd`.
///
/// # Errors
/// The program or the libraries are missing.
pub fn install(clusterd: &Path, into: &Path) -> Result<(), String> {
    let program = clusterd.with_file_name("install-libs");
    let ran = std::process::Command::new(&program).arg(into).output();
    let ran = ran.map_err(|error| {
        format!("{}: {error}: cargo build --release -p daemon -p capi", program.display())
    })?;
    if ran.status.success() {
        return Ok(());
    }
    Err(format!("{}: {}", program.display(), String::from_utf8_lossy(&ran.stderr).trim()))
}

/// Every scenario uses this program to observe the cluster.
const QUORUMTOOL: (&str, &str) = ("corosync-quorumtool", "corosync");

/// Pacemaker with a simulated BMC.
const STONITH: &[(&str, &str)] = &[
    QUORUMTOOL,
    ("pacemakerd", "pacemaker"),
    ("crm_mon", "pacemaker-cli-utils"),
    ("fence_ipmilan", "fence-agents"),
    ("ipmi_sim", "openipmi"),
    ("ipmitool", "ipmitool"),
];

pub const SCENARIOS: [Scenario; 11] = [
    Scenario {
        name: "tools",
        needs: &[
            QUORUMTOOL,
            ("cc", "build-essential"),
            ("/usr/include/corosync/cpg.h", "libcpg-dev"),
        ],
        shape: THREE_NODES,
        run: tools::run,
    },
    Scenario {
        name: "libraries",
        needs: &[
            QUORUMTOOL,
            ("cc", "build-essential"),
            ("/usr/include/corosync/cpg.h", "libcpg-dev"),
            ("/usr/include/corosync/quorum.h", "libquorum-dev"),
            ("/usr/include/corosync/votequorum.h", "libvotequorum-dev"),
            ("/usr/include/corosync/cmap.h", "libcmap-dev"),
            ("/usr/include/corosync/cfg.h", "libcfg-dev"),
        ],
        shape: THREE_NODES,
        run: programs::libraries,
    },
    Scenario {
        name: "bindings",
        needs: &[
            QUORUMTOOL,
            ("cargo", "cargo"),
            ("/usr/lib/x86_64-linux-gnu/libcpg.so", "libcpg-dev"),
            ("/usr/lib/x86_64-linux-gnu/libquorum.so", "libquorum-dev"),
            ("/usr/lib/x86_64-linux-gnu/libvotequorum.so", "libvotequorum-dev"),
            ("/usr/lib/x86_64-linux-gnu/libcmap.so", "libcmap-dev"),
            ("/usr/lib/x86_64-linux-gnu/libcfg.so", "libcfg-dev"),
        ],
        shape: THREE_NODES,
        run: programs::bindings,
    },
    Scenario {
        name: "sam",
        needs: &[
            QUORUMTOOL,
            ("cc", "build-essential"),
            ("/usr/include/corosync/sam.h", "libsam-dev"),
            ("/usr/include/corosync/cmap.h", "libcmap-dev"),
        ],
        shape: THREE_NODES,
        run: sam::run,
    },
    Scenario {
        name: "witness",
        needs: &[
            QUORUMTOOL,
            ("corosync-qdevice", "corosync-qdevice"),
            ("corosync-qnetd", "corosync-qnetd"),
        ],
        shape: ClusterShape { nodes: 2, witness: true, long_token: false },
        run: witness::run,
    },
    Scenario {
        name: "companions",
        needs: &[
            QUORUMTOOL,
            ("corosync-notifyd", "corosync-notifyd"),
            ("dlm_controld", "dlm-controld"),
        ],
        shape: THREE_NODES,
        run: companions::run,
    },
    Scenario {
        name: "pacemaker",
        needs: &[
            QUORUMTOOL,
            ("pacemakerd", "pacemaker"),
            ("crm_mon", "pacemaker-cli-utils"),
            ("pcs", "pcs"),
            ("crm", "crmsh"),
        ],
        shape: THREE_NODES,
        run: pacemaker::run,
    },
    Scenario { name: "stonith", needs: STONITH, shape: THREE_NODES, run: pacemaker::stonith::run },
    Scenario {
        name: "power-loss",
        needs: STONITH,
        shape: THREE_NODES,
        run: pacemaker::power_loss::run,
    },
    Scenario {
        name: "silent-host",
        needs: &[
            QUORUMTOOL,
            ("pacemakerd", "pacemaker"),
            ("crm_mon", "pacemaker-cli-utils"),
            ("fence_ipmilan", "fence-agents"),
            ("ipmi_sim", "openipmi"),
            ("ipmitool", "ipmitool"),
            ("dlm_controld", "dlm-controld"),
        ],
        shape: ClusterShape { long_token: true, ..THREE_NODES },
        run: pacemaker::silent_host::run,
    },
    Scenario {
        name: "www",
        needs: &[
            QUORUMTOOL,
            ("pacemakerd", "pacemaker"),
            ("crm_mon", "pacemaker-cli-utils"),
            ("fence_ipmilan", "fence-agents"),
            ("ipmi_sim", "openipmi"),
            ("ipmitool", "ipmitool"),
            ("/usr/lib/ocf/resource.d/heartbeat/IPaddr2", "resource-agents"),
            ("apache2", "apache2"),
            ("curl", "curl"),
        ],
        shape: THREE_NODES,
        run: www::run,
    },
];

impl Scenario {
    /// Programs that are missing on this machine, with their packages.
    #[must_use]
    pub fn missing(&self) -> Vec<(&'static str, &'static str)> {
        let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin:/usr/bin:/bin";
        let there = |name: &str| path.split(':').any(|dir| Path::new(dir).join(name).exists());
        self.needs.iter().copied().filter(|(name, _)| !there(name)).collect()
    }

    /// Runs the scenario. Returns the failed checks.
    ///
    /// # Errors
    /// A step failed, and the scenario could not continue.
    pub fn run(&self, setup: &Setup, journal: &mut Journal) -> Result<Vec<String>, String> {
        let mut report = Report::new(setup.engine.name(), self.name, journal);
        let mut place = Hosts::new(setup, &self.shape)?;
        let done = (self.run)(&mut place, &mut report);
        print!("{}", report.table());
        if setup.keep {
            keep(&place, done.as_ref().err())?;
        }
        done.map_err(|why| format!("{}: {why}\n{}", self.name, place.last_log_lines(30)))?;
        Ok(report.into_failures())
    }
}

/// Prints how to enter the hosts, and waits for a line.
fn keep(place: &Hosts, why: Option<&String>) -> Result<(), String> {
    if let Some(why) = why {
        println!("the scenario failed: {why}");
    }
    for machine in &place.machines {
        let entrance = machine.entrance().unwrap_or_else(|off| off);
        println!("{}: {entrance}", machine.name());
    }
    println!("Press Enter to stop.");
    let read = std::io::stdin().read_line(&mut String::new());
    read.map(drop).map_err(|error| error.to_string())
}
