//! Edits of `cluster.conf` that add, change and remove services.
//!
//! Nothing here connects to a host. An error names the cause and the remedy.

use confdb::boolean::parse_bool;
use confdb::cluster::service_names;
use confdb::{Handle, Tree};
use text::quote;

use super::options::Parts;
use super::resource::{self, Resource, assignment};
use crate::cluster::edit::{Editor, NODES};
use crate::cluster::elements::{descendants, find, find_named, names, value};
use crate::cluster::finding::{Finding, list};

const RM: &str = "cluster.rm";
const DOMAINS: &str = "cluster.rm.failoverdomains";
const DOMAIN: &str = "cluster.rm.failoverdomains.failoverdomain";
const KINDS: [&str; 3] = confdb::resources::TOP_LEVEL;

/// A service in the configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::cluster) struct Service {
    /// `service`, `clone`, or `vm` for a virtual machine.
    pub(super) kind: &'static str,
    pub(super) name: String,
}

impl Service {
    /// Parses `www` or `service:www`.
    pub(super) fn parse(text: &str) -> Self {
        let typed = text.split_once(':');
        let typed = typed.and_then(|(kind, name)| Some((known_kind(kind)?, name)));
        let (kind, name) = typed.unwrap_or((KINDS[0], text));
        Self { kind, name: name.to_owned() }
    }

    /// Like [`Service::parse`], but a name also stands for the clone with that name.
    pub(super) fn resolve(tree: &Tree, text: &str) -> Self {
        let service = Self::parse(text);
        let clone = Self { kind: "clone", name: service.name.clone() };
        let is_clone = service.kind == "service" && service.find(tree).is_none();
        if is_clone && clone.find(tree).is_some() { clone } else { service }
    }

    pub(super) fn is_clone(&self) -> bool {
        self.kind == "clone"
    }

    /// The primary of a promotable clone.
    pub(super) fn primary(&self, tree: &Tree) -> Option<Self> {
        let promotable = value(tree, self.is_clone().then(|| self.find(tree))??, "promotable");
        let primary = Self { kind: "service", name: self.name.clone() };
        (parse_bool(&promotable) == Some(true)).then_some(primary)
    }

    /// The name that `clustat` and `clusvcadm` use.
    pub(in crate::cluster) fn id(&self) -> String {
        format!("{}:{}", self.kind, self.name)
    }

    fn find(&self, tree: &Tree) -> Option<Handle> {
        all(tree).into_iter().find(|it| tree.name(*it) == self.kind && self.is_named(tree, *it))
    }

    fn is_named(&self, tree: &Tree, object: Handle) -> bool {
        value(tree, object, "name") == self.name
    }

    /// The element, or the reason why there is none.
    pub(super) fn require(&self, tree: &Tree) -> Result<Handle, Finding> {
        self.find(tree).ok_or_else(|| {
            let names: Vec<String> =
                all(tree).into_iter().map(|it| value(tree, it, "name")).collect();
            Finding::no_such("service", &self.name, &names, "cluster service add adds one")
        })
    }
}

fn known_kind(text: &str) -> Option<&'static str> {
    KINDS.into_iter().find(|kind| *kind == text)
}

/// All services, clones and virtual machines, in the order of the configuration.
pub(in crate::cluster) fn all(tree: &Tree) -> Vec<Handle> {
    let children = find(tree, RM).into_iter().flat_map(|rm| tree.children(rm));
    children.copied().filter(|it| known_kind(tree.name(*it)).is_some()).collect()
}

/// The name of a resource: the one that it refers to, or its own.
pub(super) fn identity(tree: &Tree, object: Handle) -> String {
    let reference = value(tree, object, "ref");
    let primary = confdb::resources::primary(tree.name(object));
    let name = if reference.is_empty() { value(tree, object, primary) } else { reference };
    // An agent without a name, such as heartbeat:Dummy.
    if name.is_empty() { value(tree, object, "type") } else { name }
}

/// A service or a resource as `type:name`.
pub(super) fn resource_id(tree: &Tree, object: Handle) -> String {
    format!("{}:{}", tree.name(object), identity(tree, object))
}

