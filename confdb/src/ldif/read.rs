//! Incremental LDIF parser, which can extract the configuration from the dump of a large directory.
//!
//! Entries outside the configuration are skipped after their DN, so that memory use does not depend
//! on the size of the directory. All errors are reported with their line number.
//!
//! Accepts the output of `slapcat` and `ldapsearch`, including comments and the search result at
//! the end, in UTF-8 or with a byte order mark, as some Windows shells write it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::{Decoder, UTF_8};

use crate::directory::dn::Dn;
use crate::directory::{Attribute, Entry, is_configuration};
use crate::error::{Fault, Location, Problem, Problems, Severity, quoted};
use crate::load::encoding::REMEDY;
use crate::tree::Position;

/// Maximum total size of the extracted entries in bytes.
const MAX_BYTES: usize = 16 << 20;

/// Type of the current record. Records are separated by empty lines.
#[derive(Debug)]
enum RecordKind {
    /// No line has been read yet.
    None,
    /// An entry of the configuration.
    Entry(Entry),
    /// An entry outside the configuration.
    Other,
    /// The search result at the end of the output of `ldapsearch`.
    Result,
}

/// Incremental parser.
#[derive(Debug)]
pub struct Reader {
    problems: Problems,
    base: Option<Dn>,
    entries: Vec<Entry>,
    record: RecordKind,
    decoder: Decoder,
    /// The incomplete current line, and its number.
    line: Vec<u8>,
    number: u32,
    /// The previous line, which a continuation line may extend, and the number of its first line.
    whole: Option<(u32, Vec<u8>)>,
    /// The previous line had only blanks. It is part of a folded value if another continuation line
    /// follows, and otherwise separates two records.
    follows_blanks: bool,
    kept: usize,
    overflowed: bool,
}

impl Reader {
    /// Creates a parser. `source` is the file name for error messages. With a `base`, only the
    /// configuration below it is extracted.
    #[must_use]
    pub fn new(source: &str, base: Option<&Dn>) -> Self {
        Self {
            problems: Problems::new(source),
            base: base.cloned(),
            entries: Vec::new(),
            record: RecordKind::None,
            decoder: UTF_8.new_decoder(),
            line: Vec::new(),
            number: 1,
            whole: None,
            follows_blanks: false,
            kept: 0,
            overflowed: false,
        }
    }

    /// Parses the next chunk, which can end anywhere.
    pub fn push(&mut self, piece: &[u8]) {
        self.decode(piece, false);
    }

