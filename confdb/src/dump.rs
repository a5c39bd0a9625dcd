//! Writes a tree as XML.
//!
//! The output is lossless: [`crate::load::xml`] reads back identical objects and keys. Values that
//! XML cannot represent are an error. Each level is indented with a tab, and attributes keep the
//! order of the keys.

use core::fmt::Write;

use text::secrets::redact_attribute;

use crate::error::TreeError;
use crate::markup::{escape, is_xml_character, is_xml_name};
use crate::tree::{Handle, Tree};

/// Writes an object and its descendants as an XML document. Values of other types are written as
/// text.
///
/// # Errors
/// The object does not exist or is the root, or a name or value contains characters that XML does
/// not allow.
pub fn to_xml(tree: &Tree, object: Handle) -> Result<String, TreeError> {
    if object == Handle::ROOT {
        return Err(TreeError::Root);
    }
    if !tree.contains(object) {
        return Err(TreeError::NoSuchObject(object.get()));
    }
    let mut text = String::from("<?xml version=\"1.0\"?>\n");
    element(tree, object, 0, &mut text)?;
    Ok(text)
}

/// Recursive, at most [`crate::tree::MAX_DEPTH`] levels.
fn element(tree: &Tree, object: Handle, depth: usize, out: &mut String) -> Result<(), TreeError> {
    let not_xml = |path, text: &str| Err(TreeError::NotXml { path, text: text.to_owned() });
    let name = tree.name(object);
    if !is_xml_name(name) {
        return not_xml(tree.path(object), name);
    }
    let indent = "\t".repeat(depth);
    out.push_str(&indent);
    out.push('<');
    out.push_str(name);
    for key in tree.keys(object) {
        let value = key.value.to_string();
        if !is_xml_name(&key.name) || !value.chars().all(is_xml_character) {
            let shown = redact_attribute(name, &key.name, &value);
            return not_xml(tree.path(object).join(&key.name, None), &shown);
        }
        let _ = write!(out, " {}=\"", key.name);
        value.chars().for_each(|c| escape(c, out));
        out.push('"');
    }
    if tree.children(object).is_empty() {
        out.push_str("/>\n");
        return Ok(());
    }
    out.push_str(">\n");
    for child in tree.children(object) {
        element(tree, *child, depth + 1, out)?;
    }
    let _ = writeln!(out, "{indent}</{name}>");
    Ok(())
}

#[cfg(test)]
mod tests;
