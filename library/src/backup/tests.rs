//! The format of a backup.

use super::*;

fn backup() -> Backup {
    let section = |name: &str, size| Section { kind: "machine".into(), name: name.into(), size };
    let (sections, omitted) = (vec![section("a", 3), section("b", 4)], vec![section("c", 0)]);
    let header =
        Header { wall: 7, last_token: 8, sections, omitted, cluster: 9, ancestors: vec![3] };
    Backup { header, states: vec!["one".into(), "four".into()] }
}

#[tokio::test]
async fn each_cut_each_changed_bit_and_an_addition_is_refused() {
    let mut bytes = Vec::new();
    backup().write(&mut bytes).await.unwrap();
    assert_eq!(Backup::read(bytes.as_slice()).await, Ok(backup()));
    let cuts = (0..bytes.len()).map(|size| bytes[..size].to_vec());
    let changes = (0..8 * bytes.len()).map(|bit| {
        let mut changed = bytes.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        changed
    });
    for (case, damaged) in cuts.chain(changes).chain([bytes.repeat(2)]).enumerate() {
        let result = Backup::read(damaged.as_slice()).await;
        assert!(matches!(result, Err(Error::Invalid(_))), "case {case}: {result:?}");
    }
}

#[tokio::test]
async fn an_output_that_fails_is_an_error() {
    let (output, _) = tokio::io::duplex(1);
    assert!(matches!(backup().write(output).await, Err(Error::Io(_))));
}

/// Later releases must read these bytes.
#[tokio::test]
async fn the_format_stays() {
    let header = b"clusterd backup 1\n\x04\0\0\0\x08\x07\x10\x08";
    let sum = crc32fast::hash(header).to_le_bytes();
    let read = Backup::read([&header[..], &sum, &sum].concat().as_slice()).await.unwrap();
    assert_eq!(read.header, Header { wall: 7, last_token: 8, ..Header::default() });
}
