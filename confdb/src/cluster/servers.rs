//! Warnings about resources that two services cannot share: servers, addresses, disks and mount
//! points. Also warns about an address that is reachable before the NFS server is ready, and about
//! an Oracle listener whose database is unknown.

use std::collections::BTreeMap;

use super::clones;
use super::reader::Reader;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::resources::identity::exclusive_names;
use crate::resources::{self, primary};
use crate::tree::{Handle, Tree};

/// Resources in `resources`, by type and name.
type Shelf<'t> = BTreeMap<(&'t str, String), Handle>;

/// Servers, addresses, disks and mount points, and the first service that uses each of them.
#[derive(Default)]
struct FirstUsers {
    servers: BTreeMap<String, Handle>,
    exclusive: BTreeMap<String, Handle>,
    /// With the file system that the service mounts there.
    mount_points: BTreeMap<String, (Handle, String)>,
}

pub(super) fn check(reader: &mut Reader<'_>, cluster: Handle) {
    let tree = reader.tree();
    for rm in tree.children_named(cluster, "rm") {
        let named = |object: &Handle| {
            let kind = tree.name(*object);
            Some(((kind, text(tree, *object, primary(kind))?), *object))
        };
        let lists = tree.children_named(rm, "resources").flat_map(|list| tree.children(list));
        let shelf: Shelf<'_> = lists.filter_map(named).collect();
        let mut known = FirstUsers::default();
        let is_group = |it: &Handle| ["service", "clone"].contains(&tree.name(*it));
        for service in tree.children(rm).iter().copied().filter(is_group) {
            let mut waiting = vec![service];
            while let Some(object) = waiting.pop() {
                waiting.extend(tree.children(object));
                early_address(reader, object);
                let name = text(tree, object, "ref").map(|name| (tree.name(object), name));
                let from = name.and_then(|key| shelf.get(&key)).copied().unwrap_or(object);
                let resource = Resource { object, from };
                if tree.name(service) == "clone" {
                    clones::check(reader, service, object, from);
                }
                listener_without_database(reader, resource);
                shared(reader, service, resource, &mut known.servers);
                exclusive(reader, service, resource, &mut known.exclusive);
                mounted(reader, service, resource, &mut known.mount_points);
            }
        }
    }
}

/// A resource of a service, and the element with its attributes.
#[derive(Clone, Copy)]
struct Resource {
    object: Handle,
    from: Handle,
}

/// Warns if two services contain the same server, since they cannot run on the same node.
fn shared(
    reader: &mut Reader<'_>,
    service: Handle,
    Resource { object, from }: Resource,
    known: &mut BTreeMap<String, Handle>,
) {
    let tree = reader.tree();
    let (kind, value) = (tree.name(object), |name: &str| text(tree, from, name));
    let Some(server) = resources::server(kind, value) else { return };
    let first = *known.entry(server.clone()).or_insert(service);
    if first == service {
        return;
    }
    let other = text(tree, first, "name").unwrap_or_default();
    let what = format!(
        "this is the same server as in service {other} ({server}): the two services cannot run on \
         one node"
    );
    let keys = resources::server_type(kind, value).map_or(&[][..], |server| server.keys);
    let expected = match keys.last() {
        Some(name) => format!("a different {name}"),
        None => "failover domains without a common node, or one service for both".to_owned(),
    };
    reader.warning(Some(object), None, Fault::new(what).expected(expected));
}

/// Reports two services that contain the same address, disk, volume group or guest.
fn exclusive(
    reader: &mut Reader<'_>,
    service: Handle,
    Resource { object, from }: Resource,
    known: &mut BTreeMap<String, Handle>,
) {
    let tree = reader.tree();
    // A reference to an address may omit the prefix length, and then does not match the name.
    let named = |name: &str| text(tree, object, "ref").filter(|_| name == "address");
    let value = |name: &str| text(tree, from, name).or_else(|| named(name));
    let names = exclusive_names(tree.name(object), value).into_iter();
    let mut users = names.map(|name| (*known.entry(name.clone()).or_insert(service), name));
    let Some((first, used)) = users.find(|(first, _)| *first != service) else { return };
    let other = text(tree, first, "name").unwrap_or_default();
    let what = format!(
        "{used} is part of service {other} already: two nodes would use it at the same time"
    );
    let fault = Fault::new(what).expected("one service for both");
    reader.hazard(Hazard::SharedResource(used), Some(object), None, fault);
}

/// Warns if two services mount different file systems at the same place.
fn mounted(
    reader: &mut Reader<'_>,
    service: Handle,
    Resource { object, from }: Resource,
    known: &mut BTreeMap<String, (Handle, String)>,
) {
    let tree = reader.tree();
    let Some((mount_point, source)) =
        resources::mounted(tree.name(object), |it| text(tree, from, it))
    else {
        return;
    };
    let (first, other) = known.entry(mount_point.clone()).or_insert((service, source.clone()));
    if *first == service || *other == source {
        return;
    }
    let name = text(tree, *first, "name").unwrap_or_default();
    let what = format!(
        "service {name} mounts {other} at {mount_point}: the two services cannot run on one node"
    );
    reader.warning(Some(object), None, Fault::new(what).expected("a different mountpoint"));
}

