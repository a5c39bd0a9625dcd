//! Wraps lines at the width of the terminal. Continuation lines are indented.

const INDENT: usize = 4;

/// Breaks a line into pieces of at most `width` characters, between words if possible. The minimum
/// width is twice the indentation.
pub(crate) fn wrap_line(text: &str, width: usize) -> Vec<String> {
    let width = width.max(2 * INDENT);
    let mut rest: Vec<char> = text.chars().collect();
    let mut pieces = Vec::new();
    while rest.len() > width {
        let first = rest.iter().position(|letter| *letter != ' ').unwrap_or(0);
        let blank = (first..=width).rev().find(|&at| rest[at] == ' ');
        let tail = rest.split_off(blank.unwrap_or(width));
        pieces.push(String::from_iter(rest).trim_end().to_owned());
        let tail = tail.into_iter().skip_while(|letter| *letter == ' ');
        rest = std::iter::repeat_n(' ', INDENT).chain(tail).collect();
    }
    pieces.push(rest.into_iter().collect());
    pieces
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
        assert_eq!(wrap_line(&"\u{fffd}".repeat(20), 12).len(), 2);
        assert_eq!(wrap_line("", 0), [""]);
    }
}
