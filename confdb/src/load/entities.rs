//! XML entities that a document type declares: `<!DOCTYPE cluster [ <!ENTITY a "b"> ]>`.
//!
//! External entities are never read, and the total size of all replacements is limited, which
//! prevents entity expansion attacks ("billion laughs"). The rest of a document type is ignored.

use std::collections::BTreeMap;

use quick_xml::XmlVersion;
use quick_xml::errors::Error;
use quick_xml::escape::{EscapeError, resolve_predefined_entity};
use quick_xml::events::attributes::Attribute;
use text::secrets::redact_attribute;

use crate::error::{Fault, quoted};
use crate::markup::is_xml_name;

/// A name for an error message, quoted if it is invalid.
pub(super) fn display_name(name: &str) -> String {
    if is_xml_name(name) { name.to_owned() } else { quoted(name) }
}

/// A value for an error message, without its secrets. The element is unknown here, so each address
/// counts as that of an alert.
pub(super) fn display_value(attribute: &Attribute<'_>) -> String {
    quoted(&redact_attribute("alert", attribute.key.into_inner(), &attribute.value))
}

/// Maximum total size of all replacements in bytes.
const MAX_EXPANSION: usize = super::text::MAX_TEXT_LEN;

/// Maximum nesting of entities.
const MAX_NESTING: usize = 16;

/// Replacement texts by name; `None` for an external entity.
type Known = BTreeMap<String, Option<String>>;

/// The declared entities.
#[derive(Clone, Debug, Default)]
pub(super) struct Entities {
    known: Known,
    /// Total size of all replacements so far.
    used: usize,
}

/// Why an entity reference cannot be resolved.
#[derive(Clone, Copy)]
enum Unresolved {
    /// The entity is not declared.
    Unknown,
    /// The entity is in another file.
    External,
    /// The replacements exceed [`MAX_EXPANSION`].
    TooLong,
}

impl Entities {
    /// Parses a document type, from after `<!DOCTYPE` to before `>`. If an entity is declared
    /// twice, the first declaration counts, as in the XML specification.
    pub(super) fn read(&mut self, document_type: &str) {
        let Some((_, mut rest)) = document_type.split_once('[') else { return };
        while let Some(start) = rest.find('<') {
            rest = &rest[start..];
            let comment = rest.starts_with("<!--");
            let end = if comment { rest.find("-->") } else { end_of_tag(rest) };
            let Some(end) = end else { return };
            if let Some(entity) = rest[..end].strip_prefix("<!ENTITY").filter(|_| !comment) {
                self.declare(entity.trim());
            }
            rest = &rest[end..];
        }
    }

    fn declare(&mut self, entity: &str) {
        let Some((name, value)) = entity.split_once(char::is_whitespace) else { return };
        // A parameter entity, which can only be used in document types.
        if name == "%" {
            return;
        }
        let value = value.trim();
        let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''));
        let text = quote.and_then(|quote| value[1..].split(quote).next());
        // An escaped '&' starts a reference that is resolved later.
        let text = text.map(|text| text.replace("&#38;#", "&#").replace("&#x26;#", "&#"));
        self.known.entry(name.to_owned()).or_insert(text);
    }

    /// The replacement text of an entity. It counts towards the limit.
    pub(super) fn resolve(&mut self, name: &str) -> Result<&str, Fault> {
        resolve(&self.known, &mut self.used, name).map_err(|why| fault(name, why))
    }

    /// The value of an attribute with all references replaced.
    pub(super) fn value(&mut self, attribute: &Attribute<'_>) -> Result<String, Fault> {
        let mut unresolved = None;
        // Borrow the fields separately: the replacement texts must outlive the closure, which
        // changes the counter.
        let (known, used) = (&self.known, &mut self.used);
        let resolve = |name: &str| {
            let found =
                resolve_predefined_entity(name).map_or_else(|| resolve(known, used, name), Ok);
            found.map_err(|why| unresolved = Some(fault(name, why))).ok()
        };
        let value = attribute.normalized_value_with(XmlVersion::Explicit1_0, MAX_NESTING, resolve);
        value.map(String::from).map_err(|error| {
            let (name, raw) = (display_name(attribute.key.into_inner()), display_value(attribute));
            unresolved.unwrap_or_else(|| {
                if let Error::Escape(EscapeError::UnterminatedEntity(_)) = error {
                    let what = format!("value {raw} of {name} has an '&' without ';'");
                    Fault::new(what).expected("&amp;")
                } else if let Error::Escape(EscapeError::TooManyNestedEntities) = error {
                    Fault::new(format!(
                        "value {raw} of {name} nests more than {MAX_NESTING} entities"
                    ))
                } else {
                    Fault::new(format!("value {raw} of {name}: {error}"))
                }
            })
        })
    }
}

fn resolve<'e>(known: &'e Known, used: &mut usize, name: &str) -> Result<&'e str, Unresolved> {
    let text = match known.get(name) {
        None => return Err(Unresolved::Unknown),
        Some(None) => return Err(Unresolved::External),
        Some(Some(text)) => text,
    };
    // Empty replacements need time too, so each reference counts as one more byte.
    *used = used.saturating_add(text.len() + 1);
    if *used > MAX_EXPANSION { Err(Unresolved::TooLong) } else { Ok(text) }
}

fn fault(name: &str, why: Unresolved) -> Fault {
    let name = display_name(name);
    match why {
        Unresolved::Unknown => Fault::new(format!("Entity '{name}' not defined"))
            .expected("&lt; &gt; &amp; &apos; &quot; or a character reference"),
        Unresolved::External => {
            let what = format!("Entity '{name}' is in another file, which is not supported");
            Fault::new(what).expected("its text")
        }
        Unresolved::TooLong => {
            let what = format!(
                "Entity '{name}': all entities together expand to more than {MAX_EXPANSION} bytes"
            );
            Fault::new(what)
        }
    }
}

/// The end of the markup at the start of a text. A `>` in quotes is ignored.
fn end_of_tag(text: &str) -> Option<usize> {
    let mut quote = None;
    text.find(|c: char| match quote {
        Some(open) => {
            quote = (c != open).then_some(open);
            false
        }
        None => {
            quote = Some(c).filter(|c| matches!(c, '"' | '\''));
            c == '>'
        }
    })
}

#[cfg(test)]
mod tests;
