//! Output identical to that of CMAN's `confdb2ldif`, for scripts that compare it.
//!
//! An LDAP server does not accept all of it: containers are repeated, nothing is escaped, and keys
//! that start with an underscore get a name that is missing in CMAN's own schema.

use core::fmt::Write;

use crate::tree::{Handle, Tree};

/// Writes an object and its descendants as LDIF, with CMAN's formatting.
#[must_use]
pub fn confdb2ldif(tree: &Tree, object: Handle, base: &str) -> String {
    let mut text = String::new();
    entry(tree, object, &format!("name={},{base}", tree.name(object)), &mut text);
    text
}

/// Recursive, at most [`crate::tree::MAX_DEPTH`] levels.
fn entry(tree: &Tree, object: Handle, dn: &str, text: &mut String) {
    let element = tree.name(object);
    let _ = writeln!(text, "\ndn: {dn}");
    for key in tree.keys(object) {
        let name = if key.name == "name" { key.name.clone() } else { mangled(&key.name) };
        let _ = writeln!(text, "{name}: {}", key.value);
    }
    if dn.starts_with("cn=") {
        let _ = writeln!(text, "cn: {element}");
    }
    let class = if tree.keys(object).is_empty() { "nsContainer" } else { &mangled(element) };
    let _ = writeln!(text, "objectclass: {class}");
    for child in tree.children(object) {
        let kind = tree.name(*child);
        let container = format!("cn={kind},{dn}");
        match tree.key(*child, "name") {
            None => entry(tree, *child, &container, text),
            Some(name) => {
                let _ = write!(text, "\ndn: {container}\ncn: {kind}\nobjectclass: nsContainer\n");
                entry(tree, *child, &format!("name={},{container}", name.value), text);
            }
        }
    }
}

/// Clears bit 5 of the first character, as CMAN does: letters become upper case, and an underscore
/// is unchanged.
fn mangled(name: &str) -> String {
    let mut characters = name.chars();
    let first = characters.next().and_then(|c| u8::try_from(c).ok());
    let first = first.map(|byte| char::from(byte & 0x5f));
    let rest = characters.as_str().replace('_', "-");
    first.into_iter().fold(String::from("rhcs"), |text, c| text + c.encode_utf8(&mut [0; 4]))
        + &rest
}

#[cfg(test)]
mod tests;
