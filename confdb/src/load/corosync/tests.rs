//! Files of the usual tools, and files with typical mistakes of users.

use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::cluster::ring::{Key, Transport};
use crate::cluster::voting::TieBreaker;
use crate::load::configuration;
use crate::{Cluster, Configuration};

const PCS_TWO: &str = include_str!("../testdata/corosync/pcs-two.conf");
const PCS_THREE: &str = include_str!("../testdata/corosync/pcs-three.conf");
const CRM_TWO: &str = include_str!("../testdata/corosync/crm-two.conf");
const PVECM: &str = include_str!("../testdata/corosync/pvecm.conf");
const DEBIAN: &str = include_str!("../testdata/corosync/debian.conf");
const ANSIBLE: &str = include_str!("../testdata/corosync/ansible.conf");

/// The configuration, and its warnings as lines.
fn read(text: &str) -> (Cluster, Vec<String>) {
    let read = configuration("corosync.conf", text.as_bytes());
    let Configuration { cluster, warnings, .. } =
        read.unwrap_or_else(|problems| panic!("{}\n{text}", lines(&problems).join("\n")));
    let warnings = lines(&warnings);
    (cluster, warnings)
}

/// The problems of an invalid text.
fn refusal(text: &str) -> Vec<String> {
    let read = configuration("corosync.conf", text.as_bytes());
    lines(&read.map(|read| read.cluster).expect_err("it cannot be used"))
}

fn lines(problems: &[Problem]) -> Vec<String> {
    problems.iter().map(Problem::to_string).collect()
}

/// Replaces a part of a text that occurs once.
fn with(text: &str, old: &str, new: &str) -> String {
    assert_eq!(text.matches(old).count(), 1, "{old} must be there once");
    text.replace(old, new)
}

/// Name, id, votes and addresses of each node.
fn nodes(cluster: &Cluster) -> Vec<String> {
    let node = |node: &crate::cluster::nodes::ClusterNode| {
        let further = node.altnames.iter().map(|link| format!(" {}", link.name));
        let further: String = further.collect();
        format!("{} {} {} {}{further}", node.name, node.id, node.votes, node.host())
    };
    cluster.nodes.iter().map(node).collect()
}

#[test]
fn pcs_writes_two_nodes() {
    let (cluster, warnings) = read(PCS_TWO);
    assert_eq!(warnings, [""; 0]);
    assert_eq!((cluster.name.as_str(), cluster.config_version), ("hacluster", 0));
    assert_eq!(nodes(&cluster), ["node1 1 1 192.168.10.11", "node2 2 1 192.168.10.12"]);
    assert_eq!((cluster.ring.transport, cluster.ring.port), (Transport::Unicast, 5405));
    assert_eq!(cluster.ring.key, Key::File("/etc/corosync/authkey".into()));
    assert_eq!(cluster.ring.timers.token, Duration::from_secs(3));
    assert_eq!(cluster.ring.timers.grace, Duration::from_millis(6600), "token and consensus");
    let voting = &cluster.voting;
    assert!(voting.two_node && voting.rules.wait_for_all);
    assert_eq!(voting.expected_votes, 2);
    let own = with(PCS_TWO, "two_node: 1", "two_node: 1\n wait_for_all: 0");
    assert!(!read(&own).0.voting.rules.wait_for_all);
}

#[test]
fn pcs_writes_three_nodes_with_two_links() {
    let (cluster, warnings) = read(PCS_THREE);
    assert_eq!(warnings, [""; 0]);
    assert_eq!(nodes(&cluster)[2], "node3 3 1 192.168.10.13 192.168.11.13");
    assert_eq!(cluster.ring.timers.token, Duration::from_millis(5650));
    assert_eq!(cluster.ring.timers.grace, Duration::from_millis(12_430), "token and consensus");
    assert!(cluster.voting.rules.wait_for_all && !cluster.voting.two_node);
    let ports: Vec<u16> = cluster.links.iter().map(|link| link.port).collect();
    assert_eq!(ports, [5406], "as with knet");
}

