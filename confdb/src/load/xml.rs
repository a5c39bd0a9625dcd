//! Parses the XML of a `cluster.conf`: each element becomes an object and each attribute a key, in
//! document order.
//!
//! The parser continues after most errors, to report all of them at once. A wrong end tag closes
//! the innermost element, as in libxml2. After that, the tree is marked as not well-formed, since
//! its structure may differ from the intended one.
//!
//! The size of the tree is limited, and external references are never followed. Unknown elements
//! and attributes are accepted here and checked later.

use quick_xml::errors::Error as XmlError;
use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::attributes::{AttrError, Attribute};
use quick_xml::events::{BytesDecl, BytesStart, Event};
use quick_xml::reader::Reader;

use super::Loaded;
use super::entities::{Entities, display_name, display_value};
use super::text::{Cursor, decode};
use crate::error::{Fault, Location, Problems, Severity, TreeError, quoted};
use crate::markup::{is_xml_character, is_xml_name};
use crate::tree::{Handle, Key, MAX_KEYS, Position, Tree};

/// Parses the text of a `cluster.conf`. `source` is the file name for error messages.
#[must_use]
pub fn load(source: &str, bytes: &[u8]) -> Loaded {
    let mut problems = Problems::new(source);
    let tree = Tree::new(source);
    let text = match decode(bytes) {
        Ok(text) => text,
        Err((position, fault)) => {
            problems.add(Severity::Error, Location::at(position), fault);
            return Loaded { tree, problems: problems.finish(), well_formed: false };
        }
    };
    let mut loader = Loader {
        text: &text,
        cursor: Cursor::default(),
        tree,
        problems,
        entities: Entities::default(),
        open: Vec::new(),
        well_formed: true,
        seen_root: false,
    };
    loader.run();
    Loaded {
        tree: loader.tree,
        problems: loader.problems.finish(),
        well_formed: loader.well_formed,
    }
}

/// An element without its end tag.
#[derive(Debug)]
struct Open {
    name: String,
    line: u32,
    /// Handle of the object; `None` if it was refused, together with its content.
    object: Option<Handle>,
}

#[derive(Debug)]
struct Loader<'t> {
    text: &'t str,
    cursor: Cursor,
    tree: Tree,
    problems: Problems,
    entities: Entities,
    open: Vec<Open>,
    well_formed: bool,
    seen_root: bool,
}

/// The parser cannot continue: the tree is full or the markup is broken.
struct Stop;

impl<'t> Loader<'t> {
    fn run(&mut self) {
        let mut reader = Reader::from_str(self.text);
        // End tags are checked here, to report the line of the start tag.
        reader.config_mut().check_end_names = false;
        reader.config_mut().allow_unmatched_ends = true;
        loop {
            let before = reader.buffer_position();
            let event = reader.read_event();
            let offset = usize::try_from(before).unwrap_or(usize::MAX);
            let outcome = match event {
                Ok(Event::Eof) => {
                    let position = self.position(self.text.len());
                    return self.end_of_text(position);
                }
                Ok(event) => self.event(event, offset),
                Err(error) => {
                    let stuck = reader.buffer_position() == before;
                    self.syntax_error(offset, &error);
                    if stuck || matches!(error, XmlError::Syntax(_)) { Err(Stop) } else { Ok(()) }
                }
            };
            if let Err(Stop) = outcome {
                self.well_formed = false;
                return;
            }
        }
    }

    fn event(&mut self, event: Event<'t>, offset: usize) -> Result<(), Stop> {
        let position = self.position(offset);
        match event {
            Event::Start(tag) => self.start(&tag, position),
            Event::Empty(tag) => {
                self.start(&tag, position)?;
                self.open.pop();
                Ok(())
            }
            Event::End(tag) => {
                self.end(tag.name().into_inner(), position);
                Ok(())
            }
            Event::Text(text) => {
                let blanks = text.len() - text.trim_start().len();
                let position = self.position(offset + blanks);
                self.stray_text(position, &text)
            }
            Event::CData(text) => self.stray_text(position, &text),
            Event::GeneralRef(reference) => self.reference(position, &reference.into_inner()),
            Event::Decl(declaration) => {
                self.declaration(&declaration, offset, position);
                Ok(())
            }
            Event::DocType(document_type) => {
                self.entities.read(&document_type);
                Ok(())
            }
            Event::Comment(_) | Event::PI(_) | Event::Eof => Ok(()),
        }
    }

