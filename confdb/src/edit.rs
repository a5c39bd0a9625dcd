//! Edits the text of a `cluster.conf` in place: comments, whitespace and the order of attributes
//! are preserved.
//!
//! Each edit replaces one range of bytes. The result is parsed again, and an edit that would make
//! the file unreadable is refused without any change.
//!
//! A new element is added after its last sibling: on a separate line if the sibling has one, or
//! else directly before the end tag of the parent, like `ccs_tool`. A removed element takes its
//! line with it if the line contains nothing else.

pub mod batch;
pub mod own_file;
mod spans;

use core::fmt::Write;
use core::ops::Range;

use thiserror::Error;

use self::spans::Span;
use crate::error::{Problem, Severity, TreeError};
use crate::load::text::decode;
use crate::load::xml;
pub use crate::markup::escaped;
use crate::markup::is_xml_name;
use crate::tree::{Handle, Tree};

/// Optional byte order mark (BOM) at the start of a file.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A `cluster.conf` as text and as tree.
#[derive(Clone, Debug)]
pub struct Document {
    source: String,
    /// Whether the file starts with a byte order mark.
    marked: bool,
    text: String,
    tree: Tree,
    /// Byte ranges of each object, indexed by handle minus one.
    spans: Vec<Span>,
}

/// Why an edit was refused.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum EditError {
    /// The tree does not allow the edit.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// The text would no longer be valid XML.
    #[error("{0}")]
    Unreadable(Box<Problem>),
}

/// A new element, with attributes and children.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Element {
    name: String,
    keys: Vec<(String, String)>,
    children: Vec<Self>,
}

impl Element {
    /// An element without attributes.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), keys: Vec::new(), children: Vec::new() }
    }

    /// Adds an attribute.
    #[must_use]
    pub fn key(mut self, name: &str, value: &str) -> Self {
        self.keys.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a child.
    #[must_use]
    pub fn child(mut self, child: Self) -> Self {
        self.children.push(child);
        self
    }

    /// The element as XML on a single line.
    fn markup(&self) -> Result<String, TreeError> {
        if !is_xml_name(&self.name) {
            return Err(TreeError::BadName(self.name.clone()));
        }
        let mut markup = format!("<{}", self.name);
        for (name, value) in &self.keys {
            write_key(name, value, &mut markup)?;
        }
        if self.children.is_empty() {
            markup.push_str("/>");
            return Ok(markup);
        }
        markup.push('>');
        for child in &self.children {
            markup.push_str(&child.markup()?);
        }
        // Writing to a string cannot fail.
        let _ = write!(markup, "</{}>", self.name);
        Ok(markup)
    }
}

fn write_key(name: &str, value: &str, out: &mut String) -> Result<(), TreeError> {
    if !is_xml_name(name) {
        return Err(TreeError::BadName(name.to_owned()));
    }
    let _ = write!(out, " {name}=\"{}\"", escaped(value)?);
    Ok(())
}

impl Document {
    /// Parses a text. `source` is the file name for error messages.
    ///
    /// # Errors
    /// All XML errors, without warnings.
    pub fn parse(source: &str, bytes: &[u8]) -> Result<Self, Vec<Problem>> {
        let loaded = xml::load(source, bytes);
        let mut errors = loaded.problems;
        errors.retain(|problem| problem.severity == Severity::Error);
        if !errors.is_empty() {
            return Err(errors);
        }
        // Parsing has succeeded, so the text can be decoded.
        let text = decode(bytes).unwrap_or_default().into_owned();
        let marked = bytes.starts_with(BYTE_ORDER_MARK.as_bytes());
        let (spans, source) = (spans::find(&text), source.to_owned());
        Ok(Self { source, marked, text, tree: loaded.tree, spans })
    }