#[test]
fn crm_writes_no_names() {
    let (cluster, warnings) = read(CRM_TWO);
    assert_eq!(warnings, [""; 0]);
    assert_eq!(nodes(&cluster), ["10.10.0.1 1 1 10.10.0.1", "10.10.0.2 2 1 10.10.0.2"]);
    assert!(cluster.voting.two_node && cluster.voting.rules.wait_for_all);
    // This is what crm leaves of a cluster with one node.
    let one = with(CRM_TWO, "expected_votes: 2", "expected_votes: 0");
    assert_eq!(read(&one).0.voting.expected_votes, 2);
}

#[test]
fn pvecm_numbers_its_versions() {
    let (cluster, warnings) = read(PVECM);
    assert_eq!(warnings, [""; 0]);
    assert_eq!((cluster.name.as_str(), cluster.config_version), ("office", 4));
    assert_eq!(nodes(&cluster)[0], "pve1 1 1 10.10.0.1 10.20.0.1");
    assert_eq!(cluster.ring.key, Key::File("/etc/corosync/authkey".into()));
    assert_eq!((cluster.voting.expected_votes, cluster.voting.rules.wait_for_all), (3, false));
}

#[test]
fn the_packaged_file_needs_no_key() {
    let (cluster, warnings) = read(DEBIAN);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(
        warnings[0].starts_with("corosync.conf:8: warning: totem.crypto_cipher: packets are enc"),
        "{warnings:?}"
    );
    assert_eq!(cluster.ring.key, Key::Name(b"debian\0\0".to_vec()));
    assert_eq!(nodes(&cluster), ["node1 1 1 127.0.0.1"]);
    let logging = cluster.logging.for_daemon("corosync", None);
    assert_eq!(logging.logfile.as_deref(), Some("/var/log/corosync/corosync.log"));
    assert_eq!(logging.syslog_facility.to_string(), "daemon");
}

#[test]
fn old_settings_cause_one_warning() {
    let (cluster, warnings) = read(ANSIBLE);
    let idle = "token_retransmits_before_loss_const, join, max_messages";
    let line = format!("no effect, the nodes measure this themselves: {idle}");
    let first = "corosync.conf:11: warning: totem.token_retransmits_before_loss_const";
    assert_eq!(warnings, [format!("{first}: {line}")]);
    assert_eq!(cluster.name, "a-name-of-more-than-fifteen-bytes");
    assert_eq!((cluster.config_version, cluster.ring.port), (1_734_567_890, 5409));
    let timers = &cluster.ring.timers;
    assert_eq!(
        (timers.token, timers.grace),
        (Duration::from_millis(11_950), Duration::from_millis(26_290))
    );
}

#[test]
fn settings_of_libknet_are_reported_if_they_would_have_an_effect() {
    let about = |text: &str| {
        let (_, warnings) = read(text);
        let lines = warnings.iter().map(|line| line.split(": ").nth(2).unwrap_or_default());
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let active = with(PVECM, "link_mode: passive", "link_mode: active");
    assert_eq!(about(&active), ["totem.link_mode"]);
    let one_link = active.replace("ring1_addr", "#ring1_addr");
    assert_eq!(about(&one_link), [""; 0]);
    let named = with(PVECM, "ring0_addr: 10.10.0.3", "ring0_addr: pve3");
    assert_eq!(about(&named), [""; 0]);
}

#[test]
fn the_file_may_have_been_edited_anywhere() {
    let (plain, _) = read(PCS_TWO);
    let latin1 = [b"# M\xfcnchen\n", PCS_TWO.as_bytes()].concat();
    let mixed = [latin1.clone(), "# \u{4f8b}\n".into()].concat();
    let marked = format!("\u{feff}{PCS_TWO}");
    let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        PCS_TWO.replace('\n', "\r\n").into_bytes(),
        PCS_TWO.replace('\n', "\r").into_bytes(),
        marked.clone().into_bytes(),
        PCS_TWO.replace(": ", ":\u{a0}").into_bytes(),
        PCS_TWO.replace(": ", "\t:").replace(" {", "{").into_bytes(),
        PCS_TWO.replace(" {", "\n{").into_bytes(),
        PCS_TWO.replace(" {", ": {").into_bytes(),
        PCS_TWO.trim_end().as_bytes().to_vec(),
        latin1,
        mixed,
        utf16,
    ];
    for text in texts {
        let read = configuration("f", &text).expect("it can be used").cluster;
        assert_eq!(nodes(&read), nodes(&plain), "{}", String::from_utf8_lossy(&text));
        assert_eq!((read.voting, read.ring.key), (plain.voting.clone(), plain.ring.key.clone()));
    }
}

