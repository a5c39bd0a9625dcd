//! Normalizes a `cluster.conf` to UTF-8 without a document type.
//!
//! Nodes exchange and compare this text, so all releases must compute the same
//! one. The result is equivalent and has the same line numbers.

use core::ops::Range;
use std::borrow::Cow;

use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::Event;
use quick_xml::reader::Reader;

use super::corosync::is_corosync;
use super::entities::Entities;
use super::text::decode;
use crate::markup::escaped;

/// Converts a text to UTF-8, removes the document type, and expands all entities. Returns the input
/// if that changes nothing, or if the text cannot be decoded.
#[must_use]
pub fn normalize(bytes: &[u8]) -> Cow<'_, [u8]> {
    match decode(bytes) {
        // All nodes read a corosync.conf in the same way, whatever its encoding is.
        _ if is_corosync("", bytes) => Cow::Borrowed(bytes),
        Err(_) => Cow::Borrowed(bytes),
        Ok(text) if text.contains("<!DOCTYPE") => Cow::Owned(expand_entities(&text).into_bytes()),
        // A byte order mark stays.
        Ok(Cow::Borrowed(_)) => Cow::Borrowed(bytes),
        Ok(Cow::Owned(text)) => Cow::Owned(text.into_bytes()),
    }
}

fn expand_entities(text: &str) -> String {
    let mut reader = Reader::from_str(text);
    reader.config_mut().check_end_names = false;
    let mut entities = Entities::default();
    let mut out = String::with_capacity(text.len());
    let mut done = 0;
    let mut replace = |span: Range<usize>, with: &str| {
        out.push_str(text.get(done..span.start).unwrap_or_default());
        out.push_str(with);
        done = span.end;
    };
    loop {
        let start = position(&reader);
        let Ok(event) = reader.read_event() else { break };
        let span = start..position(&reader);
        match event {
            Event::DocType(document_type) => {
                entities.read(&document_type);
                let lines = text.get(span.clone()).unwrap_or_default().matches('\n').count();
                replace(span, &"\n".repeat(lines));
            }
            Event::Start(tag) | Event::Empty(tag) => {
                for attribute in tag.attributes().flatten() {
                    let offset = attribute.value.as_ptr().addr().checked_sub(text.as_ptr().addr());
                    let (Some(offset), true) = (offset, has_entity(&attribute.value)) else {
                        continue;
                    };
                    let value = entities.value(&attribute).unwrap_or_default();
                    let value = escaped(&value).unwrap_or_default().replace('\'', "&apos;");
                    replace(offset..offset + attribute.value.len(), &value);
                }
            }
            // Text between elements is ignored.
            Event::GeneralRef(name) if is_declared(&name) => replace(span, ""),
            Event::Eof => break,
            Event::End(_)
            | Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::GeneralRef(_) => {}
        }
    }
    out.push_str(text.get(done..).unwrap_or_default());
    out
}

fn position(reader: &Reader<&[u8]>) -> usize {
    usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX)
}

/// Whether a value contains a reference to a declared entity.
fn has_entity(value: &str) -> bool {
    let references = value.split('&').skip(1).filter_map(|rest| rest.split(';').next());
    references.into_iter().any(is_declared)
}

fn is_declared(name: &str) -> bool {
    !name.starts_with('#') && resolve_predefined_entity(name).is_none()
}

#[cfg(test)]
mod tests;