/// Adds a service.
pub(super) fn add(editor: &mut Editor, name: &str, parts: &Parts) -> Result<Service, Finding> {
    let mut service = Service::parse(name);
    let mut resources = resource::read(parts)?;
    let mut attributes = vec![("name".to_owned(), service.name.clone())];
    if let Some(machine) = resources.iter().position(|it| it.kind == "vm") {
        if service.is_clone() {
            let remedy = "add it without --clone and --promotable";
            return Err(Finding::new("a vm runs on one node", remedy));
        }
        service.kind = "vm";
        attributes.extend(resources.remove(machine).attributes);
        if !resources.is_empty() {
            let remedy = "add them to a service of their own";
            return Err(Finding::new("a vm has no other resources", remedy));
        }
    } else if resources.iter().all(|it| confdb::resources::checks::is_check(&it.kind)) {
        let remedy = "name at least one: --ip, --fs, --systemd, --script or --resource";
        return Err(Finding::new(format!("{name} has no resources"), remedy));
    }
    if service.name.trim().is_empty() {
        return Err(Finding::new("the name is empty", "choose another name"));
    }
    if service.name.trim() != service.name {
        let what = format!("the name {} begins or ends with a blank", quote(&service.name));
        return Err(Finding::new(what, "choose another name"));
    }
    // A clone and a service cannot have the same name.
    let named = if service.is_clone() { format!("service:{}", service.name) } else { service.id() };
    if Service::resolve(editor.tree(), &named).find(editor.tree()).is_some() {
        let remedy = format!(
            "choose another name, or change it: cluster service change {}",
            quote(&service.name)
        );
        return Err(Finding::new(format!("there is already a service {}", service.name), remedy));
    }
    attributes.extend(policies(parts)?);
    let colocation = colocation(editor.tree(), parts)?;
    attributes.extend(colocation.into_iter().filter(|(_, value)| !value.is_empty()));
    if let Some(domain) = domain(editor, &service, parts)?.filter(|name| !name.is_empty()) {
        attributes.push(("domain".to_owned(), domain));
    }
    let path = editor.add(RM, service.kind, &attributes)?;
    resources.sort_by_key(|it| it.kind != "drbd");
    resources.iter().try_for_each(|it| add_resource(editor, &path, &service, it))?;
    set_status_interval(editor, &service, parts)?;
    check_ready(editor.tree(), &service, parts)?;
    Ok(service)
}

/// Adds a clone.
pub(super) fn add_clone(
    editor: &mut Editor,
    name: &str,
    parts: &Parts,
    promotable: bool,
) -> Result<Service, Finding> {
    let mut parts = parts.clone();
    parts.attributes.extend(promotable.then(|| "promotable=1".to_owned()));
    add(editor, &Service { kind: "clone", ..Service::parse(name) }.id(), &parts)
}

/// Changes a service. `without` are the resources to remove.
pub(super) fn change(
    editor: &mut Editor,
    name: &str,
    parts: &Parts,
    also: bool,
    without: &[String],
) -> Result<Service, Finding> {
    let service = Service::resolve(editor.tree(), name);
    let path = |editor: &Editor| -> Result<String, Finding> {
        let object = service.require(editor.tree())?;
        Ok(editor.tree().path(object).to_string())
    };
    let mut removed = Vec::new();
    for text in without {
        let found = named(editor.tree(), service.require(editor.tree())?, text)?;
        removed.push(editor.tree().name(found).to_owned());
        editor.delete(found)?;
    }
    let own = path(editor)?;
    for it in resource::read(parts)? {
        if it.kind == "vm" {
            it.attributes.iter().try_for_each(|(key, value)| editor.set(&own, key, value))?;
            continue;
        }
        let object = service.require(editor.tree())?;
        let is_new = also || removed.contains(&it.kind);
        match if is_new { None } else { same(editor.tree(), object, &it)? } {
            Some(found) => update(editor, found, &it)?,
            None => add_resource(editor, &own, &service, &it)?,
        }
    }
    let mut attributes = policies(parts)?;
    attributes.extend(colocation(editor.tree(), parts)?);
    if let Some(domain) = domain(editor, &service, parts)? {
        attributes.push(("domain".to_owned(), domain));
    }
    // The domain may have been added before the service.
    let own = path(editor)?;
    attributes.iter().try_for_each(|(key, value)| editor.set(&own, key, value))?;
    set_status_interval(editor, &service, parts)?;
    check_ready(editor.tree(), &service, parts)?;
    Ok(service)
}

