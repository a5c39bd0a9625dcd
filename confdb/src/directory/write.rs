//! Converts a configuration to LDAP entries.
//!
//! A configuration that LDAP cannot represent exactly is refused, with all errors and their line
//! numbers. Parents precede their children and no entry is repeated, so that the entries can be
//! added in this order.

use std::collections::BTreeSet;

use super::dn::{Dn, Rdn};
use super::{Attribute, CONTAINER, Entry, ORDER, ROOT_NAME, is_unordered, names, schema};
use crate::error::{Fault, Location, Problem, Problems, Severity, quoted};
use crate::tree::{Handle, Key, Tree};

/// Auxiliary object class that allows the attribute [`ORDER`].
pub const ORDERED: &str = "rhcsPlaced";

/// The entries of a configuration, with warnings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    /// The entries, parents before their children.
    pub entries: Vec<Entry>,
    /// Elements and attributes that are missing in our schema. The server needs an additional one.
    pub warnings: Vec<Problem>,
}

/// Converts the object `cluster` and its descendants to entries below `base`.
///
/// # Errors
/// All errors and warnings, if LDAP cannot represent the configuration.
pub fn entries(tree: &Tree, cluster: Handle, base: &Dn) -> Result<Written, Vec<Problem>> {
    let problems = Problems::new(tree.source());
    let mut writer = Writer { tree, entries: Vec::new(), problems };
    let top = base.child(Rdn::new("name", ROOT_NAME));
    writer.object(cluster, &top, Naming { order: None, is_named: true });
    let Writer { entries, problems, .. } = writer;
    let failed = problems.has_errors();
    let problems = problems.finish();
    if failed { Err(problems) } else { Ok(Written { entries, warnings: problems }) }
}

struct Writer<'t> {
    tree: &'t Tree,
    entries: Vec<Entry>,
    problems: Problems,
}

/// How the entry of an object is named and ordered.
#[derive(Clone, Copy)]
struct Naming {
    /// Number among its siblings, if the order matters.
    order: Option<usize>,
    /// The RDN contains the key `name` instead of the element.
    is_named: bool,
}

impl Writer<'_> {
    /// Recursive, at most [`crate::tree::MAX_DEPTH`] levels.
    fn object(&mut self, object: Handle, dn: &Dn, naming: Naming) {
        let element = self.tree.name(object).to_owned();
        let mut attributes = Vec::new();
        for key in self.tree.keys(object) {
            attributes.extend(self.attribute(object, key));
        }
        let has_keys = !attributes.is_empty();
        if let Some(order) = naming.order {
            attributes.push(Attribute::new(ORDER, order.to_string()));
        }
        if !naming.is_named {
            attributes.push(Attribute::new("cn", element.clone()));
        }
        let class = if has_keys { self.class(object, &element) } else { CONTAINER.to_owned() };
        attributes.push(Attribute::new("objectclass", class));
        if naming.order.is_some() {
            attributes.push(Attribute::new("objectclass", ORDERED));
        }
        self.entries.push(Entry { dn: dn.clone(), attributes, line: None });
        self.children(object, &element, dn);
    }

    fn children(&mut self, parent: Handle, element: &str, dn: &Dn) {
        let children = self.tree.children(parent).to_vec();
        let ordered = children.len() > 1 && !is_unordered(element);
        let named: BTreeSet<String> = children
            .iter()
            .filter(|child| self.name(**child).is_some())
            .map(|child| self.tree.name(*child).to_lowercase())
            .collect();
        let mut containers = BTreeSet::new();
        let mut taken = BTreeSet::new();
        for (index, &child) in children.iter().enumerate() {
            let kind = self.tree.name(child).to_owned();
            let name = self.name(child);
            let (rdn, above) = match &name {
                Some(name) => {
                    let above = dn.child(Rdn::new("cn", &kind));
                    if containers.insert(kind.to_lowercase()) {
                        self.container(&kind, above.clone());
                    }
                    (Rdn::new("name", name), above)
                }
                None => (Rdn::new("cn", &kind), dn.clone()),
            };
            // An object without a name could be confused with the container of the named ones.
            let mistakable = name.is_none() && named.contains(&kind.to_lowercase());
            let clash = !taken.insert((kind.to_lowercase(), rdn.folded()));
            let ordinal = index + 1;
            let in_rdn = clash || mistakable;
            let own = above.child(if in_rdn { numbered(rdn, ordinal) } else { rdn });
            let order = (ordered || in_rdn).then_some(ordinal);
            self.object(child, &own, Naming { order, is_named: name.is_some() });
        }
    }

    fn name(&self, object: Handle) -> Option<String> {
        self.tree.key(object, "name").map(|key| key.value.to_string())
    }

    /// Adds the container for all named objects of an element.
    fn container(&mut self, element: &str, dn: Dn) {
        let attributes =
            vec![Attribute::new("cn", element), Attribute::new("objectclass", CONTAINER)];
        self.entries.push(Entry { dn, attributes, line: None });
    }

    fn attribute(&mut self, object: Handle, key: &Key) -> Option<Attribute> {
        let value = key.value.to_string();
        let Some(name) = names::attribute(&key.name) else {
            let what = format!("LDAP cannot represent the name {}", key.name);
            self.note(Severity::Error, object, Some(key), Fault::new(what));
            return None;
        };
        if key.name == "name" && value.trim().is_empty() {
            let fault = Fault::value(&value, "a valid name of an LDAP entry");
            self.note(Severity::Error, object, Some(key), fault);
        } else if key.name != "name" && !value.is_ascii() {
            let what = format!("{} is not ASCII, as the LDAP schema requires", quoted(&value));
            self.note(Severity::Error, object, Some(key), Fault::new(what));
        }
        let element = self.tree.name(object);
        if schema::contains(element, None) && !schema::contains(element, Some(&key.name)) {
            let what = format!(
                "the LDAP schema has no attribute {name} for this element: add it to the server"
            );
            self.note(Severity::Warning, object, Some(key), Fault::new(what));
        }
        Some(Attribute::new(name, value))
    }

    fn class(&mut self, object: Handle, element: &str) -> String {
        let (class, known) = names::class(element);
        if !known {
            let what = format!("the LDAP schema has no class {class}: add it to the server");
            self.note(Severity::Warning, object, None, Fault::new(what));
        }
        class
    }

    fn note(&mut self, severity: Severity, object: Handle, key: Option<&Key>, fault: Fault) {
        // A path needs a search among the siblings, so it is computed only if it will be shown.
        if !self.problems.has_room(severity) {
            return self.problems.add(severity, Location::default(), fault);
        }
        let path = self.tree.path(object);
        let (position, path) = match key {
            Some(key) => (key.position, path.join(&key.name, None)),
            None => (self.tree.position(object), path),
        };
        self.problems.add(severity, Location { position, path: path.to_string() }, fault);
    }
}

fn numbered(mut rdn: Rdn, ordinal: usize) -> Rdn {
    rdn.pairs.push((ORDER.to_owned(), ordinal.to_string()));
    rdn
}

#[cfg(test)]
mod tests;
