//! Converts a configuration of csync2 to the element `files` of `cluster.conf`.
//!
//! The result selects the same files as `csync2 -x`, or the import fails and names the line. Keys,
//! certificates and the database have no counterpart: the cluster has its own. Statements with
//! another effect here are reported as comments in the result.

mod parser;
mod patterns;
mod tokens;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::io;
use std::path::Path;

use confdb::cluster::files::{Action, Conflicts, Group, Pattern, Prefix, common_paths};
use text::printable;

use self::parser::Source;
use self::tokens::Token;
use crate::rules::Rules;

/// Maximum number of backups of each file in `cluster.conf`.
const MAX_GENERATIONS: u32 = 1000;

/// Maximum number of commands of an action. Each one gets a copy of its patterns.
const MAX_COMMANDS: usize = 32;

/// Paths that must differ between nodes, and why. The import warns of groups that include them.
const LOCAL_PATHS: [(&str, &str); 3] = [
    (
        "/etc/hostname /etc/machine-id /var/lib/dbus/machine-id /etc/ssh/ssh_host_ed25519_key \
         /etc/iscsi/initiatorname.iscsi /etc/fstab /etc/network/interfaces",
        "these files belong to one host",
    ),
    ("/run /proc /sys /dev", "these directories hold the state of a running host"),
    ("/etc/cluster /var/lib/cluster /var/log/cluster", "the cluster keeps its own state there"),
];

/// A configuration of csync2.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Configuration {
    groups: Vec<Group>,
    prefixes: Vec<Prefix>,
    backup_directory: Option<String>,
    backup_generations: Option<String>,
    /// Statements with another effect here, for the user.
    notes: Vec<String>,
}

/// The result of [`import`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Import {
    /// The element `files` of `cluster.conf`, with the notes as comments.
    pub xml: String,
    /// Statements with another effect here, and warnings. Each is one printable line.
    pub notes: Vec<String>,
    /// Why a cluster would refuse the result: files that are in two groups.
    pub overlaps: Vec<String>,
}

