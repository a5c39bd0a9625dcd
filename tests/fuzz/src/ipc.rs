//! The protocol between clients and the daemon: frames in pieces of any size, and their messages.

use bytes::Bytes;
use client::frame::{Decoder, decode, unknown_field};
use client::proto::{FromDaemon, Notice, Reply, Request};
use prost::Message;

use crate::codec::{Codec, protobuf_seeds, round_trip};
use crate::{Seeds, Target};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "ipc-frames", run: frames, seeds: frames_seeds },
    Target { name: "ipc-messages", run: messages, seeds: || protobuf_seeds(MESSAGES) },
];

const MESSAGES: &[Codec] =
    &[recode::<Request>, recode::<FromDaemon>, recode::<Reply>, recode::<Notice>];

/// Maximum size of a frame in bytes.
const MAX_LEN: usize = 1024;

fn recode<M: Message + Default>(data: &[u8]) -> Option<Vec<u8>> {
    Some(decode::<M>(Bytes::copy_from_slice(data)).ok()?.encode_to_vec())
}

fn messages(data: &[u8]) -> bool {
    let content = Bytes::copy_from_slice(data);
    let _ = unknown_field(content.clone(), &[1, 2, 3]);
    if let Ok(Request { what: Some(what), .. }) = decode::<Request>(content) {
        let _ = daemon::ipc::fuzz::is_valid_request(what);
    }
    round_trip(MESSAGES, data)
}

/// The first byte selects the size of the pieces, which must not change the result.
fn frames(data: &[u8]) -> bool {
    let Some((&size, stream)) = data.split_first() else { return false };
    let found = split(stream, usize::from(size) + 1);
    assert_eq!(found, split(stream, data.len()));
    assert!(found.iter().all(|content| content.len() <= MAX_LEN));
    !found.is_empty()
}

fn split(stream: &[u8], size: usize) -> Vec<Bytes> {
    let (mut decoder, mut found) = (Decoder::new(MAX_LEN), Vec::new());
    for piece in stream.chunks(size) {
        decoder.push(piece);
        loop {
            match decoder.take() {
                Ok(Some(content)) => found.push(content),
                Ok(None) => break,
                Err(_) => return found,
            }
        }
        assert!(decoder.wants() > 0, "without a complete frame, bytes are missing");
    }
    found
}

fn frames_seeds() -> Seeds {
    let frame = client::frame::encode(&Request { id: 1, what: None }, MAX_LEN).expect("it fits");
    vec![[&[2], &frame[..], &frame[..]].concat()]
}
