//! Entry points for the fuzz targets in `tests/fuzz`.

use prost::Message;

use crate::backup::Backup;
use crate::checksum::{self, Parts};
use crate::configuration::Configuration;
use crate::guest::wire::{Calls, Hello, Update};
pub use crate::host::fuzz::{
    open_frame, read_journal, read_trunk, seal_frame, voters, write_journal,
};
use crate::replication::wire::{Claim, Envelope, Frame, Snapshot};

/// Decodes a message, and encodes it again.
pub type Codec = fn(&[u8]) -> Option<Vec<u8>>;

/// All messages between the nodes and their guests.
pub const MESSAGES: [Codec; 7] = [
    message::<Envelope>,
    message::<Frame>,
    message::<Claim>,
    message::<Hello>,
    message::<Calls>,
    message::<Update>,
    snapshot,
];

fn message<M: Message + Default>(bytes: &[u8]) -> Option<Vec<u8>> {
    Some(M::decode(bytes).ok()?.encode_to_vec())
}

fn snapshot(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut parts = Parts::default();
    bytes.chunks(5).for_each(|part| parts.push(part));
    // A mutation rarely has the right checksum, and should reach the fields without it.
    let snapshot = parts.decode::<Snapshot>().or_else(|| Snapshot::decode(bytes).ok())?;
    Some(checksum::encode(&snapshot))
}

/// Reads a backup, and writes it again.
pub async fn backup(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut written = Vec::new();
    Backup::read(bytes).await.ok()?.write(&mut written).await.ok()?;
    Some(written)
}

/// Whether a voter with this address is accepted, and can be read back from the configuration.
#[must_use]
pub fn is_voter(address: &str) -> bool {
    let mut configuration = Configuration::new("fuzz");
    configuration.voters.insert(1, address.to_owned());
    configuration.text().is_ok_and(|text| Configuration::parse(text.as_bytes()).is_some())
}
