//! Decodes files to text that is valid in XML, and converts byte offsets to lines and columns.

use std::borrow::Cow;

use super::encoding::{self, Decoded};
use crate::error::Fault;
use crate::markup::is_xml_character;
use crate::tree::Position;

/// Maximum length of a configuration in bytes. A cluster of 128 nodes with fencing and services
/// needs a tenth of it.
pub const MAX_TEXT_LEN: usize = 1 << 20;

/// Decodes a file to UTF-8 without byte order mark. Line numbers are unchanged. The error contains
/// the position of the first invalid character.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, (Position, Fault)> {
    let start = Position { line: 1, column: 1 };
    let too_many = |size: usize, what: &str| {
        let what = format!("the file has {size} bytes{what}, at most {MAX_TEXT_LEN} are allowed");
        (start, Fault::new(what))
    };
    if bytes.len() > MAX_TEXT_LEN {
        return Err(too_many(bytes.len(), ""));
    }
    let Decoded { text, invalid } = encoding::decode(bytes).map_err(|fault| (start, fault))?;
    if let Some((offset, fault)) = invalid {
        return Err((Cursor::default().advance(&text, offset), fault));
    }
    if text.len() > MAX_TEXT_LEN {
        return Err(too_many(text.len(), " in UTF-8"));
    }
    if let Some((offset, c)) = text.char_indices().find(|(_, c)| !is_xml_character(*c)) {
        let mut what = format!("character {} is not allowed in XML", c.escape_unicode());
        if c == '\0' {
            // UTF-32 has this character everywhere, and so has UTF-16 without a byte order mark.
            what = format!("{what}: remove it, or {}", encoding::REMEDY);
        }
        return Err((Cursor::default().advance(&text, offset), Fault::new(what)));
    }
    Ok(text)
}

/// Converts byte offsets to lines and columns. With ascending offsets, the text is scanned only
/// once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor {
    offset: usize,
    position: Position,
}

impl Default for Cursor {
    fn default() -> Self {
        Self { offset: 0, position: Position { line: 1, column: 1 } }
    }
}

impl Cursor {
    pub(crate) fn advance(&mut self, text: &str, offset: usize) -> Position {
        if offset < self.offset {
            *self = Self::default();
        }
        for c in text.get(self.offset..offset).unwrap_or_default().chars() {
            if c == '\n' {
                self.position.line = self.position.line.saturating_add(1);
                self.position.column = 1;
            } else {
                self.position.column = self.position.column.saturating_add(1);
            }
        }
        self.offset = offset.min(text.len());
        self.position
    }
}