/// Refuses a `--ready` command that would never run.
fn check_ready(tree: &Tree, service: &Service, parts: &Parts) -> Result<(), Finding> {
    let has_standby = !service.is_clone() || service.primary(tree).is_some();
    if has_standby || parts.ready.as_ref().is_none_or(String::is_empty) {
        return Ok(());
    }
    Err(Finding::new("a clone runs on all its nodes, so it has no standby", "use a health check"))
}

/// Writes `--status-interval` into an `<action>` of each resource. Health checks have their own.
fn set_status_interval(
    editor: &mut Editor,
    service: &Service,
    parts: &Parts,
) -> Result<(), Finding> {
    let Some(interval) = &parts.status_interval else { return Ok(()) };
    let (tree, element) = (editor.tree(), service.require(editor.tree())?);
    let all =
        (service.kind == "vm").then_some(element).into_iter().chain(descendants(tree, element));
    let has_status = |it: &Handle| {
        tree.name(*it) != "action" && !confdb::resources::checks::is_check(tree.name(*it))
    };
    let paths: Vec<String> = all.filter(has_status).map(|it| tree.path(it).to_string()).collect();
    for path in paths {
        let tree = editor.tree();
        let actions =
            find(tree, &path).into_iter().flat_map(|it| tree.children_named(it, "action"));
        let actions = actions.filter(|it| value(tree, *it, "name") == "status");
        let actions: Vec<String> = actions.map(|it| tree.path(it).to_string()).collect();
        if actions.is_empty() && !interval.is_empty() {
            let attributes = [("name", "status"), ("depth", "*"), ("interval", interval.as_str())];
            editor.add(&path, "action", &attributes)?;
        }
        actions.iter().try_for_each(|it| editor.set(it, "interval", interval))?;
    }
    Ok(())
}

/// Removes a service, and the failover domain that was made for it.
pub(super) fn remove(editor: &mut Editor, service: &Service) -> Result<(), Finding> {
    let tree = editor.tree();
    let object = service.require(tree)?;
    let mut named = service.primary(tree).into_iter().chain([service.clone()]);
    if let Some(problem) = named.find_map(|it| constraint_on(tree, &it)) {
        return Err(problem);
    }
    editor.delete(object)?;
    if let Some(domain) = own_domain(editor.tree(), service) {
        editor.delete(domain)?;
    }
    Ok(())
}

/// The first service with a constraint that names this one, and how to remove the constraint.
fn constraint_on(tree: &Tree, service: &Service) -> Option<Finding> {
    let id = service.id();
    all(tree).into_iter().find_map(|other| {
        let listed = |key| service_names(&value(tree, other, key)).collect::<Vec<String>>();
        let name = value(tree, other, "name");
        let change = format!("remove that first: cluster service change {}", quote(&name));
        if listed("depend").contains(&id) {
            Some(Finding::new(format!("{name} depends on {id}"), format!("{change} depend=")))
        } else if listed("with").contains(&id) {
            Some(Finding::new(format!("{name} runs with {id}"), format!("{change} --with \"\"")))
        } else if listed("apart_from").contains(&id) {
            let mut others = listed("apart_from");
            others.retain(|it| *it != id);
            let others = others.join(",");
            let others = if others.is_empty() { "\"\"".into() } else { quote(&others) };
            let what = format!("{name} runs apart from {id}");
            Some(Finding::new(what, format!("{change} --apart-from {others}")))
        } else {
            None
        }
    })
}

