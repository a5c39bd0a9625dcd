//! A line of a display.

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Line {
    /// The text without control characters.
    pub text: String,
    /// Whether the line reports a problem.
    pub trouble: bool,
}

impl Line {
    /// Replaces control characters, escapes those that reorder a line, and removes blanks at the
    /// end.
    #[must_use]
    pub fn new(text: &str, trouble: bool) -> Self {
        let clean = |letter: char| if letter.is_control() { '\u{fffd}' } else { letter };
        let text: String = text.trim_end().chars().map(clean).collect();
        Self { text: text::printable(&text).into_owned(), trouble }
    }
}
