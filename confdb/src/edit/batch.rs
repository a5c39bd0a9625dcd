//! Atomic batch of edits to a `cluster.conf`, with a path for each edit, as requested by clients.
//!
//! Either all edits are applied, in order, or none. The `config_version` is incremented once,
//! unless an edit changes it. The result is valid XML, but is not validated as a configuration.

use core::num::NonZeroU32;

use thiserror::Error;

use super::{Document, EditError, Element};
use crate::error::Problem;
use crate::path::Path;
use crate::tree::Handle;

/// Maximum number of edits in a batch.
pub const MAX_EDITS: usize = 256;
/// Each edit parses the text again. Maximum of edits times text length in bytes.
pub const MAX_PARSED: usize = 4 << 20;

/// The root element, and its attribute that is incremented.
const ROOT_ELEMENT: &str = "cluster";
const VERSION: &str = "config_version";

/// An edit of one element or attribute. If a path matches several elements, the first one is used.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PathEdit {
    /// Set an attribute.
    Set {
        /// Path of the element.
        object: Path,
        /// Name of the attribute.
        key: String,
        /// New value.
        value: String,
        /// Create the element and its parents if they are missing.
        create: bool,
    },
    /// Create an element and its parents, unless they exist.
    Create(Path),
    /// Add an element after its siblings with the same name. Missing parents are created.
    Append {
        /// Path of the new element.
        object: Path,
        /// Names and values of its attributes.
        keys: Vec<(String, String)>,
    },
    /// Remove an attribute.
    Unset {
        /// Path of the element.
        object: Path,
        /// Name of the attribute.
        key: String,
    },
    /// Remove an element and its descendants.
    Delete(Path),
}

/// Why a batch was refused.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum PathEditError {
    /// The original text is not valid XML.
    #[error("the configuration cannot be read: {0}")]
    Unreadable(Box<Problem>),
    /// A path does not match any element.
    #[error("there is no {0} in the configuration")]
    NoElement(Path),
    /// The element does not have this attribute.
    #[error("{object} has no attribute {key} in the configuration")]
    NoAttribute {
        /// Path of the element.
        object: Path,
        /// Name of the attribute.
        key: String,
    },
    /// The edit would produce invalid XML.
    #[error(transparent)]
    Edit(#[from] EditError),
    /// The batch is empty or too large.
    #[error(
        "{steps} edits of a file with {size} bytes: 1 to {MAX_EDITS} edits are allowed, and \
         {MAX_PARSED} bytes in total"
    )]
    Number {
        /// Number of edits.
        steps: usize,
        /// Length of the text in bytes.
        size: usize,
    },
}

/// Applies all edits and increments the version.
///
/// # Errors
/// The first edit that fails. No edit is applied then.
pub fn apply(source: &str, text: &[u8], steps: &[PathEdit]) -> Result<String, PathEditError> {
    let size = text.len();
    if steps.is_empty() || steps.len() > MAX_EDITS || steps.len() * size > MAX_PARSED {
        return Err(PathEditError::Number { steps: steps.len(), size });
    }
    let mut document = Document::parse(source, text).map_err(|problems| {
        let first = problems.into_iter().next().expect("there is at least one error");
        PathEditError::Unreadable(Box::new(first))
    })?;
    let before = version(&document);
    let mut is_explicit = false;
    for step in steps {
        apply_step(&mut document, step)?;
        is_explicit |= version(&document) != before;
    }
    if let Some((top, number)) = before.filter(|_| !is_explicit) {
        document.set(top, VERSION, &(number + 1).to_string())?;
    }
    Ok(document.text())
}

/// The root element, which is always the first object, and its version.
fn version(document: &Document) -> Option<(Handle, u64)> {
    let top = document.tree().children_named(Handle::ROOT, ROOT_ELEMENT).next()?;
    let number: u32 = document.tree().key(top, VERSION)?.value.as_text()?.parse().ok()?;
    Some((top, number.into()))
}

/// Applies one edit, without a change of the version.
///
/// # Errors
/// The element does not exist, or XML does not allow the edit.
pub fn apply_step(document: &mut Document, step: &PathEdit) -> Result<(), PathEditError> {
    match step {
        PathEdit::Set { object, key, value, create } => {
            let object =
                if *create { find_or_create(document, object)? } else { find(document, object)? };
            document.set(object, key, value)?;
        }
        PathEdit::Create(object) => drop(find_or_create(document, object)?),
        PathEdit::Append { object, keys } => {
            let (above, last) = object.split_last().ok_or_else(|| missing(object))?;
            let above = find_or_create(document, &above).map_err(|_| missing(object))?;
            let element = Element::new(&last.name);
            let element = keys.iter().fold(element, |it, (name, value)| it.key(name, value));
            document.append_line(above, &element)?;
        }
        PathEdit::Unset { object, key } => {
            let handle = find(document, object)?;
            if document.tree().key(handle, key).is_none() {
                let (object, key) = (object.clone(), key.clone());
                return Err(PathEditError::NoAttribute { object, key });
            }
            document.unset(handle, key)?;
        }
        PathEdit::Delete(object) => {
            let object = find(document, object)?;
            document.remove(object)?;
        }
    }
    Ok(())
}

fn missing(path: &Path) -> PathEditError {
    PathEditError::NoElement(path.clone())
}

fn find(document: &Document, path: &Path) -> Result<Handle, PathEditError> {
    let first = document.tree().find(path).first().copied();
    first.filter(|object| *object != Handle::ROOT).ok_or_else(|| missing(path))
}

/// Finds the element at a path and creates missing ones. An index must be the next free one.
fn find_or_create(document: &mut Document, path: &Path) -> Result<Handle, PathEditError> {
    let mut known = Path::root();
    for step in path.segments() {
        let longer = known.clone().join(&step.name, step.index);
        if find(document, &longer).is_err() {
            let above = find(document, &known).map_err(|_| missing(&longer))?;
            let there = document.tree().children_named(above, &step.name).count();
            let next = u32::try_from(there + 1).ok().and_then(NonZeroU32::new);
            if step.index.is_some() && step.index != next {
                return Err(missing(&longer));
            }
            document.append_line(above, &Element::new(&step.name))?;
        }
        known = longer;
    }
    find(document, path)
}

#[cfg(test)]
mod tests;
