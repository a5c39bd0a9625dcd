//! Wraps lines at the width of the terminal. Continuation lines are indented.

use std::borrow::Cow;

use textwrap::{Options, WordSplitter};

const INDENT: &str = "    ";

/// Breaks a line into pieces of at most `width` columns, between words if possible. The minimum
/// width is twice the indentation.
pub(crate) fn wrap_line(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width.max(2 * INDENT.len()))
        .subsequent_indent(INDENT)
        .word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(Cow::into_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_lines_keep_all_words() {
        let line = "www  started  2026-11-20 10:39:49  it starts by itself";
        assert_eq!(wrap_line(line, 80), [line]);
        assert_eq!(
            wrap_line(line, 42),
            ["www  started  2026-11-20 10:39:49  it", "    starts by itself"]
        );
        for width in 0..60 {
            let pieces = wrap_line(line, width);
            let words = |text: &str| text.split_whitespace().collect::<String>();
            assert_eq!(words(&pieces.concat()), words(line), "{width}");
            assert!(pieces.iter().all(|piece| piece.chars().count() <= width.max(8)), "{pieces:?}");
        }
        assert_eq!(wrap_line(&"\u{fffd}".repeat(8), 8).len(), 1, "bytes do not count");
        assert_eq!(wrap_line("", 0), [""]);
    }
}
