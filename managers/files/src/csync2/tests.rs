use std::fs;

use confdb::cluster::files::{Files, Policies};

use super::*;

const CONFIGURATION: &str = r#"
nossl * *;
group web   # all web servers
{
    host node1 node2 (node3);
    host node4@node4-eth2;
    key /etc/csync2.key_web;
    include /etc/apache2;
    include %home%/bob;
    exclude %home%/bob/temp;
    exclude *~ .*;
    include /srv/**.conf;
    action
    {
        pattern /etc/apache2/apache2.conf;
        pattern /etc/apache2/sites-available/*;
        exec "apachectl graceful & echo \done";
        logfile "/var/log/action.log";
        do-local;
    }
    backup-directory /var/backups/csync2;
    backup-generations 5;
    auto younger;
}
prefix home
{
    on node[12]: /export/users;
    on *:        /home;
}
"#;

fn with_file<T>(text: impl AsRef<[u8]>, convert: fn(&Path) -> io::Result<T>) -> io::Result<T> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("csync2.cfg");
    fs::write(&path, text)?;
    convert(&path)
}

fn read(path: &Path) -> io::Result<Configuration> {
    translate(path).map(|(configuration, _)| configuration)
}

pub(super) fn import(text: impl AsRef<[u8]>) -> io::Result<Configuration> {
    with_file(text, read)
}

fn cluster_conf(files: &str) -> confdb::load::Configuration {
    let nodes: String =
        (1..=4).map(|id| format!(r#"<clusternode name="node{id}" nodeid="{id}"/>"#)).collect();
    let xml = format!(
        r#"<cluster name="c" config_version="1"><clusternodes>{nodes}</clusternodes>{files}
        </cluster>"#
    );
    let read = confdb::load::configuration("cluster.conf", xml.as_bytes());
    read.unwrap_or_else(|why| panic!("{why:?}\n{xml}"))
}

/// The imported configuration, as the daemons of `node1` to `node4` read it.
pub(super) fn load(imported: &Configuration) -> Files {
    let files = cluster_conf(&write_xml(imported, &[])).cluster.files.unwrap();
    assert_eq!((&files.groups, &files.prefixes), (&imported.groups, &imported.prefixes));
    files
}

#[test]
fn hosts_that_only_receive_and_auto_are_translated() {
    let imported = with_file(CONFIGURATION, super::import).unwrap();
    assert_eq!(imported.notes.len(), 1, "only logfile differs: {:?}", imported.notes);
    let policies = Policies::read(&cluster_conf(&imported.xml).tree);
    assert_eq!(policies.groups["web"].receive_only, ["node3"]);
    assert_eq!(policies.groups["web"].conflicts, Conflicts::Younger);
}

fn group_with(statements: &str) -> String {
    format!("group g {{ host node1 node2;\n{statements}\n}}\nprefix home {{ on *: /users; }}")
}

#[test]
fn an_imported_configuration_is_valid_and_complete() {
    let read = import(CONFIGURATION).unwrap();
    let files = load(&read);
    assert_eq!((&files.backup_directory[..], files.backup_generations), ("/var/backups/csync2", 5));
    let group = read.groups.first().unwrap();
    assert_eq!(group.nodes, ["node1", "node2", "node3", "node4"]);
    // Only a pattern that needs the marker has it.
    let paths: Vec<&str> = group.patterns.iter().map(|it| &it.path[..]).collect();
    let plain = ["/etc/apache2", "%home%/bob", "%home%/bob/temp", "*~", ".*"];
    assert_eq!(paths, [&plain[..], &["%csync2%/srv/**.conf"]].concat());
    assert_eq!(group.actions.first().unwrap().command, "apachectl graceful & echo \\done");
    assert_eq!(read.notes.len(), 1, "{:?}", read.notes);
}

#[test]
fn a_directory_that_begins_with_an_exclamation_mark_needs_the_marker() {
    let read = import(CONFIGURATION.replace("/srv/**.conf", "/srv/!*/f")).unwrap();
    let pattern = read.groups.first().unwrap().patterns.last().unwrap();
    assert_eq!(pattern.path, "%csync2%/srv/!*/f");
}

