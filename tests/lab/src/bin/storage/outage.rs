//! How a machine fails or leaves the cluster.

use std::io;
use std::time::{Duration, Instant};

use lab::machines::Machines;

/// Time for a machine to reset itself after a request on the shared disk (`msgwait`).
pub(super) const SBD_TIMEOUT: Duration = Duration::from_secs(20);

/// Token timeout of the machines.
const TOKEN: Duration = Duration::from_secs(20);

/// Of two nodes that may both act, the one without services waits this long before it fences.
const HEAD_START: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    /// The machine loses its power.
    Power,
    /// The network cable of the cluster is pulled.
    Network,
    /// All daemons of the cluster stand still. The kernel continues.
    Daemons,
    /// The kernel stops with a panic.
    Panic,
    /// The shared disk reports an error for each access, while the machine writes.
    Disk,
    /// The same while nothing writes, so that the kernel continues.
    IdleDisk,
    /// `cluster stop`, and `cluster start` afterwards.
    Stop,
    /// The machine reboots while programs use the file system.
    Reboot,
    /// All daemons stand still and the power switch is broken. `sbd` resets the machine.
    Sbd,
}

impl Outage {
    pub(super) const ALL: [Self; 9] = [
        Self::Power,
        Self::Network,
        Self::Daemons,
        Self::Panic,
        Self::Disk,
        Self::IdleDisk,
        Self::Stop,
        Self::Reboot,
        Self::Sbd,
    ];

    /// Finds an outage by its name.
    pub(super) fn named(name: &str) -> io::Result<Self> {
        let found = Self::ALL.into_iter().find(|it| it.name() == name);
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            io::Error::other(format!("there is no failure {name:?}, only {names}"))
        })
    }

    /// Name on the command line and in the report.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Power => "power",
            Self::Network => "network",
            Self::Daemons => "daemons",
            Self::Panic => "panic",
            Self::Disk => "disk",
            Self::IdleDisk => "idle-disk",
            Self::Stop => "stop",
            Self::Reboot => "reboot",
            Self::Sbd => "sbd",
        }
    }

    /// Whether the machine leaves cleanly, so that nobody has to fence it.
    pub(super) const fn is_clean(self) -> bool {
        matches!(self, Self::Stop | Self::Reboot)
    }

    /// Time until the other machine fences this one, without the fence device.
    pub(super) fn detection(self) -> Duration {
        match self {
            Self::Stop | Self::Reboot | Self::IdleDisk => Duration::ZERO,
            Self::Network => TOKEN,
            Self::Power | Self::Daemons | Self::Panic | Self::Disk => TOKEN + HEAD_START,
            Self::Sbd => TOKEN + HEAD_START + SBD_TIMEOUT,
        }
    }

    /// The machine that fails. When both lose contact, `node1` fences `node2`.
    pub(super) const fn victim(self) -> &'static str {
        match self {
            Self::Daemons | Self::Panic => "node1",
            Self::Power
            | Self::Network
            | Self::Disk
            | Self::IdleDisk
            | Self::Stop
            | Self::Reboot
            | Self::Sbd => "node2",
        }
    }

    /// Lets a machine fail or leave. Returns the time just before.
    pub(super) fn strike(self, machines: &Machines, node: &str) -> io::Result<Instant> {
        machines.set_broken(self == Self::Sbd);
        let before = Instant::now();
        match self {
            Self::Power => return Ok(machines.power_off(node)),
            Self::Network => return machines.hardware(node, "set_link cluster off"),
            Self::Disk | Self::IdleDisk => return machines.hardware(node, "drive_del shared"),
            Self::Daemons | Self::Sbd => {
                let line = "systemctl kill --signal=STOP clusterd fenced dlm rgmanager";
                machines.run(node, line)?;
            }
            // The machine does not answer any more.
            Self::Panic => drop(machines.start(node, "echo c >/proc/sysrq-trigger")?),
            Self::Stop => {
                // The operator has to end the programs that use the file system.
                let line = "fuser --kill --mount /srv/data; \
                            cluster stop && test -z \"$(findmnt -t gfs2)\"";
                machines.run(node, line)?;
                machines.run(node, "cluster start")?;
            }
            Self::Reboot => machines.restart(node, "systemctl reboot")?,
        }
        Ok(before)
    }

    /// Waits until the machine is proven to have stopped. `None` if it leaves cleanly.
    pub(super) fn fenced(
        self,
        machines: &Machines,
        node: &str,
        since: Instant,
    ) -> io::Result<Option<Instant>> {
        match self {
            Self::Stop | Self::Reboot => Ok(None),
            Self::Sbd => machines.reset(node, since).map(Some),
            Self::Power
            | Self::Network
            | Self::Daemons
            | Self::Panic
            | Self::Disk
            | Self::IdleDisk => machines.fenced(node, since).map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Outage;

    #[test]
    fn each_outage_is_found_by_its_name() {
        for outage in Outage::ALL {
            assert_eq!(Outage::named(outage.name()).expect("it has this name"), outage);
        }
        let why = Outage::named("fire").expect_err("there is none").to_string();
        assert!(why.starts_with("there is no failure \"fire\", only power, network, "), "{why}");
    }
}