#[test]
fn only_comments_may_have_another_encoding() {
    let text = PCS_TWO.replace("hacluster", "b\u{fc}ro");
    let mixed = [b"# M\xfcnchen\n", text.as_bytes()].concat();
    assert_eq!(configuration("f", &mixed).expect("it is valid").cluster.name, "b\u{fc}ro");
    let (head, rest) = PCS_TWO.split_once("{\n").expect("it has a section");
    let after_brace = [head.as_bytes(), b"{ # M\xfcnchen\n", rest.as_bytes()].concat();
    assert_eq!(configuration("f", &after_brace).expect("it is valid").cluster.name, "hacluster");
    let wide: Vec<u8> = [0xfeff]
        .into_iter()
        .chain(PCS_TWO.chars().map(u32::from))
        .flat_map(u32::to_le_bytes)
        .collect();
    let refusal = |text: &[u8]| lines(&configuration("corosync.conf", text).expect_err("refused"));
    let expected =
        |line| format!("corosync.conf:{line}: this line is not UTF-8 text: save the file in UTF-8");
    assert_eq!(refusal(&wide), [expected(1)]);
    assert_eq!(refusal(b"totem {\ncluster_name: b\xfcro\n}\n"), [expected(2)]);
}

#[test]
fn unknown_keys_are_reported_and_ignored() {
    let text = with(PCS_TWO, "version: 2", "version: 2\ntokne: 1000\nfoo: bar\nnonsense");
    let text = format!("outside: 1\n{text}qb {{\nipc_type: shm\n}}\nqourum {{\n}}\n");
    let (cluster, warnings) = read(&text);
    assert_eq!(cluster.ring.timers.token, Duration::from_secs(3));
    let ignored = "write key: value, or '{' behind the name of a section";
    let expected = [
        "1: warning: \"outside\" is in no section and has no effect",
        "4: warning: totem.tokne: unknown key without effect; did you mean token?",
        "5: warning: totem.foo: unknown key without effect",
        &format!("6: warning: this line is ignored: {ignored}"),
        "39: warning: qb: this section has no effect",
        "42: warning: qourum: unknown section without effect; did you mean quorum?",
    ];
    assert_eq!(warnings, expected.map(|line| format!("corosync.conf:{line}")));
}