#[test]
fn a_statement_without_an_exact_translation_is_refused_with_its_line() {
    for (statement, reason) in [
        ("hosts a;", "\"hosts\" is unknown"),
        ("include /etc/a exclude /etc/a/secret;", "; is missing before \"exclude\""),
        ("include /etc/a@b;", "; is missing before \"@\""),
        ("host (node3;", ") is missing"),
        ("include \"/etc/a;", "closing \" is missing"),
        ("include /;", "write /*"),
        ("include /etc//a;", "without //"),
        ("include /etc/../srv;", "without //"),
        ("include /proc/self/cwd;", "/proc/self is a link"),
        ("include /etc/[a/b];", "without ]"),
        ("include /etc/[[:word:]];", "unknown character class"),
        ("exclude \"a \";", "ends with a blank"),
        ("exclude \"a\x1b\";", "control character"),
        ("include %other%/a;", "no prefix defines %other%"),
        ("include %home%; exclude /users/bob;", "does not apply exclude /users/bob"),
        ("include /srv/**.conf; } group h { host node2; include /srv/a;", "searches the same"),
        ("} group g { host node1;", "rename this group"),
        ("} group h { include /srv;", "without a host"),
        ("auto newest;", "no method"),
        ("backup-generations many;", "needs a number"),
        ("config /dev/zero;", "at most 1 MiB"),
    ] {
        let error = import(group_with(statement)).unwrap_err().to_string();
        assert!(error.contains("csync2.cfg, line 2: ") && error.contains(reason), "{error}");
    }
    assert!(import("group a { host b;").unwrap_err().to_string().contains("line 1: the }"));
    let many = group_with(&"include /srv/a;".repeat(50_000));
    assert!(import(many).unwrap_err().to_string().contains("at most 2000 patterns"));
}

#[test]
fn another_encoding_gives_the_same_result_or_an_error() {
    let clean = import(CONFIGURATION).unwrap();
    for line_end in ["\r", "\r\n"] {
        assert_eq!(import(CONFIGURATION.replace('\n', line_end)).unwrap(), clean);
    }
    assert_eq!(import([b"# B\xfccher", CONFIGURATION.as_bytes()].concat()).unwrap(), clean);
    let utf16: Vec<u8> = CONFIGURATION.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (text, reason) in [
        (&b"group g {\r host a;\r include /srv/b\xfccher; }"[..], "line 3: the text is not UTF-8"),
        (&utf16, "UTF-16"),
        (b"", "no group"),
        (b"# group g { }", "no group"),
    ] {
        let error = import(text).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert!(read(Path::new("/dev/zero")).unwrap_err().to_string().contains("at most 1 MiB"));
}

#[test]
fn actions_keep_their_commands_and_files() {
    let read = import(group_with(
        "include %home%; action { logfile /var/log/a; do-local; }\n\
         action { pattern %home%/*/conf /srv/**.ini \"/srv/my dir\"; exec \"a # b\n\tc\" d; }",
    ));
    let read = read.unwrap();
    assert!(read.notes.iter().any(|note| note.contains("line 2: the action has no exec")));
    let files = load(&read);
    let group = files.groups.first().unwrap();
    let commands: Vec<&str> = group.actions.iter().map(|it| &it.command[..]).collect();
    assert_eq!(commands, ["a # b\n\tc", "d"]);
    let rules = Rules::new(group, &files.prefixes, "node1");
    let patterns = &group.actions.first().unwrap().patterns;
    let runs = |path: &str| patterns.iter().any(|it| rules.action_matches(it, path.as_bytes()));
    assert!(runs("/users/bob/conf/a") && runs("/srv/a/b/c.ini") && runs("/srv/my dir/a"));
    assert!(!runs("/users/bob/old/conf") && !runs("/srv/my"));
}

#[test]
fn a_group_with_the_identity_of_its_host_gets_warnings() {
    let notes = |statements| import(group_with(statements)).unwrap().notes.join("\n");
    let all = notes("include /*; exclude /proc /sys /dev /etc/fstab;");
    for path in ["/etc/hostname", "/etc/machine-id", "/run", "/var/lib/cluster", "/etc/cluster"] {
        assert!(all.contains(path), "{path}: {all}");
    }
    assert!(!all.contains("/proc") && !all.contains("fstab"), "{all}");
    assert_eq!(notes("include /etc/hosts /srv;"), "");
}

#[test]
fn included_files_are_read_and_cycles_end() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::write(path("a.cfg"), "config b.cfg;\ngroup a { host x; }").unwrap();
    fs::write(path("b.cfg"), "\u{feff}group b { host y; }").unwrap();
    fs::write(path("c.cfg"), "config c.cfg;").unwrap();
    let names = read(&path("a.cfg")).unwrap().groups;
    assert_eq!(names.iter().map(|it| &it.name[..]).collect::<Vec<_>>(), ["b", "a"]);
    assert!(read(&path("c.cfg")).unwrap_err().to_string().contains("nested"));
}