/// Attributes of a group that [`Configuration`] cannot hold: `receive_only` and `conflicts`.
type Policy = Vec<(&'static str, String)>;

/// Converts a configuration with all files that it includes, at most 1 MiB together.
///
/// # Errors
/// A file cannot be read, is no configuration of csync2, or has no exact translation. The text
/// names the line.
pub fn import(path: &Path) -> io::Result<Import> {
    let (configuration, policies) = translate(path)?;
    let notes = configuration.notes.iter().map(|note| printable(note).into_owned()).collect();
    let xml = write_xml(&configuration, &policies);
    Ok(Import { overlaps: overlaps(&configuration), xml, notes })
}

fn overlaps(configuration: &Configuration) -> Vec<String> {
    let Configuration { groups, prefixes, .. } = configuration;
    let nodes = BTreeSet::from_iter(groups.iter().flat_map(|it| &it.nodes).map(String::as_str));
    let found = common_paths(groups, prefixes, nodes).into_iter();
    let texts = found.map(|([one, other], path)| {
        format!("{path} is in the groups {one} and {other}: exclude it from one of them")
    });
    texts.map(|it| printable(&it).into_owned()).collect()
}

fn translate(path: &Path) -> io::Result<(Configuration, Vec<Policy>)> {
    let source = parser::parse(tokens::read(path)?)?;
    if source.groups.is_empty() {
        return Err(tokens::invalid(&format!("{}: there is no group to import", path.display())));
    }
    let mut result = Configuration {
        prefixes: prefixes(&source)?,
        notes: source.notes.clone(),
        ..Configuration::default()
    };
    let mut names = BTreeSet::new();
    for (group, patterns) in source.groups.iter().zip(patterns::translate(&source)?) {
        let name = trimmed(&group.name)?;
        if name.contains(['/', ':']) || name.starts_with('.') || !names.insert(name) {
            let what = "rename this group: its name must be unique, without /, : and a leading dot";
            return Err(group.name.error(what));
        }
        let nodes = nodes(group)?;
        let actions = actions(&source, group)?;
        let translated = Group { name: name.to_owned(), nodes, patterns, actions };
        result.backups(group)?;
        result.warn_of_local_paths(&translated);
        result.groups.push(translated);
    }
    let mut seen = BTreeSet::new();
    result.notes.retain(|note| seen.insert(note.clone()));
    Ok((result, source.groups.iter().map(policy).collect::<io::Result<_>>()?))
}

fn nodes(group: &parser::Group) -> io::Result<Vec<String>> {
    if group.hosts.is_empty() {
        // Without nodes, a group applies to all of them.
        return Err(group.name.error("csync2 ignores a group without a host; remove it"));
    }
    let name = |(host, _): &(Token, bool)| match host.text.contains(char::is_whitespace) {
        true => Err(host.error("the name of a host contains a blank")),
        false => Ok(host.text.clone()),
    };
    group.hosts.iter().map(name).collect()
}

fn policy(group: &parser::Group) -> io::Result<Policy> {
    let receivers = group.hosts.iter().filter(|(_, only_receives)| *only_receives);
    let receivers: Vec<&str> = receivers.map(|(host, _)| &host.text[..]).collect();
    let mut policy = Policy::new();
    policy.extend((!receivers.is_empty()).then(|| ("receive_only", receivers.join(" "))));
    if let Some(method) = group.auto.as_ref().filter(|method| method.text != "none") {
        let is_method = |(word, it): &(&str, _)| *word == method.text && *it != Conflicts::Stop;
        if !Conflicts::WORDS.iter().any(is_method) {
            return Err(method.error(&format!("auto has no method {:?}", method.text)));
        }
        policy.push(("conflicts", method.text.clone()));
    }
    Ok(policy)
}

impl Configuration {
    /// Takes over the settings for backups, which apply to all groups here.
    fn backups(&mut self, group: &parser::Group) -> io::Result<()> {
        if let Some(path) = group.backup_directory.as_ref().filter(|it| !it.text.starts_with('/')) {
            return Err(path.error("backup-directory needs an absolute path"));
        }
        let is_count = |it: &Token| it.text.parse().is_ok_and(|it: u32| it <= MAX_GENERATIONS);
        if let Some(count) = group.backup_generations.as_ref().filter(|it| !is_count(it)) {
            let what = format!("backup-generations needs a number up to {MAX_GENERATIONS}");
            return Err(count.error(&what));
        }
        for (setting, token) in [
            (&mut self.backup_directory, &group.backup_directory),
            (&mut self.backup_generations, &group.backup_generations),
        ] {
            let Some(token @ Token { text, .. }) = token else { continue };
            if setting.replace(text.clone()).is_some_and(|before| before != *text) {
                self.notes.push(format!("{}: {text} applies to all groups", token.place()));
            }
        }
        Ok(())
    }

    fn warn_of_local_paths(&mut self, group: &Group) {
        // Only prefixes differ between nodes.
        let count = if self.prefixes.is_empty() { 1 } else { 128 };
        let nodes = group.nodes.iter().take(count);
        let rules: Vec<Rules> = nodes.map(|node| Rules::new(group, &self.prefixes, node)).collect();
        for (paths, why) in LOCAL_PATHS {
            let is_included = |path: &&str| rules.iter().any(|it| it.includes(path.as_bytes()));
            let included: Vec<&str> = paths.split(' ').filter(is_included).collect();
            if !included.is_empty() {
                let (name, paths) = (&group.name, included.join(", "));
                self.notes
                    .push(format!("warning: group {name} includes {paths}; exclude them: {why}"));
            }
        }
    }
}

/// The text of a token, if `cluster.conf` keeps it: its reader removes blanks around values.
fn trimmed(token: &Token) -> io::Result<&str> {
    let text = token.text.trim_end_matches('/');
    if text.trim() != text {
        return Err(token.error("the text begins or ends with a blank; in a pattern, write [ ]"));
    }
    Ok(&token.text)
}

fn prefixes(source: &Source) -> io::Result<Vec<Prefix>> {
    let (mut prefixes, mut names) = (Vec::new(), BTreeSet::from(["host", "csync2"]));
    for prefix in &source.prefixes {
        let name = trimmed(&prefix.name)?;
        if name.contains(['%', '/', '*', '?', '[', '\\']) || !names.insert(name) {
            let what = "rename this prefix: it needs a plain, unique name, not host or csync2";
            return Err(prefix.name.error(what));
        }
        for (host, path) in &prefix.paths {
            let has_class = ["[:", "[.", "[="].iter().any(|start| host.text.contains(start));
            if has_class || host.text.contains(['{', '\\']) || host.text.starts_with('!') {
                return Err(host.error("a pattern for hosts may only use *, ? and ranges"));
            }
            if !path.text.starts_with('/') || path.text.contains("%host%") {
                return Err(path.error("a prefix needs an absolute path without %host%"));
            }
            let (host, path) = (trimmed(host)?.to_owned(), trimmed(path)?.to_owned());
            prefixes.push(Prefix { name: name.to_owned(), host, path });
        }
    }
    Ok(prefixes)
}

/// One action for each command: csync2 gives each a shell of its own.
fn actions(source: &Source, group: &parser::Group) -> io::Result<Vec<Action>> {
    let mut actions = Vec::new();
    for action in &group.actions {
        if let Some(command) = action.commands.get(MAX_COMMANDS) {
            return Err(command.error(&format!("an action has at most {MAX_COMMANDS} commands")));
        }
        let patterns = action.patterns.iter().map(|it| patterns::translate_action(source, it));
        let patterns = patterns.collect::<io::Result<Vec<_>>>()?;
        let commands = action.commands.iter().map(|it| it.text.trim()).filter(|it| !it.is_empty());
        actions.extend(commands.map(|command| Action {
            command: command.to_owned(),
            patterns: patterns.clone(),
            local: action.local,
        }));
    }
    Ok(actions)
}

/// The element `files` of `cluster.conf`.
fn write_xml(configuration: &Configuration, policies: &[Policy]) -> String {
    let Configuration { groups, prefixes, backup_directory, backup_generations, notes } =
        configuration;
    let mut text = String::new();
    for note in notes {
        // Two hyphens would end the comment.
        let note = printable(note).replace("--", "- -").replace("--", "- -");
        let _ = writeln!(text, "<!-- {note} -->");
    }
    text.push_str("<files");
    attribute(&mut text, "backup-directory", backup_directory.as_deref());
    attribute(&mut text, "backup-generations", backup_generations.as_deref());
    text.push_str(">\n");
    for Prefix { name, host, path } in prefixes {
        element(&mut text, "  <prefix", &[("name", name), ("host", host), ("path", path)]);
    }
    for (index, Group { name, nodes, patterns, actions }) in groups.iter().enumerate() {
        text.push_str("  <group");
        attribute(&mut text, "name", Some(name));
        attribute(&mut text, "nodes", Some(&nodes.join(" ")));
        for (name, value) in policies.get(index).into_iter().flatten() {
            attribute(&mut text, name, Some(value));
        }
        text.push_str(">\n");
        for Pattern { path, include } in patterns {
            let name = if *include { "    <include" } else { "    <exclude" };
            element(&mut text, name, &[("path", path)]);
        }
        actions.iter().for_each(|action| write_action(&mut text, action));
        text.push_str("  </group>\n");
    }
    text.push_str("</files>\n");
    text
}

fn write_action(text: &mut String, Action { command, patterns, local }: &Action) {
    let local = if *local { "yes" } else { "no" };
    // Blanks separate the patterns in the attribute.
    if !patterns.iter().any(|pattern| pattern.contains(char::is_whitespace)) {
        let attributes =
            [("command", &command[..]), ("path", &patterns.join(" ")), ("local", local)];
        return element(text, "    <run", &attributes);
    }
    text.push_str("    <run");
    attribute(text, "command", Some(command));
    attribute(text, "local", Some(local));
    text.push_str(">\n");
    patterns.iter().for_each(|path| element(text, "      <include", &[("path", path)]));
    text.push_str("    </run>\n");
}

fn element(text: &mut String, begin: &str, attributes: &[(&str, &str)]) {
    text.push_str(begin);
    attributes.iter().for_each(|(name, value)| attribute(text, name, Some(value)));
    text.push_str("/>\n");
}

fn attribute(text: &mut String, name: &str, value: Option<&str>) {
    if let Some(value) = value.filter(|value| !value.is_empty()) {
        let escaped = value.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
        // XML reads these as blanks.
        let escaped = escaped.replace('\n', "&#10;").replace('\r', "&#13;").replace('\t', "&#9;");
        let _ = write!(text, " {name}=\"{escaped}\"");
    }
}

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod tests;
