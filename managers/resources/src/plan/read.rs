//! Builds the resource tree of a service: resolves references (`ref`), inherited attributes and
//! `<action>` overrides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agents::metadata::span;
use confdb::boolean::parse_bool;
use confdb::resources;
use confdb::spelling::nearest;
use confdb::tree::{Handle, Tree};

use super::{FailureScope, Policy, RateLimit, Resource, Role, Service, Warning, clones, warnings};
use crate::backend::{self, Attributes, ResourceBackend, ocf};
use crate::types::{Action, Type, Types, actions};

/// Default check interval for agents that recommend none.
const OFTEN: Duration = Duration::from_secs(10);

/// Maximum number of warnings.
const MAX_WARNINGS: usize = 256;

/// Parser for the services of one configuration.
pub(super) struct Builder<'t> {
    tree: &'t Tree,
    types: &'t Types,
    /// Elements in `<resources>`, by type and name.
    shelf: BTreeMap<(String, String), Handle>,
    /// Number of references to each resource, and the first service that uses it.
    uses: BTreeMap<(String, String), (u32, String)>,
    pub(super) warnings: Vec<Warning>,
}

/// Ancestor of the current resource, for inherited attributes.
struct Ancestor {
    kind: String,
    attributes: Attributes,
}

/// Properties of an element, independent of its position in the tree.
struct ParsedElement {
    name: String,
    attributes: Attributes,
    reconfigurable: Vec<String>,
    means: ResourceBackend,
    actions: Vec<Action>,
    max_uses: Option<u32>,
}

impl<'t> Builder<'t> {
    pub(super) fn new(tree: &'t Tree, types: &'t Types, rm: Handle) -> Self {
        let mut builder = Self {
            tree,
            types,
            shelf: BTreeMap::new(),
            uses: BTreeMap::new(),
            warnings: Vec::new(),
        };
        for list in tree.children_named(rm, "resources") {
            for element in tree.children(list) {
                let kind = tree.name(*element);
                let name = builder.name(*element, kind);
                builder.shelf.entry((kind.to_owned(), name)).or_insert(*element);
            }
        }
        builder
    }

    pub(super) fn services(&mut self, rm: Handle) -> Vec<Service> {
        let mut services: Vec<Service> = Vec::new();
        let mut known = BTreeSet::new();
        for element in self.tree.children(rm) {
            if !resources::TOP_LEVEL.contains(&self.tree.name(*element)) {
                continue;
            }
            let mut root = self.resource(*element, &mut Vec::new());
            root.refuse_further_databases(&mut false);
            if confdb::cluster::lease::is_leased(self.tree, *element) {
                root.add_leases();
            }
            // If two services have the same name, the first one counts. `confdb` reports the
            // duplicate.
            if root.name.is_empty() || !known.insert(root.id()) {
                continue;
            }
            if root.kind == "clone" {
                // Releases without clones run the service of that name.
                let mut others = self.tree.children_named(rm, "service");
                if !others.any(|it| self.name(it, "service") == root.name) {
                    services.extend(clones::services(root));
                }
            } else {
                services.push(Service { name: root.id(), policy: Policy::of(&root), root });
            }
        }
        services
    }

    /// The recursion depth is limited by the parser of the configuration.
    fn resource(&mut self, element: Handle, above: &mut Vec<Ancestor>) -> Resource {
        let tree = self.tree;
        let kind = tree.name(element);
        let reference = self.text(element, "ref");
        let definition = reference.as_ref().map(|name| self.find(kind, name));
        let from = definition.flatten().unwrap_or(element);
        let mut made = self.made(from, kind, above);
        if let (Some(name), Some(None)) = (&reference, definition) {
            made.name.clone_from(name);
            let what = format!("there is no {kind} of this name in <resources>");
            made.means = ResourceBackend::Missing(what);
        }
        self.count(&mut made, element, from, above);
        let place = above.last().and_then(|parent| self.types.get(&parent.kind));
        let place = place.and_then(|parent| parent.child(kind));
        if place.is_some_and(|place| place.forbidden) {
            let parent = above.last().map(|parent| parent.kind.as_str()).unwrap_or_default();
            let what = format!("{kind} cannot be inside {parent}");
            self.warn(element, None, &what, "");
            made.means = ResourceBackend::Missing(what);
        }
        for element in BTreeSet::from([from, element]) {
            self.overrides(element, &mut made.actions);
        }
        // The resources of a clone inherit and start like those of a service.
        let as_parent = if kind == "clone" { "service" } else { kind };
        above.push(Ancestor { kind: as_parent.to_owned(), attributes: made.attributes.clone() });
        let children = tree.children(element).iter().filter(|it| tree.name(**it) != "action");
        let children = children.map(|child| self.resource(*child, above)).collect();
        above.pop();
        let attribute = |key| self.text(element, key).or_else(|| self.text(from, key));
        Resource {
            kind: kind.to_owned(),
            name: made.name,
            attributes: made.attributes,
            reconfigurable: made.reconfigurable,
            means: made.means,
            role: Role::Plain,
            actions: made.actions,
            stake: stake(&attribute),
            patience: bound(&attribute, "__max_failures", "__failure_expire_time"),
            strict: attribute("__enforce_timeouts").as_deref().and_then(parse_bool) == Some(true),
            levels: place.map_or((None, None), |place| (place.start, place.stop)),
            children,
        }
    }