    /// Whether the size limit is exceeded. [`Reader::finish`] then fails, whatever follows.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.overflowed || self.room() <= self.line.len()
    }

    /// Bytes that the current line may have.
    fn room(&self) -> usize {
        let continued = self.whole.as_ref().filter(|(_, whole)| !whole.starts_with(b"#"));
        MAX_BYTES.saturating_sub(self.kept + continued.map_or(0, |(_, whole)| whole.len()))
    }

    /// Returns the extracted entries.
    ///
    /// # Errors
    /// All errors in the text, with line numbers.
    pub fn finish(mut self) -> Result<Vec<Entry>, Vec<Problem>> {
        self.decode(&[], true);
        if !self.overflowed && self.is_too_large() {
            self.overflow(self.number);
        } else {
            self.end_of_line();
            self.end_of_record();
        }
        if self.problems.has_errors() { Err(self.problems.finish()) } else { Ok(self.entries) }
    }

    fn decode(&mut self, piece: &[u8], last: bool) {
        let decoder = &mut self.decoder;
        let capacity = decoder.max_utf8_buffer_length(piece.len()).unwrap_or(piece.len());
        let mut text = String::with_capacity(capacity);
        let _ = decoder.decode_to_string(piece, &mut text, last);
        self.bytes(text.as_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        let mut lines = bytes.split(|byte| *byte == b'\n');
        let last = lines.next_back().unwrap_or_default();
        for line in lines {
            self.part(line);
            self.end_of_line();
            self.number = self.number.saturating_add(1);
        }
        self.part(last);
    }

    /// Appends to the current line. In skipped entries, its first byte and one more tell whether it
    /// is empty, or a continuation.
    fn part(&mut self, mut part: &[u8]) {
        if self.line.is_empty()
            && let Some((&first, rest)) = part.split_first()
        {
            if self.follows_blanks && first != b' ' {
                self.end_of_record();
            }
            self.line.push(first);
            part = rest;
        }
        let other = matches!(self.record, RecordKind::Other);
        let room = if other { 2 } else { MAX_BYTES.saturating_sub(self.kept) };
        let part = if other { part.trim_ascii() } else { part };
        let part = &part[..part.len().min(room.saturating_sub(self.line.len()))];
        self.line.extend_from_slice(part);
    }

    fn end_of_line(&mut self) {
        let other = matches!(self.record, RecordKind::Other);
        let continues = self.line.starts_with(b" ") && (other || self.whole.is_some());
        self.follows_blanks = self.line.trim_ascii().is_empty();
        if self.follows_blanks && !continues {
            self.line.clear();
            return self.end_of_record();
        }
        if other {
            return self.line.clear();
        }
        let line = self.line.strip_suffix(b"\r").unwrap_or(&self.line);
        if let (Some(more), Some((_, whole))) = (line.strip_prefix(b" "), &mut self.whole) {
            whole.extend_from_slice(more);
            return self.line.clear();
        }
        let line = line.to_vec();
        self.line.clear();
        let before = self.whole.replace((self.number, line));
        self.unfolded_line(before);
    }

    fn end_of_record(&mut self) {
        let last = self.whole.take();
        self.unfolded_line(last);
        self.whole = None;
        if let RecordKind::Entry(entry) = core::mem::replace(&mut self.record, RecordKind::None) {
            self.entries.push(entry);
        }
    }

    /// Parses a complete line, including its continuation lines.
    fn unfolded_line(&mut self, line: Option<(u32, Vec<u8>)>) {
        let Some((number, line)) = line.filter(|(_, line)| !line.starts_with(b"#")) else { return };
        self.kept += line.len();
        if self.kept >= MAX_BYTES {
            return self.overflow(number);
        }
        let is_text = |line: &&str| !line.contains([char::REPLACEMENT_CHARACTER, '\0']);
        let Some(line) = core::str::from_utf8(&line).ok().filter(is_text) else {
            let what = format!("not UTF-8: {REMEDY}, and write other bytes in base64");
            return self.error(number, Fault::new(what));
        };
        match parse_line(line) {
            Ok((name, value)) => self.attribute(number, name, value),
            Err(fault) => self.error(number, fault),
        }
    }

    fn overflow(&mut self, number: u32) {
        let what = format!("the configuration has more than {MAX_BYTES} bytes");
        self.error(number, Fault::new(what));
        (self.kept, self.record, self.overflowed) = (0, RecordKind::Other, true);
    }

    fn attribute(&mut self, number: u32, name: &str, value: Vec<u8>) {
        let is = |word: &str| name.eq_ignore_ascii_case(word);
        match &mut self.record {
            RecordKind::Other => {}
            RecordKind::None if is("version") => {}
            RecordKind::None if is("search") || is("ref") => self.record = RecordKind::Result,
            RecordKind::None | RecordKind::Entry(_) if is("dn") => self.open(number, &value),
            RecordKind::Result if is("result") && !value.starts_with(b"0") => {
                let why = quoted(&String::from_utf8_lossy(&value));
                let what = format!("the search result is incomplete: {why}");
                self.error(number, Fault::new(what).expected("the output of a complete search"));
            }
            RecordKind::Result => {}
            RecordKind::Entry(_) if is("changetype") => {
                self.error(number, Fault::new("change records are not supported"));
            }
            RecordKind::Entry(entry) => {
                entry.attributes.push(Attribute { name: name.to_owned(), value });
            }
            RecordKind::None => {
                self.error(number, Fault::new(format!("{name} precedes the first dn")));
            }
        }
    }

    fn open(&mut self, number: u32, value: &[u8]) {
        if let RecordKind::Entry(before) = core::mem::replace(&mut self.record, RecordKind::None) {
            self.error(number, Fault::new("a second dn in one entry: an empty line is missing"));
            self.entries.push(before);
        }
        let name = String::from_utf8_lossy(value);
        let dn = match name.parse::<Dn>() {
            Ok(dn) => dn,
            // Other entries may have name forms that are not supported here.
            Err(_) if self.base.is_some() && !name.to_lowercase().contains("=cluster,") => {
                return self.skip_entry();
            }
            Err(error) => {
                self.error(number, Fault::new(error.to_string()));
                // Continue with an empty name, so that the following lines cause no further errors.
                Dn::default()
            }
        };
        if self.base.as_ref().is_some_and(|base| !is_configuration(&dn, base)) {
            return self.skip_entry();
        }
        self.record = RecordKind::Entry(Entry { dn, attributes: Vec::new(), line: Some(number) });
    }

    /// Skips an entry outside the configuration.
    fn skip_entry(&mut self) {
        self.record = RecordKind::Other;
        // Discard the `dn` line, which has already been stored.
        self.whole = None;
    }

    fn error(&mut self, line: u32, fault: Fault) {
        self.problems.add(Severity::Error, Location::at(Position { line, column: 1 }), fault);
    }
}

fn parse_line(line: &str) -> Result<(&str, Vec<u8>), Fault> {
    let Some((name, value)) = line.split_once(':') else {
        return Err(Fault::value(line, "attribute: value"));
    };
    if let Some(encoded) = value.strip_prefix(':') {
        let bytes = STANDARD.decode(encoded.trim());
        let bytes = bytes.map_err(|_| Fault::new(format!("{} is not base64", quoted(encoded))))?;
        return Ok((name, bytes));
    }
    if value.starts_with('<') {
        return Err(Fault::new(format!("{name} refers to a file or URL, which is not supported")));
    }
    // A value with trailing blanks is encoded in base64.
    let value = value.trim_start_matches(' ').trim_end_matches([' ', '\t']);
    Ok((name, value.as_bytes().to_vec()))
}
