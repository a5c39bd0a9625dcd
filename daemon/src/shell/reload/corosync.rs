//! The parts of the jobs on the configuration file that only a `corosync.conf` needs.

use std::path::Path;

use confdb::load::corosync::{Details, common_digest};
use confdb::replica::Digest;
use totem::seal::ClusterKey;

use super::files::ConfigFile;
use super::{Text, revision};
use crate::options::Options;
use crate::settings::{self, Settings};
use crate::shell::disk::DiskError;
use crate::shell::start::keys::Keys;

/// The first link of a text, as far as it concerns one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FirstLink {
    pub(super) number: u8,
    /// Host name or address of the node on this link.
    pub(super) host: String,
}

impl FirstLink {
    /// The first link of the running node; `None` unless this is a `corosync.conf` with that node.
    pub(super) fn of(text: &[u8], running: &Settings) -> Option<Self> {
        let read = read(text)?;
        let number = *Details::of(&read.tree, &read.cluster)?.link_numbers.first()?;
        let node = read.cluster.nodes.iter().find(|node| node.id.get() == running.me.get())?;
        Some(Self { number, host: node.host().to_owned() })
    }
}

fn read(text: &[u8]) -> Option<confdb::Configuration> {
    let is_corosync = confdb::load::corosync::is_corosync("", text);
    is_corosync.then(|| confdb::load::configuration("", text).ok())?
}

/// Reads the key that a valid `corosync.conf` names. The inner `None` means that it is unusable.
pub(super) fn key(text: &[u8], options: &Options) -> Option<Option<ClusterKey>> {
    let source = settings::key(&read(text)?.cluster, &options.overrides());
    Some(Keys::read(&source, None).ok().map(|keys| keys.current))
}

/// Stores a text of the cluster. The file stays if it was edited and will be proposed, or if it
/// differs only in keys of this host.
pub(super) fn activate(
    file: &ConfigFile,
    lib_dir: &Path,
    Text { version, text, keeps_file, .. }: &Text,
    from: u64,
    old: &[u8],
) -> Result<(), DiskError> {
    let common = common_digest(text);
    let is_own =
        |own: Vec<u8>| common_digest(&own) == common && Digest::of(&own) != Digest::of(text);
    if *keeps_file || file.read().is_ok_and(is_own) {
        file.unstage(*version);
    } else {
        file.activate(*version, text, from, old)?;
    }
    revision::store_base(lib_dir, common)?;
    revision::store(lib_dir, *version, text)
}
