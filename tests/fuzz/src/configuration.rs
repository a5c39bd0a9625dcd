//! The configuration: `cluster.conf`, `corosync.conf`, `local.conf`, LDIF, and the names in them.

use confdb::agreed_key::{KeyRecord, with_checksum};
use confdb::directory::dn::Dn;
use confdb::directory::write::entries;
use confdb::edit::Document;
use confdb::xpath::Query;
use confdb::{Configuration, Handle, Path, Problem, Tree, ldif, load};
use files::rules::Rules;
use text::secrets::{self, Secrets};

use crate::{Seeds, Target, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "cluster-conf", run: cluster_conf, seeds: || texts(&[SAMPLE, THREE]) },
    Target { name: "corosync-conf", run: corosync_conf, seeds: || texts(&COROSYNC) },
    Target { name: "local-conf", run: local_conf, seeds: || texts(&[LOCAL]) },
    Target { name: "ldif", run: directory, seeds: directory_seeds },
    Target { name: "names", run: names, seeds: || texts(&NAMES) },
    Target { name: "redaction", run: redaction, seeds: || texts(&SECRETS) },
    Target { name: "agreed-key", run: agreed_key, seeds: || texts(&[AGREED_KEY]) },
];

const AGREED_KEY: &str = "cluster 61\nidentity 05\ncurrent 0102 random 1\nnext 03 authkey 2\n\
                          earlier 04\nown a\nversion 5\nera 1 7\nseat a 1 0 0 held b\n\
                          seat c 2 1 1 dropped d\n";

const SAMPLE: &str = include_str!("../samples/cluster.conf");
const THREE: &str = include_str!("../../../confdb/src/load/testdata/three.conf");

const COROSYNC: [&str; 3] = [
    include_str!("../../../confdb/src/load/testdata/corosync/crm-two.conf"),
    include_str!("../../../confdb/src/load/testdata/corosync/pcs-three.conf"),
    include_str!("../../../confdb/src/load/testdata/corosync/pvecm.conf"),
];

const LOCAL: &str = r#"<cluster><cman realtime="no"/><logging logfile="/mnt/log"/></cluster>"#;

const NAMES: [&str; 3] = [
    r"cn=a\,b+name=c,dc=de",
    r"cluster.clusternodes.clusternode[2].a\.b",
    r#"/cluster/clusternodes/clusternode[@name="iscsi1"]/@nodeid"#,
];

const SECRETS: [&str; 2] =
    [r#"<fencedevice name="a" passwd="secret"/>"#, "https://user:secret@example.org/"];

fn agreed_key(data: &[u8]) -> bool {
    let record = KeyRecord::decode(&with_checksum(&String::from_utf8_lossy(data)));
    record.inspect(|it| assert_eq!(KeyRecord::decode(&it.encode()).as_ref(), Some(it))).is_some()
}

fn check_lines(problems: &[Problem]) {
    for problem in problems {
        assert!(!problem.to_string().contains('\n'), "{problem:?}");
    }
}

/// Checks the messages, and passes a valid configuration to the parsers of the managers.
fn is_valid(result: Result<Configuration, Vec<Problem>>) -> bool {
    match result {
        Ok(Configuration { tree, cluster, warnings }) => {
            check_lines(&warnings);
            let _ = fence::plan::Plan::read(&tree);
            for service in resources::Plan::read(&tree, &resources::Types::new()).services {
                let _ = resources::checks_of(&service);
            }
            if let Some(section) = &cluster.files {
                for group in &section.groups {
                    let _ = Rules::new(group, &section.prefixes, "a").includes(b"/etc/www/a1");
                }
            }
            true
        }
        Err(problems) => {
            assert!(!problems.is_empty(), "a refused file has a problem");
            check_lines(&problems);
            false
        }
    }
}

fn cluster_conf(data: &[u8]) -> bool {
    if let Ok(mut document) = Document::parse("cluster.conf", data) {
        let top = document.tree().children(Handle::ROOT).first().copied();
        let _ = document.set(top.unwrap_or(Handle::ROOT), "config_version", "6");
    }
    is_valid(load::configuration("cluster.conf", data))
}

fn corosync_conf(data: &[u8]) -> bool {
    let _ = load::corosync::common_digest(data);
    let _ = load::corosync::add_users(&mut three_nodes(), "uidgid", data);
    is_valid(load::configuration("corosync.conf", data))
}

fn local_conf(data: &[u8]) -> bool {
    is_valid(load::with_overlay("cluster.conf", THREE.as_bytes(), Some(("local.conf", data))))
}

fn three_nodes() -> Tree {
    load::parse("cluster.conf", THREE.as_bytes()).tree
}

fn base() -> Dn {
    "dc=de".parse().expect("it is a name")
}

fn directory(data: &[u8]) -> bool {
    let Ok(found) = ldif::read("x.ldif", data).map_err(|all| check_lines(&all)) else {
        return false;
    };
    let again = ldif::read("x.ldif", ldif::write(&found, true).as_bytes());
    let again = again.expect("written entries can be read");
    assert_eq!(ldif::write(&again, false), ldif::write(&found, false));
    let loaded = load::ldap::load("x.ldif", &base(), &found);
    check_lines(&loaded.problems);
    loaded.well_formed
}

fn directory_seeds() -> Seeds {
    let tree = three_nodes();
    let written = entries(&tree, tree.children(Handle::ROOT)[0], &base()).expect("it fits LDAP");
    vec![ldif::write(&written.entries, true).into_bytes()]
}

fn names(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let (dn, path) = (text.parse::<Dn>().ok(), text.parse::<Path>().ok());
    if let Some(dn) = &dn {
        assert_eq!(dn.to_string().parse::<Dn>().as_ref(), Ok(dn));
    }
    if let Some(path) = &path {
        assert_eq!(path.to_string().parse::<Path>().as_ref(), Ok(path));
    }
    let found = text.parse::<Query>().map(|query| query.evaluate(&three_nodes()));
    dn.is_some() || path.is_some() || found.is_ok_and(|it| !it.is_empty())
}

/// Accepts a text in which it finds a secret.
fn redaction(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    assert!(!text::printable(&text).contains(['\n', '\r', '\x1b']));
    assert!(!text::quote(&text).contains(['\n', '\r', '\x1b']));
    let _ = (secrets::hide_entities(&text), secrets::redact("url", &text));
    let mut known = Secrets::default();
    known.learn(&text);
    let is_hidden = known.hide(&text) != text;
    !secrets::inside(&text).is_empty() || is_hidden
}
