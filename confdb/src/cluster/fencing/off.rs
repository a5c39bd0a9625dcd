//! What the power state "off" of each fence agent means.
//!
//! An agent asks for the power state before it switches, and succeeds at once if that is "off". So
//! a fencing repeats a wrong report instead of correcting it, and a report may only end the wait
//! for a silent node if it means that the machine has no power.
//!
//! The table follows from the source of `fence-agents` 4.12.1 and 4.16.0. A test of the crate
//! `fence` compares it with the installed agents, and generates the table in `docs/fencing.md`.

use self::Off::{
    Migrated, Misread, NoAccess, NoPower, NoStatus, NotOn, NotSeen, Simulated, Suspended, Watchdog,
};

/// Meaning of the power state "off".
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Off {
    /// The device reports that the machine has no power.
    NoPower,
    /// The agent queries an outlet over SNMP, and reports "off" for every state except "on".
    NotOn,
    /// The agent reads a terminal, and reports it for a reply that is cut or about another outlet.
    Misread,
    /// A guest does not run on the host or pool that was asked.
    Migrated,
    /// The machine may continue where it has stopped.
    Suspended,
    /// The machine has no access to a disk or network.
    NoAccess,
    /// The machine was not found, or something else than its power was tested.
    NotSeen,
    /// The agent relies on a watchdog, which does not reset a paused host.
    Watchdog,
    /// The agent reports no power state.
    NoStatus,
    /// The agent has no device.
    Simulated,
}

impl Off {
    /// Whether such a report proves that nothing runs on the machine.
    #[must_use]
    pub const fn is_proof(self) -> bool {
        matches!(self, NoPower)
    }

    /// Whether the report can become wrong without a change of the cables or the configuration.
    #[must_use]
    pub const fn is_ambiguous(self) -> bool {
        matches!(self, NotOn | Misread | Migrated | Suspended | NotSeen)
    }

    /// Continues the sentence: "off" ...
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            NoPower => "means that the machine has no power",
            NotOn => "can mean that the state of the outlet is unknown",
            Misread => "can mean that the agent has misread the reply of the device",
            Migrated => "can mean that the guest has migrated or is suspended",
            Suspended => "can mean that the machine is suspended or hibernates",
            NoAccess => "means that the node has no key or network port, and may still run",
            NotSeen => "can mean that the machine was not found or not reached",
            Watchdog => "depends on a watchdog, which does not reset a paused host",
            NoStatus => "is never reported",
            Simulated => "is only simulated",
        }
    }
}

