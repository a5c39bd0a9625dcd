//! `corosync-blackbox`, which sets two keys and then lets `qb-blackbox` print a file. The library
//! writes that file, with the recent changes of membership, quorum and links.
//!
//! The file is a ring buffer of libqb in native byte order: a header of five words, and chunks with
//! one log record each.

use std::io;
use std::path::Path;

use client::{HistoryEvent, LinkEvent};
use os::file::{DEFAULT, replace_with, write_new};

use crate::error::Cs;
use crate::session::Session;

/// Key that requests the file.
const FLIGHT_DATA: &str = "runtime.blackbox.dump_flight_data";

/// Key that makes Corosync log the state of its services. None of them has any to log.
const STATE: &str = "runtime.blackbox.dump_state";

const FILE: &str = "/var/lib/corosync/fdata";

const CHUNK_MAGIC: u32 = 0xa1a1_a1a1;

/// The size of the buffer is a multiple of every page size, bytes.
const PAGE: usize = 64 << 10;

/// Maximum length of a message that libqb reads, bytes.
const MAX_MESSAGE: usize = 480;

/// Priority `LOG_NOTICE` of syslog.
const NOTICE: u8 = 5;

/// Handles a write to one of the two keys; `None` for any other key.
pub(super) fn request(session: &Session, key: &str) -> Option<Result<(), Cs>> {
    match key {
        FLIGHT_DATA => Some(dump(session)),
        STATE => Some(Ok(())),
        _ => None,
    }
}

fn dump(session: &Session) -> Result<(), Cs> {
    let (changes, links) = session.ask(|daemon| Ok((daemon.history()?, daemon.link_history()?)))?;
    let mut records: Vec<_> = changes.iter().map(change).chain(links.iter().map(link)).collect();
    records.sort_by_key(|(at, _)| *at);
    // Corosync leaves a link to its last file here, which must not be overwritten.
    let new = Path::new(FILE).with_extension(std::process::id().to_string());
    let content = encode(&records);
    let written = replace_with(Path::new(FILE), &new, |new| write_new(new, DEFAULT, &content));
    written.map_err(|why| {
        if why.kind() == io::ErrorKind::PermissionDenied { Cs::Access } else { Cs::Library }
    })
}

fn change(event: &HistoryEvent) -> (i64, String) {
    let HistoryEvent { at, members, joined, left, quorate } = event;
    let reason = |(node, why): &(u32, _)| match why {
        Some(why) => format!("{node} ({why:?})").to_lowercase(),
        None => node.to_string(),
    };
    let left = left.iter().map(reason).collect::<Vec<_>>().join(", ");
    let quorum = if *quorate { "quorate" } else { "not quorate" };
    (*at, format!("{quorum}, joined {joined:?}, left [{left}], members {members:?}"))
}

fn link(LinkEvent { at, link, node, up, via }: &LinkEvent) -> (i64, String) {
    let state = match via {
        Some(via) => format!("relayed by node {via}"),
        None => if *up { "up" } else { "down" }.to_owned(),
    };
    (*at, format!("link {link} to node {node} is {state}"))
}

/// Encodes messages with their Unix times. They are format strings, so they contain no `%`.
fn encode(records: &[(i64, String)]) -> Vec<u8> {
    let word = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let string = |text: &[u8]| [&word(text.len() + 1).to_ne_bytes(), text, &[0]].concat();
    let mut buffer = Vec::new();
    for (at, message) in records {
        let message = message.as_bytes().get(..MAX_MESSAGE).unwrap_or(message.as_bytes());
        // Line number, tags, priority, function, time and message.
        let (function, message) = (string(b"clusterd"), string(message));
        let record = [&[0; 8][..], &[NOTICE], &function, &at.to_ne_bytes(), &message].concat();
        buffer.extend([word(record.len()), CHUNK_MAGIC].map(u32::to_ne_bytes).as_flattened());
        buffer.extend(record);
        buffer.resize(buffer.len().next_multiple_of(4), 0);
    }
    let end = word(buffer.len() / 4);
    buffer.resize((buffer.len() + 1).next_multiple_of(PAGE), 0);
    // Size, write and read position in words, version, and the sum of these.
    let size = word(buffer.len() / 4);
    let header = [size, end, 0, 1, size + end + 1].map(u32::to_ne_bytes);
    [header.as_flattened(), &buffer].concat()
}
