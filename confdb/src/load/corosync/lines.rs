//! Parses the sections and keys of a `corosync.conf`.
//!
//! A line is `name {`, `key: value`, `}` or a comment that begins with `#`. Corosync silently
//! ignores other lines; here they cause a warning. The last value of a duplicate key is used.
//! Sections with the same name are merged, except those in [`REPEATED`].
//!
//! A message has the number of a broken line, and never its text: that may be the key.

use super::keys::SECTIONS;
use crate::error::{Fault, Location, Problems, Severity, TreeError, quoted};
use crate::load::encoding::REMEDY;
use crate::path::is_name;
use crate::tree::{Handle, Key, Position, Tree};

/// Sections that may occur several times in one parent.
const REPEATED: [&str; 6] =
    ["interface", "logger_subsys", "logging_daemon", "member", "node", "uidgid"];

/// A section whose closing brace was not read yet.
struct Open {
    object: Handle,
    name: String,
    line: u32,
}

struct Reader<'p> {
    tree: Tree,
    problems: &'p mut Problems,
    open: Vec<Open>,
    /// A line that may be the name of a section, if the next line is its opening brace.
    word: Option<(Position, String)>,
    well_formed: bool,
}

/// The file exceeds the size limits of a tree.
struct Full;

/// Parses the sections. Returns false as the second value if the braces do not match.
pub(super) fn read(source: &str, text: &str, problems: &mut Problems) -> (Tree, bool) {
    let tree = Tree::new(source);
    let mut reader = Reader { tree, problems, open: Vec::new(), word: None, well_formed: true };
    for (number, line) in (1..).zip(split(text)) {
        let content = line.trim();
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        let blanks = line.chars().take_while(|c| c.is_whitespace()).count();
        let column = u32::try_from(blanks + 1).unwrap_or(u32::MAX);
        let position = Position { line: number, column };
        // A comment can follow a brace, but is a part of the value after a key.
        let code = content.split('#').next().filter(|code| code.trim_end().ends_with(['{', '}']));
        if code.unwrap_or(content).contains([char::REPLACEMENT_CHARACTER, '\0']) {
            reader.error(position, Fault::new(format!("this line is not UTF-8 text: {REMEDY}")));
            return (reader.tree, false);
        }
        if let Err(Full) = reader.line(position, content) {
            reader.well_formed = false;
            break;
        }
    }
    reader.end();
    (reader.tree, reader.well_formed)
}

/// Trimmed lines, without empty ones and comments.
pub(super) fn significant(text: &str) -> impl Iterator<Item = &str> {
    split(text).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Splits a text at the line endings of Linux, Windows or old versions of Mac OS.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let end = if text.contains('\n') { '\n' } else { '\r' };
    text.split(end)
}