/// The attributes for `--with` and `--apart-from`. An empty value removes one.
fn colocation(tree: &Tree, parts: &Parts) -> Result<Vec<(String, String)>, Finding> {
    let id = |text: &String| {
        let service = Service::resolve(tree, text);
        if let Some(primary) = service.primary(tree).filter(|_| *text != service.id()) {
            return Ok(primary.id());
        }
        let machine = Service { kind: "vm", name: text.clone() };
        if machine.find(tree).is_some() && service.find(tree).is_none() {
            return Ok(machine.id());
        }
        service.require(tree).map(|_| service.id())
    };
    let ids = |names: &[String]| -> Result<String, Finding> {
        let names = names.iter().filter(|name| !name.is_empty());
        Ok(names.map(id).collect::<Result<Vec<_>, Finding>>()?.join(","))
    };
    let mut attributes = Vec::new();
    if let Some(with) = &parts.with {
        attributes.push(("with".to_owned(), ids(std::slice::from_ref(with))?));
    }
    if !parts.apart_from.is_empty() {
        attributes.push(("apart_from".to_owned(), ids(&parts.apart_from)?));
    }
    Ok(attributes)
}

/// The attributes of the service itself.
fn policies(parts: &Parts) -> Result<Vec<(String, String)>, Finding> {
    let option = |name: &str, value: &Option<String>| Some((name.to_owned(), value.clone()?));
    let options = [
        option("domain", &parts.domain),
        option("recovery", &parts.recovery),
        option("takeover", &parts.takeover),
    ];
    let mut all: Vec<(String, String)> = options.into_iter().flatten().collect();
    all.extend(option("ready", &parts.ready));
    all.extend(option("claim", &parts.claim).into_iter().chain(option("claimed", &parts.claimed)));
    for text in &parts.attributes {
        let (name, value) = assignment(text)?;
        if name == "name" {
            let what = "the name of a service cannot change";
            return Err(Finding::new(what, "remove the service, and add it with the other name"));
        }
        all.push((name, value));
    }
    Ok(all)
}

/// Writes the failover domain for `--prefer` and `--only`. Returns its name. An empty list of nodes
/// removes the domain of the service, and returns an empty name.
fn domain(
    editor: &mut Editor,
    service: &Service,
    parts: &Parts,
) -> Result<Option<String>, Finding> {
    let nodes = if parts.only.is_empty() { &parts.prefer } else { &parts.only };
    if parts.failback && nodes.iter().all(String::is_empty) {
        return Err(Finding::new(
            "--failback needs an order of the nodes",
            "add --prefer or --only",
        ));
    }
    if nodes.is_empty() {
        return Ok(None);
    }
    let old = own_domain(editor.tree(), service);
    if nodes.iter().all(String::is_empty) {
        old.map_or(Ok(()), |old| editor.delete(old))?;
        return Ok(Some(String::new()));
    }
    let known = names(editor.tree(), NODES);
    if let Some(unknown) = nodes.iter().find(|node| !known.contains(node)) {
        return Err(Finding::no_such("node", unknown, &known, ""));
    }
    let restricted = if parts.only.is_empty() { "0" } else { "1" };
    let stays = if parts.failback { "0" } else { "1" };
    if old.is_some_and(|old| is_domain_of(editor.tree(), old, [restricted, stays], nodes)) {
        return Ok(Some(service.name.clone()));
    }
    old.map_or(Ok(()), |old| editor.delete(old))?;
    let mut name = service.name.clone();
    while find_named(editor.tree(), DOMAIN, &name).is_some() {
        name.push_str("-nodes");
    }
    let attributes = [
        ("name", name.as_str()),
        ("ordered", "1"),
        ("restricted", restricted),
        ("nofailback", stays),
    ];
    let path = editor.add(DOMAINS, "failoverdomain", &attributes)?;
    for (node, priority) in nodes.iter().zip(1..) {
        let attributes = [("name", node), ("priority", &i32::to_string(&priority))];
        editor.add(&path, "failoverdomainnode", &attributes)?;
    }
    Ok(Some(name))
}