/// Each agent, the meaning of its "off", and words from the short description in its metadata.
/// These identify a renamed copy, which matters only if "off" is no proof.
pub const AGENTS: &[(&str, Off, &str)] = &[
    ("fence_ack_manual", NoStatus, ""),
    ("fence_aliyun", Suspended, "Aliyun"),
    ("fence_alom", Misread, "Sun ALOM"),
    ("fence_amt", Suspended, "for AMT"),
    ("fence_amt_ws", Suspended, "for AMT"),
    ("fence_apc", NoPower, ""),
    ("fence_apc_snmp", NotOn, "APC, Tripplite PDU over SNMP"),
    ("fence_aws", Suspended, "for AWS"),
    ("fence_azure_arm", Suspended, "Azure"),
    ("fence_bladecenter", NoPower, ""),
    ("fence_brocade", NoAccess, "Brocade"),
    ("fence_cdu", NoPower, ""),
    ("fence_cisco_mds", NoAccess, "Cisco MDS"),
    ("fence_cisco_ucs", NotSeen, "Cisco UCS"),
    ("fence_compute", NotSeen, "resurrection of OpenStack"),
    ("fence_crosslink", NotSeen, "cross-link"),
    ("fence_cyberpower_ssh", Misread, "CyberPower over ssh"),
    ("fence_docker", Suspended, "Docker"),
    ("fence_drac", NoPower, ""),
    ("fence_drac5", NoPower, ""),
    ("fence_dummy", Simulated, "Dummy fence agent"),
    ("fence_eaton_snmp", NoPower, ""),
    ("fence_eaton_ssh", Misread, "Eaton ePDU G3 over SSH"),
    ("fence_ecloud", NotSeen, "eCloud"),
    ("fence_emerson", NotOn, "Emerson over SNMP"),
    ("fence_eps", NoPower, ""),
    ("fence_epsr2", NoPower, ""),
    ("fence_evacuate", NotSeen, "resurrection of OpenStack"),
    ("fence_gce", NoPower, ""),
    ("fence_hds_cb", NoPower, ""),
    ("fence_heuristics_ping", NoStatus, ""),
    ("fence_hpblade", NoPower, ""),
    ("fence_ibm_powervs", NoPower, ""),
    ("fence_ibm_vpc", NoPower, ""),
    ("fence_ibmblade", Suspended, "IBM BladeCenter over SNMP"),
    ("fence_ibmz", Suspended, "IBM z LPARs"),
    ("fence_idrac", NoPower, ""),
    ("fence_ifmib", NoAccess, "IF MIB"),
    ("fence_ilo", NoPower, ""),
    ("fence_ilo2", NoPower, ""),
    ("fence_ilo3", NoPower, ""),
    ("fence_ilo3_ssh", Misread, "iLO over SSH"),
    ("fence_ilo4", NoPower, ""),
    ("fence_ilo4_ssh", Misread, "iLO over SSH"),
    ("fence_ilo5", NoPower, ""),
    ("fence_ilo5_ssh", Misread, "iLO over SSH"),
    ("fence_ilo_moonshot", NoPower, ""),
    ("fence_ilo_mp", Misread, "iLO MP"),
    ("fence_ilo_ssh", Misread, "iLO over SSH"),
    ("fence_imm", NoPower, ""),
    ("fence_intelmodular", Suspended, "Intel Modular"),
    ("fence_ipdu", NotOn, "iPDU over SNMP"),
    ("fence_ipmilan", NoPower, ""),
    ("fence_ipmilanplus", NoPower, ""),
    ("fence_ironic", NoPower, ""),
    ("fence_kdump", NoStatus, ""),
    ("fence_kubevirt", NotSeen, "KubeVirt"),
    ("fence_ldom", Migrated, "Sun LDOM"),
    ("fence_legacy", NoStatus, ""),
    ("fence_lindypdu", NoPower, ""),
    ("fence_lpar", Migrated, "IBM LPAR"),
    ("fence_mpath", NoAccess, "multipath persistent reservation"),
    ("fence_netio", NoPower, ""),
    ("fence_nutanix_ahv", Suspended, "Nutanix AHV"),
    ("fence_openstack", NoPower, ""),
    ("fence_ovh", NoStatus, ""),
    ("fence_ovm", Suspended, "Oracle VM"),
    ("fence_powerman", NoPower, ""),
    ("fence_pve", Suspended, "Proxmox"),
    ("fence_raritan", NoPower, ""),
    ("fence_raritan_px3", Misread, "Dominion PX2 and PX3"),
    ("fence_rcd_serial", NoStatus, ""),
    ("fence_redfish", NoPower, ""),
    ("fence_rhevm", NotSeen, "RHEV-M"),
    ("fence_rsa", NoPower, ""),
    ("fence_rsb", NoPower, ""),
    ("fence_sanbox2", NoAccess, "SANBox2"),
    ("fence_sbd", Watchdog, "for sbd"),
    ("fence_scsi", NoAccess, "SCSI persistent reservation"),
    ("fence_skalar", Suspended, "Skala-R"),
    ("fence_tripplite_snmp", NotOn, "APC, Tripplite PDU over SNMP"),
    ("fence_vbox", Migrated, "VirtualBox"),
    ("fence_virsh", Migrated, "for virsh"),
    ("fence_virt", Migrated, ""),
    ("fence_vmware", Migrated, "for VMWare"),
    ("fence_vmware_rest", Suspended, "VMware REST"),
    ("fence_vmware_soap", Suspended, "VMWare over SOAP"),
    ("fence_vmware_vcloud", Suspended, "vCloud"),
    ("fence_watchdog", Watchdog, "Dummy watchdog"),
    ("fence_wti", Misread, "for WTI"),
    ("fence_xenapi", Migrated, "XenServer"),
    ("fence_xvm", Migrated, ""),
    ("fence_zvmip", Migrated, "z/VM"),
    ("fenced_watchdog", Watchdog, ""),
];

/// Programs that succeed at anything. Administrators name them to get past the fencing of CMAN.
const PLACEHOLDERS: [&str; 2] = ["true", "echo"];

/// Arguments that change the meaning. The agents only test their presence, so `0` counts as well.
pub const OPTIONS: &[(&str, Off)] = &[("missing_as_off", NotSeen), ("network_fencing", NoAccess)];

/// The meaning for an agent, given by name or path. `None` for an agent of the administrator.
#[must_use]
pub fn of_agent(agent: &str) -> Option<Off> {
    let name = agent.rsplit('/').next().unwrap_or(agent).trim();
    let known = AGENTS.iter().find(|(known, ..)| *known == name).map(|(_, off, _)| *off);
    known.or(PLACEHOLDERS.contains(&name).then_some(Simulated))
}

/// Whether the agent talks to a BMC. That of a virtual machine is emulated by one hypervisor, so
/// its "off" means [`Off::Migrated`].
#[must_use]
pub fn is_bmc(agent: &str) -> bool {
    let name = agent.rsplit('/').next().unwrap_or(agent).trim();
    super::ON_NODE_POWER.contains(&name) && of_agent(name) == Some(NoPower)
}

/// The meaning for an agent with this short description, if it is known to be no proof.
#[must_use]
pub fn of_description(description: &str) -> Option<Off> {
    let rows = AGENTS.iter().filter(|(.., words)| !words.is_empty() && description.contains(words));
    rows.max_by_key(|(.., words)| words.len()).map(|(_, off, _)| *off)
}

/// The row of [`OPTIONS`] for the name of an argument.
#[must_use]
pub fn option(name: &str) -> Option<&'static (&'static str, Off)> {
    OPTIONS.iter().find(|(known, _)| *known == name.replace('-', "_"))
}

/// Explains why "off" is no proof for an agent with this meaning and these names of arguments.
#[must_use]
pub fn doubt<'a>(
    agent: &str,
    off: Option<Off>,
    arguments: impl IntoIterator<Item = &'a str>,
) -> Option<String> {
    if let Some(off) = off.filter(|it| !it.is_proof()) {
        return Some(format!("\"off\" of {agent} {}", off.meaning()));
    }
    let (name, off) = arguments.into_iter().find_map(option)?;
    Some(format!("with {name}, \"off\" of {agent} {}", off.meaning()))
}