#[test]
fn errors_name_line_cause_and_remedy() {
    let nozzle = "a network device by libnozzle is not supported: remove this section, or stay \
                  with Corosync";
    let watchdog = "a watchdog device is not supported: remove this section (sbd and fencing have \
                    their own), or stay with Corosync";
    let cases = [
        (
            ("token: 5000", "token: 5 s"),
            "5: totem.token: \"5 s\" is not a number from 0 to 4294967295",
        ),
        (
            ("transport: knet", "transport: rdma"),
            "4: totem.transport: \"rdma\" is not a transport: write knet, udpu or udp",
        ),
        (
            ("        nodeid: 3\n", ""),
            "31: nodelist.node[3]: this node has no nodeid: add one that no other node has",
        ),
        (
            ("nodeid: 3", "nodeid: 2"),
            "35: nodelist.node[3].nodeid: \"2\" is already the id of node node2",
        ),
        (
            ("ring0_addr: 192.168.10.13", "ring0_addr: 192.168.10.12"),
            "32: nodelist.node[3].ring0_addr: \"192.168.10.12\" is the address of the node in \
             line 25 already",
        ),
        (
            ("wait_for_all: 1", "wait_for_all: maybe"),
            "41: quorum.wait_for_all: \"maybe\" is neither 1 nor 0",
        ),
        (("quorum {", "nozzle {\nname: n\n}\nquorum {"), &format!("39: nozzle: {nozzle}")),
        (
            ("quorum {", "resources {\nwatchdog_device: /dev/watchdog\n}\nquorum {"),
            &format!("39: resources: {watchdog}"),
        ),
        (
            (
                "quorum {",
                "resources {\nsystem {\nload_15min {\nrecovery: reboot\n}\n}\n}\nquorum {",
            ),
            &format!("39: resources: {watchdog}"),
        ),
        (
            ("    timestamp: on\n}", "    timestamp: on"),
            "44: section logging of line 44 has no end: add '}' in a line of its own",
        ),
        (
            ("    }\n}\n\nnodelist {", "    }\n\nnodelist {"),
            "15: section totem of line 1 has no end: add '}' before nodelist",
        ),
    ];
    for ((old, new), expected) in cases {
        let found = refusal(&with(PCS_THREE, old, new));
        assert_eq!(found, [format!("corosync.conf:{expected}")], "{new}");
    }
    let none = refusal("totem {\nversion: 2\n}\n");
    assert!(none[1].contains("there are no nodes: add nodelist { node { ... } }"), "{none:?}");
}

#[test]
fn a_comment_after_a_value_is_reported() {
    let problems = refusal(&with(PCS_THREE, "token: 5000", "token: 5000 # ms"));
    let expected = [
        "totem.token: \"5000 # ms\" is not a number from 0 to 4294967295",
        "warning: '#' is part of the value: comments need a line of their own",
    ];
    assert_eq!(problems, expected.map(|line| format!("corosync.conf:5: {line}")));
}

#[test]
fn no_problem_quotes_a_broken_key() {
    for broken in [
        "key S3cret",
        "key=S3cret:a",
        "key:\nS3cret",
        "key: a #S3cret",
        "key S3cret{",
        "a { key: S3cret",
    ] {
        let text = with(PCS_TWO, "version: 2", &format!("version: 2\n{broken}"));
        let problems = match configuration("corosync.conf", text.as_bytes()) {
            Ok(read) => lines(&read.warnings).concat(),
            Err(problems) => lines(&problems).concat(),
        };
        assert!(!problems.is_empty() && !problems.contains("S3cret"), "{broken}: {problems}");
    }
}

#[test]
fn links_keep_their_priorities() {
    assert_eq!(read(PCS_THREE).0.ring.link_priorities, [1, 10]);
    let text = with(PCS_THREE, "knet_link_priority: 10", "");
    assert_eq!(read(&text).0.ring.link_priorities, [0; 0]);
    let text = with(PCS_THREE, "knet_link_priority: 10", "knet_link_priority: 0");
    assert_eq!(read(&text).0.ring.link_priorities, [1, 1], "0 is the default");
}

