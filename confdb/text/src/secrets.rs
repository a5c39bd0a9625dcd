//! The one definition of a secret, and its removal from texts (redaction).
//!
//! Secrets are found by their names, in any of the formats of a cluster: `cluster.conf`,
//! `corosync.conf`, shell variables, and options inside of values such as mount options. If in
//! doubt, a value is a secret.

mod command_line;

use std::collections::BTreeSet;
use std::ops::Range;

use self::command_line::{is_option_letter, login_secret};

/// Replaces a secret.
pub const HIDDEN: &str = "(hidden)";

/// Parts of the names of secrets.
const SECRET_PARTS: [&str; 10] = [
    "pass",
    "pwd",
    "secret",
    "community",
    "credential",
    "token",
    "key",
    "_kg",
    "bearer",
    "authorization",
];

/// Words that precede the secret in the header `Authorization`.
const SCHEMES: [&str; 3] = ["basic", "bearer", "token"];

/// Endings of names whose values only describe a secret, such as `passwd_script` or `keyfile`.
const HARMLESS_ENDINGS: [&str; 8] =
    ["script", "file", "path", "dir", "type", "timeout", "bypass", "keyword"];

/// Digits of the longest timeout of the ring.
const MAX_TIMEOUT_DIGITS: usize = 8;

const QUOTES: [char; 2] = ['"', '\''];

/// Characters that can precede the name of an option inside of a value.
const SEPARATORS: [char; 6] = [',', ' ', '\t', '&', '?', ';'];

/// The kind of text that is searched.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    /// A file or a log in any format.
    File,
    /// The value of one attribute or parameter. It has no markup and no settings of the ring.
    Value,
}

impl Syntax {
    fn is_secret(self, name: &str, value: &str) -> bool {
        is_secret(name, value) || self == Self::Value && is_secret_name(name)
    }

    /// Characters that end a value without quotation marks, besides white space.
    const fn ends(self) -> &'static str {
        match self {
            Self::File => ",;&\"'<>",
            Self::Value => ",;&",
        }
    }
}

/// Whether a parameter with this name holds a secret.
#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // The address of a webhook often contains its password.
    name == "url"
        || SECRET_PARTS.iter().any(|part| name.contains(part))
            && !HARMLESS_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

fn is_secret(name: &str, value: &str) -> bool {
    let is_number =
        value.len() <= MAX_TIMEOUT_DIGITS && value.bytes().all(|it| it.is_ascii_digit());
    let is_ring_setting = name.contains("token") && is_number;
    // A script with arguments may be `echo PASSWORD`.
    let name = name.strip_suffix("script").filter(|_| value.contains(' ')).unwrap_or(name);
    is_secret_name(name) && !is_ring_setting
}

/// The value of an attribute or parameter as it may be shown.
#[must_use]
pub fn redact(name: &str, value: &str) -> String {
    if is_secret(name, value) {
        return HIDDEN.to_owned();
    }
    let value = hide_private_keys(value);
    replace(&value, in_value(&value, &mut |_| {}))
}

/// Whether the value of an attribute is a secret, or contains one.
#[must_use]
pub fn has_secret(name: &str, value: &str) -> bool {
    !value.is_empty() && redact(name, value) != value
}

/// The secrets inside of a value: options as in `ro,password=X` or `--password X`, headers as in
/// `X-Api-Key: X`, and the password of a URL. The first word of each is listed too, because a
/// program may split the value there.
#[must_use]
pub fn inside(value: &str) -> Vec<String> {
    let mut found = Vec::new();
    in_value(value, &mut |secret| {
        let word = secret.split(SEPARATORS).next().unwrap_or_default();
        // The last value of a JSON object is followed by its end, and its quotes may be escaped.
        let bare = word
            .split_once("\"}")
            .map_or(word, |it| it.0)
            .trim_matches(['"', '\'', '\\', '}', ']']);
        let before_pipe = bare.split('|').next().unwrap_or_default();
        found.extend([secret, word.trim_matches(QUOTES), bare, before_pipe].map(str::to_owned));
    });
    found.retain(|secret| !secret.is_empty() && !secret.contains(HIDDEN));
    found.dedup();
    found
}

