//! The one definition of a secret, and its removal from texts (redaction).
//!
//! Secrets are found by their names, in any of the formats of a cluster: `cluster.conf`,
//! `corosync.conf`, shell variables, and options inside of values such as mount options. If in
//! doubt, a value is a secret. So is a whole command line: any of its words can be a password.

use std::collections::BTreeSet;
use std::ops::Range;

/// Replaces a secret.
pub const HIDDEN: &str = "(hidden)";

/// Parts of the names of secrets.
const SECRET_PARTS: [&str; 11] = [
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
    "webhook",
];

/// Names that stand for a secret only in the query of a web address.
const QUERY_SECRETS: [&str; 4] = ["auth", "code", "sig", "signature"];

/// Parts of the names of command lines.
const COMMAND_PARTS: [&str; 4] = ["command", "cmd", "program", "exec"];

/// Words that precede the secret in the header `Authorization`.
const SCHEMES: [&str; 3] = ["basic", "bearer", "token"];

/// Endings of names whose values only describe a secret, such as `passwd_script` or `keyfile`.
const HARMLESS_ENDINGS: [&str; 9] =
    ["script", "file", "path", "dir", "type", "timeout", "bypass", "keyword", "prompt"];

/// The fence agents print a whole command line behind these words.
const FAILED_COMMAND: [&str; 2] = ["Unable to run ", "Cannot run command "];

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
    SECRET_PARTS.iter().any(|part| name.contains(part)) && !is_harmless(&name)
}

