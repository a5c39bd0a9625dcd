//! The names and characters that XML allows, and the escaping of values.

use core::fmt::Write;

use crate::error::TreeError;
use crate::path::{Path, is_name};

/// Whether XML allows the character (XML 1.0 §2.2).
#[must_use]
pub(crate) const fn is_xml_character(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Whether the name is valid both in XML and in a tree.
#[must_use]
pub(crate) fn is_xml_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_') && is_name(name)
}

/// Escapes a value for use in double quotes.
///
/// # Errors
/// The value contains characters that XML does not allow.
pub fn escaped(value: &str) -> Result<String, TreeError> {
    if !value.chars().all(is_xml_character) {
        // The rest of the value may be a password.
        let text = value.chars().filter(|it| !is_xml_character(*it)).collect();
        return Err(TreeError::NotXml { path: Path::root(), text });
    }
    let mut text = String::new();
    value.chars().for_each(|c| escape(c, &mut text));
    Ok(text)
}

pub(crate) fn escape(c: char, out: &mut String) {
    match c {
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        '&' => out.push_str("&amp;"),
        '"' => out.push_str("&quot;"),
        // XML parsers replace these characters with blanks, unless they are escaped (XML 1.0
        // §3.3.3).
        '\t' | '\n' | '\r' => {
            let _ = write!(out, "&#{};", u32::from(c));
        }
        c => out.push(c),
    }
}
