//! Identifies the resources of a service independently of its name, so that the service manager
//! recognizes them in another service.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use confdb::resources::identity::{DISK, disk, exclusive_names};
use confdb::resources::server;
use serde::{Deserialize, Serialize};

use super::{Resource, Service};
use crate::backend::ResourceBackend;

/// The identity of a resource, as text for operators. Every user can read it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Claim {
    /// An address, a disk, a volume or a virtual machine, which only one service may use at a time.
    Exclusive(String),
    /// A unit, a script or an agent. Clones, and services on different nodes, share it on purpose.
    Shared(String),
}

impl Claim {
    #[must_use]
    pub fn resource(&self) -> &str {
        let (Self::Exclusive(resource) | Self::Shared(resource)) = self;
        resource
    }

    #[must_use]
    pub const fn is_exclusive(&self) -> bool {
        matches!(self, Self::Exclusive(_))
    }
}

impl Service {
    /// The identities of all resources. One resource can have several.
    #[must_use]
    pub fn claims(&self) -> BTreeSet<Claim> {
        let mut claims = BTreeSet::new();
        for resource in self.root.all().into_iter().filter(|it| it.is_claimed()) {
            claims.extend(resource.shared_names().map(Claim::Shared));
            if !self.is_clone() {
                let names = exclusive_names(&resource.kind, |name| resource.value(name));
                claims.extend(names.into_iter().map(Claim::Exclusive));
            }
        }
        claims
    }
}

impl Resource {
    fn is_claimed(&self) -> bool {
        self.means != ResourceBackend::Nothing && !self.stays()
    }

    fn value(&self, name: &str) -> Option<String> {
        self.attributes.get(name).map(str::to_owned)
    }

    /// The last part of the name of the agent of an `<ocf>` element.
    fn agent(&self) -> Option<&str> {
        self.attributes.get("type").filter(|_| self.kind == "ocf")?.trim().rsplit(':').next()
    }

    fn shared_names(&self) -> impl Iterator<Item = String> {
        let server = server(&self.kind, |name| self.value(name));
        let agent = self.agent().map(|agent| format!("the agent {agent}"));
        [Some(self.id()), server, agent].into_iter().flatten()
    }
}

/// Translates the claims of disks that this host can see into those of their UUIDs, because paths
/// differ between nodes. `links` is udev's directory `/dev/disk`.
pub fn disks_by_uuid<'c>(
    claims: impl Iterator<Item = &'c Claim>,
    links: &Path,
) -> BTreeMap<String, String> {
    let link = |it: fs::DirEntry| {
        Some((it.path().canonicalize().ok()?, it.file_name().into_string().ok()?))
    };
    let uuids = LazyCell::new(|| {
        let by_uuid = fs::read_dir(links.join("by-uuid")).into_iter().flatten().flatten();
        BTreeMap::from_iter(by_uuid.filter_map(link))
    });
    let translate = |claim: &Claim| {
        let device = claim.resource().strip_prefix(DISK)?;
        let label = device.strip_prefix("LABEL=").map(|it| links.join("by-label").join(it));
        let path = label.unwrap_or_else(|| device.into()).canonicalize().ok()?;
        let uuid = uuids.get(&path)?;
        Some((claim.resource().to_owned(), disk(&format!("UUID={uuid}"))))
    };
    claims.filter_map(translate).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::{Plan, Types};

    fn exclusive_claims(element: &str) -> Vec<String> {
        let text = format!("<cluster><rm><service name='s'><{element}/></service></rm></cluster>");
        let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
        let claims = Plan::read(&tree, &Types::new()).services[0].claims();
        claims.iter().filter(|it| it.is_exclusive()).map(|it| it.resource().to_owned()).collect()
    }

    #[test]
    fn a_resource_has_the_same_claim_in_every_spelling() {
        for (one, other) in [
            ("ip address='FD00:0::1/64'", "ocf type='heartbeat:IPaddr2' ip='fd00::1'"),
            ("fs name='a' device='uuid=AB'", "ocf type='Filesystem' device='UUID=ab'"),
            ("fs name='a' device='LABEL=data'", "ocf type='Filesystem' device='-L data'"),
            ("lvm name='a' vg_name='g'", "lvm name='b' vg_name='g' lv_name='v'"),
            (
                "lvm name='a' vg_name='g' lv_name='v'",
                "ocf type='LVM-activate' vgname='g' lvname='v'",
            ),
            ("drbd name='a' resource='r0'", "drbd name='b' resource='r0'"),
        ] {
            assert_eq!(exclusive_claims(one).len(), 1, "{one}");
            assert_eq!(exclusive_claims(one), exclusive_claims(other));
        }
    }

    #[test]
    fn resources_that_services_share_on_purpose_are_not_exclusive() {
        for element in [
            "systemd unit='nginx'",
            "fs name='a' device='/dev/a' options='ro'",
            "clusterfs name='a' device='/dev/a' fstype='gfs2' force_unmount='1'",
            "check_tcp name='a' address='a:1'",
        ] {
            assert_eq!(exclusive_claims(element), [""; 0], "{element}");
        }
    }

    #[test]
    fn a_path_and_a_label_lead_to_the_uuid() {
        let dir = tempfile::tempdir().unwrap();
        let device = dir.path().join("vdb1");
        fs::write(&device, "").unwrap();
        for (folder, name) in [("by-uuid", "AB"), ("by-label", "data")] {
            fs::create_dir(dir.path().join(folder)).unwrap();
            symlink("../vdb1", dir.path().join(folder).join(name)).unwrap();
        }
        let devices = [device.to_str().unwrap(), "label=data", "LABEL=other"];
        let claims = devices.map(|it| Claim::Exclusive(disk(it)));
        let found = disks_by_uuid(claims.iter(), dir.path());
        assert_eq!(Vec::from_iter(found.into_values()), ["the disk UUID=ab"; 2]);
    }
}
