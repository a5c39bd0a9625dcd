//! The part of `cluster.conf` that concerns one database.

use std::collections::BTreeSet;

use confdb::boolean::parse_bool;
use confdb::cluster::modes::Modes;
use confdb::load::Configuration;
use confdb::{Handle, Tree};
use postgresql::Instance;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Config {
    /// The nodes that may run the service, and so have a copy.
    pub(crate) holders: BTreeSet<u32>,
    /// The nodes in standby mode. They could not take over.
    pub(crate) resting: BTreeSet<u32>,
    pub(crate) is_maintenance: bool,
    /// Whether commits may succeed without a standby: `min_copies="1"`.
    pub(crate) may_go_alone: bool,
}

impl Config {
    /// `None` if no service has the database.
    pub(crate) fn read(conf: &Configuration, instance: &Instance) -> Option<Self> {
        let (tree, name) = (&conf.tree, instance.to_string());
        let cluster = tree.children_named(Handle::ROOT, "cluster").next()?;
        let rm = tree.children_named(cluster, "rm").next()?;
        let find = |parent| {
            let is_named = |it, key| value(tree, it, key).as_ref() == Some(&name);
            let mut all = named_below(tree, parent, "postgresql").into_iter();
            all.find(|it| is_named(*it, "name") || is_named(*it, "ref"))
        };
        let service = tree.children_named(rm, "service").find(|it| find(*it).is_some())?;
        let mut elements = tree.children_named(rm, "resources").chain([service]).filter_map(find);
        let min_copies = elements.find_map(|it| value(tree, it, "min_copies"));
        let ids = |names: &[String]| {
            let is_listed = |name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name));
            conf.cluster
                .nodes
                .iter()
                .filter(|it| is_listed(&it.name))
                .map(|it| it.id.get())
                .collect()
        };
        let (modes, all) = (Modes::read(tree), || conf.cluster.nodes.iter().map(|it| it.id.get()));
        Some(Self {
            holders: only(tree, rm, service).map_or_else(|| all().collect(), |it| ids(&it)),
            resting: ids(&modes.standby),
            is_maintenance: modes.maintenance,
            may_go_alone: min_copies.is_none_or(|it| it == "1"),
        })
    }
}

/// The nodes of the failover domain of a service, if that is restricted.
fn only(tree: &Tree, rm: Handle, service: Handle) -> Option<Vec<String>> {
    let name = value(tree, service, "domain")?;
    let is_it =
        |it: &Handle| value(tree, *it, "name").is_some_and(|it| it.eq_ignore_ascii_case(&name));
    let domain = named_below(tree, rm, "failoverdomain").into_iter().find(is_it)?;
    let nodes = tree.children_named(domain, "failoverdomainnode");
    let is_restricted = parse_bool(&value(tree, domain, "restricted")?)?;
    is_restricted.then(|| nodes.filter_map(|it| value(tree, it, "name")).collect())
}

/// The descendants with this name. The depth of a tree is limited.
fn named_below(tree: &Tree, parent: Handle, name: &str) -> Vec<Handle> {
    let of = |it: &Handle| {
        (tree.name(*it) == name).then_some(*it).into_iter().chain(named_below(tree, *it, name))
    };
    tree.children(parent).iter().flat_map(of).collect()
}

fn value(tree: &Tree, element: Handle, key: &str) -> Option<String> {
    Some(tree.key(element, key)?.value.to_string().trim().to_owned()).filter(|it| !it.is_empty())
}
