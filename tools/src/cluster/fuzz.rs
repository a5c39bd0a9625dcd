//! Entry points for the fuzz targets of the messages of other hosts.

use super::access::ssh::Survey;
use super::probe::{ProbePlan, parse_packet};
use super::remote::link::Message;

/// Decodes a message between a member and an invited host, and encodes it again.
#[must_use]
pub fn invitation_message(bytes: &[u8]) -> Option<Vec<u8>> {
    let Message { kind, number, content } = Message::decode(bytes)?;
    Some(Message::encode(kind, number, &content))
}

/// Whether a packet belongs to the network test with this plan in JSON.
#[must_use]
pub fn is_probe(plan: &str, packet: &[u8]) -> bool {
    serde_json::from_str::<ProbePlan>(plan).is_ok_and(|plan| parse_packet(&plan, packet).is_some())
}

/// Whether the report of a host has a line of `authorized_keys` or `known_hosts` for a node.
#[must_use]
pub fn has_ssh_keys(report: &str) -> bool {
    Survey::parse(report.to_owned()).is_used()
}