    /// The current text in UTF-8, whatever the original encoding was.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{}{}", if self.marked { BYTE_ORDER_MARK } else { "" }, self.text)
    }

    /// The current tree. An edit invalidates its handles.
    #[must_use]
    pub const fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Sets an attribute. A new one is added at the end of the start tag.
    ///
    /// # Errors
    /// The object does not exist, or XML does not allow the name or value.
    pub fn set(&mut self, object: Handle, key: &str, value: &str) -> Result<(), EditError> {
        let span = self.span(object)?;
        let index = self.tree.keys(object).iter().position(|found| found.name == key);
        if let Some(value_span) = index.and_then(|index| span.values.get(index)) {
            let mut escaped = escaped(value)?;
            if self.text[..value_span.start].ends_with('\'') {
                escaped = escaped.replace('\'', "&apos;");
            }
            return self.replace(value_span.clone(), &escaped);
        }
        let end = span.values.last().map_or(span.name_end, |last| last.end + 1);
        let mut markup = String::new();
        write_key(key, value, &mut markup)?;
        self.replace(end..end, &markup)
    }

    /// Removes an attribute and the whitespace before it.
    ///
    /// # Errors
    /// The object or attribute does not exist.
    pub fn unset(&mut self, object: Handle, key: &str) -> Result<(), EditError> {
        let span = self.span(object)?;
        let index = self.tree.keys(object).iter().position(|found| found.name == key);
        let Some((index, value)) = index.and_then(|at| Some((at, span.values.get(at)?))) else {
            let object = self.tree.path(object);
            return Err(TreeError::NoSuchKey { object, key: key.to_owned() }.into());
        };
        let before = index.checked_sub(1).and_then(|before| span.values.get(before));
        let start = before.map_or(span.name_end, |before| before.end + 1);
        self.replace(start..value.end + 1, "")
    }

    /// Adds an element after the last child of `parent`.
    ///
    /// # Errors
    /// The object does not exist, or XML or the tree does not allow the element.
    pub fn append(&mut self, parent: Handle, element: &Element) -> Result<(), EditError> {
        let span = self.span(parent)?;
        let markup = element.markup()?;
        let Some(close) = &span.close else {
            let name = self.tree.name(parent);
            let tag = span.open.end - "/>".len();
            return self.replace(tag..span.open.end, &format!(">{markup}</{name}>"));
        };
        let last = self.tree.children(parent).last();
        let last = last.and_then(|last| self.span(*last).ok()).map(Span::whole);
        let Some((lines, last)) = last.and_then(|last| Some((self.own_lines(&last)?, last))) else {
            return self.replace(close.start..close.start, &markup);
        };
        let indent = &self.text[lines.start..last.start];
        let end = if self.text[..lines.end].ends_with("\r\n") { "\r\n" } else { "\n" };
        self.replace(lines.end..lines.end, &format!("{indent}{markup}{end}"))
    }

    /// Like [`Document::append`], but an element whose siblings have no lines of their own gets one
    /// too, indented below its parent. If the parent shares its line with other elements, the
    /// element is added inside that line.
    ///
    /// # Errors
    /// As [`Document::append`].
    pub fn append_line(&mut self, parent: Handle, element: &Element) -> Result<(), EditError> {
        let span = self.span(parent)?;
        let last = self.tree.children(parent).last().and_then(|last| self.span(*last).ok());
        let follows_line = last.is_some_and(|last| self.own_lines(&last.whole()).is_some());
        let Some(outer) = self.indent(span.open.start).filter(|_| !follows_line) else {
            return self.append(parent, element);
        };
        let end = if self.text.contains("\r\n") { "\r\n" } else { "\n" };
        let inner = format!("{outer}{}", self.indent_unit(parent));
        let line = format!("{inner}{}{end}", element.markup()?);
        let Some(close) = &span.close else {
            let name = self.tree.name(parent);
            let tag = span.open.end - "/>".len();
            let markup = format!(">{end}{line}{outer}</{name}>");
            return self.replace(tag..span.open.end, &markup);
        };
        let Some(before) = self.indent(close.start) else {
            return self.append(parent, element);
        };
        let start = close.start - before.len();
        self.replace(start..start, &line)
    }

    /// The blanks before a position, if its line starts with them.
    fn indent(&self, position: usize) -> Option<&str> {
        let before = &self.text[..position];
        let blanks = &before[before.rfind('\n').map_or(0, |end| end + 1)..];
        blanks.chars().all(|c| c == ' ' || c == '\t').then_some(blanks)
    }

    /// Additional indentation of an element compared with its parent; two blanks for the root
    /// element.
    fn indent_unit(&self, object: Handle) -> &str {
        let indent = |object: Handle| self.indent(self.span(object).ok()?.open.start);
        let outer = self.tree.parent(object).and_then(indent);
        let unit = indent(object).zip(outer).and_then(|(own, outer)| own.strip_prefix(outer));
        unit.filter(|unit| !unit.is_empty()).unwrap_or("  ")
    }

    /// Removes an element and its descendants.
    ///
    /// # Errors
    /// The object does not exist or is the root element.
    pub fn remove(&mut self, object: Handle) -> Result<(), EditError> {
        let whole = self.span(object)?.whole();
        if self.tree.parent(object) == Some(Handle::ROOT) {
            return Err(TreeError::Root.into());
        }
        let lines = self.own_lines(&whole).unwrap_or(whole);
        self.replace(lines, "")
    }

    fn span(&self, object: Handle) -> Result<&Span, TreeError> {
        let number = usize::try_from(object.get()).ok().and_then(|number| number.checked_sub(1));
        let span = number.and_then(|number| self.spans.get(number));
        span.ok_or(TreeError::NoSuchObject(object.get()))
    }

    /// The complete lines of a range, including the line end, if they contain nothing else.
    fn own_lines(&self, span: &Range<usize>) -> Option<Range<usize>> {
        let is_blank = |c: char| c == ' ' || c == '\t';
        let before = self.text[..span.start].trim_end_matches(is_blank);
        let after = self.text[span.end..].trim_start_matches(is_blank);
        let rest = after.strip_prefix("\r\n").or_else(|| after.strip_prefix('\n'))?;
        before.ends_with('\n').then(|| before.len()..self.text.len() - rest.len())
    }

    /// Replaces a range of the text if the result is valid.
    fn replace(&mut self, span: Range<usize>, with: &str) -> Result<(), EditError> {
        let mut text = self.text();
        let shift = text.len() - self.text.len();
        text.replace_range(span.start + shift..span.end + shift, with);
        match Self::parse(&self.source, text.as_bytes()) {
            Ok(edited) => *self = edited,
            Err(problems) => {
                let problem = problems.into_iter().next().expect("there is at least one error");
                return Err(EditError::Unreadable(Box::new(problem)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
