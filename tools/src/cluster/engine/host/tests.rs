//! Tests of the output and files that are parsed.

use super::*;

#[test]
fn membership_is_read_from_corosync_quorumtool() {
    let text = "Quorum information\n------------------\nDate:             Mon Dec 21 2026\n\
                Quorum provider:  corosync_votequorum\nNodes:            3\nNode ID:          1\n\
                Ring ID:          1.a\nQuorate:          Yes\n\nVotequorum information\n\
                ----------------------\nExpected votes:   5\nTotal votes:      5\n";
    assert_eq!(parse_quorumtool(text), Membership { members: 3, quorate: true, votes: 5 });
    let alone = text.replace("Yes", "No").replace("Nodes:            3", "Nodes:            1");
    assert_eq!(parse_quorumtool(&alone), Membership { members: 1, quorate: false, votes: 5 });
    assert_eq!(parse_quorumtool("Cannot initialize QUORUM service\n"), Membership::default());
}
