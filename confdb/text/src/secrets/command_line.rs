//! Secrets in a command line, which is split into words as a shell does it.
//!
//! A secret is recognised after the removal of quotes and escapes, and is hidden up to the end of
//! its word. So neither its spelling nor its characters can leave a part of it visible.

use std::ops::Range;

use super::{Syntax, assignments, in_value};

/// A word of a command line. Operators such as `|` do not end it: a password may contain them.
#[derive(Default)]
struct Word {
    /// The word without quotes and escapes.
    text: String,
    /// The position in the line of each byte of `text`.
    positions: Vec<usize>,
    /// The position in the line of the whole word.
    span: Range<usize>,
}

impl Word {
    /// The position in the line of `text[start..]`; `None` if that is empty.
    fn tail(&self, start: usize) -> Option<Range<usize>> {
        let tail = *self.positions.get(start)?..*self.positions.last()? + 1;
        Some(if start == 0 { self.span.clone() } else { tail })
    }
}

/// Splits a line. A quotation mark without its partner extends to the end.
fn words(line: &str) -> Vec<Word> {
    let (mut words, mut word) = (Vec::new(), Word::default());
    let (mut quote, mut is_escaped) = (None, false);
    for (at, letter) in line.char_indices() {
        let end = at + letter.len_utf8();
        let escapes = |quote: char| quote == '"' && line[end..].starts_with(['"', '\\', '$', '`']);
        let is_literal = match letter {
            _ if std::mem::take(&mut is_escaped) => letter != '\n',
            '\\' if quote.is_none_or(escapes) => {
                is_escaped = true;
                false
            }
            '"' | '\'' if quote.is_none_or(|it| it == letter) => {
                quote = quote.xor(Some(letter));
                false
            }
            _ if quote.is_none() && letter.is_ascii_whitespace() => {
                words.push(std::mem::take(&mut word));
                word.span.start = end;
                false
            }
            _ => true,
        };
        word.span.end = end;
        if is_literal {
            word.text.push(letter);
            word.positions.extend(at..end);
        }
    }
    words.push(word);
    words.retain(|word| !word.text.is_empty());
    words
}

/// The positions of the secrets in a line. Passes each secret to `found`.
pub(super) fn secrets(line: &str, found: &mut dyn FnMut(&str)) -> Vec<Range<usize>> {
    let has_blank = |text: &str| text.contains(|it: char| it.is_ascii_whitespace());
    // A value without blanks may be a list such as `ro,password=X,soft`, whose end is no secret.
    let is_command = has_blank(line);
    let (mut ranges, mut previous, mut has_curl) = (Vec::new(), String::new(), false);
    for word in words(line) {
        let text = word.text.as_str();
        let mut secrets = in_option(&previous, text, has_curl);
        if is_command {
            let assigned = assignments(text, Syntax::Value, found).into_iter();
            secrets.extend(assigned.map(|it| (it.start, &text[it.start..])));
        }
        // The argument of `sh -c` or `ssh` is a command line again. It has lost a level of quotes,
        // so the recursion ends.
        let nested = if has_blank(text) { in_value(text, found) } else { Vec::new() };
        let starts = secrets.iter().map(|it| it.0).chain(nested.iter().map(|it| it.start));
        if let Some(start) = starts.min()
            && let Some(range) = word.tail(start)
        {
            // A program that is no shell gets the secret with its quotes and escapes.
            let written = Some(&line[range.clone()]).filter(|it| **it != text[start..]);
            for secret in secrets.iter().map(|it| it.1).chain(written) {
                found(secret.lines().next().unwrap_or_default());
            }
            ranges.push(range);
        }
        has_curl |= text.contains("curl");
        text.clone_into(&mut previous);
    }
    ranges
}

/// The secrets in a word that is an option or its argument, each with the start of the argument.
fn in_option<'w>(previous: &str, word: &'w str, has_curl: bool) -> Vec<(usize, &'w str)> {
    let mut options = vec![(previous, 0)];
    options.extend(word.find('=').map(|at| (&word[..at], at + 1)));
    let mut secrets = Vec::new();
    for &(name, at) in &options {
        if is_option(name) && Syntax::Value.is_secret(name, &word[at..]) {
            secrets.push((at, &word[at..]));
        }
    }
    options.extend(word.find(['u', 'U']).map(|at| (&word[..=at], at + 1)));
    for (name, at) in options {
        secrets.extend(login_secret(name, &word[at..]).filter(|_| has_curl).map(|it| (at, it)));
    }
    // Database clients take `-pPASSWORD`. Other programs have options such as `-print`, so only the
    // whole word counts as a secret in other texts.
    if word.starts_with("-p") && word != "-p" {
        secrets.push(("-p".len(), word));
    }
    secrets
}

fn is_option(word: &str) -> bool {
    word.starts_with('-') && word.chars().all(is_option_letter)
}

pub(super) const fn is_option_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_')
}

/// The secret in curl's `-u NAME:PASSWORD` or `-u TOKEN:`, also after other letters or for a proxy.
pub(super) fn login_secret<'v>(option: &str, value: &'v str) -> Option<&'v str> {
    let is_short = !option.starts_with("--") && option.ends_with(['u', 'U']);
    let is_login = is_option(option) && (is_short || option.ends_with("-user"));
    let (name, password) =
        value.split_once(':').filter(|it| is_login && !it.1.starts_with("//"))?;
    Some(if password.is_empty() { name } else { password })
}