    /// Counts the references to a resource. One that exceeds the limit of its type becomes
    /// unusable, so that two services cannot run the same resource.
    fn count(
        &mut self,
        made: &mut ParsedElement,
        element: Handle,
        from: Handle,
        above: &[Ancestor],
    ) {
        let kind = self.tree.name(element);
        let root = above.first().map(|root| &root.attributes);
        let service = root.and_then(|root| root.get("name")).unwrap_or_default().to_owned();
        // Two `<ocf>` elements with the same agent need different names.
        let max_uses = if kind == "ocf" && element == from { Some(1) } else { made.max_uses };
        let key = (kind.to_owned(), made.name.clone());
        let (uses, first) = self.uses.entry(key).or_insert((0, service));
        *uses += 1;
        if max_uses.is_none_or(|max_uses| *uses <= max_uses) || made.name.is_empty() {
            return;
        }
        let what = format!("{kind} {} is part of {first} already", made.name);
        let remedy = if kind == "ocf" { "a name of its own" } else { "" };
        let value = |name: &str| made.attributes.get(name).map(str::to_owned);
        // `confdb` reports an address or disk that is part of two services.
        let is_same = element != from || kind == "ip";
        if !is_same || resources::exclusive(kind, value).is_none() {
            self.warn(element, None, &what, remedy);
        }
        made.means = ResourceBackend::Missing(what);
    }

    fn made(&mut self, element: Handle, kind: &str, above: &[Ancestor]) -> ParsedElement {
        if kind == "ocf" {
            let mut made = self.agent(element);
            let value = |name: &str| made.attributes.get(name).map(str::to_owned);
            if resources::server(kind, value).is_some() {
                // Only one service at a time may run this server on a node.
                let service = inherited("service%name", above).unwrap_or_default();
                made.attributes.0.push(("service_name".to_owned(), service));
            }
            return made;
        }
        let types = self.types;
        let Some(found) = types.get(kind) else { return self.unknown(element, kind) };
        let attributes = self.resolve(element, found, above);
        let name = attributes.get(found.primary()).unwrap_or_default().to_owned();
        let lacks = |it: &&crate::types::Attribute| {
            (it.required || it.primary) && attributes.get(&it.name).is_none()
        };
        // An invalid check has no result, and does not keep its service from starting.
        let is_check = found.program.is_none() && resources::checks::is_check(kind);
        let means = match found.attributes.iter().find(lacks).filter(|_| !is_check) {
            Some(lacking) => {
                if found.program.is_some() {
                    self.warn(element, None, &format!("there is no {}", lacking.name), "");
                }
                ResourceBackend::Missing(format!(
                    "its {} is not given in cluster.conf",
                    lacking.name
                ))
            }
            None => backend::find(found, &name, &attributes),
        };
        let reconfigurable = found.attributes.iter().filter(|it| it.reconfig);
        let mut actions = found.actions.clone();
        actions.retain(|action| action.name != "status" || checks(kind, &attributes, action.depth));
        backend::raise_timeouts(kind, &attributes, &mut actions);
        ParsedElement {
            name,
            reconfigurable: reconfigurable.map(|it| it.name.clone()).collect(),
            attributes,
            means,
            actions,
            max_uses: found.most,
        }
    }