/// Whether a failover domain is the one that [`domain`] writes for these nodes.
fn is_domain_of(
    tree: &Tree,
    domain: Handle,
    [restricted, stays]: [&str; 2],
    nodes: &[String],
) -> bool {
    let flags = ["ordered", "restricted", "nofailback"].map(|key| value(tree, domain, key));
    let entry = |it: &Handle| ["name", "priority"].map(|key| value(tree, *it, key));
    let wanted = nodes.iter().zip(1..).map(|(node, at)| [node.clone(), i32::to_string(&at)]);
    flags == ["1", restricted, stays] && tree.children(domain).iter().map(entry).eq(wanted)
}

/// The only nodes that may run the service; `None` if all nodes may.
pub(super) fn restricted_to(tree: &Tree, service: Handle) -> Option<Vec<String>> {
    let name = value(tree, service, "domain");
    let domain = find_named(tree, DOMAIN, &name)?;
    if parse_bool(&value(tree, domain, "restricted")) != Some(true) {
        return None;
    }
    let nodes = tree.children_named(domain, "failoverdomainnode");
    Some(nodes.map(|node| value(tree, node, "name")).collect())
}

/// The failover domain with the name of the service, unless others use it too.
fn own_domain(tree: &Tree, service: &Service) -> Option<Handle> {
    let is_shared = all(tree).into_iter().any(|it| {
        value(tree, it, "domain") == service.name
            && !(tree.name(it) == service.kind && service.is_named(tree, it))
    });
    find_named(tree, DOMAIN, &service.name).filter(|_| !is_shared)
}

/// Adds a resource to the service with this path. A missing name is made up.
fn add_resource(
    editor: &mut Editor,
    service_path: &str,
    service: &Service,
    resource: &Resource,
) -> Result<(), Finding> {
    let mut attributes = resource.attributes.clone();
    let (primary, tree) = (resource.primary(), editor.tree());
    if resource.get("ref").is_none() {
        unique(tree, resource, None)?;
        if resource.get(primary).is_none() && primary == "name" && resource.kind != "ocf" {
            let name = default_name(tree, service, resource);
            attributes.insert(0, (primary.to_owned(), name));
        }
    }
    // As a sibling, the resource would start before DRBD provides its disk.
    let disk = service.find(tree).and_then(|it| of_kind(tree, it, "drbd").pop());
    let parent = disk.map_or_else(|| service_path.to_owned(), |it| tree.path(it).to_string());
    editor.add(&parent, &resource.kind, &attributes).map(drop)
}

/// Refuses a resource that is already used elsewhere than in `own`, such as an address.
fn unique(tree: &Tree, resource: &Resource, own: Option<Handle>) -> Result<(), Finding> {
    let Some(kind) = confdb::resources::find(&resource.kind) else { return Ok(()) };
    for attribute in kind.attributes.iter().filter(|it| it.is_unique()) {
        let Some(wanted) = resource.get(attribute.name) else { continue };
        let is_same = |object: &Handle| {
            let used = value(tree, *object, attribute.name);
            !used.is_empty()
                && comparable(&resource.kind, &used) == comparable(&resource.kind, wanted)
        };
        let others = descendants(tree, Handle::ROOT).into_iter();
        let others = others.filter(|it| tree.name(*it) == resource.kind && Some(*it) != own);
        let mut others = others.filter(is_same);
        if let Some(other) = others.next() {
            let parent = tree.parent(other).unwrap_or(other);
            let (what, remedy) = if tree.name(parent) == "resources" {
                let name = identity(tree, other);
                let reference = format!("{}:ref={name}", resource.kind);
                let remedy = format!("refer to it: --resource {}", quote(&reference));
                ("is already defined in <resources>".to_owned(), remedy)
            } else {
                let owner = resource_id(tree, parent);
                (format!("is already used by {owner}"), "choose another one".to_owned())
            };
            return Err(Finding::new(format!("{} {wanted} {what}", resource.kind), remedy));
        }
    }
    Ok(())
}

/// Addresses match with and without prefix length, and units with and without suffix.
fn comparable(kind: &str, text: &str) -> String {
    match kind {
        "ip" => text.split('/').next().unwrap_or(text).to_owned(),
        "systemd" => text.strip_suffix(".service").unwrap_or(text).to_owned(),
        _ => text.to_owned(),
    }
}

