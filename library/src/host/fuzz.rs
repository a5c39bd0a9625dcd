//! Entry points for the fuzz targets of the journal, the list of voters and the connections.

use std::io;
use std::path::Path;

use bytes::Bytes;
use tokio::io::AsyncReadExt;

use super::files::{Directory, StateDir};
use super::journal::{self, Journal, NO_GENERATION};
use super::sealed::Direction;
use super::trunk::Trunk;
use super::voters::Content;

const GENERATION: u64 = 5;

/// Writes the file `journal` with one record of up to 3 KiB.
pub fn write_journal(dir: &Path, payload: &[u8]) -> io::Result<()> {
    let file = StateDir(dir.to_owned()).open("journal")?;
    let mut journal = Journal::new(Box::new(file), 8 << 10, NO_GENERATION)?;
    journal.restart(GENERATION)?;
    journal.append(payload)
}

/// The payloads in a journal: by the present format, and by that of release 0.4.
#[must_use]
pub fn read_journal(content: &[u8]) -> [Vec<Bytes>; 2] {
    let old = journal::release_0_4::recover(content, GENERATION, true);
    [journal::recover(content, content.len(), GENERATION).0, old.0]
}

/// Decodes `voters.json`, and encodes it again.
#[must_use]
pub fn voters(text: &[u8]) -> Option<Vec<u8>> {
    Content::decode(text).and_then(Content::encode).ok()
}

fn direction() -> io::Result<Direction> {
    Direction::new([b"one", b"two"], [[0; 32]; 2])
}

/// Encrypts the first frame of a connection with a fixed key.
pub fn seal_frame(frame: &[u8]) -> io::Result<Vec<u8>> {
    let mut sealed = Vec::new();
    direction()?.seal(frame, &mut sealed)?;
    Ok(sealed)
}

/// Decrypts a result of `seal_frame`.
pub async fn open_frame(mut stream: &[u8]) -> io::Result<Bytes> {
    direction()?.read(&mut stream, 64 << 10, None).await
}

/// Passes bytes to the accepting end of a shared connection. Returns the content of each channel.
pub async fn read_trunk(bytes: &[u8]) -> Vec<Vec<u8>> {
    let (sender, mut channels) = tokio::sync::mpsc::channel(8);
    let accept = move |id: &[u8]| sender.clone().try_reserve_owned().ok().filter(|_| id == b"id");
    let stream = tokio::io::join(bytes, tokio::io::sink());
    Trunk::new().run(std::future::ready(Ok(stream)), accept).await;
    let mut contents = Vec::new();
    while let Some(mut channel) = channels.recv().await {
        let mut content = Vec::new();
        // Each channel ends with an error, because the connection has ended.
        let _ = channel.read_to_end(&mut content).await;
        contents.push(content);
    }
    contents
}
