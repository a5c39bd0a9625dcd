//! Decodes an XML file to UTF-8, by its byte order mark or else by its declaration.
//!
//! The declaration in the decoded text is changed to UTF-8, so that the text can be written to a
//! file. `quick_xml::encoding::DecodingReader` does not fit: it reads the first 64 bytes as UTF-8
//! whatever is declared, and panics if the declaration is longer.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};
use quick_xml::events::Event;
use quick_xml::reader::Reader;

use crate::error::{Fault, quoted};

/// Declared names that mean UTF-8. An edit adds UTF-8 to a file that declares ASCII, and keeps the
/// declaration. `encoding_rs` would read that as Windows-1252.
const UTF8_NAMES: [&str; 4] = ["utf-8", "utf8", "us-ascii", "ascii"];

/// Advice for a file that cannot be decoded.
pub(crate) const REMEDY: &str = "save the file in UTF-8";

/// A decoded text, possibly incomplete.
pub(crate) struct Decoded<'b> {
    /// The text without byte order mark.
    pub(crate) text: Cow<'b, str>,
    /// Byte offset and description of the first invalid character.
    pub(crate) invalid: Option<(usize, Fault)>,
}

/// Decodes a file.
///
/// # Errors
/// The declared encoding is not supported.
pub(crate) fn decode(bytes: &[u8]) -> Result<Decoded<'_>, Fault> {
    let declared = match other_encoding(bytes).filter(|_| Encoding::for_bom(bytes).is_none()) {
        None => UTF_8,
        Some(name) => Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
            let what = format!("encoding {} is not supported: {REMEDY}", quoted(&name));
            Fault::new(what).expected("UTF-8")
        })?,
    };
    // A declaration that was readable in single bytes is not in UTF-16, whatever it names.
    let (mut text, encoding, has_errors) = declared.output_encoding().decode(bytes);
    if has_errors {
        let at = text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
        let what = format!(
            "these bytes are not {}: {REMEDY}, or name its encoding in the first line, such as \
             <?xml version=\"1.0\" encoding=\"ISO-8859-1\"?>",
            encoding.name()
        );
        return Ok(Decoded { text, invalid: Some((at, Fault::new(what))) });
    }
    if let Some(name) = other_encoding(text.as_bytes())
        && let Some((before, after)) = text.split_once("encoding")
    {
        text = format!("{before}encoding{}", after.replacen(&name, "UTF-8", 1)).into();
    }
    Ok(Decoded { text, invalid: None })
}

/// The name of the encoding in the XML declaration, unless it means UTF-8.
fn other_encoding(bytes: &[u8]) -> Option<String> {
    let mut buffer = Vec::new();
    let Ok(Event::Decl(declaration)) = Reader::from_reader(bytes).read_event_into(&mut buffer)
    else {
        return None;
    };
    let name = declaration.encoding()?.ok()?.into_owned();
    (!UTF8_NAMES.iter().any(|known| name.eq_ignore_ascii_case(known))).then_some(name)
}

#[cfg(test)]
mod tests;
