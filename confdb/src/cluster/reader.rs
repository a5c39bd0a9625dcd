//! Typed access to the keys of a tree. Invalid values are reported and then treated as missing.
//!
//! The path of a problem is computed only if the problem will be shown. A hostile configuration can
//! contain tens of thousands of errors, and each path needs a search among the siblings.

use core::ops::RangeInclusive;
use core::time::Duration;

use super::original_paths::restore_paths;
use super::schema::attributes::{Attribute, Values};
use crate::boolean;
use crate::error::{Fault, Location, Problem, Problems, Severity};
use crate::hazard::Hazard;
use crate::path::Path;
use crate::tree::{Handle, Tree};

#[derive(Debug)]
pub(super) struct Reader<'t> {
    tree: &'t Tree,
    problems: Problems,
}

impl<'t> Reader<'t> {
    pub(super) fn new(tree: &'t Tree) -> Self {
        Self { tree, problems: Problems::new(tree.source()) }
    }

    pub(super) const fn tree(&self) -> &'t Tree {
        self.tree
    }

    pub(super) const fn has_errors(&self) -> bool {
        self.problems.has_errors()
    }

    pub(super) fn finish(self) -> Vec<Problem> {
        let mut problems = self.problems.finish();
        restore_paths(self.tree, &mut problems);
        problems
    }

    /// The child with this name. Like CMAN, uses the first one if there are several, and warns
    /// about the others.
    pub(super) fn section(&mut self, parent: Handle, name: &str) -> Option<Handle> {
        let sections: Vec<Handle> = self.tree.children_named(parent, name).collect();
        for extra in sections.iter().skip(1) {
            let what = format!("only the first {name} is used, this one is ignored");
            self.warning(Some(*extra), None, Fault::new(what));
        }
        sections.first().copied()
    }

    /// The value as text, without surrounding blanks.
    pub(super) fn text(&self, section: Option<Handle>, key: &str) -> Option<String> {
        let value = &self.tree.key(section?, key)?.value;
        Some(value.to_string().trim().to_owned())
    }

    /// An integer within a range.
    pub(super) fn number(
        &mut self,
        section: Option<Handle>,
        key: &str,
        range: RangeInclusive<u32>,
    ) -> Option<u32> {
        let text = self.text(section, key)?;
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = if digits { text.parse().ok() } else { None };
        let number = number.filter(|number| range.contains(number));
        if number.is_none() {
            let expected = format!("a number from {} to {}", range.start(), range.end());
            self.error(section, Some(key), Fault::value(&text, expected));
        }
        number
    }

    /// A duration in milliseconds within a range.
    pub(super) fn millis(
        &mut self,
        section: Option<Handle>,
        key: &str,
        range: RangeInclusive<u32>,
    ) -> Option<Duration> {
        self.number(section, key, range).map(|millis| Duration::from_millis(u64::from(millis)))
    }

    /// A boolean in any usual spelling, see [`boolean::parse_bool`]. `None` if the value is empty.
    pub(super) fn boolean(&mut self, section: Option<Handle>, key: &str) -> Option<bool> {
        let text = self.text(section, key).filter(|text| !text.is_empty())?;
        let meaning = boolean::parse_bool(&text);
        if meaning.is_none() {
            self.error(section, Some(key), Fault::value(&text, "yes or no"));
        }
        meaning
    }

    /// A boolean attribute, or its default.
    pub(super) fn is_enabled(&mut self, section: Option<Handle>, row: &Attribute) -> bool {
        let configured = self.boolean(section, row.name);
        configured.unwrap_or(row.values == Values::Boolean(true))
    }

    /// A numeric attribute, or its default if it has one.
    pub(super) fn number_or_default(
        &mut self,
        section: Option<Handle>,
        row: &Attribute,
    ) -> Option<u32> {
        let Values::Number { default, .. } = row.values else { return None };
        self.configured(section, row).or(default)
    }

    /// A numeric attribute, without a default.
    pub(super) fn configured(&mut self, section: Option<Handle>, row: &Attribute) -> Option<u32> {
        let Values::Number { min, max, .. } = row.values else { return None };
        self.number(section, row.name, min..=max)
    }

    /// Like [`Self::number_or_default`], in milliseconds.
    pub(super) fn duration_or_default(
        &mut self,
        section: Option<Handle>,
        row: &Attribute,
    ) -> Option<Duration> {
        self.number_or_default(section, row).map(|millis| Duration::from_millis(u64::from(millis)))
    }

    /// One of several keywords, in any case.
    pub(super) fn choice<T: Copy>(
        &mut self,
        section: Option<Handle>,
        key: &str,
        words: &[(&str, T)],
    ) -> Option<T> {
        let text = self.text(section, key)?;
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(&text));
        let found = found.map(|(_, meaning)| *meaning);
        if found.is_none() {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            let expected = match words.split_last() {
                Some((last, [])) => (*last).to_owned(),
                Some((last, others)) => format!("{} or {last}", others.join(", ")),
                None => String::new(),
            };
            self.error(section, Some(key), Fault::value(&text, expected));
        }
        found
    }

    /// A text that must not be empty, such as a path.
    pub(super) fn non_empty(&mut self, section: Option<Handle>, key: &str) -> Option<String> {
        let text = self.text(section, key)?;
        if text.is_empty() {
            self.error(section, Some(key), Fault::new("\"\" is empty"));
            return None;
        }
        Some(text)
    }

    pub(super) fn error(&mut self, object: Option<Handle>, key: Option<&str>, fault: Fault) {
        self.report(Severity::Error, object, key, fault);
    }

    /// Reports a schema violation: a node starts with it, but `ccs_config_validate` fails.
    pub(super) fn violation(&mut self, object: Handle, key: Option<&str>, fault: Fault) {
        self.report(Severity::Schema, Some(object), key, fault);
    }

    pub(super) fn warning(&mut self, object: Option<Handle>, key: Option<&str>, fault: Fault) {
        self.report(Severity::Warning, object, key, fault);
    }

    /// Reports an unsafe setting: a node starts with it, but a version that adds it is refused.
    pub(super) fn hazard(
        &mut self,
        hazard: Hazard,
        object: Option<Handle>,
        key: Option<&str>,
        fault: Fault,
    ) {
        self.report(Severity::Unsafe, object, key, fault.risking(hazard));
    }

    fn report(
        &mut self,
        severity: Severity,
        object: Option<Handle>,
        key: Option<&str>,
        fault: Fault,
    ) {
        let location = if self.problems.has_room(severity) {
            self.location(object, key)
        } else {
            Location::default()
        };
        let source = object.and_then(|object| self.other_source(object, key));
        self.problems.add_from(source, severity, location, fault);
    }

    /// The file of an object or key, if it differs from that of the tree.
    fn other_source(&self, object: Handle, key: Option<&str>) -> Option<String> {
        let key = key.filter(|key| self.tree.key(object, key).is_some());
        let source = self.tree.source_of(object, key);
        (source != self.tree.source()).then(|| source.to_owned())
    }

    fn location(&self, object: Option<Handle>, key: Option<&str>) -> Location {
        let Some(object) = object else { return Location::default() };
        let path: Path = self.tree.path(object);
        let Some(name) = key else {
            return Location { position: self.tree.position(object), path: path.to_string() };
        };
        let position = self.tree.key(object, name).and_then(|key| key.position);
        Location {
            position: position.or_else(|| self.tree.position(object)),
            path: path.join(name, None).to_string(),
        }
    }
}
