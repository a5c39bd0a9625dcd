//! Removes passwords and keys from texts.
//!
//! Values are found by their names, in any of the formats of a cluster: `cluster.conf`,
//! `corosync.conf`, shell variables, and options inside of values such as mount options. The values
//! found in the configuration are then removed from all other texts too, because a fence agent may
//! have printed its password into a log. If in doubt, a value is removed.

use std::collections::BTreeSet;

/// Replaces a secret.
pub(in crate::cluster) const HIDDEN: &str = "(hidden)";

/// Parts of names of secrets.
const SECRET_PARTS: [&str; 8] =
    ["pass", "pwd", "secret", "community", "credential", "token", "key", "_kg"];

/// Names with such a part whose values are no secrets.
const HARMLESS: [&str; 3] = ["keyfile", "keyword", "bypass"];

/// Shorter values are removed only behind their name: they could be part of any word.
const MIN_LEN: usize = 4;

/// Secrets of this node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Adds the secrets of a configuration.
    pub(super) fn learn(&mut self, text: &str) {
        let _ = scan(text, &mut |value| {
            self.add(value);
        });
    }

    /// Adds a secret, in the spelling of XML as well as in its own.
    pub(super) fn add(&mut self, value: &str) {
        let entities =
            [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
        let plain =
            entities.iter().fold(value.to_owned(), |text, (from, to)| text.replace(from, to));
        for value in [value.trim(), plain.trim()] {
            if value.chars().count() >= MIN_LEN && value != HIDDEN {
                self.0.insert(value.to_owned());
            }
        }
    }

    /// The text without any secret.
    pub(super) fn hide(&self, text: &str) -> String {
        let mut text = scan(text, &mut |_| {});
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

/// A configuration without its secrets.
pub(in crate::cluster) fn without_secrets(text: &str) -> String {
    scan(text, &mut |_| {})
}

fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    // The token timeout and similar settings of the ring are numbers.
    let is_timeout = name.contains("token") && value.bytes().all(|byte| byte.is_ascii_digit());
    // The address of a webhook often contains its password.
    name == "url" || has(&SECRET_PARTS) && !has(&HARMLESS) && !is_timeout
}

/// Replaces the values of secrets in `NAME=VALUE` and `NAME: VALUE`, in options of commands,
/// private keys, and passwords in web addresses. Passes each value to `found`.
fn scan(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let text = hide_options(&hide_attributes(text, found), found);
    let mut clean = String::with_capacity(text.len());
    let mut in_key = false;
    for line in text.split_inclusive('\n') {
        let begins = line.contains("-----BEGIN") && line.contains("PRIVATE KEY");
        if begins || in_key {
            in_key = !line.contains("-----END");
            if begins {
                clean.push_str(HIDDEN);
                clean.push('\n');
            }
            continue;
        }
        scan_line(line, &mut clean, found);
    }
    clean
}

/// Replaces the quoted values of secrets. In XML, line breaks may stand around the `=` and inside
/// of the value. They are kept, so that line numbers stay true.
fn hide_attributes(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('=') {
        clean.extend([before, "="]);
        rest = after;
        let name = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
        let (blanks, quoted) = after.split_at(after.len() - after.trim_start().len());
        let Some(quote @ ('"' | '\'')) = quoted.chars().next() else { continue };
        // An attribute contains no `<`, so a quotation mark without its partner hides little.
        let Some(end) = quoted[1..].find([quote, '<']).filter(|_| is_secret(name, "text")) else {
            continue;
        };
        let (value, tail) = quoted[1..].split_at(end);
        if tail.starts_with(quote) && !value.is_empty() && is_secret(name, value) {
            found(value);
            clean.extend([blanks, &quoted[..1], HIDDEN, &"\n".repeat(value.matches('\n').count())]);
            rest = tail;
        }
    }
    clean + rest
}

/// Replaces secrets in command lines: `--password VALUE`, and the `-pVALUE` of database clients.
fn hide_options(text: &str, found: &mut dyn FnMut(&str)) -> String {
    let (mut clean, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(at) = rest.find(" -") {
        let option = &rest[at + 1..];
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let name = &option[..option.find(|letter| !is_letter(letter)).unwrap_or(option.len())];
        let is_attached = name.starts_with("-p") && !is_secret(name, "");
        let after = &option[if is_attached { "-p".len() } else { name.len() }..];
        let argument = if is_attached { after } else { after.trim_start_matches([' ', '\t']) };
        let (start, len) = argument_at(argument);
        let value = &argument[start..start + len];
        let is_separate = argument.len() < after.len() && !value.starts_with('-');
        let is_hidden = len > 0 && (is_attached || (is_separate && is_secret(name, value)));
        let kept = rest.len() - if is_hidden { argument.len() - start } else { after.len() };
        clean.push_str(&rest[..kept]);
        rest = &rest[kept..];
        if is_hidden {
            // Other programs have options such as `-print`, which must not be removed everywhere.
            if !is_attached {
                found(value);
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

fn scan_line(line: &str, clean: &mut String, found: &mut dyn FnMut(&str)) {
    let mut rest = line;
    while let Some(at) = rest.find(['=', ':']) {
        let (before, after) = rest.split_at(at);
        let (mark, after) = after.split_at(1);
        clean.push_str(before);
        clean.push_str(mark);
        rest = after;
        let name = before.trim_end().trim_end_matches(['"', '\'']);
        let is_letter = |letter: char| letter.is_alphanumeric() || "_-.".contains(letter);
        let name = name.rsplit(|letter| !is_letter(letter)).next().unwrap_or_default();
        let blanks = rest.len() - rest.trim_start_matches([' ', '\t']).len();
        let value = value_at(&rest[blanks..]);
        let start = blanks + value.start;
        let text = &rest[start..start + value.len];
        if !text.is_empty() && is_secret(name, text) {
            found(text);
            clean.push_str(&rest[..start]);
            clean.push_str(HIDDEN);
            rest = &rest[start + value.len..];
        } else if let Some(end) = password_in_address(mark, before, rest) {
            found(&rest[..end]);
            clean.push_str(HIDDEN);
            rest = &rest[end..];
        }
    }
    clean.push_str(rest);
}

/// Position of a value, without its quotation marks.
struct Value {
    start: usize,
    len: usize,
}

fn value_at(text: &str) -> Value {
    if let Some(quote) = text.chars().next().filter(|letter| ['"', '\''].contains(letter)) {
        let inside = &text[1..];
        return Value { start: 1, len: inside.find(quote).unwrap_or(inside.trim_end().len()) };
    }
    let end = text.find(|it: char| it.is_whitespace() || ",;&\"'<>".contains(it));
    Value { start: 0, len: end.unwrap_or(text.len()) }
}

/// Length of the password in `http://user:password@host`, behind the second colon.
fn password_in_address(mark: &str, before: &str, after: &str) -> Option<usize> {
    let word = before.rsplit(char::is_whitespace).next()?;
    let end = after.find(|it: char| it == '@' || it == '/' || it.is_whitespace())?;
    let is_password = mark == ":" && word.starts_with("//") && after[end..].starts_with('@');
    (is_password && end > 0).then_some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every secret contains "S3cret".
    #[test]
    fn secrets_of_all_sources_are_hidden() {
        for text in [
            r#"<fencedevice name="apc" agent="fence_apc" login="root" passwd="S3cret a,b"/>"#,
            r#"<fencedevice snmp_priv_passwd='S3cret' community="S3cret" secret_key="S3cret"/>"#,
            r#"<netfs name="a" options="user=x,password=S3cret,ro"/>"#,
            r#"<!-- old: passwd="S3cret" --><totem token="3000" key="S3cret"/>"#,
            r#"<run command="reload --password S3cret --fast"/><run command="mysql -pS3cret a"/>"#,
            r#"<run command="a --api-key 'b S3cret' -passwd &quot;c S3cret&quot;"/>"#,
            "<fencedevice passwd=\n  \"S3cret\" community\r\n= 'a\nS3cret'/>",
            "totem {\n  key: S3cret\n}\n",
            "COROSYNC_LDAP_BINDPWD=\"S3cret\"\nexport PASSWORD=S3cret\n",
            "nodes { \"apiToken\": \"S3cret\" }",
            "hook http://monitor:S3cret@192.0.2.1:80/x failed\n",
            "a\n-----BEGIN PRIVATE KEY-----\nS3cret\nS3cret\n-----END PRIVATE KEY-----\nb\n",
        ] {
            let hidden = Secrets::default().hide(text);
            assert!(!hidden.contains("S3cret") && hidden.contains(HIDDEN), "{hidden}");
        }
    }

    #[test]
    fn everything_else_is_kept() {
        for text in [
            r#"<cman keyfile="/etc/cluster/key" two_node="1"/><totem token="3000" consensus="1"/>"#,
            "Nov 20 10:40:00 rgmanager service:www is started on http://192.0.2.1:80/\n",
            "a: b = c\n\n",
            "mkdir -p /srv/a; b --keyfile /etc/key --token 3000 --password --next -",
        ] {
            assert_eq!(Secrets::default().hide(text), text);
        }
    }

    #[test]
    fn known_secrets_are_removed_from_logs() {
        let mut secrets = Secrets::default();
        secrets
            .learn(r#"<fencedevice passwd="red&amp;hat"/><fencedevice passwd="red&amp;hat123"/>"#);
        secrets.learn("community=\"abc\"");
        let log =
            "fence_apc -a 192.0.2.1 -l root -p red&hat123 -x: abc, or red&hat, or red&amp;hat";
        let clean = "fence_apc -a 192.0.2.1 -l root -p (hidden) -x: abc, or (hidden), or (hidden)";
        assert_eq!(secrets.hide(log), clean);
    }
}