    fn unknown(&mut self, element: Handle, kind: &str) -> ParsedElement {
        let known = self.types.all().map(|known| known.name.as_str()).chain(["ocf", "action"]);
        let meant = nearest(kind, known).map(str::to_owned);
        let what = format!("there is no type {kind}, nor an agent of that name");
        // `confdb` has already reported misspelled types, from the text alone.
        let is_reported = meant.is_some();
        let remedy = meant.unwrap_or_else(|| "an agent in /usr/share/cluster".to_owned());
        if !is_reported {
            self.warn(element, None, &what, &remedy);
        }
        ParsedElement {
            name: self.name(element, kind),
            attributes: Attributes(self.given(element)),
            reconfigurable: Vec::new(),
            means: ResourceBackend::Missing(format!("{what}: write {remedy}")),
            actions: Vec::new(),
            max_uses: None,
        }
    }

    /// Builds a resource from an `<ocf>` element, and checks its attributes against the agent's
    /// metadata.
    fn agent(&mut self, element: Handle) -> ParsedElement {
        let types = self.types;
        let attributes = Attributes(self.given(element));
        let agent = attributes.get("type").and_then(ocf::name);
        let metadata = agent.as_ref().and_then(|agent| types.agent(agent).ok());
        if let Some(metadata) = metadata {
            let known = || metadata.parameters().iter().map(|it| it.name.as_str());
            for (name, _) in &attributes.0 {
                if !metadata.takes(name) && !["type", "name"].contains(&name.as_str()) {
                    let meant = nearest(name, known()).unwrap_or_default().to_owned();
                    let what = format!("{} takes no {name}", metadata.name);
                    self.warn(element, Some(name), &what, &meant);
                }
            }
            for it in metadata.parameters().iter().filter(|it| it.is_required()) {
                let old = it.obsoletes.as_deref().and_then(|old| attributes.get(old));
                if attributes.get(&it.name).or(old).or(it.default()).is_none_or(str::is_empty) {
                    let what = format!("{} needs {}", metadata.name, it.name);
                    self.warn(element, None, &what, "");
                }
            }
        }
        let means = match &agent {
            Some(agent) => backend::agent(types, agent, &attributes),
            None => {
                ResourceBackend::Missing("type names no agent, such as heartbeat:nginx".to_owned())
            }
        };
        if let ResourceBackend::Missing(why) = &means {
            self.warn(element, Some("type"), why, "");
        }
        let mut actions = metadata.map(actions).unwrap_or_default();
        // Deeper checks need parameters of their own, and only run if an `<action>` element enables
        // them.
        actions.retain(|action| action.name != "status" || action.depth == 0);
        let unset =
            |it: &&mut Action| it.name == "status" && it.depth == 0 && it.interval.is_zero();
        actions.iter_mut().filter(unset).for_each(|status| status.interval = OFTEN);
        let name = self.name(element, "ocf");
        ParsedElement {
            name,
            attributes,
            reconfigurable: Vec::new(),
            means,
            actions,
            max_uses: None,
        }
    }

    /// Returns the attributes of a resource that have a value: configured, inherited from an
    /// ancestor, or the default of the type.
    fn resolve(&self, element: Handle, kind: &Type, above: &[Ancestor]) -> Attributes {
        let value = |it: &crate::types::Attribute| {
            let inherited = || inherited(it.inherit.as_deref()?, above);
            let value = self.text(element, &it.name).or_else(inherited);
            Some((it.name.clone(), value.or_else(|| it.preset.clone())?))
        };
        Attributes(kind.attributes.iter().filter_map(value).collect())
    }

    /// Applies `<action>` elements, which override timeouts and intervals.
    fn overrides(&self, element: Handle, actions: &mut Vec<Action>) {
        for element in self.tree.children_named(element, "action") {
            let Some(name) = self.text(element, "name") else { continue };
            let name = if name == "monitor" { "status".to_owned() } else { name };
            let depth = self.text(element, "depth").unwrap_or_else(|| "0".to_owned());
            let interval = self.text(element, "interval").as_deref().and_then(span);
            let limit = self.text(element, "timeout").as_deref().and_then(span);
            let limit = limit.filter(|limit| !limit.is_zero());
            let mut found = false;
            for action in actions.iter_mut() {
                if action.name == name && (depth == "*" || depth.parse() == Ok(action.depth)) {
                    action.interval = interval.unwrap_or(action.interval);
                    action.limit = limit.unwrap_or(action.limit);
                    found = true;
                }
            }
            if let (false, Ok(depth)) = (found, depth.parse()) {
                let limit = limit.unwrap_or_else(|| crate::types::usual(&name));
                let interval = interval.unwrap_or(Duration::ZERO);
                actions.push(Action { name, depth, interval, limit });
            }
        }
    }

