//! The element `<files>` in a file of its own, beside `cluster.conf`.
//!
//! | text | contains |
//! |---|---|
//! | `cluster.conf` | `<files file="files.conf"/>` |
//! | `files.conf` | `<files>…</files>` |
//! | the text that all nodes agree on | `<files file="files.conf">…</files>` |
//!
//! [`include()`] makes the third text from the first two, and [`separate`] is the reverse. The
//! third text is a valid file, too.

use core::fmt::Display;

use encoding_rs::Encoding;

use super::{Document, escaped};
pub use crate::cluster::files::file_name::is_file_name;
use crate::error::{Problem, Severity};
use crate::load::normalize::normalize;
use crate::tree::Handle;

const ELEMENT: &str = "files";

/// Two texts on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Separated {
    /// The text of `cluster.conf`, which names the other file.
    pub conf: Vec<u8>,
    /// Name of the other file, which is in the same directory.
    pub name: String,
    /// The text of the other file.
    pub part: Vec<u8>,
}

/// The name of the file that contains the element. `None` if `conf` contains everything itself.
#[must_use]
pub fn reference(conf: &[u8]) -> Option<String> {
    let (document, element) = find(conf)?;
    let name = file_name(&document, element)?;
    document.tree().children(element).is_empty().then_some(name)
}

/// The message for a file that `cluster.conf` names, and that cannot be read.
#[must_use]
pub fn unreadable(path: &str, why: &impl Display) -> String {
    format!(
        "cannot read {path}: {why}. Write the element files there, or remove the attribute file \
         from cluster.conf"
    )
}

/// Inserts the element from its own file, `part`, into a `conf` that refers to it. `source` is the
/// name of that file for error messages.
///
/// # Errors
/// The file is not valid XML, or has another root element.
pub fn include(conf: &[u8], source: &str, part: &[u8]) -> Result<Vec<u8>, Vec<Problem>> {
    let Some((document, element)) = find(conf) else { return Ok(conf.to_vec()) };
    let Some(name) = file_name(&document, element) else { return Ok(conf.to_vec()) };
    let part = Document::parse(source, &normalize(part))?;
    let wrong = |what: &str| {
        vec![Problem {
            severity: Severity::Error,
            source: source.to_owned(),
            line: None,
            column: None,
            path: String::new(),
            what: what.to_owned(),
            expected: Some("<files> with groups".to_owned()),
            misspelled: false,
            hazard: None,
        }]
    };
    let root = part.tree().children(Handle::ROOT).first().copied();
    let root = root.filter(|root| part.tree().name(*root) == ELEMENT);
    let root = root.ok_or_else(|| wrong("the root element is not files"))?;
    if part.tree().key(root, "file").is_some() {
        return Err(wrong("the attribute file belongs into cluster.conf"));
    }
    let (Ok(outer), Ok(inner)) = (document.span(element), part.span(root)) else {
        return Ok(conf.to_vec());
    };
    let Some(close) = inner.close.as_ref().filter(|_| !part.tree().children(root).is_empty())
    else {
        return Err(wrong("there are no groups"));
    };
    let cut = |from: usize, to: usize| part.text.get(from..to).unwrap_or_default();
    // Comments around the element move into it. The lines after the start tag keep their distance.
    let before = cut(0, inner.open.start);
    let before = match before.split_once("?>") {
        Some((declaration, rest)) if declaration.starts_with("<?xml") => rest,
        _ => before,
    };
    let after = cut(close.end, part.text.len()).trim_end();
    let name = escaped(&name).unwrap_or_default();
    let element = [
        cut(inner.open.start, inner.name_end),
        &format!(" file=\"{name}\""),
        cut(inner.name_end, inner.open.end),
        before,
        cut(inner.open.end, close.start),
        after,
        cut(close.start, close.end),
    ]
    .concat();
    Ok(replaced(&document, outer.whole(), &element))
}

/// Moves the element to its own file. `None` if it has none, or if the reverse of this would not
/// return the same text.
#[must_use]
pub fn separate(text: &[u8]) -> Option<Separated> {
    let (document, element) = find(text)?;
    let name = file_name(&document, element)?;
    if document.tree().children(element).is_empty() {
        return None;
    }
    let span = document.span(element).ok()?;
    let whole = document.text.get(span.whole())?;
    let attribute = format!(" file=\"{name}\"");
    let rest = document.text.get(span.name_end..span.whole().end)?.strip_prefix(&attribute)?;
    let part = format!("{}{rest}\n", whole.get(..span.name_end - span.open.start)?).into_bytes();
    let conf = replaced(&document, span.whole(), &format!("<{ELEMENT}{attribute}/>"));
    let is_reversible = include(&conf, "", &part).is_ok_and(|again| again == text);
    is_reversible.then_some(Separated { conf, name, part })
}

/// Gives problems in the element the name and the lines of its own file.
pub fn locate(text: &[u8], source: &str, problems: &mut [Problem]) {
    if problems.is_empty() {
        return;
    }
    let Some((document, element)) = find(text) else { return };
    let Some(name) = file_name(&document, element) else { return };
    let Ok(span) = document.span(element) else { return };
    let line = |end: usize| {
        let lines = document.text.get(..end).unwrap_or_default().matches('\n').count();
        u32::try_from(lines + 1).unwrap_or(u32::MAX)
    };
    let (first, last) = (line(span.open.start), line(span.whole().end));
    let name = match source.rsplit_once('/') {
        Some((directory, _)) => format!("{directory}/{name}"),
        None => name,
    };
    for problem in problems.iter_mut().filter(|problem| problem.source == source) {
        if let Some(line) = problem.line.filter(|line| (first..=last).contains(line)) {
            problem.source.clone_from(&name);
            problem.line = Some(line - first + 1);
        }
    }
}

/// The element `files` of a valid `cluster.conf`.
fn find(text: &[u8]) -> Option<(Document, Handle)> {
    // Most configurations do not have it, and need not be parsed once more.
    let is_wide = Encoding::for_bom(text).is_some_and(|(it, _)| !it.is_ascii_compatible());
    if !is_wide && !text.windows(ELEMENT.len()).any(|part| part == ELEMENT.as_bytes()) {
        return None;
    }
    let document = Document::parse("", text).ok()?;
    let cluster = document.tree().children(Handle::ROOT).first().copied()?;
    let element = document.tree().children_named(cluster, ELEMENT).next()?;
    Some((document, element))
}

fn file_name(document: &Document, element: Handle) -> Option<String> {
    let name = document.tree().key(element, "file")?.value.to_string();
    is_file_name(&name).then_some(name)
}

/// The text of a document with another content of this range.
fn replaced(document: &Document, range: core::ops::Range<usize>, with: &str) -> Vec<u8> {
    let mut text = document.text();
    let mark = text.len() - document.text.len();
    text.replace_range(range.start + mark..range.end + mark, with);
    text.into_bytes()
}

#[cfg(test)]
mod tests;
