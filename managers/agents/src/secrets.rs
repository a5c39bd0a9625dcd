//! Removes passwords from the output of agents (redaction).
//!
//! A verbose agent prints the commands that it runs, with their passwords. Its output reaches logs
//! and status displays that every user can read. Parameters count as secret by their names, and
//! their values are also found in the usual quoted spellings.

use text::secrets::{self, is_command_line, is_secret_name};

use crate::Call;

const HIDDEN: &[u8] = secrets::HIDDEN.as_bytes();

/// A shorter secret is only replaced where it is a whole word.
const MIN_LEN: usize = 4;

/// Whether the value of an agent's parameter with this name is secret.
#[must_use]
pub fn is_secret(name: &str) -> bool {
    is_secret_name(name.strip_prefix("OCF_RESKEY_").unwrap_or(name))
}

/// All spellings of the secrets of one call and of its messages, the longest first.
pub(crate) struct Secrets(Vec<Vec<u8>>);

impl Secrets {
    pub(crate) fn of(call: &Call, messages: &str) -> Self {
        let input = String::from_utf8_lossy(&call.input);
        let lines = input.lines().filter_map(|line| line.split_once('='));
        let variables = call.variables.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let values = lines.chain(variables).flat_map(|(name, value)| secret_values(name, value));
        let arguments = call.arguments.iter().flat_map(|it| secrets::inside(&it.to_string_lossy()));
        let commands = secrets::failed_commands(messages).map(str::to_owned);
        let values: Vec<String> = values.chain(arguments).chain(commands).collect();
        let values = values.iter().flat_map(|it| it.lines()).map(str::trim);
        let values = values.filter(|value| !value.is_empty());
        let mut all: Vec<Vec<u8>> = values.flat_map(spellings).map(String::into_bytes).collect();
        all.sort_by(|one, other| (other.len(), other).cmp(&(one.len(), one)));
        all.dedup();
        Self(all)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn hide(&self, output: &[u8]) -> Vec<u8> {
        let in_word = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
        let (mut hidden, mut rest) = (Vec::with_capacity(output.len()), output);
        while let Some((first, others)) = rest.split_first() {
            let after_secret = |secret: &Vec<u8>| {
                let after = rest.strip_prefix(secret.as_slice())?;
                let is_word = !in_word(hidden.last()) && !in_word(after.first());
                (secret.len() >= MIN_LEN || is_word).then_some(after)
            };
            if let Some(after) = self.0.iter().find_map(after_secret) {
                hidden.extend_from_slice(HIDDEN);
                rest = after;
            } else {
                hidden.push(*first);
                rest = others;
            }
        }
        hidden
    }

    /// Removes the parts of secrets that a gap between `head` and `tail` has cut. Returns the
    /// number of removed bytes.
    pub(crate) fn trim_at_gap(&self, head: &mut Vec<u8>, tail: &mut Vec<u8>) -> usize {
        let cuts = || self.0.iter().flat_map(|it| (1..it.len()).map(|at| it.split_at(at)));
        let before = cuts().filter(|(start, _)| head.ends_with(start)).map(|cut| cut.0.len()).max();
        let after = cuts().filter(|(_, end)| tail.starts_with(end)).map(|cut| cut.1.len()).max();
        let (before, after) = (before.unwrap_or(0), after.unwrap_or(0));
        head.truncate(head.len() - before);
        tail.drain(..after);
        before + after
    }
}

/// The secrets of one parameter: its value, or parts of it.
fn secret_values(name: &str, value: &str) -> Vec<String> {
    if is_secret(name) {
        return vec![value.to_owned()];
    }
    let mut found = secrets::inside(value);
    // A single option, such as `-v`, would be removed from all other commands in the output.
    let is_line = value.trim().contains(char::is_whitespace) && is_command_line(name, value);
    found.extend(is_line.then(|| value.to_owned()));
    found
}

/// A value as it is, and as shells, Python, JSON, XML and URLs quote it.
fn spellings(value: &str) -> [String; 8] {
    let percent = |byte: u8| match byte {
        _ if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) => char::from(byte).into(),
        _ => format!("%{byte:02X}"),
    };
    let backslashes = value.replace('\\', r"\\");
    [
        value.to_owned(),
        value.replace('\'', r#"'"'"'"#),
        value.replace('\'', r"'\''"),
        backslashes.replace('\'', r"\'"),
        backslashes.replace('"', r#"\""#),
        backslashes,
        quick_xml::escape::escape(value).into_owned(),
        value.bytes().map(percent).collect(),
    ]
}

#[cfg(test)]
mod tests;
