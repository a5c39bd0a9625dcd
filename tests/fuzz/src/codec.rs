//! The round trip of binary formats, and seeds for them.
//!
//! The seeds are found by a search over short inputs, and written by the encoder of the format. So
//! a new kind of message gets a seed without a change here.

use std::collections::BTreeSet;

use prost::encoding::{WireType, encode_key, encode_varint};

use crate::Seeds;

/// Decodes an input, and encodes the result.
pub(crate) type Codec = fn(&[u8]) -> Option<Vec<u8>>;

/// Highest field number in a message of Protocol Buffers that gets a seed.
const MAX_TAG: u32 = 200;

/// Returns whether any of the codecs accepts the input. Each must accept its own output, and leave
/// that unchanged.
pub(crate) fn round_trip(codecs: &[Codec], data: &[u8]) -> bool {
    let mut is_accepted = false;
    for codec in codecs {
        if let Some(encoded) = codec(data) {
            assert_eq!(codec(&encoded).as_ref(), Some(&encoded));
            is_accepted = true;
        }
    }
    is_accepted
}

/// A field of Protocol Buffers with bytes, a text or a message.
pub(crate) fn field(tag: u32, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(tag, WireType::LengthDelimited, &mut bytes);
    encode_varint(u64::try_from(content.len()).expect("a length has 64 bits"), &mut bytes);
    bytes.extend_from_slice(content);
    bytes
}

/// A field of Protocol Buffers with a number.
pub(crate) fn number(tag: u32, value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(tag, WireType::Varint, &mut bytes);
    encode_varint(value, &mut bytes);
    bytes
}

/// Messages of Protocol Buffers in which one field is set.
pub(crate) fn protobuf_seeds(codecs: &[Codec]) -> Seeds {
    let contents = [Vec::new(), number(1, 1), field(1, b"a"), field(2, b"a")];
    let mut candidates = Vec::new();
    for tag in 1..=MAX_TAG {
        candidates.push(number(tag, 1));
        candidates.extend(contents.iter().map(|content| field(tag, content)));
    }
    let of = |codec: &Codec| distinct(candidates.iter().filter_map(|it| codec(it)));
    codecs.iter().flat_map(of).collect()
}

/// The shortest messages of each kind, for formats that begin with a byte for the kind.
pub(crate) fn kind_seeds(codecs: &[Codec]) -> Seeds {
    let bodies = [vec![0_u8; 128], [0, 0, 0, 1].repeat(32)];
    let mut candidates: Seeds = Vec::new();
    for kind in 0..16 {
        candidates.extend(bodies.iter().map(|body| [&[kind], body.as_slice()].concat()));
    }
    let of = |codec: &Codec| {
        let shortest = |whole: &Vec<u8>| (1..=whole.len()).find_map(|end| codec(&whole[..end]));
        distinct(candidates.iter().filter_map(shortest))
    };
    codecs.iter().flat_map(of).collect()
}

fn distinct(seeds: impl Iterator<Item = Vec<u8>>) -> BTreeSet<Vec<u8>> {
    let seeds: BTreeSet<Vec<u8>> = seeds.collect();
    assert!(seeds.len() > 1, "the search has not reached this decoder");
    seeds
}