/// A free name: that of the program or mount point, or else of the service.
fn default_name(tree: &Tree, service: &Service, resource: &Resource) -> String {
    let from = resource.get("file").and_then(|file| file.rsplit('/').next());
    let from = from.or_else(|| resource.get("mountpoint").map(|path| path.trim_matches('/')));
    let from = from.filter(|name| !name.is_empty()).unwrap_or(&service.name).replace('/', "-");
    let used: Vec<String> = descendants(tree, Handle::ROOT)
        .into_iter()
        .filter(|it| tree.name(*it) == resource.kind)
        .map(|it| value(tree, it, "name"))
        .collect();
    let mut name = from.clone();
    let mut number = 1;
    while used.contains(&name) {
        number += 1;
        name = format!("{from}-{number}");
    }
    name
}

/// All resources of a service with this type.
fn of_kind(tree: &Tree, service: Handle, kind: &str) -> Vec<Handle> {
    descendants(tree, service).into_iter().filter(|it| tree.name(*it) == kind).collect()
}

/// Finds the resource that `--without TYPE[:NAME]` selects.
fn named(tree: &Tree, service: Handle, text: &str) -> Result<Handle, Finding> {
    let (kind, name) = text.split_once(':').unwrap_or((text, ""));
    let mut found = of_kind(tree, service, kind);
    let ids: Vec<String> = found.iter().map(|it| resource_id(tree, *it)).collect();
    if !name.is_empty() {
        found.retain(|it| comparable(kind, &identity(tree, *it)) == comparable(kind, name));
    }
    let &[one] = found.as_slice() else {
        if ids.is_empty() {
            let what = format!("the service has no resource of type {kind}");
            return Err(Finding::new(what, "cluster service list shows its resources"));
        }
        let what = format!("the service has {} resources that match {text}", found.len());
        return Err(Finding::new(what, format!("name one of them: {}", list(&ids))));
    };
    if let Some(inner) = tree.children(one).iter().find(|it| tree.name(**it) != "action") {
        let inner = resource_id(tree, *inner);
        let remedy = format!("remove that first: --without {}", quote(&inner));
        return Err(Finding::new(format!("{text} contains {inner}"), remedy));
    }
    Ok(one)
}

/// The resource of a service that an option changes: the one with the same name, or else the only
/// one of that type.
fn same(tree: &Tree, service: Handle, wanted: &Resource) -> Result<Option<Handle>, Finding> {
    let found = of_kind(tree, service, &wanted.kind);
    let name = wanted.get(wanted.primary()).map(|name| comparable(&wanted.kind, name));
    let is_named = |it: &&Handle| name == Some(comparable(&wanted.kind, &identity(tree, **it)));
    if let Some(exact) = found.iter().find(is_named) {
        return Ok(Some(*exact));
    }
    match found.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(*one)),
        several => {
            let ids: Vec<String> = several.iter().map(|it| resource_id(tree, *it)).collect();
            let remedy = "replace one of them with --without, or add another one with --also";
            Err(Finding::new(format!("the service has {}", list(&ids)), remedy))
        }
    }
}

/// Sets the attributes of an existing resource.
fn update(editor: &mut Editor, object: Handle, wanted: &Resource) -> Result<(), Finding> {
    let tree = editor.tree();
    let reference = value(tree, object, "ref");
    if !reference.is_empty() {
        let kind = &wanted.kind;
        let what = format!("{kind}:{reference} is defined in <resources>, for all services");
        let remedy = format!("replace it by a resource of this service: add --without {kind}");
        return Err(Finding::new(what, remedy));
    }
    let primary = wanted.primary();
    let is_other = wanted.get(primary).is_some_and(|name| {
        comparable(&wanted.kind, name) != comparable(&wanted.kind, &value(tree, object, primary))
    });
    if is_other {
        unique(tree, wanted, Some(object))?;
    }
    wanted.attributes.iter().try_for_each(|(key, value)| editor.set_at(object, key, value))
}

#[cfg(test)]
mod tests;