#[test]
fn votes_are_counted_as_documented() {
    let rules = |lines: &str| {
        let (cluster, warnings) = read(&with(PCS_THREE, "wait_for_all: 1", lines));
        (cluster.voting, warnings.len())
    };
    let (voting, warnings) =
        rules("wait_for_all: 1\nauto_tie_breaker: 1\nauto_tie_breaker_node: 1 3 2");
    let TieBreaker::List(list) = voting.rules.tie_breaker.expect("it is on") else {
        panic!("ids were given")
    };
    assert_eq!((list.len(), warnings), (3, 0));
    let (voting, _) = rules("wait_for_all: 1\nauto_tie_breaker: 1");
    assert_eq!(voting.rules.tie_breaker, Some(TieBreaker::Lowest));
    let (voting, warnings) = rules("auto_tie_breaker: 1");
    assert_eq!((voting.rules.tie_breaker, warnings), (None, 1), "an odd number of votes");
    let (voting, warnings) = rules("last_man_standing: 1\nlast_man_standing_window: 20000");
    assert_eq!(voting.rules.last_man_standing, Some(Duration::from_secs(20)));
    assert_eq!((voting.rules.wait_for_all, warnings), (true, 0));
    assert_eq!(voting.literal.map(|it| it.wait_for_all), Some(false));
    let (voting, warnings) = rules("allow_downscale: 1\nwait_for_all: 0");
    assert_eq!((voting.rules.wait_for_all, voting.literal, warnings), (false, None, 1));
    let (voting, warnings) = rules("two_node: 1\nexpected_votes: 1");
    assert_eq!((voting.two_node, voting.rules.wait_for_all, warnings), (false, false, 2));
    let literal = voting.literal.map(|it| (it.two_node, it.wait_for_all, it.expected_votes));
    assert_eq!((voting.expected_votes, literal), (3, Some((true, true, Some(1)))));
    let (voting, _) = rules("device {\nmodel: net\nnet {\nhost: q\n}\n}");
    assert_eq!((voting.device_votes, voting.expected_votes), (Some(2), 5));
    assert_eq!(voting.device_timeout, Some(Duration::from_secs(10)));
    let both = with(PCS_TWO, "two_node: 1", "two_node: 1\ndevice {\nmodel: net\nvotes: 1\n}");
    assert!(refusal(&both)[0].contains("two_node cannot be combined with a quorum device"));
    let alone = with(PCS_TWO, "provider: corosync_votequorum\n    two_node: 1", "");
    let (cluster, warnings) = read(&alone);
    assert!(cluster.voting.two_node && !cluster.voting.rules.wait_for_all);
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn ids_follow_from_addresses_except_with_knet() {
    let text = with(PCS_TWO, "knet", "udpu").replace("nodeid", "#");
    assert_eq!(read(&text).0.nodes[0].id.get(), 0xc0a8_0a0b);
    let text = with(&text, "version: 2", "version: 2\nclear_node_high_bit: yes");
    assert_eq!(read(&text).0.nodes[0].id.get(), 0x40a8_0a0b);
}

#[test]
fn links_need_not_begin_with_0() {
    let text = PCS_THREE.replace("ring0_addr", "#");
    let (cluster, _) = read(&text);
    assert_eq!(nodes(&cluster)[1], "node2 2 1 192.168.11.12");
    assert_eq!((cluster.ring.port, details(&text).link_numbers), (5406, vec![1]));
    let text = with(PCS_THREE, "ring1_addr: 192.168.11.12", "ring2_addr: 192.168.12.12");
    let (_, warnings) = read(&text);
    let what = "this link is not used: the node has no ring1_addr, add it";
    assert_eq!(
        warnings,
        [format!("corosync.conf:26: warning: nodelist.node[2].ring2_addr: {what}")]
    );
}

fn details(text: &str) -> Details {
    let read = configuration("corosync.conf", text.as_bytes()).expect("it is valid");
    Details::of(&read.tree, &read.cluster).expect("it is a corosync.conf")
}

/// The file of two nodes with more lines in `totem`.
fn with_totem(lines: &str) -> String {
    with(PCS_TWO, "version: 2", &format!("version: 2\n{lines}"))
}

#[test]
fn timeouts_of_the_file_give_the_full_tolerance_for_pauses() {
    let times = |lines: &str| {
        let timers = read(&with_totem(lines)).0.ring.timers;
        (timers.token.as_millis(), timers.grace.as_millis())
    };
    assert_eq!(times("token: 30000\nconsensus: 36000"), (30_000, 66_000));
    assert_eq!(times("token: 200000"), (200_000, 440_000));
    assert_eq!(times("consensus: 20000"), (3000, 23_000));
    assert_eq!(times("token: 5000\nconsensus: 0"), (5000, 11_000), "0 is the default");
    assert_eq!(times("token: 0"), (3000, 6600));
}

#[test]
fn numbers_of_a_device_may_have_a_sign() {
    let device = "quorum {\ndevice {\nmodel: net\nvotes: +1\nsync_timeout: +30000\n}";
    let text = with(PCS_THREE, "quorum {", device);
    let read = configuration("corosync.conf", text.as_bytes()).expect("valid");
    let voting = read.cluster.voting;
    assert_eq!(voting.device_votes, Some(1));
    assert_eq!(voting.sync_timeout, Some(Duration::from_secs(30)));
}

#[test]
fn code_points_have_names_and_numbers() {
    for (text, dscp) in [("ef", 46), ("cs5", 40), ("AF41", 34), ("af13", 14), ("63", 63)] {
        let text = with_totem(&format!("ip_dscp: {text}"));
        assert_eq!((details(&text).dscp, read(&text).1), (dscp, Vec::new()));
    }
    assert!(refusal(&with_totem("ip_dscp: 64"))[0].contains("neither a number from 0 to 63"));
}

#[test]
fn options_that_corosync_runs_together_are_accepted() {
    let pair = |lines: &str| read(&with(PCS_TWO, "two_node: 1", &format!("two_node: 1\n{lines}")));
    let (cluster, warnings) = pair("last_man_standing: 1");
    assert!(cluster.voting.two_node && cluster.voting.rules.last_man_standing.is_some());
    assert_eq!(warnings, [""; 0]);
    assert_eq!(pair("expected_votes: 1").0.voting.expected_votes, 1);
    let (cluster, _) = pair("auto_tie_breaker: 1");
    assert!(!cluster.voting.two_node && cluster.voting.rules.wait_for_all);
    assert!(pair("expected_votes_tracking: 1").1[0].contains("no effect"));
    let heavy = with(PCS_THREE, "nodeid: 3", "nodeid: 3\nquorum_votes: 300");
    let (cluster, warnings) = read(&with(&heavy, "wait_for_all", "last_man_standing"));
    assert_eq!(
        (cluster.voting.expected_votes, cluster.voting.rules.last_man_standing),
        (302, None)
    );
    assert!(warnings[0].contains("a node has more than one vote"), "{warnings:?}");
}

#[test]
fn a_file_without_crypto_keys_causes_a_warning() {
    let (_, warnings) = read(&PCS_TWO.replace("crypto_", "#"));
    assert!(warnings[0].contains("Corosync after 3.1.10 uses the key file"), "{warnings:?}");
}

#[test]
fn files_may_differ_in_bindnetaddr() {
    let of =
        |line: &str| common_digest(with_totem(&format!("interface {{\n{line}\n}}")).as_bytes());
    assert_eq!(of("bindnetaddr: 10.0.0.1"), of("bindnetaddr: 10.0.0.2"));
    assert_ne!(of("mcastport: 5405"), of("mcastport: 5407"));
}

#[test]
fn differences_apply_by_the_file() {
    let names = |text: &str| {
        let read = configuration("corosync.conf", text.as_bytes()).expect("it is valid");
        let specific = differences::applying(&read).into_iter().filter(|it| !it.is_general());
        specific.map(|it| it.name).collect::<Vec<_>>()
    };
    assert_eq!(names(PCS_THREE), [""; 0]);
    assert_eq!(names(&with(PCS_TWO, "two_node", "auto_tie_breaker")), ["tie-is-only-kept"]);
    let five = with(ANSIBLE, "token: 10000", "").replace("consensus", "#");
    assert!(names(&five).contains(&"default-pause") && !names(ANSIBLE).contains(&"default-pause"));
}

#[test]
fn the_manual_has_the_table_of_differences() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/corosync-conf.md");
    let page = std::fs::read_to_string(path).expect("the manual is beside the crate");
    let table = differences::markdown();
    let start = page.find(table.lines().next().expect("it has a head")).expect("the page has it");
    let end = page[start..].find("\n\n").map_or(page.len(), |end| start + end + 1);
    if std::env::var_os("REGENERATE").is_some() {
        let page = format!("{}{table}{}", &page[..start], &page[end..]);
        return std::fs::write(path, page).expect("the manual is writable");
    }
    assert_eq!(&page[start..end], table, "run tests/regenerate");
}

