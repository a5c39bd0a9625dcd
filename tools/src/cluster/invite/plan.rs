//! Checks whether this host can invite a node, and plans the steps without `ssh`.

use std::net::IpAddr;

use confdb::load::Configuration;

use crate::cluster::Session;

use crate::cluster::command::{Checked, Step};
use crate::cluster::diagnosis;
use crate::cluster::finding::{Finding, any_problem};
use crate::cluster::host_report::{Host, HostReport, QdeviceState};
use crate::cluster::plan::change;
use crate::cluster::remote::hostname;
use crate::loader::Environment;

impl Session<'_, '_, '_> {
    /// The address where this host can wait for the new one, and the configuration of the cluster.
    /// Fails if the cluster cannot get another node now.
    pub(super) fn address_for_invitation(
        &self,
        node: Option<&String>,
    ) -> Result<(IpAddr, Configuration), Vec<Finding>> {
        let host = self.local_host(&Vec::from_iter(node.cloned()));
        if Environment::from_env().uses_directory() {
            return Err(in_directory(&host.map_or_else(|_| hostname(), |it| it.0.name)).into());
        }
        let (here, conf) = host?;
        Ok((invitation_address(&here, &conf, node)?, conf))
    }
}

fn in_directory(here: &str) -> Finding {
    let what = "this cluster is configured in an LDAP directory";
    let remedy = "add an rhcsClusternode there and raise rhcsConfig-version, run cman_tool version \
                  -r here, then set up the new host: see /usr/share/doc/clusterd/docs/ldap.md";
    Finding::problem([here], what, remedy)
}

/// The checks of [`Session::address_for_invitation`].
fn invitation_address(
    here: &Host,
    conf: &Configuration,
    node: Option<&String>,
) -> Result<IpAddr, Vec<Finding>> {
    if conf.tree.original().is_some() {
        let what = "this cluster is configured in corosync.conf, which this command cannot change";
        let remedy = format!(
            "pcs cluster node add {}; or on the new host: crm cluster join, or pvecm add {}",
            node.map_or("NODE", String::as_str),
            here.name
        );
        return Err(vec![Finding::problem([&here.name], what, remedy)]);
    }
    if let Some(node) = node.filter(|node| here.members().contains(node)) {
        return Err(vec![already_member(node)]);
    }
    let only_here = std::slice::from_ref(here);
    let mut findings = diagnosis::programs(only_here);
    if let Some(node) = node {
        let names = [here.name.clone(), node.clone()];
        findings.extend(diagnosis::names::names(only_here, &names));
    }
    findings.retain(|finding| any_problem(std::slice::from_ref(finding)));
    // The votes can be checked without the new host, because its state does not matter.
    let name = node.map_or(change::NEW_NODE, String::as_str).to_owned();
    let (device, witness_installed) = (QdeviceState::NoCa, true);
    let report = HostReport { device, witness_installed, ..HostReport::default() };
    let new = Host { name, report, ..Host::default() };
    findings.extend(change::add(here, &[new], true).err().into_iter().flatten());
    if !findings.is_empty() {
        return Err(findings);
    }
    here.address().ok_or_else(|| {
        let what = "its own name does not resolve to an address that other hosts can reach";
        let remedy = format!("correct the line with {} in /etc/hosts", here.name);
        vec![Finding::problem([&here.name], what, remedy)]
    })
}

pub(super) fn already_member(name: &str) -> Finding {
    let what = "it is already a member of this cluster";
    Finding::problem([name], what, "nothing to do; a new host needs a name of its own")
}

/// The steps of `cluster add`. Certificates of the witness come from this host, because the others
/// may be out of reach.
pub(super) fn stages(
    here: &Host,
    hosts: &[Host],
    has_witness: bool,
    overwrite: bool,
) -> Checked<Vec<Step>> {
    let stages = change::add(here, hosts, overwrite)?;
    let Some(new) = hosts.first().filter(|_| has_witness) else { return Ok(stages) };
    if here.report.device != QdeviceState::Certified && new.report.device != QdeviceState::Certified
    {
        let what = "it has no certificate of the witness that the new node could use";
        let remedy =
            format!("invite on another member, or use ssh: cluster add {}", text::quote(&new.name));
        return Err(vec![Finding::problem([&here.name], what, remedy)]);
    }
    Ok(stages)
}

#[cfg(test)]
mod tests;
