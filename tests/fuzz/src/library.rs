//! The library `clusterd`: its messages, its journal, backups and the list of voters.
//!
//! Formats with a CRC are also read with corrected checksums, so that changed fields are decoded.

use clusterd::fuzz::{self, MESSAGES};
use crc32fast::{Hasher, hash};

use crate::codec::{field, number, protobuf_seeds, round_trip};
use crate::{Seeds, Target, directory_with, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "library-messages", run: messages, seeds: || protobuf_seeds(&MESSAGES) },
    Target { name: "library-frames", run: frames, seeds: frames_seeds },
    Target { name: "library-trunk", run: trunk, seeds: trunk_seeds },
    Target { name: "library-journal", run: journal, seeds: journal_seeds },
    Target { name: "library-backup", run: backup, seeds: backup_seeds },
    Target { name: "library-voters", run: voters, seeds: voters_seeds },
];

const BACKUP_MAGIC: &[u8] = b"clusterd backup 1\n";

/// Sizes in the journal, in bytes.
const SECTOR: usize = 512;
const SECTOR_HEADER: usize = 20;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().expect("it needs no I/O").block_on(future)
}

/// The little-endian number of 32 bits at `offset`.
fn size_at(data: &[u8], offset: usize) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(*data.get(offset..)?.first_chunk()?)).ok()
}

fn messages(data: &[u8]) -> bool {
    round_trip(&MESSAGES, data)
}

fn frames(data: &[u8]) -> bool {
    let Ok(frame) = block_on(fuzz::open_frame(data)) else { return false };
    assert_eq!(&frame[..], b"frame", "only the seed was encrypted with this key");
    true
}

fn frames_seeds() -> Seeds {
    vec![fuzz::seal_frame(b"frame").expect("it is short")]
}

fn trunk(data: &[u8]) -> bool {
    let size: usize = block_on(fuzz::read_trunk(data)).iter().map(Vec::len).sum();
    assert!(size <= data.len(), "the channels have more than the connection");
    size > 0
}

/// Opens a channel, sends data, and closes it.
fn trunk_seeds() -> Seeds {
    let segment = |kind: u8, payload: &[u8]| {
        let size = u8::try_from(payload.len()).expect("it is short");
        [&[kind, 0, 0, 0, 1, 0, 0, 0, size], payload].concat()
    };
    vec![[segment(1, b"id"), segment(2, b"data"), segment(3, b""), segment(4, b"")].concat()]
}

fn journal(data: &[u8]) -> bool {
    let mut corrected = data.to_vec();
    for (sector, offset) in corrected.chunks_exact_mut(SECTOR).zip((0..).step_by(SECTOR)) {
        correct_sector(sector, offset);
    }
    let found = [fuzz::read_journal(data), fuzz::read_journal(&corrected)];
    for payloads in found.iter().flatten() {
        assert!(payloads.iter().map(|it| it.len()).sum::<usize>() <= data.len());
    }
    found.iter().any(|[present, old]| !present.is_empty() || !old.is_empty())
}

fn correct_sector(sector: &mut [u8], offset: usize) {
    let [start, size] = [12, 16].map(|at| size_at(sector, at).expect("the sector is complete"));
    let before = offset.saturating_sub(start) / SECTOR * (SECTOR - SECTOR_HEADER);
    let end = SECTOR.min(SECTOR_HEADER + size.saturating_sub(before));
    let mut hasher = Hasher::new_with_initial(u32::try_from(offset).expect("inputs are small"));
    hasher.update(&sector[4..end]);
    sector[..4].copy_from_slice(&hasher.finalize().to_le_bytes());
}

fn journal_seeds() -> Seeds {
    let directory = directory_with(&[], b"");
    fuzz::write_journal(directory.path(), &[7; 600]).expect("the disk has room");
    let present = std::fs::read(directory.path().join("journal")).expect("it was written");
    let mut corrected = present.clone();
    correct_sector(&mut corrected[4096 + SECTOR..][..SECTOR], 4096 + SECTOR);
    assert!(corrected == present, "the format of the journal has changed");
    // Release 0.4: generation, size, checksum and payload. Its encoder no longer exists.
    let head: &[u8] = &[5, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0];
    let old = [head, &hash(&[head, b"a"].concat()).to_le_bytes(), b"a"].concat();
    vec![present, old]
}

fn recode_backup(data: &[u8]) -> Option<Vec<u8>> {
    block_on(fuzz::backup(data))
}

fn backup(data: &[u8]) -> bool {
    let _ = correct_backup(data).map(|it| round_trip(&[recode_backup], &it));
    round_trip(&[recode_backup], data)
}

fn correct_backup(data: &[u8]) -> Option<Vec<u8>> {
    let size = size_at(data, BACKUP_MAGIC.len())?;
    let (head, rest) = data.split_at_checked(BACKUP_MAGIC.len() + 4 + size)?;
    let states = rest.get(4..rest.len().checked_sub(4)?)?;
    let sums = [hash(head), hash(&[head, states].concat())].map(u32::to_le_bytes);
    Some([head, &sums[0], states, &sums[1]].concat())
}

fn backup_seeds() -> Seeds {
    let header = field(3, &[field(1, b"map"), field(2, b"a"), number(3, 5)].concat());
    let size = u32::try_from(header.len()).expect("it is short").to_le_bytes();
    let draft = [BACKUP_MAGIC, &size, &header, &[0; 4], b"state", &[0; 4]].concat();
    vec![correct_backup(&draft).and_then(|it| recode_backup(&it)).expect("it is a backup")]
}

/// The file `voters.json`, or the address of one voter.
fn voters(data: &[u8]) -> bool {
    let is_address = fuzz::is_voter(&String::from_utf8_lossy(data));
    round_trip(&[fuzz::voters], data) || is_address
}

fn voters_seeds() -> Seeds {
    let old = r#"{"version": 2, "voters": {"1": "a", "2": "b:7001"}}"#;
    let mut seeds = texts(&[old, "a:7001", "[::1]:7001"]);
    seeds.push(fuzz::voters(old.as_bytes()).expect("release 0.4 wrote no checksum"));
    seeds
}
