//! Warnings about clones: resources that cannot run on several nodes, and promotable clones without
//! an agent that can be promoted.

use super::reader::Reader;
use super::services::is_enabled;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::resources::clones::{is_single_node, needs_pacemaker};
use crate::tree::Handle;

/// Checks one element of a clone, or the clone itself. `from` is the element with its attributes.
pub(super) fn check(reader: &mut Reader<'_>, clone: Handle, object: Handle, from: Handle) {
    let tree = reader.tree();
    let kind = tree.name(object);
    let value = |name: &str| Some(tree.key(from, name)?.value.to_string().trim().to_owned());
    let promoted = || tree.children_named(clone, "ocf").next();
    if !is_enabled(tree, clone, "promotable") {
        if is_single_node(kind, value) {
            let what = format!("only one node may use this {kind}, and a clone runs on several");
            let fault =
                Fault::new(what).expected("a separate service for it, which runs with the clone");
            let name = reader.text(Some(clone), "name").unwrap_or_default();
            reader.hazard(Hazard::ClonedResource(name), Some(object), None, fault);
        }
        return;
    }
    let fault = if object == clone && promoted().is_none() {
        let fault = Fault::new("a promotable clone has no agent to promote");
        Some(fault.expected("an ocf resource; the type drbd needs no clone"))
    } else {
        let agent =
            value("type").filter(|agent| needs_pacemaker(agent) && promoted() == Some(object));
        agent.map(|agent| {
            Fault::new(format!("{agent} finds its primary through Pacemaker, and fails without it"))
                .expected("an agent that does not need Pacemaker; for DRBD, the type drbd")
        })
    };
    if let Some(fault) = fault {
        reader.warning(Some(object), None, fault);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::problems;

    #[track_caller]
    fn assert_warned(section: &str, begin: &str) {
        let (is_valid, found) = problems(section);
        assert!(is_valid && found.len() == 1 && found[0].starts_with(begin), "{found:?}");
    }

    const WEB: &str = "<clone name=\"web\"><systemd unit=\"nginx\"/></clone>";

    #[test]
    fn valid_clones_have_no_warnings() {
        let section = format!(
            "<rm>{WEB}<clone name=\"data\" with=\"clone:web\"><clusterfs name=\"d\" \
             device=\"/dev/vdb\" mountpoint=\"/d\" fstype=\"gfs2\"/></clone><clone name=\"db\" \
             promotable=\"1\"><ocf type=\"heartbeat:Stateful\"/><ip address=\"10.0.0.1\"/></clone>\
             <service name=\"a\" with=\"clone:web\" depend=\"db\"/>\
             <service name=\"b\" with=\"clone:web\" apart_from=\"a\"/></rm>"
        );
        assert_eq!(problems(&section), (true, vec![]));
    }

    #[test]
    fn addresses_and_local_file_systems_cannot_be_cloned() {
        for (kind, attributes) in [
            ("ip", "address=\"10.0.0.1\""),
            ("fs", "ref=\"disk\""),
            ("clusterfs", "name=\"c\" device=\"/dev/vdc\" mountpoint=\"/c\" fstype=\"ext4\""),
            ("drbd", "name=\"d\" resource=\"r0\""),
            ("ocf", "type=\"ocf:heartbeat:IPaddr2\""),
            ("ocf", "type=\"Filesystem\" device=\"/dev/vdc\" fstype=\"xfs\""),
        ] {
            let section = format!(
                "<rm><resources><fs name=\"disk\" device=\"/dev/vdb\" mountpoint=\"/d\"/>\
                 </resources><clone name=\"c\"><{kind} {attributes}/></clone></rm>"
            );
            assert_warned(&section, &format!("cluster.rm.clone.{kind}: only one node may use"));
        }
    }

    #[test]
    fn a_promotable_clone_needs_an_agent_that_works_without_pacemaker() {
        let clone =
            |inner: &str| format!("<rm><clone name=\"c\" promotable=\"1\">{inner}</clone></rm>");
        assert_warned(&clone("<systemd unit=\"x\"/>"), "cluster.rm.clone: a promotable clone has");
        let pgsql = clone("<ocf type=\"heartbeat:pgsql\"/>");
        assert_warned(&pgsql, "cluster.rm.clone.ocf: heartbeat:pgsql finds its primary through");
        for agent in ["ocf:heartbeat:pgsqlms", "suse:SAPHana", "ovn:ovndb-servers"] {
            let section = clone(&format!("<ocf type=\"{agent}\"/>"));
            assert_warned(&section, &format!("cluster.rm.clone.ocf: {agent} finds its primary"));
        }
    }

    #[test]
    fn constraints_that_clones_do_not_support_are_reported() {
        for (other, problem) in [
            ("<service name=\"web\"/>", "service.name: \"web\" is already the name of a service"),
            ("<service name=\"s\" apart_from=\"clone:web\"/>", "service.apart_from: a service can"),
            ("<service name=\"s\" with=\"web\"/>", "service.with: \"service:web\" is not the name"),
            ("<service name=\"s\"/><clone name=\"c\" with=\"s\"/>", "clone[2].with: a clone can"),
        ] {
            assert_warned(&format!("<rm>{WEB}{other}</rm>"), &format!("cluster.rm.{problem}"));
        }
    }
}