    /// Handles an entity reference between elements.
    fn reference(&mut self, position: Position, name: &str) -> Result<(), Stop> {
        if name.starts_with('#') || resolve_predefined_entity(name).is_some() {
            return self.stray_text(position, "&");
        }
        match self.entities.resolve(name).map(str::to_owned) {
            Ok(text) if text.contains('<') => {
                let what = format!("Entity '{}' contains elements", display_name(name));
                self.error(position, Fault::new(what).expected("the elements themselves"));
                Ok(())
            }
            Ok(text) => self.stray_text(position, &text),
            Err(fault) => {
                self.error(position, fault);
                self.stray_text(position, "&")
            }
        }
    }

    fn start(&mut self, tag: &BytesStart<'t>, position: Position) -> Result<(), Stop> {
        let name = tag.name().into_inner();
        if self.open.is_empty() && self.seen_root {
            self.well_formed = false;
            self.error(position, extra_content(name));
        }
        self.seen_root = true;
        let parent = self.open.last().map_or(Some(Handle::ROOT), |open| open.object);
        let object = match parent {
            Some(parent) => self.create(parent, name, position)?,
            None => None,
        };
        self.open.push(Open { name: name.to_owned(), line: position.line, object });
        if let Some(object) = object { self.attributes(object, tag, position) } else { Ok(()) }
    }

    fn create(
        &mut self,
        parent: Handle,
        name: &str,
        position: Position,
    ) -> Result<Option<Handle>, Stop> {
        let created = if is_xml_name(name) {
            self.tree.create(parent, name)
        } else {
            Err(TreeError::BadName(name.to_owned()))
        };
        match created {
            Ok(object) => {
                self.tree.set_position(object, position);
                Ok(Some(object))
            }
            Err(refused) => {
                self.error(position, Fault::new(format!("element {refused}")));
                if matches!(refused, TreeError::Full { .. }) { Err(Stop) } else { Ok(None) }
            }
        }
    }

    fn attributes(
        &mut self,
        object: Handle,
        tag: &BytesStart<'t>,
        position: Position,
    ) -> Result<(), Stop> {
        let mut is_broken = false;
        for (count, attribute) in tag.attributes().enumerate() {
            // Invalid attributes count too, because the search for duplicates needs quadratic time.
            if count > MAX_KEYS {
                let name = display_name(tag.name().into_inner());
                let what = format!("{name} has more than {MAX_KEYS} attributes");
                self.error(position, Fault::new(what));
                return Err(Stop);
            }
            match attribute {
                Ok(attribute) => self.attribute(object, &attribute, position)?,
                // After an error, a value may look like a name.
                Err(_) if is_broken => {}
                Err(error) => {
                    is_broken = true;
                    self.error(position, attribute_fault(tag, &error));
                }
            }
        }
        Ok(())
    }

    fn attribute(
        &mut self,
        object: Handle,
        attribute: &Attribute<'_>,
        element: Position,
    ) -> Result<(), Stop> {
        let name = attribute.key.into_inner();
        let position = self.offset_of(name).map_or(element, |offset| self.position(offset));
        if attribute.value.contains('<') {
            let name = display_name(name);
            let what = format!("value {} of {name} contains '<'", display_value(attribute));
            self.error(position, Fault::new(what).expected("&lt;"));
            return Ok(());
        }
        let value = match self.entities.value(attribute) {
            Ok(value) => value,
            Err(fault) => {
                self.error(position, fault);
                return Ok(());
            }
        };
        if let Some(c) = value.chars().find(|c| !is_xml_character(*c)) {
            let what = format!("character {} is not allowed in XML", c.escape_unicode());
            self.error(position, Fault::new(what));
            return Ok(());
        }
        let value = value.into();
        let placed = if is_xml_name(name) {
            self.tree
                .insert_key(object, Key { name: name.to_owned(), value, position: Some(position) })
        } else {
            Err(TreeError::BadName(name.to_owned()))
        };
        let Err(refused) = placed else { return Ok(()) };
        self.error(position, Fault::new(format!("attribute {refused}")));
        if matches!(refused, TreeError::Full { .. }) { Err(Stop) } else { Ok(()) }
    }

    fn end(&mut self, name: &str, position: Position) {
        let Some(open) = self.open.pop() else {
            self.well_formed = false;
            return self.error(position, extra_content(name));
        };
        if open.name != name {
            self.well_formed = false;
            let Open { name: start, line, .. } = open;
            let (start, name) = (display_name(&start), display_name(name));
            let what = format!("Opening and ending tag mismatch: {start} line {line} and {name}");
            self.error(position, Fault::new(what).expected(format!("</{start}>")));
        }
    }

