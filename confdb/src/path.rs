//! Paths of objects and keys, as used in error messages, log lines and tools.
//!
//! A path is a list of names separated by dots. A dot in a name is escaped, as in
//! `cluster.rm.service.db2\.sh`. If siblings have the same name, `[n]` selects one of them in
//! document order, from 1: `cluster.clusternodes.clusternode[2].name`. Without an index, the path
//! matches all of them.

use core::fmt;
use core::num::NonZeroU32;
use core::str::FromStr;

use thiserror::Error;

use crate::error::{MAX_NAME_LEN, quoted};

/// Maximum number of segments in a path.
pub const MAX_SEGMENTS: usize = 64;

/// Path from the root to an object or key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Path {
    segments: Vec<Segment>,
}

/// A segment of a path.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Segment {
    /// Name of the object or key.
    pub name: String,
    /// Number among the siblings with the same name, from 1; `None` for all of them.
    pub index: Option<NonZeroU32>,
}

/// Why a text is not a valid path.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum PathError {
    /// A name is empty, too long or contains an invalid character.
    #[error("{} is not a name", quoted(.0))]
    Name(String),
    /// An index is not a number from 1 in brackets.
    #[error("{} is not an index such as [2]", quoted(.0))]
    Index(String),
    /// The path has more than [`MAX_SEGMENTS`] segments.
    #[error("a path has at most {MAX_SEGMENTS} names")]
    TooLong,
}

impl Path {
    /// The empty path, which is the root.
    #[must_use]
    pub const fn root() -> Self {
        Self { segments: Vec::new() }
    }

    /// The segments, starting at the root.
    #[must_use]
    pub fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// Splits off the last segment; `None` for the root.
    #[must_use]
    pub fn split_last(&self) -> Option<(Self, &Segment)> {
        let (last, segments) = self.segments.split_last()?;
        Some((Self { segments: segments.to_vec() }, last))
    }

    /// Appends a segment.
    #[must_use]
    pub fn join(mut self, name: &str, index: Option<NonZeroU32>) -> Self {
        self.segments.push(Segment { name: name.to_owned(), index });
        self
    }
}

/// Whether the name is valid for an object or key. It may contain letters, digits, `_`, `-`, `:`
/// and, except at the start, `.`.
#[must_use]
pub fn is_name(name: &str) -> bool {
    let fits = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | ':' | '.');
    let length = (1..=MAX_NAME_LEN).contains(&name.len());
    length && !name.starts_with('.') && name.chars().all(fits)
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, segment) in self.segments.iter().enumerate() {
            if number > 0 {
                f.write_str(".")?;
            }
            f.write_str(&segment.name.replace('.', "\\."))?;
            if let Some(index) = segment.index {
                write!(f, "[{index}]")?;
            }
        }
        Ok(())
    }
}

impl FromStr for Path {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Self, PathError> {
        if text.is_empty() {
            return Ok(Self::root());
        }
        let mut segments = Vec::new();
        for part in parts(text) {
            if segments.len() == MAX_SEGMENTS {
                return Err(PathError::TooLong);
            }
            segments.push(segment(part)?);
        }
        Ok(Self { segments })
    }
}

/// Splits a path at dots that are not escaped.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    let mut escaped = false;
    text.split(move |c| {
        let separates = c == '.' && !escaped;
        escaped = c == '\\';
        separates
    })
}

fn segment(part: &str) -> Result<Segment, PathError> {
    let (name, index) = match part.split_once('[') {
        None => (part, None),
        Some((name, rest)) => {
            let index = rest
                .strip_suffix(']')
                .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
                .and_then(|digits| digits.parse().ok())
                .ok_or_else(|| PathError::Index(part.to_owned()))?;
            (name, Some(index))
        }
    };
    let name = name.replace("\\.", ".");
    if is_name(&name) { Ok(Segment { name, index }) } else { Err(PathError::Name(name)) }
}

#[cfg(test)]
mod tests;