/// Shorter values are removed only behind their name: they could be part of any word.
const MIN_LEN: usize = 4;

/// Known secrets, which are also removed where they stand without their name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Adds the secrets of a configuration.
    pub fn learn(&mut self, text: &str) {
        let _ = scan_file(text, &mut |value| {
            self.add(value);
        });
    }

    /// Adds a secret, in the spelling of XML as well as in its own.
    pub fn add(&mut self, value: &str) {
        let plain = unescape(value);
        for value in [value.trim(), plain.trim()] {
            if value.chars().count() >= MIN_LEN && value != HIDDEN {
                self.0.insert(value.to_owned());
            }
        }
    }

    /// The text without any secret.
    #[must_use]
    pub fn hide(&self, text: &str) -> String {
        // An attribute in a comment may span lines, so attributes come first.
        let text = hide_comments(&hide_attributes(&hide_entities(text), &mut |_| {}));
        let mut text = scan_file(&text, &mut |_| {});
        // The longest first: one secret may contain another one.
        let mut secrets: Vec<&String> = self.0.iter().collect();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        for secret in secrets {
            if text.contains(secret.as_str()) {
                text = text.replace(secret.as_str(), HIDDEN);
            }
        }
        text
    }
}

/// Replaces the predefined entities of XML.
fn unescape(value: &str) -> String {
    let entities =
        [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
    entities.iter().fold(value.to_owned(), |text, (from, to)| text.replace(from, to))
}

/// Replaces parts of a text, which may overlap.
fn replace(text: &str, mut ranges: Vec<Range<usize>>) -> String {
    ranges.sort_by_key(|range| range.start);
    let (mut clean, mut done) = (String::with_capacity(text.len()), 0);
    for range in ranges {
        if range.start >= done {
            clean.extend([&text[done..range.start], HIDDEN]);
        }
        done = done.max(range.end);
    }
    clean + &text[done..]
}

/// The positions of the secrets in a value, read both as plain text and as a command line. Passes
/// each secret to `found`.
fn in_value(value: &str, found: &mut dyn FnMut(&str)) -> Vec<Range<usize>> {
    let mut ranges = assignments(value, Syntax::Value, found);
    ranges.extend(command_line::secrets(value, found));
    ranges
}

/// Replaces the values of secrets behind their name and `=` or `:`, in options of commands,
/// private keys, and passwords in web addresses. Passes each value to `found`.
fn scan_file(text: &str, found: &mut dyn FnMut(&str)) -> String {
    // The blank lets an option at the start look like all others.
    let text = hide_attributes(&format!(" {text}"), found);
    let text = hide_private_keys(&hide_options(&text, found)[1..]);
    replace(&text, assignments(&text, Syntax::File, found))
}

/// Replaces the values of all XML entities: any of them may be a part of a password.
#[must_use]
pub fn hide_entities(text: &str) -> String {
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once("<!ENTITY") {
        let (name, quoted) = after.split_at(after.find(['"', '\'', '>']).unwrap_or(after.len()));
        clean.extend([before, "<!ENTITY", name]);
        rest = quoted;
        let Some(quote @ ('"' | '\'')) = quoted.chars().next() else { continue };
        let inner = &quoted[1..];
        let end = inner.find(quote).or_else(|| inner.find('\n')).unwrap_or(inner.len());
        let (value, tail) = inner.split_at(end);
        clean.extend([&quoted[..1], HIDDEN, &"\n".repeat(value.matches('\n').count())]);
        rest = tail;
    }
    clean + rest
}

/// Replaces the secrets in XML comments. Each line is read as a command line.
fn hide_comments(text: &str) -> String {
    let hide_line = |line: &str| {
        let mut ranges = in_value(line, &mut |_| {});
        // `hide_private_keys` needs the first line of a key intact, and then removes it.
        ranges.retain(|it| !begins_private_key(line) && !is_last_attribute(line, it.start));
        replace(line, ranges)
    };
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once("<!--") {
        let (comment, tail) = after.split_at(after.find("-->").unwrap_or(after.len()));
        let lines: Vec<String> = comment.split('\n').map(hide_line).collect();
        clean.extend([before, "<!--", &lines.join("\n")]);
        rest = tail;
    }
    clean + rest
}

/// Whether the last attribute value of a tag begins at `start`. Its shell word would include the
/// end of the tag, so it is left to [`hide_attributes`].
fn is_last_attribute(line: &str, start: usize) -> bool {
    let (before, after) = line.split_at(start);
    let quote = before.chars().next_back().filter(|it| QUOTES.contains(it));
    let tail = quote.and_then(|quote| after.split_once(quote)).map_or("", |it| it.1);
    before.trim_end_matches(QUOTES).ends_with('=')
        && (tail.starts_with("/>") || tail.starts_with('>'))
}

fn begins_private_key(line: &str) -> bool {
    line.contains("-----BEGIN") && line.contains("PRIVATE KEY")
}

fn hide_private_keys(text: &str) -> String {
    let (mut clean, mut in_key) = (String::with_capacity(text.len()), false);
    for line in text.split_inclusive('\n') {
        if begins_private_key(line) {
            clean.extend([HIDDEN, "\n"]);
            in_key = true;
        } else if !in_key {
            clean.push_str(line);
        }
        in_key &= !line.contains("-----END");
    }
    clean
}

/// Replaces each quoted value that is a secret or contains one. In XML, line breaks may stand
/// around the `=` and inside of the value. They are kept, so that line numbers stay true.
fn hide_attributes(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('=') {
        clean.extend([before, "="]);
        rest = after;
        let name = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
        let (blanks, quoted) = after.split_at(after.len() - after.trim_start().len());
        let Some(quote @ ('"' | '\'')) = quoted.chars().next() else { continue };
        // An attribute contains no `<`, so a quotation mark without its partner hides little.
        let Some(end) = quoted[1..].find([quote, '<']) else { continue };
        let (value, tail) = quoted[1..].split_at(end);
        let plain = unescape(value);
        if tail.starts_with(quote) && has_secret(name, &plain) {
            let all = if is_secret(name, value) { vec![value.to_owned()] } else { inside(&plain) };
            for secret in &all {
                found(secret);
            }
            clean.extend([blanks, &quoted[..1], HIDDEN, &"\n".repeat(value.matches('\n').count())]);
            rest = tail;
        }
    }
    clean + rest
}

/// Replaces `--password VALUE`, and the `-pVALUE` of database clients, in a text such as a log. Its
/// quotation marks need not be those of a shell.
fn hide_options(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    let mut has_curl = false;
    while let Some(at) = rest.find(" -") {
        let option = &rest[at + 1..];
        let name = option.split(|letter| !is_option_letter(letter)).next().unwrap_or_default();
        let is_attached = name.starts_with("-p") && !is_secret_name(name);
        let after = &option[if is_attached { "-p".len() } else { name.len() }..];
        let argument = if is_attached { after } else { after.trim_start_matches([' ', '\t']) };
        let (start, len) = argument_at(argument);
        let value = &argument[start..start + len];
        let is_separate = argument.len() < after.len() && !value.starts_with('-');
        has_curl |= rest[..at].contains("curl");
        let password = login_secret(name, value).filter(|_| has_curl);
        let is_secret = password.is_some() || is_secret(name, value);
        let is_hidden = len > 0 && (is_attached || (is_separate && is_secret));
        let kept = rest.len() - if is_hidden { argument.len() - start } else { after.len() };
        clean.push_str(&rest[..kept]);
        rest = &rest[kept..];
        if is_hidden {
            // Other programs have options such as `-print`, which must not be removed everywhere.
            if !is_attached {
                found(password.unwrap_or(value));
            }
            clean.push_str(HIDDEN);
            rest = &rest[len..];
        }
    }
    clean + rest
}

/// Start and length of an argument of a command, which may stand in an XML attribute.
fn argument_at(text: &str) -> (usize, usize) {
    let word = |text: &str| text.find(|it: char| it.is_whitespace() || "\"'<".contains(it));
    for quote in ["&quot;", "&apos;", "\"", "'"] {
        if let Some(inside) = text.strip_prefix(quote) {
            let line = &inside[..inside.find(['\n', '<']).unwrap_or(inside.len())];
            return (quote.len(), line.find(quote).unwrap_or(0));
        }
    }
    (0, word(text).unwrap_or(text.len()))
}

/// The positions of the secrets behind `=` or `:`. Passes each secret to `found`.
fn assignments(text: &str, syntax: Syntax, found: &mut dyn FnMut(&str)) -> Vec<Range<usize>> {
    let (mut ranges, mut line_end) = (Vec::new(), 0);
    for mut rest in text.split_inclusive('\n') {
        line_end += rest.len();
        while let Some(at) = rest.find(['=', ':']) {
            let (before, mark) = (&rest[..at], &rest[at..=at]);
            rest = &rest[at + 1..];
            if let Some(Range { start, end }) = assigned_secret(before, mark, rest, syntax) {
                found(&rest[start..end]);
                let offset = line_end - rest.len();
                ranges.push(offset + start..offset + end);
                rest = &rest[end..];
            }
        }
    }
    ranges
}

/// The position of the secret in the rest of a line, which follows the `mark`.
fn assigned_secret(before: &str, mark: &str, rest: &str, syntax: Syntax) -> Option<Range<usize>> {
    let name = before.trim_end().trim_end_matches(['"', '\'', '\\']);
    let is_letter = |letter: char| letter.is_alphanumeric() || "_-.".contains(letter);
    let name = match syntax {
        Syntax::File => name.rsplit(|letter| !is_letter(letter)).next()?,
        Syntax::Value => name.rsplit(SEPARATORS).next()?,
    };
    let mut value = rest.trim_start_matches([' ', '\t']);
    if name.to_ascii_lowercase().ends_with("authorization")
        && let Some((scheme, credentials)) = value.split_once(' ')
        && SCHEMES.iter().any(|it| it.eq_ignore_ascii_case(scheme))
    {
        value = credentials.trim_start_matches(' ');
    }
    let (offset, len) = value_at(value, syntax.ends());
    let start = rest.len() - value.len() + offset;
    let text = &rest[start..start + len];
    // Inside of a value, a bare colon also precedes a port, a path or the tag of an image.
    let is_assigned = syntax == Syntax::File || mark == "=" || start > 0 || is_header(name);
    // CIFS takes `user=NAME%PASSWORD`.
    let is_user = matches!(name, "user" | "username");
    if !text.is_empty() && is_assigned && syntax.is_secret(name, text) {
        Some(start..start + len)
    } else if let Some(at) = text.find('%').filter(|_| is_user) {
        Some(start + at + 1..start + len)
    } else {
        password_in_address(mark, before, rest, syntax).map(|end| 0..end)
    }
}

/// Whether the last word of a name is that of a secret, as in `X-Api-Key`. Names of programs often
/// contain the shortest of these words.
fn is_header(name: &str) -> bool {
    let word = name.rsplit(|it: char| !it.is_alphanumeric()).next().unwrap_or_default();
    let word = word.to_ascii_lowercase();
    let parts = ["passw", "passphrase", "pwd", "secret", "token", "credential", "apikey"];
    SECRET_PARTS.contains(&&*word) || parts.iter().any(|part| word.contains(part))
}

/// Start and length of a value, without its quotation marks. Outside of these, it ends at white
/// space or at one of the `ends`.
fn value_at(text: &str, ends: &str) -> (usize, usize) {
    let quote = text.chars().next().filter(|letter| QUOTES.contains(letter));
    let start = usize::from(quote.is_some());
    let rest = &text[start..];
    let quoted = quote.map_or(0, |quote| rest.find(quote).unwrap_or(rest.trim_end().len()));
    let word = rest.split(|it: char| it.is_whitespace() || ends.contains(it)).next();
    (start, quoted.max(word.unwrap_or_default().trim_end_matches(QUOTES).len()))
}

/// Length of the password in `http://user:password@host`, behind the second colon.
fn password_in_address(mark: &str, before: &str, after: &str, syntax: Syntax) -> Option<usize> {
    let word = before.rsplit(char::is_whitespace).next()?;
    if mark != ":" || !word.starts_with("//") {
        return None;
    }
    let is_markup = |it: char| syntax == Syntax::File && "\"<".contains(it);
    let rest = after.split(|it: char| it.is_whitespace() || is_markup(it)).next()?;
    rest.rfind('@').filter(|end| *end > 0)
}

#[cfg(test)]
mod tests;
