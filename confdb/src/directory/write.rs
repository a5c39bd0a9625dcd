//! Converts a configuration to LDAP entries.
//!
//! A configuration that LDAP cannot represent exactly is refused, with all errors and their line
//! numbers. Parents precede their children and no entry is repeated, so that the entries can be
//! added in this order.

use std::collections::BTreeSet;

use super::dn::{Dn, Rdn};
use super::{
    Attribute, CONTAINER, Entry, ORDER, ORDERED, OTHER_ELEMENT, OTHER_KEY, ROOT_NAME,
    WITH_OTHER_KEYS, is_unordered, names, schema,
};
use crate::error::{Fault, Location, Problem, Problems, Severity};
use crate::tree::{Handle, Key, Tree};

/// The entries of a configuration, with warnings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    /// The entries, parents before their children.
    pub entries: Vec<Entry>,
    /// Keys without an attribute of their own, which nodes before release 0.5 cannot read.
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
        let tree = self.tree;
        let is_set = |name| tree.key(object, name).is_some_and(has_ldap_syntax);
        let has_class = schema::contains(&element, None) && schema::required(&element).all(is_set);
        let keys = tree.keys(object).iter();
        let mut attributes: Vec<Attribute> =
            keys.map(|key| self.attribute(object, key, has_class)).collect();
        let has_other_keys = attributes.iter().any(|it| it.name == OTHER_KEY);
        let class = match (attributes.is_empty(), has_class) {
            (true, _) => CONTAINER.to_owned(),
            (false, true) => names::class(&element).0,
            (false, false) => OTHER_ELEMENT.to_owned(),
        };
        if let Some(order) = naming.order {
            attributes.push(Attribute::new(ORDER, order.to_string()));
        }
        if !naming.is_named {
            attributes.push(Attribute::new("cn", element.clone()));
        }
        attributes.push(Attribute::new("objectclass", class));
        attributes.extend(has_other_keys.then(|| Attribute::new("objectclass", WITH_OTHER_KEYS)));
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

    fn attribute(&mut self, object: Handle, key: &Key, has_class: bool) -> Attribute {
        let value = key.value.to_string();
        if key.name == "name" && value.trim().is_empty() {
            let fault = Fault::value(&value, "a valid name of an LDAP entry");
            self.note(Severity::Error, object, Some(key), fault);
        }
        let is_known = has_class && schema::contains(self.tree.name(object), Some(&key.name));
        let fits = key.name == "name" || is_known && has_ldap_syntax(key);
        if let Some(name) = names::attribute(&key.name).filter(|_| fits) {
            return Attribute::new(name, value);
        }
        let what = format!("it is stored in {OTHER_KEY}: server schema and nodes need release 0.5");
        self.note(Severity::Warning, object, Some(key), Fault::new(what));
        Attribute::new(OTHER_KEY, format!("{}={value}", key.name))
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

/// Whether the value fits the syntax of an attribute of its own: only `name` is not ASCII.
fn has_ldap_syntax(key: &Key) -> bool {
    key.name == "name" || key.value.to_string().is_ascii()
}

fn numbered(mut rdn: Rdn, ordinal: usize) -> Rdn {
    rdn.pairs.push((ORDER.to_owned(), ordinal.to_string()));
    rdn
}

#[cfg(test)]
mod tests;