fn is_harmless(name: &str) -> bool {
    HARMLESS_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

fn is_secret(name: &str, value: &str) -> bool {
    let is_number =
        value.len() <= MAX_TIMEOUT_DIGITS && value.bytes().all(|it| it.is_ascii_digit());
    let is_ring_setting = name.contains("token") && is_number;
    // A script with arguments may be `echo PASSWORD`.
    let name = name.strip_suffix("script").filter(|_| value.contains(' ')).unwrap_or(name);
    is_secret_name(name) && !is_ring_setting
}

/// Whether a parameter holds a command line, or options for one. The name of a program alone does
/// not count.
#[must_use]
pub fn is_command_line(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_program = value.chars().all(|it| it.is_alphanumeric() || "/._-".contains(it));
    let is_command = COMMAND_PARTS.iter().any(|part| name.contains(part)) && !is_harmless(&name)
        || name.ends_with("script")
        || matches!(&*name, "claim" | "claimed" | "ready");
    is_command && !is_program || has_option(value) && !matches!(&*name, "name" | "ref" | "nodes")
}

/// Whether a text has a word such as `-a` or `--password`.
fn has_option(text: &str) -> bool {
    let mut names = text.split_whitespace().filter_map(|word| word.strip_prefix('-'));
    names.any(|it| it.trim_start_matches('-').starts_with(|it: char| it.is_ascii_alphabetic()))
}

/// Whether the whole value of an attribute is secret. That includes the URL of an alert, because a
/// webhook needs no other credential.
fn is_all_secret(element: &str, name: &str, value: &str) -> bool {
    is_secret(name, value) || is_command_line(name, value) || (element, name) == ("alert", "url")
}

/// The value of a parameter of an agent as it may be shown.
#[must_use]
pub fn redact(name: &str, value: &str) -> String {
    redact_attribute("", name, value)
}

/// The value of an attribute of this element as it may be shown.
#[must_use]
pub fn redact_attribute(element: &str, name: &str, value: &str) -> String {
    if is_all_secret(element, name, value) {
        return HIDDEN.to_owned();
    }
    let value = hide_private_keys(value);
    replace(&value, assignments(&value, Syntax::Value, &mut |_| {}))
}

/// The secrets that [`redact_attribute`] hides: the whole value, or parts of it.
#[must_use]
pub fn of_attribute(element: &str, name: &str, value: &str) -> Vec<String> {
    if value.is_empty() || redact_attribute(element, name, value) == value {
        return Vec::new();
    }
    let mut found = inside(value);
    if is_all_secret(element, name, value) || found.is_empty() {
        found.push(value.to_owned());
    }
    found
}

/// The secrets inside of a value: options as in `ro,password=X` or `--password X`, headers as in
/// `X-Api-Key: X`, and the password of a URL. The first word of each is listed too, because a
/// program may split the value there.
#[must_use]
pub fn inside(value: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut add = |secret: &str| {
        let word = secret.split(SEPARATORS).next().unwrap_or_default();
        // The last value of a JSON object is followed by its end, and its quotes may be escaped.
        let bare = word
            .split_once("\"}")
            .map_or(word, |it| it.0)
            .trim_matches(['"', '\'', '\\', '}', ']']);
        let before_pipe = bare.split('|').next().unwrap_or_default();
        found.extend([secret, word.trim_matches(QUOTES), bare, before_pipe].map(str::to_owned));
    };
    assignments(value, Syntax::Value, &mut add);
    options(value, Syntax::Value, &mut add);
    found.retain(|secret| !secret.is_empty() && !secret.contains(HIDDEN));
    found.dedup();
    found
}

/// The arguments of the commands that a fence agent could not run. They have its password, also one
/// from a script, which nothing else shows.
pub fn failed_commands(output: &str) -> impl Iterator<Item = &str> {
    let commands = output
        .lines()
        .filter_map(|line| FAILED_COMMAND.iter().find_map(|words| Some(line.split_once(words)?.1)));
    commands.filter_map(|it| Some(it.split_once(' ')?.1.trim())).filter(|it| has_option(it))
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
        let hide_commands = |line: &str| {
            failed_commands(line).fold(line.to_owned(), |it, all| it.replace(all, HIDDEN))
        };
        let text: String = text.split_inclusive('\n').map(hide_commands).collect();
        // An attribute in a comment may span lines, so attributes come first.
        let text = hide_comments(&hide_attributes(&hide_entities(&text), &mut |_| {}));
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

/// Replaces the values of secrets behind their name and `=` or `:`, or behind their option, private
/// keys, and passwords in web addresses. Passes each value to `found`.
fn scan_file(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let text = hide_private_keys(&hide_attributes(text, found));
    let mut ranges = assignments(&text, Syntax::File, found);
    ranges.extend(options(&text, Syntax::File, found));
    replace(&text, ranges)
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

/// Replaces the secrets in XML comments. A line with an option counts as a command line.
fn hide_comments(text: &str) -> String {
    let hide_line = |line: &str| {
        // `hide_private_keys` needs the first line of a key intact, and then removes it.
        if has_option(line) && !line.contains("-----") {
            line.replacen(line.trim(), HIDDEN, 1)
        } else {
            line.to_owned()
        }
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
    let mut element = "";
    while let Some((before, after)) = rest.split_once('=') {
        clean.extend([before, "="]);
        rest = after;
        if let Some((_, tag)) = before.rsplit_once('<') {
            element = tag.split(char::is_whitespace).next().unwrap_or_default();
        }
        let name = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
        let (blanks, quoted) = after.split_at(after.len() - after.trim_start().len());
        let Some(quote @ ('"' | '\'')) = quoted.chars().next() else { continue };
        // An attribute contains no `<`, so a quotation mark without its partner hides little.
        let Some(end) = quoted[1..].find([quote, '<']) else { continue };
        let (value, tail) = quoted[1..].split_at(end);
        let secrets = of_attribute(element, name, &unescape(value));
        if tail.starts_with(quote) && !secrets.is_empty() {
            secrets.iter().for_each(|secret| found(secret));
            if is_secret(name, value) {
                found(value);
            }
            clean.extend([blanks, &quoted[..1], HIDDEN, &"\n".repeat(value.matches('\n').count())]);
            rest = tail;
        }
    }
    clean + rest
}

/// The positions of the values of options whose name is that of a secret, as in `--password VALUE`.
/// Passes each value to `found`.
fn options(text: &str, syntax: Syntax, found: &mut dyn FnMut(&str)) -> Vec<Range<usize>> {
    let is_letter = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
    let (mut ranges, mut end) = (Vec::new(), 0);
    for word in text.split_inclusive(char::is_whitespace) {
        end += word.len();
        let name = word.trim_end_matches([' ', '\t']);
        if !name.starts_with('-') || !name.chars().all(is_letter) || !is_secret_name(name) {
            continue;
        }
        let argument = text[end..].trim_start_matches([' ', '\t']);
        let (offset, len) = value_at(argument, syntax.ends());
        let start = text.len() - argument.len() + offset;
        let value = &text[start..start + len];
        let is_option = syntax == Syntax::File && value.starts_with('-');
        if !value.is_empty() && !is_option && syntax.is_secret(name, value) {
            found(value);
            ranges.push(start..start + len);
        }
    }
    ranges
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
    // A heuristic in `corosync.conf` has the rest of its line.
    if mark == ":" && name.starts_with("exec_") && is_command_line(name, rest.trim()) {
        return Some(rest.len() - rest.trim_start().len()..rest.trim_end().len());
    }
    // CIFS takes `user=NAME%PASSWORD`.
    let is_user = matches!(name, "user" | "username");
    let is_in_query =
        QUERY_SECRETS.contains(&name) && before.trim_end_matches(name).ends_with(['?', '&']);
    if !is_user && !is_in_query && !is_secret_name(name) {
        return login_in_address(mark, before, rest, syntax);
    }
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
    if !text.is_empty() && is_assigned && (is_in_query || syntax.is_secret(name, text)) {
        Some(start..start + len)
    } else if let Some(at) = text.find('%').filter(|_| is_user) {
        Some(start + at + 1..start + len)
    } else {
        login_in_address(mark, before, rest, syntax)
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

/// The position of the password in `http://USER:PASSWORD@host`, behind the second colon, or of the
/// token in `http://TOKEN@host`, behind the first.
fn login_in_address(mark: &str, before: &str, after: &str, syntax: Syntax) -> Option<Range<usize>> {
    let word = before.rsplit(char::is_whitespace).next().filter(|_| mark == ":")?;
    let is_end = |it: char| it.is_whitespace() || syntax == Syntax::File && "\"<".contains(it);
    if word.starts_with("//") {
        return after.split(is_end).next()?.rfind('@').filter(|end| *end > 0).map(|end| 0..end);
    }
    let is_web = word.ends_with("http") || word.ends_with("https");
    let rest = after.strip_prefix("//").filter(|_| is_web)?;
    let (token, _) = rest.split(|it| is_end(it) || "/:?".contains(it)).next()?.rsplit_once('@')?;
    // An address of mail may be the name of the user, with a password behind it.
    let has_password = rest.split(|it| is_end(it) || it == '/').next()?.matches('@').count() > 1;
    (!has_password).then_some("//".len().."//".len() + token.len())
}

#[cfg(test)]
mod tests;
