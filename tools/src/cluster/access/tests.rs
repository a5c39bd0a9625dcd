use std::fs;
use std::process::Command;

use super::lock_out::Identity;
use super::ssh::{mark, script};
use super::watch::newest;
use super::*;
use crate::cluster::plan::Action;

const CONF_TEXT: &str = r#"<cluster name="c" config_version="3">
  <clusternodes>
    <clusternode name="a" nodeid="1"/>
    <clusternode name="b" nodeid="2"/>
  </clusternodes>
</cluster>
"#;

fn parse(text: &str) -> AccessList {
    AccessList::of(&configuration(CONF, text.as_bytes()).unwrap())
}

fn entry(key: &str, from: &str) -> Entry {
    let (identity, server) = (format!("t AAAA{key}"), format!("t AAAAhost{key}"));
    let marks = [mark(&server)].into();
    Entry { identity, from: vec![from.parse().unwrap()], server, marks, is_suspended: false }
}

fn list() -> AccessList {
    let nodes = [("a".into(), entry("a", "192.0.2.1")), ("b".into(), entry("b", "2001:db8::2"))];
    AccessList { nodes: nodes.into(), ..parse(CONF_TEXT) }
}

#[test]
fn the_list_is_valid_in_a_configuration_and_a_deleted_node_counts_as_dropped() {
    let mut document = Document::parse(CONF, CONF_TEXT.as_bytes()).unwrap();
    list().write(&mut document).unwrap();
    let text = document.text();
    assert_eq!(parse(&text), list());
    let warnings = |text: &str| configuration(CONF, text.as_bytes()).unwrap().warnings.len();
    assert_eq!(warnings(&text), warnings(CONF_TEXT));

    let without = parse(&text.replace(r#"<clusternode name="b" nodeid="2"/>"#, ""));
    assert_eq!((without.pending(), without.nodes.len()), (vec!["b".to_owned()], 1));
    assert_eq!(without.dropped["b"].marks, list().nodes["b"].all_marks());

    let restored = with_list_of(CONF_TEXT.as_bytes(), text.as_bytes());
    assert!(!parse(&String::from_utf8(restored).unwrap()).has_keys());
}

/// A directory in place of the files of a host.
struct Host(tempfile::TempDir);

impl Host {
    fn new(authorized: &str) -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        // The file of the administrator is a link.
        host.run("mkdir .ssh && ln -s ../shared .ssh/authorized_keys");
        fs::write(host.0.path().join("shared"), authorized).unwrap();
        host
    }

    fn run(&self, line: &str) -> String {
        let line = line.replace("~root", ".").replace("list=/etc/cluster/", "list=./");
        let line = line
            .replace("/etc/ssh/", "./")
            .replace("sshd -T -C user=root", "echo authorizedkeysfile second");
        let ran = Command::new("sh").args(["-c", &line]).current_dir(&self.0).output().unwrap();
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8_lossy(&ran.stdout).into_owned()
    }

    fn survey(&self) -> Survey {
        Survey::parse(self.run(&script("read", &[""; 0])))
    }

    /// Returns `authorized_keys` afterwards.
    fn apply(&self, list: &AccessList) -> String {
        if let Some(Action::Script { line, .. }) =
            self.survey().correction("a", list).map(|it| it.action)
        {
            self.run(&line);
        }
        assert_eq!(self.survey().correction("a", list), None, "a second run changes nothing");
        self.run("cat shared")
    }
}

#[test]
#[ignore = "slow"]
fn only_marked_lines_change_and_keep_the_options_of_the_administrator() {
    let own = "command=\"logger clusterd: x\" t AAAAown\n# t AAAAold clusterd:b\n";
    let host = Host::new(&format!("{own}t AAAAgone clusterd:c\r\nno-pty t AAAAroot clusterd:b"));
    let mut list = list();
    let b = "from=\"2001:db8::2\",restrict,no-pty";
    let a = "from=\"192.0.2.1\",restrict t AAAAa clusterd:a\n";
    assert_eq!(host.apply(&list), format!("{own}{a}{b} t AAAAb clusterd:b\n"));

    list.nodes.values_mut().for_each(|it| it.is_suspended = true);
    assert_eq!(
        host.apply(&list).matches("command=\"sh -c 'case $SSH_ORIGINAL_COMMAND in").count(),
        2
    );
    list.nodes =
        [("a".into(), entry("a", "192.0.2.9")), ("b".into(), entry("c", "192.0.2.2"))].into();
    let moved = a.replace(".1", ".9");
    assert_eq!(host.apply(&list), format!("{own}{moved}{b} t AAAAc clusterd:b\n"));

    let found = host.survey();
    let lines = found.output.lines(&[mark("t AAAAown"), mark("t AAAAold")].into());
    assert!(matches!(lines[..], [line] if line.ends_with("/shared:1")), "{lines:?}");
}

#[test]
fn a_line_of_release_0_4_stays_until_its_host_is_dropped() {
    let old = "t AAAAroot clusterd:b\n";
    let (host, mut list) = (Host::new(old), parse(CONF_TEXT));
    assert_eq!(host.apply(&list), old);
    list.drop_host("b", [mark("t AAAAroot")].into());
    assert_eq!(host.apply(&list), "");
}

#[test]
#[ignore = "slow"]
fn a_lost_list_widens_no_line_and_a_record_alone_revokes_the_key() {
    let host = Host::new("");
    let lines = host.apply(&list());
    assert_eq!(host.apply(&parse(CONF_TEXT)), lines);

    host.apply(&list());
    let mut replaced = list();
    replaced.drop_host("b", BTreeSet::new());
    assert!(!host.apply(&replaced).contains("AAAAb"));
}

#[test]
fn a_text_without_the_list_keeps_suspensions_and_pending_hosts() {
    let mut applied = list();
    applied.nodes.values_mut().for_each(|it| it.is_suspended = true);
    applied.drop_host("gone", BTreeSet::new());
    assert_eq!(parse(CONF_TEXT).inheriting(applied.clone()), applied);
    let without = parse(&CONF_TEXT.replace(r#"<clusternode name="b" nodeid="2"/>"#, ""));
    assert_eq!(without.inheriting(applied.clone()).pending(), ["b", "gone"]);
}

/// The list of a later version, in which `b` has another host.
fn later() -> AccessList {
    let mut later = AccessList { version: 12, serial: 12, ..list() };
    later.drop_host("b", BTreeSet::new());
    later.dropped.values_mut().for_each(|it| it.is_pending = false);
    later.nodes.insert("b".into(), entry("new", "2001:db8::2"));
    later
}

#[test]
#[ignore = "slow"]
fn a_restored_text_with_a_lower_version_brings_no_revoked_key_back() {
    let host = Host::new("");
    let lines = host.apply(&later());
    for text in [list(), parse(CONF_TEXT)] {
        let restored = text.following([&host.survey().applied]);
        assert_eq!(restored, AccessList { version: 3, ..later() });
        assert_eq!(host.apply(&restored), lines);
        assert!(restored.next_serial(0) > later().serial, "a wrong clock does not matter");
    }
}

#[test]
fn a_text_that_is_behind_does_not_make_a_host_revoke_a_newer_node() {
    let (host, mut applied) = (Host::new(""), later());
    applied.nodes.insert("c".into(), entry("c", "192.0.2.3"));
    host.apply(&applied);
    let text = list().following([&applied]);
    assert_eq!(newest(text.clone(), &host.survey(), Vec::new()), Some(applied));
    // A command has changed the restored text since.
    let changed = AccessList { serial: 13, ..text };
    assert_eq!(newest(changed.clone(), &host.survey(), Vec::new()), Some(changed));
}

#[test]
fn the_list_of_a_former_cluster_with_the_same_name_replaces_no_key() {
    let mut former = AccessList { version: 2, ..later() };
    former.nodes.insert("a".into(), entry("former", "192.0.2.1"));
    let present = AccessList { serial: list().next_serial(1_800_000_000), ..list() };
    let joined = present.following([&former]);
    assert_eq!([&joined.nodes["a"], &joined.nodes["b"]], [&list().nodes["a"], &Entry::default()]);
}

#[test]
fn no_text_makes_the_list_forget_a_revoked_key_of_the_ring() {
    let applied = AccessList { revoked_keys: ["0123".to_owned()].into(), ..later() };
    for text in [parse(CONF_TEXT), list(), later(), AccessList { serial: 99, ..later() }] {
        assert_eq!(text.following([&applied]).revoked_keys, applied.revoked_keys);
    }
    let mut document = Document::parse(CONF, CONF_TEXT.as_bytes()).unwrap();
    applied.write(&mut document).unwrap();
    assert_eq!(parse(&document.text()).revoked_keys, applied.revoked_keys);
}

#[test]
fn a_revoked_key_is_found_in_the_text_in_the_key_file_and_as_the_next_key() {
    use crate::cluster::host_report::{Host, KeyFile};
    let (file, inline) = (r#"<cman keyfile="/k"/>"#, r#"<totem key="0123456789abcdef"/>"#);
    let revoked_keys = ["text", "old"].map(str::to_owned).into();
    let mut state = State { list: AccessList { revoked_keys, ..list() }, ..State::default() };
    let is_found = |state: &State, setting: &str, keys: [&str; 2]| {
        let mut host = Host::default();
        host.report.conf = Some(CONF_TEXT.replace("</cluster>", &format!("{setting}</cluster>")));
        [host.report.key, host.report.next_key] =
            keys.map(|it| Some(KeyFile { fingerprint: it.to_owned(), open: false }));
        !ring::with_revoked_key(&[host], state).is_empty()
    };
    assert!(is_found(&state, "", ["new", ""]) && is_found(&state, inline, ["new", ""]));
    assert!(is_found(&state, file, ["old", ""]) && is_found(&state, file, ["new", "old"]));
    assert!(!is_found(&state, file, ["new", ""]));
    state.list.version += 1;
    assert!(!is_found(&state, file, ["old", ""]), "the node has missed the lock-out");
    state.list = list();
    assert!(!is_found(&state, "", ["old", ""]), "no key is revoked");
}

#[test]
fn an_old_text_does_not_let_a_replaced_or_removed_host_in_again() {
    let mut replaced = list();
    replaced.drop_host("b", BTreeSet::new());
    replaced.nodes.insert("b".into(), entry("new", "2001:db8::2"));
    assert!(list().is_older_than(&replaced) && !replaced.is_older_than(&replaced));
    assert_eq!(list().inheriting(replaced.clone()), replaced);
    replaced.nodes.remove("b");
    assert_eq!(list().inheriting(replaced).nodes["b"], Entry::default());
}

#[test]
#[ignore = "slow"]
fn the_host_key_of_a_removed_node_stays_until_its_host_is_erased() {
    let (host, mut list) = (Host::new(""), list());
    host.apply(&list);
    list.drop_host("b", BTreeSet::new());
    list.nodes.remove("b");
    for is_pending in [true, false] {
        list.dropped.values_mut().for_each(|it| it.is_pending = is_pending);
        assert!(!host.apply(&list).contains("clusterd:b"));
        assert_eq!(host.run("cat .ssh/known_hosts").contains("AAAAhostb"), is_pending);
    }
}

#[test]
#[ignore = "slow"]
fn a_copy_of_the_line_of_a_dropped_host_is_found() {
    let (host, mut list) = (Host::new(""), list());
    host.apply(&list);
    host.run("cp shared second && sed -n '2s/$/ old/p' second >>shared");
    list.drop_host("b", BTreeSet::new());
    host.apply(&list);
    assert_eq!(host.survey().output.lines(&list.dropped["b"].marks).len(), 2);
}

#[test]
fn values_of_the_configuration_cannot_add_lines_or_options() {
    let mut list = list();
    list.nodes.insert("x\nt AAAAevil".into(), entry("x", "192.0.2.3"));
    list.nodes.insert("b".into(), entry("b\nt AAAAevil", "192.0.2.2"));
    let lines = Host::new("").apply(&list);
    assert!(lines.lines().count() == 2 && !lines.contains("evil"), "{lines}");
}

#[test]
fn an_old_text_ends_no_suspension_and_brings_no_earlier_key_back() {
    let mut suspended = AccessList { serial: 3, ..list() };
    suspended.nodes.values_mut().for_each(|it| it.is_suspended = true);
    let mut renewed = AccessList { serial: 3, ..list() };
    renewed.nodes.insert("b".into(), entry("new", "2001:db8::2"));
    for applied in [suspended, renewed] {
        assert_eq!(list().following([&applied]), applied);
        assert_eq!(applied.clone().following([&list()]), applied);
        let mut document = Document::parse(CONF, CONF_TEXT.as_bytes()).unwrap();
        applied.write(&mut document).unwrap();
        assert_eq!(parse(&document.text()), applied);
    }
}

#[test]
#[ignore = "slow"]
fn a_host_with_a_damaged_list_accepts_no_other_key_until_it_has_a_copy() {
    let mut replaced = list();
    replaced.drop_host("b", BTreeSet::new());
    replaced.nodes.insert("b".into(), entry("new", "2001:db8::2"));
    for damage in ["rm ssh_list", "truncate -s 40 ssh_list", ": >ssh_list"] {
        let host = Host::new("");
        host.apply(&replaced);
        assert!(!host.survey().has_lost_list());
        host.run(damage);
        let survey = host.survey();
        for text in [list(), parse(CONF_TEXT)] {
            assert_eq!(newest(text.clone(), &survey, Vec::new()), None, "{damage}");
            assert_eq!(newest(text, &survey, vec![replaced.clone()]).as_ref(), Some(&replaced));
        }
        assert_eq!(newest(replaced.clone(), &survey, Vec::new()).as_ref(), Some(&replaced));
    }
}

#[test]
fn a_host_is_recognised_by_its_listed_key_or_else_by_a_line_of_release_0_4() {
    let identify = |list: &AccessList, own: &str, host: Option<&str>| {
        let host = || host.map(|it| Survey::parse(it.to_owned()));
        Identity::by_keys(list, &Survey::parse(own.to_owned()), "b", host)
    };
    let (line, blank) = ("authorized t AAAAroot clusterd:b", parse(CONF_TEXT));
    let old_host = Some("personal t AAAAother\npersonal t AAAAroot root@b");
    assert_eq!(identify(&blank, line, old_host), Identity::Same);
    assert_eq!(identify(&blank, line, Some("personal t AAAAother")), Identity::Other);
    assert_eq!(identify(&blank, line, None), Identity::Other);
    assert_eq!(identify(&blank, "", old_host), Identity::Assumed);
    assert_eq!(identify(&list(), line, old_host), Identity::Other);
    assert_eq!(identify(&list(), line, Some("identity t AAAAb")), Identity::Same);
}

#[test]
fn the_passwords_of_resources_are_named_apart_from_those_of_fence_devices() {
    let more = r#"<fencedevices><fencedevice name="apc" agent="fence_apc" passwd="x"/>
        </fencedevices>
        <rm><service name="s"><ocf type="heartbeat:mysql" password="y"/></service></rm></cluster>"#;
    let conf = configuration(CONF, CONF_TEXT.replace("</cluster>", more).as_bytes()).unwrap();
    assert_eq!(lock_out::passwords(&conf, true), ["passwd of apc"]);
    assert_eq!(lock_out::passwords(&conf, false), ["password of <ocf>"]);
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_deleted_with_its_entry_stays_pending_until_a_command_locks_it_out() {
    let (host, mut text) = (Host::new(""), list());
    host.apply(&text);
    text.nodes.remove("b");
    text.version += 1;
    // In the second round, the applied list has only the record.
    for _ in 0..2 {
        let merged = text.clone().following([&host.survey().applied]);
        assert_eq!(merged.pending(), ["b"]);
        assert!(!host.apply(&merged).contains("AAAAb"));
    }
    let applied = host.survey().applied;
    let mut done = AccessList { serial: applied.next_serial(0), ..applied.clone() };
    done.dropped.values_mut().for_each(|it| it.is_pending = false);
    assert_eq!(done.clone().following([&applied]), done);
}

#[test]
fn the_record_of_one_host_does_not_count_for_the_next_one_with_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let conf = dir.path().join("cluster.conf");
    fs::write(&conf, "").unwrap();
    let without = CONF_TEXT.replace(r#"<clusternode name="b" nodeid="2"/>"#, "");
    assert!(!AccessList::has_missed_drop(&conf, "b"));
    // Each version: its text, whether the record is pending, and the expected result.
    let history = [
        (CONF_TEXT, 0, true),
        (&without, 1, false),
        (&without, 0, false),
        (CONF_TEXT, 0, true),
        (&without, 0, true),
    ];
    for (version, (text, pending, is_missed)) in (1..).zip(history) {
        let end = format!(
            r#"<quorum><access><dropped name="b" pending="{pending}"/></access></quorum></cluster>"#
        );
        let path = dir.path().join(format!("cluster.conf.{version}"));
        fs::write(path, text.replace("</cluster>", &end)).unwrap();
        assert_eq!(AccessList::has_missed_drop(&conf, "b"), is_missed, "version {version}");
    }
}