#[test]
fn each_line_of_uidgid_admits_a_user() {
    let text = format!("{PCS_TWO}uidgid {{\nuid: 7\ngid: 8\nuid: 9\n}}\n");
    let tree = load("corosync.conf", text.as_bytes()).tree;
    let sections = tree.children_named(tree.children(Handle::ROOT)[0], "uidgid");
    let users = sections.filter_map(|it| Some(tree.key(it, "uid")?.value.to_string()));
    assert_eq!(users.collect::<Vec<_>>(), ["7", "9"]);
}

#[test]
fn users_come_from_files_of_their_own() {
    let mut tree = load("corosync.conf", PCS_TWO.as_bytes()).tree;
    let problems = add_users(&mut tree, "uidgid.d/x", b"uidgid {\n uid: haclient\n gid: 107\n}\n");
    assert_eq!(lines(&problems), [""; 0]);
    let cluster = tree.children(Handle::ROOT)[0];
    let user = tree.children_named(cluster, "uidgid").next().expect("it was added");
    assert_eq!(tree.key(user, "uid").expect("it is there").value.to_string(), "haclient");
    assert_eq!(tree.source_of(user, Some("gid")), "uidgid.d/x");
}

#[test]
fn a_digest_depends_on_what_a_text_says() {
    let digest = |text: &str| Digest::of(text.as_bytes());
    let own = digest(PCS_TWO);
    assert_eq!(digest(&format!("# comment\n{}", PCS_TWO.replace(": ", " :  "))), own);
    assert_ne!(digest(&with(PCS_TWO, "two_node: 1", "two_node: 0")), own);
    assert_ne!(digest(&PCS_TWO.replace("192.168.10.12", "192.168.10.13")), own);
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn any_text_is_read_or_refused(
        lines in prop::collection::vec(
            prop_oneof![
                prop::sample::select(PCS_THREE.lines().chain(ANSIBLE.lines()).collect::<Vec<_>>())
                    .prop_map(str::to_owned),
                "\\PC{0,12}[{}:#]?\\PC{0,8}",
            ],
            0..40,
        ),
    ) {
        let text = lines.join("\n");
        if let Err(problems) = configuration("corosync.conf", text.as_bytes()) {
            prop_assert!(problems.iter().any(|problem| problem.severity == Severity::Error));
        }
        let _ = Digest::of(text.as_bytes());
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = load("corosync.conf", &bytes);
        let _ = is_corosync("", &bytes);
    }
}

#[test]
fn a_name_that_is_too_long_is_refused_with_the_limit_of_this_format() {
    let problems = refusal(&with(PCS_TWO, "hacluster", &"a".repeat(256))).join("\n");
    assert!(problems.contains("has 256 bytes"), "{problems}");
    assert!(!problems.contains("15 characters"), "{problems}");
}

#[test]
fn the_bypass_is_on_unless_totem_turns_it_off() {
    let (on, warnings) = read(PCS_THREE);
    let (off, same) = read(&with(PCS_THREE, "totem {", "totem {\n    bypass: no"));
    assert!(on.ring.timers.bypass && !off.ring.timers.bypass);
    assert_eq!(warnings.len(), same.len(), "{same:?}");
}
