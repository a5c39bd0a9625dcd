//! The inputs that Corosync 3.1.7 reads at a reload, and the keys of its map that programs set.
//!
//! | source file | inputs |
//! |---|---|
//! | `coroparse.c` | `corosync.conf`, the files in `uidgid.d`, the ids of users and groups |
//! | `totemconfig.c` | numbers of `totem` and `interface`, cipher, key, addresses of host names |
//! | `logconfig.c` | `logging` and its subsections |
//! | `votequorum.c` | votes, `expected_votes`, `two_node`, `device` |
//! | `cfg.c` | keys that keep the value of the start, such as `cluster_name` |

use fastrand::Rng;

use super::plan::{Change, Situation, Step};

/// Sections that a reload adds or removes.
pub const SECTIONS: [&str; 10] = [
    "logging {\nsyslog_priority: notice\nlogger_subsys {\nsubsys: QUORUM\ndebug: on\n}\n}\n",
    "logging {\nto_stderr: yes\nto_syslog: no\nto_logfile: yes\nlogfile: /var/log/corosync/log\n\
     logfile_priority: notice\nsyslog_facility: local3\ntimestamp: hires\nfileline: on\n\
     function_name: on\nblackbox: off\n}\n",
    "uidgid {\nuid: 1000\nuid: 1003\ngid: nogroup\n}\n",
    "totem {\nconsensus: 2000\n}\n",
    "totem {\njoin: 60\nmax_messages: 20\ntoken_retransmits_before_loss_const: 6\n\
     token_warning: 50\nmax_network_delay: 60\nwindow_size: 60\nmiss_count_const: 6\nmerge: 300\n\
     downcheck: 1200\nfail_recv_const: 3000\nseqno_unchanged_const: 40\nsend_join: 10\n\
     heartbeat_failures_allowed: 0\n}\n",
    "totem {\ntoken_retransmit: 200\nhold: 100\nblock_unlisted_ips: no\n\
     cancel_token_hold_on_retransmit: yes\nknet_pmtud_interval: 60\nknet_mtu: 1200\n\
     knet_compression_model: zlib\nknet_compression_level: 1\nknet_compression_threshold: 200\n}\n",
    "totem {\ntoken_coefficient: 100\n}\n",
    "totem {\nnetmtu: 1400\nip_version: ipv4\ntransport: knet\n}\nsystem {\nsched_rr: no\n}\n",
    "resources {\nsystem {\nmemory_used {\nrecovery: none\nmax: 99\n}\n}\n}\n",
    "",
];

/// Lines of `totem` that select the cipher and the key.
pub const CRYPTO: [&str; 4] = [
    "crypto_cipher: aes256\ncrypto_hash: sha256",
    "crypto_cipher: aes128\ncrypto_hash: sha1\ncrypto_model: openssl",
    "secauth: on\nkeyfile: /etc/corosync/otherkey",
    "secauth: on\nkey: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\
     0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
];

/// Lines of the section `interface` of each link.
pub const LINK_OPTIONS: &str = "knet_link_priority: 5\nknet_ping_interval: 300\n\
                                knet_ping_timeout: 900\nknet_ping_precision: 1024\n\
                                knet_pong_count: 3";

/// Arguments of `corosync-cmapctl -s`.
pub const WRITES: [&str; 9] = [
    "totem.token u32 1400",
    "totem.consensus u32 2500",
    "totem.token_coefficient u32 100",
    "totem.join u32 70",
    "totem.token_retransmits_before_loss_const u32 5",
    "logging.debug str off",
    "logging.syslog_priority str notice",
    "uidgid.uid.1005 u8 1",
    "runtime.force_gather str yes",
];

/// A write that keeps the quorum of three to five nodes.
pub const EXPECT_FIVE: &str = "quorum.expected_votes u32 5";

/// An option of `quorum` that Corosync reads only at its start.
pub(super) const WAIT_FOR_ALL: &str = "wait_for_all: 1";

/// A change of an input other than nodes, links and the token timeout.
pub(super) fn draw_input(rng: &mut Rng, now: &Situation) -> Option<Change> {
    let (conf, nodes) = (&now.conf, now.conf.votes.len());
    match rng.u8(..12) {
        0..=3 => rng.choice(SECTIONS).map(Change::Sections),
        4 => rng.choice([None, Some(1001), Some(1002)]).map(Change::User),
        5 => Some(Change::Account(rng.u32(2000..2003))),
        6 => Some(Change::Restore(rng.u32(10..=15) * 100)),
        7 if conf.key.is_some() => rng.choice(CRYPTO).map(Change::Crypto),
        8 if conf.link_options.is_empty() => Some(Change::LinkOptions(LINK_OPTIONS)),
        8 => Some(Change::LinkOptions("")),
        9 | 10 if conf.witness.is_some() => Some(Change::DeviceTimeout(rng.u32(20..=30) * 100)),
        9 if conf.key.is_some() => Some(Change::Name("reloaded")),
        10 | 11 if has_plain_votes(now) => match conf.options {
            "" if nodes == 2 => Some(Change::Options("two_node: 1")),
            "" => rng.choice(["expected_votes: 5", WAIT_FOR_ALL]).map(Change::Options),
            "two_node: 1" | "expected_votes: 5" => Some(Change::Options("")),
            _ => None,
        },
        _ => None,
    }
}

/// A write to the map, or other addresses of the host names. All nodes must run.
pub(super) fn draw_write(rng: &mut Rng, now: &Situation, host: usize) -> Option<Step> {
    let may_expect = has_plain_votes(now) && now.conf.options.is_empty();
    match rng.u8(..10) {
        0 if may_expect && now.conf.votes.len() > 2 => Some(Step::Set(EXPECT_FIVE)),
        1 | 2 if now.conf.has_names => Some(Step::MoveNames(host)),
        _ => rng.choice(WRITES).map(Step::Set),
    }
}

/// Whether all nodes run, with one vote each and without a witness.
fn has_plain_votes(now: &Situation) -> bool {
    let is_plain = now.conf.witness.is_none() && !now.has_runtime_votes;
    let votes = &now.conf.votes;
    is_plain && now.active().len() == votes.len() && votes.iter().all(|it| *it == 1)
}