impl Reader<'_> {
    fn line(&mut self, position: Position, line: &str) -> Result<(), Full> {
        // Corosync also accepts `totem: {`.
        let name = line.strip_suffix('{').map(|name| name.trim_end_matches([':', ' ', '\t']));
        if let Some(name) = name.filter(|name| is_name(name) && !name.contains(':')) {
            self.stray();
            return self.section(position, name, "");
        }
        let colon = line.find(':').unwrap_or(usize::MAX);
        if let Some(brace) = line.find('{').filter(|brace| *brace < colon) {
            let (name, rest) = line.split_at(brace);
            return self.section(position, name.trim(), rest.trim_start_matches('{').trim());
        }
        self.stray();
        if let Some((key, value)) = line.split_once(':') {
            return self.key(position, key.trim(), value.trim());
        }
        let braces = line.matches('}').count();
        if braces == 0 {
            self.word = Some((position, line.to_owned()));
        }
        (0..braces).for_each(|_| self.close(position));
        Ok(())
    }

    fn section(&mut self, position: Position, name: &str, rest: &str) -> Result<(), Full> {
        let word = self.word.take();
        let (position, name) = match (&word, name) {
            (Some((position, word)), "") => (*position, word.as_str()),
            (_, name) => (position, name),
        };
        if !is_name(name) {
            self.well_formed = false;
            let what = "this is not the name of a section: write a line such as totem {";
            self.error(position, Fault::new(what));
            return Ok(());
        }
        if !rest.is_empty() && !rest.starts_with('#') {
            let what = "the text behind '{' is ignored: it has to be on the next line";
            self.warning(position, Fault::new(what));
        }
        let is_monitor =
            name == "system" && self.open.last().is_some_and(|it| it.name == "resources");
        if let Some(open) = self.open.first().filter(|_| SECTIONS.contains(&name) && !is_monitor) {
            let what = format!("{} has no end: add '}}' before {name}", open.shown());
            self.well_formed = false;
            self.error(position, Fault::new(what));
            self.open.clear();
        }
        let mut object = self.open.last().map_or(Handle::ROOT, |open| open.object);
        // `quorum.device {` is the section `device` in `quorum`.
        for part in name.split('.').filter(|part| !part.is_empty()) {
            let known = self.tree.children_named(object, part).next();
            object = match known.filter(|_| !REPEATED.contains(&part)) {
                Some(known) => known,
                None => {
                    let created = self.tree.create(object, part);
                    let object = created.map_err(|refused| self.full(position, &refused))?;
                    self.tree.set_position(object, position);
                    object
                }
            };
        }
        self.open.push(Open { object, name: name.to_owned(), line: position.line });
        Ok(())
    }

    fn key(&mut self, position: Position, name: &str, value: &str) -> Result<(), Full> {
        if !is_name(name) {
            self.ignored(position);
            return Ok(());
        }
        // Corosync admits the users and groups of all lines.
        let is_taken = |it: &Open| it.name == "uidgid" && self.tree.key(it.object, name).is_some();
        if self.open.last().is_some_and(is_taken) {
            self.open.pop();
            self.section(position, "uidgid", "")?;
        }
        let Some(open) = self.open.last() else {
            let what = format!("{} is in no section and has no effect", quoted(name));
            self.warning(position, Fault::new(what));
            return Ok(());
        };
        let object = open.object;
        if let Some(c) = value.chars().find(|c| c.is_control() && *c != '\t') {
            let what = format!("the value of {name} contains {}: remove it", c.escape_unicode());
            self.error(position, Fault::new(what));
            return Ok(());
        }
        if value.contains(" #") {
            let what = "'#' is part of the value: comments need a line of their own";
            self.warning(position, Fault::new(what));
        }
        let key = Key { name: name.to_owned(), value: value.into(), position: Some(position) };
        match self.tree.insert_key(object, key) {
            Ok(()) => Ok(()),
            Err(refused @ TreeError::Full { .. }) => Err(self.full(position, &refused)),
            Err(refused) => {
                self.warning(position, Fault::new(format!("{refused}; the line has no effect")));
                Ok(())
            }
        }
    }

    fn close(&mut self, position: Position) {
        if self.open.pop().is_none() {
            self.well_formed = false;
            let what = "'}' ends no section: remove it, or add the missing '{' above";
            self.error(position, Fault::new(what));
        }
    }

    fn end(&mut self) {
        self.stray();
        if let Some(open) = self.open.last() {
            self.well_formed = false;
            let position = Position { line: open.line, column: 1 };
            let what = format!("{} has no end: add '}}' in a line of its own", open.shown());
            self.error(position, Fault::new(what));
        }
    }

    /// Reports a line that is not followed by an opening brace, so it is not the name of a section.
    fn stray(&mut self) {
        if let Some((position, _)) = self.word.take() {
            self.ignored(position);
        }
    }

    fn ignored(&mut self, position: Position) {
        let what = "this line is ignored: write key: value, or '{' behind the name of a section";
        self.warning(position, Fault::new(what));
    }

    fn full(&mut self, position: Position, refused: &TreeError) -> Full {
        self.error(position, Fault::new(refused.to_string()));
        Full
    }

    fn error(&mut self, position: Position, fault: Fault) {
        self.problems.add(Severity::Error, Location::at(position), fault);
    }

    fn warning(&mut self, position: Position, fault: Fault) {
        self.problems.add(Severity::Warning, Location::at(position), fault);
    }
}

impl Open {
    fn shown(&self) -> String {
        format!("section {} of line {}", self.name, self.line)
    }
}