    /// Warns about text between elements, which has no meaning.
    fn stray_text(&mut self, position: Position, text: &str) -> Result<(), Stop> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(());
        }
        let Some(open) = self.open.last() else {
            let fault = if self.seen_root {
                extra_content(text)
            } else {
                Fault::new(format!("Start tag expected, '<' not found: {}", excerpt(text)))
            };
            self.error(position, fault);
            return Err(Stop);
        };
        let what = format!("text {} in {} is ignored", excerpt(text), display_name(&open.name));
        self.problems.add(Severity::Warning, Location::at(position), Fault::new(what));
        Ok(())
    }

    fn declaration(&mut self, declaration: &BytesDecl<'_>, offset: usize, position: Position) {
        if offset > 0 {
            self.error(
                position,
                Fault::new("the XML declaration must be at the start of the file"),
            );
        }
        match declaration.version().as_deref() {
            Ok("1.0") => {}
            Ok(version) => self.error(position, Fault::value(version, "XML version 1.0")),
            Err(error) => self.error(position, Fault::new(error.to_string())),
        }
        // The encoding was already used to decode the text.
        if let Some(Err(error)) = declaration.encoding() {
            self.error(position, Fault::new(error.to_string()));
        }
    }

    fn end_of_text(&mut self, position: Position) {
        if let Some(open) = self.open.last() {
            self.well_formed = false;
            let what = format!(
                "Premature end of data in tag {} line {}",
                display_name(&open.name),
                open.line
            );
            self.error(position, Fault::new(what));
        } else if !self.seen_root {
            self.well_formed = false;
            self.error(position, Fault::new("Document is empty"));
        }
    }

    fn syntax_error(&mut self, offset: usize, error: &XmlError) {
        let position = self.position(offset);
        let rest = self.text.get(offset..).unwrap_or_default();
        // Limit the copied text, since a long line can contain many errors.
        let start: String = rest.chars().take(65).take_while(|c| *c != '\n').collect();
        let what = format!("{error}, at {}", excerpt(&start));
        self.error(position, Fault::new(what));
    }

    fn error(&mut self, position: Position, fault: Fault) {
        self.problems.add(Severity::Error, Location::at(position), fault);
    }

    fn position(&mut self, offset: usize) -> Position {
        self.cursor.advance(self.text, offset)
    }

    /// Byte offset of `part` in the text; `None` if it is a copy.
    fn offset_of(&self, part: &str) -> Option<usize> {
        let offset = part.as_ptr().addr().checked_sub(self.text.as_ptr().addr())?;
        (offset < self.text.len()).then_some(offset)
    }
}

/// Broken markup up to its first value, which may be a password: the log is public.
fn before_value(markup: &str) -> &str {
    markup.split(['=', '"', '\'']).next().unwrap_or_default()
}

fn excerpt(markup: &str) -> String {
    quoted(before_value(markup))
}

fn extra_content(content: &str) -> Fault {
    Fault::new(format!("Extra content at the end of the document: {}", excerpt(content)))
}

fn attribute_fault(tag: &BytesStart<'_>, error: &AttrError) -> Fault {
    let (offset, what) = match error {
        AttrError::ExpectedEq(offset) => (*offset, "has no value"),
        AttrError::ExpectedValue(offset) => (*offset, "has no value after '='"),
        AttrError::UnquotedValue(offset) => (*offset, "is not quoted"),
        AttrError::ExpectedQuote(offset, _) => (*offset, "has no closing quote"),
        AttrError::Duplicated(offset, _) => (*offset, "occurs twice"),
    };
    let element = display_name(tag.name().into_inner());
    let word = |text: &str| before_value(text).split_whitespace().next().map(str::to_owned);
    match error {
        AttrError::Duplicated(..) => {
            let key = tag.get(offset..).and_then(word).unwrap_or_default();
            Fault::new(format!("attribute {} of {element} {what}", display_name(&key)))
        }
        AttrError::ExpectedEq(_)
        | AttrError::ExpectedValue(_)
        | AttrError::UnquotedValue(_)
        | AttrError::ExpectedQuote(..) => {
            let before = tag.get(..offset).unwrap_or_default().trim_end_matches(['=', ' ']);
            let start = before.rfind(char::is_whitespace).map_or(0, |space| space + 1);
            let key = tag.get(start..).and_then(word).unwrap_or_default();
            Fault::new(format!("attribute {} of {element} {what}", display_name(&key)))
                .expected("name=\"value\"")
        }
    }
}

#[cfg(test)]
mod tests;
