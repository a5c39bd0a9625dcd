//! LDIF (RFC 2849): LDAP entries as text, for `ldapadd` and `slapadd`.
//!
//! Values that are not plain ASCII are encoded in base64.

mod read;

use core::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

pub use self::read::Reader;
use crate::directory::{Attribute, Entry};
use crate::error::Problem;

/// Maximum line width in folded output.
const COLUMNS: usize = 76;

/// Writes entries, each after an empty line. With `fold`, long lines are wrapped after 76 columns.
#[must_use]
pub fn write(entries: &[Entry], fold: bool) -> String {
    let mut text = String::new();
    for Entry { dn, attributes, .. } in entries {
        text.push('\n');
        line(&mut text, "dn", dn.to_string().as_bytes(), fold);
        for Attribute { name, value } in attributes {
            line(&mut text, name, value, fold);
        }
    }
    text
}

fn line(text: &mut String, name: &str, value: &[u8], fold: bool) {
    let whole = match core::str::from_utf8(value) {
        Ok(plain) if is_plain(plain) => format!("{name}: {plain}"),
        _ => format!("{name}:: {}", STANDARD.encode(value)),
    };
    // A name has no encoding, and its control characters could end a folded line or a record.
    if !fold || name.contains(char::is_control) {
        let _ = writeln!(text, "{whole}");
        return;
    }
    let mut column = 0;
    for c in whole.chars() {
        if column == COLUMNS {
            text.push_str("\n ");
            column = 1;
        }
        text.push(c);
        column += 1;
    }
    text.push('\n');
}

/// Whether a value needs no base64: SAFE-STRING of RFC 2849 without trailing blanks, which editors
/// often remove or add.
fn is_plain(value: &str) -> bool {
    let safe = |c: char| c.is_ascii() && !matches!(c, '\0' | '\n' | '\r');
    value.chars().all(safe) && !value.starts_with([' ', ':', '<']) && !value.ends_with([' ', '\t'])
}

/// Parses an LDIF text. `source` is the file name for error messages.
///
/// # Errors
/// All errors in the text, with line numbers.
pub fn read(source: &str, text: &[u8]) -> Result<Vec<Entry>, Vec<Problem>> {
    let mut reader = Reader::new(source, None);
    reader.push(text);
    reader.finish()
}

#[cfg(test)]
mod tests;
