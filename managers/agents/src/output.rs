//! Bounded buffer for the output of a program.
//!
//! It keeps the beginning and the end, because causes usually stand at the beginning and results at
//! the end. The middle of a long output is dropped.

mod reason;

use std::borrow::Cow;
use std::collections::VecDeque;

pub use self::reason::reason;
use crate::secrets::Secrets;

/// Output stream of a program, truncated in the middle.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Output {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    /// Capacity of `head` and of `tail`, in bytes.
    half: usize,
    dropped: usize,
}

impl Output {
    /// Creates a buffer for at most `most` bytes.
    #[must_use]
    pub const fn new(max: usize) -> Self {
        Self { head: Vec::new(), tail: VecDeque::new(), half: max / 2, dropped: 0 }
    }

    /// Appends bytes, and drops older ones from the middle if the buffer is full.
    pub fn push(&mut self, bytes: &[u8]) {
        let room = self.half.saturating_sub(self.head.len());
        let (first, rest) = bytes.split_at(room.min(bytes.len()));
        self.head.extend_from_slice(first);
        self.tail.extend(rest);
        let surplus = self.tail.len().saturating_sub(self.half);
        self.tail.drain(..surplus);
        self.dropped += surplus;
    }

    /// Replaces secrets, and removes their remains on both sides of the dropped middle.
    pub(crate) fn hide(&mut self, secrets: &Secrets) {
        if secrets.is_empty() {
            return;
        }
        if self.dropped == 0 {
            self.head.extend(self.tail.drain(..));
        }
        self.head = secrets.hide(&self.head);
        let mut tail = secrets.hide(self.tail.make_contiguous());
        if self.dropped > 0 {
            self.dropped += secrets.trim_at_gap(&mut self.head, &mut tail);
        }
        self.tail = tail.into();
    }

    /// The kept bytes without escapes, for the search for secrets.
    pub(crate) fn raw_text(&self) -> String {
        String::from_utf8_lossy(&Vec::from_iter(self.head.iter().chain(&self.tail).copied())).into()
    }

    /// Number of dropped bytes.
    #[must_use]
    pub const fn dropped(&self) -> usize {
        self.dropped
    }

    /// Text of the output. A line in the middle states how many bytes were dropped.
    #[must_use]
    pub fn text(&self) -> String {
        let tail: Vec<u8> = self.tail.iter().copied().collect();
        if self.dropped == 0 {
            let whole = [self.head.as_slice(), &tail].concat();
            return String::from_utf8_lossy(&whole).into_owned();
        }
        let [head, tail]: [Cow<'_, str>; 2] =
            [String::from_utf8_lossy(&self.head), String::from_utf8_lossy(&tail)];
        format!("{head}\n[{} bytes left out]\n{tail}", self.dropped)
    }
}

#[cfg(test)]
mod tests;
