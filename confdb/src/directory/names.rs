//! Maps the names of keys and elements to LDAP attributes and object classes.
//!
//! LDAP names are case-insensitive and have no underscores, so `foo_bar` becomes `rhcsFoo-bar`. The
//! few keys with capital letters are restored with the help of the schema. A key that would change
//! its name in a round trip has no attribute of its own.

use super::{ORDER, OTHER_KEY, schema};

/// The LDAP attribute for a key; `None` if a round trip would change the name of the key.
#[must_use]
pub fn attribute(key: &str) -> Option<String> {
    let name = if key == "name" { key.to_owned() } else { prefixed(key)? };
    (self::key(&name).as_deref() == Some(key)).then_some(name)
}

/// The key for an LDAP attribute; `None` for other attributes, such as `cn`, `objectClass`, the
/// order, and operational attributes.
#[must_use]
pub fn key(attribute: &str) -> Option<String> {
    if attribute.eq_ignore_ascii_case("name") {
        return Some("name".to_owned());
    }
    let (prefix, rest) = attribute.split_at_checked(4)?;
    let is_reserved = [ORDER, OTHER_KEY].iter().any(|it| attribute.eq_ignore_ascii_case(it));
    if !prefix.eq_ignore_ascii_case("rhcs") || is_reserved {
        return None;
    }
    let rest = rest.replace('-', "_");
    if let Some(known) = schema::keys().find(|known| known.eq_ignore_ascii_case(&rest)) {
        return Some(known.to_owned());
    }
    let mut characters = rest.chars();
    let first = characters.next()?.to_ascii_lowercase();
    Some(core::iter::once(first).chain(characters).collect())
}

/// The object class for an element, and whether our schema contains it. A dot is replaced, since
/// the element is never derived from the class.
#[must_use]
pub fn class(element: &str) -> (String, bool) {
    let name = prefixed(&element.replace('.', "-")).unwrap_or_else(|| format!("rhcs{element}"));
    (name, schema::contains(element, None))
}

fn prefixed(name: &str) -> Option<String> {
    let mut characters = name.chars();
    let first = characters.next()?.to_ascii_uppercase();
    let name: String = core::iter::once(first).chain(characters).collect();
    let name = name.replace('_', "-");
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-';
    name.chars().all(fits).then(|| format!("rhcs{name}"))
}

#[cfg(test)]
mod tests;