    /// Name of an element in `ref` attributes.
    fn name(&self, element: Handle, kind: &str) -> String {
        let primary = self.types.get(kind).map_or("name", Type::primary);
        let named = self.text(element, primary);
        // An agent that is used only once needs no name.
        let kind = || Some(ocf::name(&self.text(element, "type")?)?.split_once(':')?.1.to_owned());
        named.or_else(|| if is_ocf(self.tree, element) { kind() } else { None }).unwrap_or_default()
    }

    /// Resolves a reference. Addresses match with or without their prefix length.
    fn find(&self, kind: &str, name: &str) -> Option<Handle> {
        let exact = self.shelf.get(&(kind.to_owned(), name.to_owned()));
        let bare = |name: &str| name.split('/').next().unwrap_or(name).to_ascii_lowercase();
        let same = |known: &str| {
            if kind == "ip" { bare(known) == bare(name) } else { known.eq_ignore_ascii_case(name) }
        };
        let like = || {
            let mut named = self.shelf.iter().filter(|((of, known), _)| of == kind && same(known));
            named.next().map(|(_, element)| element)
        };
        exact.or_else(like).copied()
    }

    /// Trimmed value of an attribute. `None` if it is empty.
    fn text(&self, element: Handle, key: &str) -> Option<String> {
        let value = self.tree.key(element, key)?.value.to_string();
        Some(value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    fn given(&self, element: Handle) -> Vec<(String, String)> {
        let keys = self.tree.keys(element).iter().map(|key| key.name.as_str());
        let own = keys.filter(|name| *name != "ref" && !name.starts_with("__"));
        own.filter_map(|name| Some((name.to_owned(), self.text(element, name)?))).collect()
    }

    fn warn(&mut self, element: Handle, key: Option<&str>, what: &str, remedy: &str) {
        if self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(warnings::of(self.tree, element, key, what, remedy));
        }
    }
}

fn is_ocf(tree: &Tree, element: Handle) -> bool {
    tree.name(element) == "ocf"
}

/// Resolves an inherited attribute: `type%attribute` of the nearest ancestor with that type, or
/// `attribute` of the nearest ancestor that has it. Of several alternatives, separated by `|`, the
/// first one that exists counts.
fn inherited(from: &str, above: &[Ancestor]) -> Option<String> {
    from.split('|').find_map(|from| inherited_as(from, above))
}

fn inherited_as(from: &str, above: &[Ancestor]) -> Option<String> {
    let (kind, name) = match from.split_once('%') {
        Some((kind, name)) => (Some(kind), name),
        None => (None, from),
    };
    let mut of = above.iter().rev().filter(|it| kind.is_none_or(|kind| it.kind == kind));
    of.find_map(|it| it.attributes.get(name)).map(str::to_owned)
}

/// Whether a check of this depth is useful. For example, no write test runs on a read-only mount.
fn checks(kind: &str, given: &Attributes, depth: u32) -> bool {
    let disk = ["fs", "clusterfs"].contains(&kind);
    let options = given.get("options").unwrap_or_default();
    let reads = options.split(',').any(|option| option.trim() == "ro");
    !disk || depth == 0 || !given.is_yes("quick_status") && (depth < 20 || !reads)
}

fn stake(attribute: &impl Fn(&'static str) -> Option<String>) -> FailureScope {
    let text = attribute("__independent_subtree").unwrap_or_default();
    match parse_bool(&text) {
        Some(true) => {
            FailureScope::Subtree(bound(attribute, "__max_restarts", "__restart_expire_time"))
        }
        None if text == "2" => FailureScope::Spare,
        Some(false) | None => FailureScope::Service,
    }
}

fn bound(
    attribute: &impl Fn(&'static str) -> Option<String>,
    count: &'static str,
    within: &'static str,
) -> RateLimit {
    let max = attribute(count).and_then(|text| text.parse().ok()).unwrap_or(0);
    let within = attribute(within).as_deref().and_then(span).unwrap_or_default();
    RateLimit { most: max, within }
}
