use super::*;
use crate::load::xml;

fn tree(text: &str) -> (Tree, Handle) {
    let loaded = xml::load("cluster.conf", text.as_bytes());
    assert!(loaded.well_formed, "{:?}", loaded.problems);
    let cluster = loaded.tree.children(Handle::ROOT)[0];
    (loaded.tree, cluster)
}

fn names(text: &str) -> Vec<String> {
    let (tree, cluster) = tree(text);
    let base = "dc=de".parse().expect("valid DN");
    let written = entries(&tree, cluster, &base).expect("can be written");
    written.entries.iter().map(|entry| entry.dn.to_string()).collect()
}

#[test]
fn one_container_holds_all_named_objects_of_an_element() {
    let found = names(
        "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/>\
         <clusternode name='b' nodeid='2'/></clusternodes></cluster>",
    );
    assert_eq!(
        found,
        [
            "name=cluster,dc=de",
            "cn=clusternodes,name=cluster,dc=de",
            "cn=clusternode,cn=clusternodes,name=cluster,dc=de",
            "name=a,cn=clusternode,cn=clusternodes,name=cluster,dc=de",
            "name=b,cn=clusternode,cn=clusternodes,name=cluster,dc=de",
        ]
    );
}

#[test]
fn siblings_with_equal_names_have_a_number() {
    let found = names(
        "<cluster name='c' config_version='1'><rm><service name='s'><ip ref='1'/><ip ref='2'/>\
         <fs name='X'/><fs name='x'/><script ref='a'/><script name='b'/></service></rm></cluster>",
    );
    let own: Vec<&str> = found.iter().map(|dn| dn.split(',').next().unwrap_or_default()).collect();
    assert_eq!(
        own[4..],
        [
            "cn=ip",
            "cn=ip+rhcsOrder=2",
            "cn=fs",
            "name=X",
            "name=x+rhcsOrder=4",
            "cn=script+rhcsOrder=5",
            "cn=script",
            "name=b",
        ]
    );
}

#[test]
fn unsupported_content_is_refused_with_lines() {
    let (tree, cluster) = tree(
        "<cluster name='c' config_version='1'>\n<rm foo-bar='1'/>\n<rm log_level='ü'/>\n\
         <service name=' '/>\n<bogus x='1'/></cluster>",
    );
    let base = "dc=de".parse().expect("valid DN");
    let problems = entries(&tree, cluster, &base).expect_err("unsupported content");
    let other = "it is stored in rhcsOtherKey: server schema and nodes need release 0.5";
    let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
    assert_eq!(
        texts,
        [
            format!("cluster.conf:2: warning: cluster.rm[1].foo-bar: {other}"),
            format!("cluster.conf:3: warning: cluster.rm[2].log_level: {other}"),
            "cluster.conf:4: cluster.service.name: \" \" is not a valid name of an LDAP entry"
                .into(),
            format!("cluster.conf:5: warning: cluster.bogus.x: {other}"),
        ]
    );
}
