//! Carries the transient attributes of a node over a restart of its Pacemaker, which erases them:
//! promotion scores, results of `ocf:pacemaker:ping`, fail counts, and a standby until the reboot.
//!
//! The other nodes keep theirs, so Pacemaker would otherwise move resources when the maintenance
//! ends. The copy is in `/run`, because it is wrong after a reboot.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::Handle;

use super::hosts::{Failure, Hosts};
use super::step::Step;
use crate::cluster::elements::{descendants, value};

/// Time for an attribute to reach the CIB. Its agent may have set a delay for that.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);

/// Requests to stop or fence the node.
const REQUESTS: [&str; 2] = ["shutdown", "terminate"];

/// Pacemaker's record that a device such as `fence_scsi` has admitted the node. Without it, the
/// scheduler unfences the node again, and restarts its resources for that.
const UNFENCING: [&str; 3] = ["#node-unfenced", "#digests-all", "#digests-secure"];

/// Sets the saved attributes that no probe has restored, and waits until the CIB has them.
pub(super) fn restore(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let saved = parse(&hosts.on(node, Step::QuerySavedAttributes)?);
    hosts.retry(WRITE_TIMEOUT, &mut |hosts| {
        let present = parse(&hosts.on(node, Step::QueryAttributes)?);
        let mut result = Ok(());
        for (name, value) in saved.iter().filter(|(name, _)| !present.contains_key(*name)) {
            hosts.on(node, Step::SetAttribute(name.clone(), value.clone()))?;
            result = Err(format!("{node}: Pacemaker has not stored its attribute {name}"));
        }
        result
    })
}

/// Reads `<transient_attributes>`. Pacemaker sets the other names with `#` at its start.
fn parse(xml: &str) -> BTreeMap<String, String> {
    let tree = confdb::load::xml::load("cibadmin", xml.as_bytes()).tree;
    let pairs =
        descendants(&tree, Handle::ROOT).into_iter().filter(|it| tree.name(*it) == "nvpair");
    let pairs = pairs.map(|it| (value(&tree, it, "name"), value(&tree, it, "value")));
    let is_kept = |name: &str| {
        UNFENCING.contains(&name) || !name.starts_with('#') && !REQUESTS.contains(&name)
    };
    pairs.filter(|(name, value)| is_kept(name) && !value.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn requests_and_attributes_of_pacemaker_are_not_restored() {
        let xml = "<transient_attributes id='1'><instance_attributes id='s'>\
                   <nvpair name='#feature-set' value='3'/><nvpair name='shutdown' value='17'/>\
                   <nvpair name='terminate' value='true'/><nvpair name='empty' value=''/>\
                   <nvpair name='pg-status' value='a&amp;b'/>\
                   </instance_attributes></transient_attributes>";
        assert_eq!(parse(xml), [("pg-status".to_owned(), "a&b".to_owned())].into());
        assert!(parse("").is_empty());
    }

    #[test]
    fn the_record_of_an_unfencing_is_restored() {
        let xml = "<transient_attributes id='1'><instance_attributes id='s'>\
                   <nvpair name='#attrd-protocol' value='5'/>\
                   <nvpair name='#node-unfenced' value='17'/>\
                   <nvpair name='#digests-all' value='disk:fence_scsi:a1,'/>\
                   <nvpair name='#digests-secure' value='disk:fence_scsi:b2,'/>\
                   </instance_attributes></transient_attributes>";
        let names = Vec::from_iter(parse(xml).into_keys());
        assert_eq!(names, ["#digests-all", "#digests-secure", "#node-unfenced"]);
    }
}