/// Warns about an address next to an NFS server. The address starts first, and clients would find
/// no exports.
fn early_address(reader: &mut Reader<'_>, parent: Handle) {
    let tree = reader.tree();
    let has = |name: &str| tree.children_named(parent, name).next();
    let (Some(address), Some(_)) = (has("ip"), has("nfsserver")) else { return };
    let what = "clients can reach this address before the nfsserver next to it has started";
    let fault = Fault::new(what).expected("an ip inside the nfsserver");
    reader.warning(Some(address), None, fault);
}

/// Warns about an Oracle listener without `sid` outside of a database. Its agent connects to the
/// database `sid`, and the default, the name of the listener, is rarely the name of a database.
fn listener_without_database(reader: &mut Reader<'_>, Resource { object, from }: Resource) {
    let tree = reader.tree();
    if tree.name(object) != "oralistener" || text(tree, from, "sid").is_some() {
        return;
    }
    let is_database = |it: &Handle| ["oracledb", "orainstance"].contains(&tree.name(*it));
    if std::iter::successors(tree.parent(object), |it| tree.parent(*it)).any(|it| is_database(&it))
    {
        return;
    }
    let name = text(tree, from, "name").unwrap_or_default();
    let what = format!("without sid, the listener only starts if {name} is also a database");
    let fault = Fault::new(what).expected("sid, with the name of a database of this listener");
    reader.warning(Some(object), None, fault);
}

