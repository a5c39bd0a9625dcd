//! Input of the managers: the quorum disk, the record of a witness, agents and Pacemaker.

use agents::{Call, Metadata};
use crc32fast::hash;
use qdisk::format::{Header, MIN_SECTOR, State, Status};
use witness::rule::{Claim, Memory, Record};
use witness::seal::{self, Key};

use crate::codec::round_trip;
use crate::{Seeds, Target, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "quorum-disk", run: quorum_disk, seeds: quorum_disk_seeds },
    Target { name: "witness-record", run: witness_record, seeds: witness_record_seeds },
    Target { name: "agent-metadata", run: metadata, seeds: || texts(&[METADATA]) },
    Target { name: "agent-output", run: output, seeds: output_seeds },
    Target {
        name: "agent-secrets",
        run: secrets,
        seeds: || texts(&["passwd=it's\n\0-P it's it\0's"]),
    },
    Target {
        name: "lock-record",
        run: lock_record,
        seeds: || texts(&["keeper 7\ncgroup /a\n8\n-1\n"]),
    },
    Target { name: "dlm", run: dlm, seeds: || texts(&["action=off\nnode=2\nfail_time=100\n"]) },
    Target { name: "cib", run: fence::fuzz::is_usable_cib, seeds: || texts(&[CIB]) },
];

const METADATA: &str = include_str!("../samples/agent.xml");
const OUTPUTS: &str = include_str!("../../../managers/agents/src/output/reason/outputs.txt");
const CIB: &str = include_str!("../../../tools/src/cluster/adopt/prediction/cib.xml");

/// Also reads the sector with corrected checksums, so that changed fields are decoded.
fn quorum_disk(data: &[u8]) -> bool {
    let _ = correct_sector(data).map(|it| is_sector(&it));
    is_sector(data)
}

fn is_sector(data: &[u8]) -> bool {
    Header::decode(data).is_some() || round_trip(&[recode_status], data)
}

fn recode_status(data: &[u8]) -> Option<Vec<u8>> {
    Some(Status::decode(data)?.encode(MIN_SECTOR))
}

fn correct_sector(data: &[u8]) -> Option<Vec<u8>> {
    let length = u32::from_le_bytes(*data.get(12..)?.first_chunk()?);
    let content = data.get(32..)?.get(..usize::try_from(length).ok()?)?;
    let mut sector = data.to_vec();
    sector[4..8].fill(0);
    sector[8..12].copy_from_slice(&hash(content).to_le_bytes());
    let sum = hash(&sector[..32]);
    sector[4..8].copy_from_slice(&sum.to_le_bytes());
    Some(sector)
}

fn quorum_disk_seeds() -> Seeds {
    let header = Header { created: 1, host: "a".to_owned(), label: "b".to_owned(), sector: 512 };
    let status = Status { node: 1, state: State::Master, incarnation: 1, ..Status::default() };
    let seeds = vec![header.encode(MIN_SECTOR), status.encode(MIN_SECTOR)];
    assert_eq!(correct_sector(&seeds[0]).as_ref(), Some(&seeds[0]));
    seeds
}

fn record() -> Record {
    let claim = Claim { term: 4, copies: [(1, 2)].into() };
    let stored = [(1, Memory { id: 5, generation: 6 })].into();
    let topics = [("a".to_owned(), claim)].into();
    Record { generation: 7, nonce: 8, topics, stored, cluster: Some(9), ..Record::default() }
}

fn witness_record(data: &[u8]) -> bool {
    let keys = [Key::derive("fuzz", b"new")];
    let Ok((opened, _)) = seal::open(data, &keys) else { return false };
    assert_eq!(opened, record(), "no other record was signed");
    true
}

/// A record, and one that an earlier key hands over.
fn witness_record_seeds() -> Seeds {
    let (old, new) = (Key::derive("fuzz", b"old"), Key::derive("fuzz", b"new"));
    let signed = [None, Some(&old)].map(|it| seal::seal(record(), Some(seal::hash(b"")), &new, it));
    signed.into_iter().map(|it| it.expect("it is small")).collect()
}

fn metadata(data: &[u8]) -> bool {
    let Ok(metadata) = Metadata::parse(&String::from_utf8_lossy(data)) else { return false };
    let _ = (metadata.purpose(), metadata.most(), resources::types::actions(&metadata));
    for action in metadata.actions() {
        let _ = (action.timeout(), action.interval());
    }
    for child in metadata.children() {
        let _ = (child.start(), child.stop());
    }
    metadata.takes("plug")
}

fn output(data: &[u8]) -> bool {
    let reason = agents::reason(&String::from_utf8_lossy(data));
    assert!(!reason.contains('\n'), "{reason}");
    !reason.is_empty()
}

/// Each sample has two lines before the output of the agent.
fn output_seeds() -> Seeds {
    let outputs = OUTPUTS.split("\n=== ").filter_map(|sample| sample.splitn(3, '\n').nth(2));
    outputs.filter(|it| !it.trim().is_empty()).map(|it| it.as_bytes().to_vec()).collect()
}

/// Zero bytes separate the input of the agent, and the head and the tail of its output.
fn secrets(data: &[u8]) -> bool {
    let mut parts = data.splitn(3, |byte| *byte == 0);
    let [input, output @ ..] = [(); 3].map(|()| parts.next().unwrap_or_default().to_vec());
    let call = Call { input, ..Call::new("agent") };
    agents::fuzz::hide_secrets(&call, output.clone()) != output
}

fn lock_record(data: &[u8]) -> bool {
    let group = fence::fuzz::recorded_group(&String::from_utf8_lossy(data));
    group.inspect(|id| assert!(*id > 0, "a signal would reach other processes")).is_some()
}

fn dlm(data: &[u8]) -> bool {
    fence::dlm::Lost::parse(&String::from_utf8_lossy(data)).is_ok()
}
