//! Generates the `cluster.conf` of a new cluster.
//!
//! Apart from its uuid, the text depends only on the arguments, so that an interrupted setup can
//! recognize its own file.

use std::fs::File;
use std::io::Read;

use confdb::TreeError;
use confdb::cluster::identity::{UUID, Uuid};
use confdb::edit::{Document, escaped};

use crate::cluster::elements::find;
use crate::cluster::finding::Finding;
use crate::cluster::witness::store::{Store, attributes};
use crate::cluster::{CONF, KEY};

/// Arguments of `cluster setup`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::cluster) struct NewCluster {
    pub(in crate::cluster) name: String,
    /// The uuid, unless a host has one from an earlier run.
    pub(in crate::cluster) uuid: Option<Uuid>,
    pub(in crate::cluster) nodes: Vec<String>,
    /// Host with `corosync-qnetd`, the quorum device.
    pub(in crate::cluster) witness: Option<String>,
    /// A witness with a URL.
    pub(in crate::cluster) store: Option<Store>,
    /// Use unicast instead of multicast.
    pub(in crate::cluster) unicast: bool,
    /// Replace the configuration of another cluster.
    pub(in crate::cluster) overwrite: bool,
    /// The configuration, if it is not generated.
    pub(in crate::cluster) text: Option<String>,
}

/// Attributes that keep two nodes without a witness from forming two clusters.
pub(in crate::cluster) const TWO_NODE_KEYS: [(&str, &str); 3] =
    [("two_node", "1"), ("expected_votes", "1"), ("wait_for_all", "1")];

/// Token timeout of a new cluster, ms. Leases and watchdogs wait for multiples of it, and it is
/// above the 3 s in which a bond with fast LACP fails over.
const TOKEN_TIMEOUT: u32 = 4000;

/// Time for which the vote of a witness outlasts its program, ms. By default that is the token
/// timeout, which is too short for a restart.
const DEVICE_TIMEOUT: u32 = 10_000;

pub(in crate::cluster) fn random_uuid() -> Result<Uuid, Finding> {
    let mut bytes = [0; 16];
    let read = File::open("/dev/urandom").and_then(|mut it| it.read_exact(&mut bytes));
    read.map_err(|why| Finding::new(format!("/dev/urandom: {why}"), "correct that"))?;
    Ok(Uuid(u128::from_be_bytes(bytes).max(1)))
}

/// The text with this uuid. An invalid text stays as it is.
pub(in crate::cluster) fn with_uuid(text: String, uuid: Option<Uuid>) -> String {
    let changed = || {
        let mut document = Document::parse(CONF, text.as_bytes()).ok()?;
        let root = *find(document.tree(), "cluster").first()?;
        document.set(root, UUID, &uuid?.to_string()).ok()?;
        Some(document.text())
    };
    changed().unwrap_or(text)
}

/// Generates the text.
///
/// # Errors
/// A name has characters that XML does not allow.
pub(in crate::cluster) fn cluster_conf(new_cluster: &NewCluster) -> Result<String, TreeError> {
    if let Some(text) = &new_cluster.text {
        return Ok(with_uuid(text.clone(), new_cluster.uuid));
    }
    let mut cman = format!("keyfile=\"{KEY}\" quorum_dev_poll=\"{DEVICE_TIMEOUT}\"");
    if new_cluster.unicast {
        cman += " transport=\"udpu\"";
    }
    if new_cluster.nodes.len() == 2 && new_cluster.witness.is_none() && new_cluster.store.is_none()
    {
        cman.extend(TWO_NODE_KEYS.map(|(key, value)| format!(" {key}=\"{value}\"")));
    }
    let name = escaped(&new_cluster.name)?;
    let mut text = format!(
        "<?xml version=\"1.0\"?>\n<cluster name=\"{name}\" config_version=\"1\">\n  \
         <cman {cman}/>\n  <totem token=\"{TOKEN_TIMEOUT}\"/>\n  <clusternodes>\n"
    );
    for (node, id) in new_cluster.nodes.iter().zip(1..) {
        let node = escaped(node)?;
        text += &format!("    <clusternode name=\"{node}\" nodeid=\"{id}\" votes=\"1\"/>\n");
    }
    text += "  </clusternodes>\n";
    if let Some(witness) = &new_cluster.witness {
        text += &format!(
            "  <quorum>\n    <device model=\"net\" votes=\"1\">\n      <net host=\"{}\" \
             algorithm=\"ffsplit\" tls=\"required\"/>\n    </device>\n  </quorum>\n",
            escaped(witness)?
        );
    }
    if let Some(store) = &new_cluster.store {
        // An address has no character that needs an escape.
        let pairs = attributes(&store.address).into_iter();
        let pairs: String = pairs.map(|(key, value)| format!(" {key}=\"{value}\"")).collect();
        text += &format!("  <witness{pairs}/>\n");
    }
    Ok(with_uuid(text + "  <fencedevices/>\n</cluster>\n", new_cluster.uuid))
}