/// Ships as an example for all of `/etc`.
#[test]
fn the_default_list_is_valid_and_excludes_what_belongs_to_a_host() {
    let part = &fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/dist/files.conf")).unwrap();
    let conf = br#"<cluster name="c" config_version="1"><clusternodes><clusternode name="one"
        nodeid="1"/></clusternodes><files file="files.conf"/></cluster>"#;
    let text = confdb::edit::own_file::include(conf, "files.conf", part).unwrap();
    let read = confdb::load::configuration("cluster.conf", &text).unwrap();
    let files = read.cluster.files.unwrap();
    let group = files.groups.first().unwrap();
    let rules = Rules::new(group, &files.prefixes, "one");
    for shared in ["/etc/hosts", "/etc/apache2/apache2.conf", "/etc/passwd", "/etc/ssh/sshd_config"]
    {
        assert!(rules.includes(shared.as_bytes()), "{shared}");
    }
    // Everything that the other nodes keep for a replacement belongs to its host alone.
    for own in files.host.unwrap() {
        let path = own.path.replace('*', "rsa_key");
        assert!(!rules.includes(path.as_bytes()), "{path}");
    }
    for left in [".hosts.swo", "#hosts#", ".#hosts", "hosts.save", "hosts.save.1", "a.ucf-old"] {
        assert!(!rules.includes(format!("/etc/{left}").as_bytes()), "{left}");
    }
    assert!(
        !rules.includes(b"/etc/passwd-") && !rules.includes(b"/etc/initramfs-tools/conf.d/resume")
    );
}

/// The configuration of a cluster whose nodes boot from one root file system has 40 lines of
/// excludes.
#[test]
fn a_shared_root_with_many_excludes_has_the_same_files() {
    let read = import(include_str!("shared-root.cfg")).unwrap();
    let group = read.groups.first().unwrap();
    assert_eq!(group.patterns.iter().filter(|pattern| !pattern.include).count(), 43);
    assert_eq!(group.nodes, ["node1", "node2", "rescue"]);
    let rules = Rules::new(group, &read.prefixes, "node1");
    let included = [
        "/etc/hosts",
        "/usr/bin/env",
        "/etc/lvm/lvm.conf",
        "/etc/ssh/sshd_config",
        "/var/lib/dhcp/dhclient.conf",
        "/var/log/installer/syslog",
    ];
    let excluded = [
        "/proc/1/status",
        "/.cluster/cdsl/1/etc/hosts",
        "/etc/ssh/ssh_host_rsa_key",
        "/etc/udev/rules.d/70-persistent-net.rules",
        "/var/lib/dhcp/eth0/dhclient.leases",
        "/var/lib/{local}/a",
        "/var/log/syslog",
        "/var/tmp/a",
        "/usr/share/a.swp",
        "/home/.nfs0001",
    ];
    for path in included {
        assert!(rules.includes(path.as_bytes()), "{path}");
    }
    for path in excluded {
        assert!(!rules.includes(path.as_bytes()), "{path}");
    }
}

#[test]
fn groups_with_common_files_are_named() {
    let overlaps = |inner: &str| {
        let text = format!(
            "group a {{ host n1 n2; include /srv/a; }} group b {{ host n1 n2; include {inner}; }}"
        );
        with_file(text, super::import).unwrap().overlaps
    };
    let expected = "/srv/a/b is in the groups a and b: exclude it from one of them";
    assert_eq!([overlaps("/srv/a/b"), overlaps("/srv/b")], [vec![expected], vec![]]);
}
