//! Shell quoting, escaping of control characters, and size limits of input, for all programs.
//!
//! Names of files, services and locks, and the output of agents, come from users. Operators read
//! them on a terminal, and paste the commands that we print into a root shell.
//!
//! ```
//! assert_eq!(text::quote("my web"), "'my web'");
//! assert_eq!(text::printable("done\r\x1b[2J"), r"done\r\x1b[2J");
//! ```

mod input;
pub mod password;
pub mod secrets;
mod system;

use std::borrow::Cow;

pub use self::input::{Limited, read_file, too_large};
pub use self::system::for_this_system;

/// Quotes `word` so that a shell reads it as exactly one argument. Ordinary names stay unchanged.
///
/// A word with control characters is written as `$'…'`, so the result is always printable. Shells
/// without that syntax, such as dash before 0.5.13, read another word but execute nothing.
#[must_use]
pub fn quote(word: &str) -> Cow<'_, str> {
    if !word.chars().any(is_control) {
        return quote_for_script(word);
    }
    let mut quoted = String::from("$'");
    for letter in word.chars() {
        if is_control(letter) || matches!(letter, '\'' | '\\') {
            quoted.extend(letter.to_string().bytes().map(|byte| format!("\\{byte:03o}")));
        } else {
            quoted.push(letter);
        }
    }
    Cow::Owned(quoted + "'")
}

/// Quotes the last argument of a printed command. A word that looks like an option follows `--`.
#[must_use]
pub fn operand(word: &str) -> Cow<'_, str> {
    if word.starts_with('-') { format!("-- {}", quote(word)).into() } else { quote(word) }
}

/// Like [`operand`], with `options` that follow an ordinary word, and precede `--`.
#[must_use]
pub fn operand_with(word: &str, options: &str) -> String {
    let (operand, options) = (operand(word), options.trim());
    let words = if word.starts_with('-') { [options, &operand] } else { [&operand, options] };
    words.join(" ").trim().to_owned()
}

/// Quotes `word` for a command line that `sh` executes and nobody reads. Control characters are
/// kept, so the result is exact in every POSIX shell.
#[must_use]
pub fn quote_for_script(word: &str) -> Cow<'_, str> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:=,@+%".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) {
        return Cow::Borrowed(word);
    }
    Cow::Owned(format!("'{}'", word.replace('\'', r"'\''")))
}

/// Replaces every control character except the tab by an escape such as `\n` or `\x1b`. The result
/// is one line.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    escape(text, &['\t'])
}

/// Like [`printable`], but keeps line feeds.
#[must_use]
pub fn printable_lines(text: &str) -> Cow<'_, str> {
    escape(text, &['\t', '\n'])
}

fn escape<'a>(text: &'a str, kept: &[char]) -> Cow<'a, str> {
    let is_replaced = |letter| is_control(letter) && !kept.contains(&letter);
    if !text.chars().any(is_replaced) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            _ if !is_replaced(letter) => escaped.push(letter),
            '\n' => escaped.push_str(r"\n"),
            '\r' => escaped.push_str(r"\r"),
            '\0'..='\u{ff}' => escaped.push_str(&format!(r"\x{:02x}", u32::from(letter))),
            _ => escaped.extend(letter.escape_unicode()),
        }
    }
    Cow::Owned(escaped)
}

/// Whether a character must not reach a terminal. Includes Unicode's line separators and the
/// bidirectional marks and overrides, which reorder a line.
#[must_use]
pub fn is_control(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests;