fn text(tree: &Tree, object: Handle, key: &str) -> Option<String> {
    let text = tree.key(object, key)?.value.to_string().trim().to_owned();
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{assert_warned, problems};

    #[test]
    fn two_services_with_one_server_are_reported() {
        assert_warned(
            "<rm><resources><apache name=\"b\" server_root=\"/etc/httpd\"/></resources>\
             <service name=\"shop\"><apache name=\"a\"/></service>\
             <service name=\"blog\"><apache ref=\"b\"/></service></rm>",
            "cluster.rm.service[2].apache: this is the same server as in service shop (apache2): \
             the two services cannot run on one node",
        );
        let separate = "<rm><service name=\"shop\"><apache name=\"a\"/></service><service \
                     name=\"blog\">\
                     <apache name=\"b\" \
                      config_file=\"/etc/apache2-blog/apache2.conf\"/></service></rm>";
        assert_eq!(problems(separate), (true, vec![]));
    }

    #[test]
    fn two_services_with_one_init_script_or_unit_are_reported() {
        let two = |one: &str, other: &str| {
            format!(
                "<rm><resources><script name=\"w\" file=\"/srv/worker\"/></resources><service \
                 name=\"shop\">{one}</service><service name=\"blog\">{other}</service></rm>"
            )
        };
        let [httpd, unit, worker] = [
            "<script name=\"a\" file=\"/etc/init.d/httpd\"/>",
            "<systemd unit=\"apache2\"/>",
            "<script ref=\"w\"/>",
        ];
        let warning = |kind: &str, server: &str| {
            format!(
                "cluster.rm.service[2].{kind}: this is the same server as in service shop \
                 ({server}): the two services cannot run on one node"
            )
        };
        assert_warned(&two(worker, worker), &warning("script", "/srv/worker"));
        assert_warned(&two(httpd, unit), &warning("systemd", "apache2"));
        assert_eq!(problems(&two(httpd, worker)), (true, vec![]));
    }

    #[test]
    fn two_services_with_the_server_of_one_agent_are_reported() {
        let two = |one: &str, other: &str| {
            format!(
                "<rm><service name=\"a\">{one}</service><service name=\"b\">{other}</service></rm>"
            )
        };
        let warning = |kind: &str, server: &str| {
            format!(
                "cluster.rm.service[2].{kind}: this is the same server as in service a ({server}): \
                 the two services cannot run on one node"
            )
        };
        let nginx = "<ocf type=\"ocf:heartbeat:nginx\"/>";
        let named = "<ocf type=\"nginx\" name=\"b\" configfile=\"/etc/nginx/nginx.conf\"/>";
        assert_warned(&two(nginx, named), &warning("ocf", "nginx"));
        assert_warned(&two(nginx, "<systemd unit=\"nginx\"/>"), &warning("systemd", "nginx"));
        let own = "<ocf type=\"nginx\" name=\"b\" configfile=\"/srv/nginx.conf\"/>";
        assert_eq!(problems(&two(nginx, own)), (true, vec![]));
        let mail = "<ocf type=\"heartbeat:MailTo\" email=\"root\"/>";
        assert_eq!(problems(&two(mail, mail)), (true, vec![]), "not a server");
    }

    #[test]
    fn an_address_or_disk_in_two_services_is_reported() {
        let two = |one: &str, other: &str| {
            format!(
                "<rm><service name=\"a\">{one}</service><service name=\"b\">{other}</service></rm>"
            )
        };
        let warning = |kind: &str, what: &str| {
            format!(
                "cluster.rm.service[2].{kind}: {what} is part of service a already: two nodes \
                 would use it at the same time"
            )
        };
        let [one, other] = ["10.0.0.1/24", "10.0.0.1"].map(|it| format!("<ip address=\"{it}\"/>"));
        assert_warned(&two(&one, &other), &warning("ip", "the address 10.0.0.1"));
        let agent = "<ocf name=\"x\" type=\"heartbeat:IPaddr2\" ip=\"10.0.0.1\"/>";
        assert_warned(&two(&one, agent), &warning("ocf", "the address 10.0.0.1"));
        let disk = |name: &str, more: &str| {
            format!("<fs name=\"{name}\" device=\"/dev/vdb1\" mountpoint=\"/srv/{name}\" {more}/>")
        };
        assert_warned(&two(&disk("x", ""), &disk("y", "")), &warning("fs", "the disk /dev/vdb1"));
        let volume = |name: &str, part: &str| {
            format!("<lvm name=\"{name}\" vg_name=\"v\" lv_name=\"{part}\"/>")
        };
        for other in [&volume("y", "a"), &volume("y", "b"), "<lvm name=\"y\" vg_name=\"v\"/>"] {
            assert_warned(&two(&volume("x", "a"), other), &warning("lvm", "the volume group v"));
        }
        for more in ["options=\"noatime,ro\"", "fstype=\"gfs2\""] {
            assert_eq!(problems(&two(&disk("x", more), &disk("y", more))), (true, vec![]));
        }
        let parts = disk("x", "options=\"subvol=x\"") + &disk("y", "options=\"subvol=y\"");
        assert_eq!(problems(&two(&parts, "")), (true, vec![]), "one service");
    }

    #[test]
    fn two_file_systems_at_one_mount_point_are_reported() {
        let two = |one: &str, other: &str| {
            format!(
                "<rm><resources>{one}</resources><service name=\"a\"><fs ref=\"x\"/></service>\
                 <service name=\"b\">{other}</service></rm>"
            )
        };
        let fs = |name: &str, device: &str, mount_point: &str| {
            format!("<fs name=\"{name}\" device=\"{device}\" mountpoint=\"{mount_point}\"/>")
        };
        let first = fs("x", "/dev/vdb1", "/srv/www");
        let export = "<netfs name=\"y\" host=\"nas\" export=\"/www\" mountpoint=\"/srv/www\"/>";
        for (kind, other) in [("fs", &*fs("y", "/dev/vdc1", "/srv/www/")), ("netfs", export)] {
            assert_warned(
                &two(&first, other),
                &format!(
                    "cluster.rm.service[2].{kind}: service a mounts /dev/vdb1 at /srv/www: the two \
                     services cannot run on one node"
                ),
            );
        }
        assert_eq!(problems(&two(&first, &fs("y", "/dev/vdc1", "/srv/db"))), (true, vec![]));
        let shared = "<clusterfs name=\"x\" device=\"/dev/vdb1\" mountpoint=\"/srv\"/>";
        let both = format!(
            "<rm><service name=\"a\">{shared}</service><service name=\"b\">{shared}</service></rm>"
        );
        assert_eq!(problems(&both), (true, vec![]), "one file system for both");
    }

    #[test]
    fn address_next_to_an_nfs_server_is_reported() {
        assert_warned(
            "<rm><service name=\"s\"><ip address=\"10.0.0.1\"/><nfsserver \
             name=\"n\"/></service></rm>",
            "cluster.rm.service.ip: clients can reach this address before the nfsserver next to \
             it has started",
        );
    }

    #[test]
    fn an_oracle_listener_without_a_database_is_reported() {
        let service = |content: &str| {
            format!(
                "<rm><resources><oralistener name=\"L\" home=\"/o\" user=\"u\"/></resources>\
                 <service name=\"s\">{content}</service></rm>"
            )
        };
        let warning = "cluster.rm.service.oralistener: without sid, the listener only starts if L \
                       is also a database";
        let own = |sid: &str| format!("<oralistener name=\"L\" home=\"/o\" user=\"u\"{sid}/>");
        for alone in [&*own(""), "<oralistener ref=\"L\"/>"] {
            assert_warned(&service(alone), warning);
        }
        let database = |kind: &str| {
            format!("<{kind} name=\"DB\" home=\"/o\" user=\"u\"><oralistener ref=\"L\"/></{kind}>")
        };
        for good in [own(" sid=\"DB\""), database("orainstance"), database("oracledb")] {
            assert_eq!(problems(&service(&good)), (true, vec![]), "{good}");
        }
    }
}
