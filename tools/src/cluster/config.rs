//! `cluster config`: shows and edits `cluster.conf`, lists the versions that this node has stored,
//! and restores one of them, or a backup.
//!
//! The daemon keeps the latest versions beside the file in use, as `cluster.conf.7` and so on. The
//! restored text becomes a new version, which all nodes load, or none.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Subcommand;
use client::confdb::Edit;
use client::faults::FaultKind;
use confdb::diff::{Change, between};
use confdb::edit::Document;
use confdb::load::corosync::is_corosync;
use confdb::load::{Configuration, configuration};
use jiff::{Timestamp, tz::TimeZone};
use serde_json::json;

use super::command::{Checked, Plan, Status};
use super::draft::Draft;
use super::edit::{Editor, difference};
use super::finding::Finding;
use super::flags::EditOptions;
use super::gate::config::{Words, check};
use super::outcome::Outcome;
use super::redact::without_secrets;
use super::source::{connect, running};
use super::{CONF, Session, access};
use crate::ccs::store::Store;
use crate::loader::{Environment, read_complete, read_file};
use crate::retry::retry;

const LIST: &str = "cluster config list shows the versions that this node has stored";

/// Maximum number of changes in one line of the list.
const MAX_SHOWN: usize = 3;

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Print the version in use, or an earlier one.
    Show {
        /// Version, as cluster config list shows it.
        #[arg(id = "number", value_name = "VERSION")]
        version: Option<u32>,
        /// Print the passwords, too.
        #[arg(long)]
        passwords: bool,
    },
    /// Open the version in use in $VISUAL or $EDITOR, then check and activate the result.
    Edit(EditOptions),
    /// List the version in use and the earlier ones that this node has stored, with their changes.
    List,
    /// Restore an earlier version, or a copy of cluster.conf.
    ///
    /// All nodes use the text as a new version, with its services, fence devices and modes. The
    /// version in use only replaces the cluster.conf of this node.
    Restore {
        /// Version, as cluster config list shows it, or a file with a name that is no number.
        #[arg(value_name = "VERSION|FILE")]
        from: String,
        #[command(flatten)]
        options: EditOptions,
    },
}

/// A version that this node has stored.
struct Stored {
    configuration: Configuration,
    /// Time when the file was written; `None` for the version in use.
    saved: Option<Timestamp>,
}

impl Stored {
    fn version(&self) -> u32 {
        self.configuration.cluster.config_version
    }
}

impl Session<'_, '_, '_> {
    pub(super) fn config(&mut self, command: &ConfigCommand) -> Status {
        match command {
            ConfigCommand::List => self.list_versions(),
            ConfigCommand::Restore { from, options } => self.restore(from, *options),
            ConfigCommand::Show { version, passwords } => self.show_version(*version, *passwords),
            ConfigCommand::Edit(options) => self.edit_text(*options, edit),
        }
    }

    fn show_version(&mut self, version: Option<u32>, passwords: bool) -> Status {
        let (here, conf) = self.readable_host(&[])?;
        let environment = Environment::from_env();
        let running = running();
        // Without a daemon, the file is the version that the node would use.
        let (used, text) = running.map_or_else(
            |_| (conf.cluster.config_version.into(), here.report.conf.unwrap_or_default().into()),
            |running| (running.version, running.text.to_vec()),
        );
        let version = version.map_or(used, u64::from);
        let path = numbered(environment.stored_file(), &version.to_string());
        let text = if version == used { text } else { read_copy(&path, &here.name)? };
        let document = Document::parse(CONF, &text).map_err(|_| io::Error::other("invalid XML"))?;
        let text = if passwords { document.text() } else { without_secrets(&document, None) };
        if self.options.json {
            return self.show(&json!({ "version": version, "text": text }), Vec::new());
        }
        // The output can be saved and restored, so nothing in it is escaped.
        write!(self.streams.out, "{text}")?;
        Ok(0)
    }

    fn list_versions(&mut self) -> Status {
        self.readable_host(&[])?;
        let environment = Environment::from_env();
        let file = environment.stored_file();
        let running = running().map_err(io::Error::other)?;
        let mut all = stored(file, &running.text);
        all.retain(|it| it.saved.is_none() || u64::from(it.version()) < running.version);
        let changes = |at: usize| {
            let before = at.checked_sub(1).and_then(|before| all.get(before));
            before.map(|before| between(&before.configuration, &all[at].configuration))
        };
        for at in (0..all.len()).rev() {
            let (it, difference) = (&all[at], changes(at));
            let saved = it.saved.map(|time| {
                time.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string()
            });
            let changes = difference.map(|it| it.changes);
            let shown = changes.as_deref().map(summary).unwrap_or_default();
            let line = format!(
                "{:<5} {:<19}  {shown}",
                it.version(),
                saved.as_deref().unwrap_or("in use")
            );
            let object = json!({ "version": it.version(), "saved": saved, "changes": changes });
            self.show(&object, vec![line.trim_end().to_owned()])?;
        }
        Ok(0)
    }

    fn restore(&mut self, from: &str, options: EditOptions) -> Status {
        if let Some(outcome) = restore_version_in_use(from, options.dry_run)? {
            if options.dry_run && !self.options.json {
                write!(self.streams.out, "{}", outcome.difference)?;
            }
            return Ok(outcome.print(self.options.json, self.streams)?);
        }
        let is_version = from.parse::<u32>().is_ok();
        let (path, what) = if is_version {
            (numbered(Environment::from_env().file(), from), format!("version {from}"))
        } else {
            (PathBuf::from(from), from.to_owned())
        };
        self.edit_text(options, |draft| {
            let text = read_copy(&path, &draft.here.name)?;
            let text = access::with_list_of(draft.editor.original(), &text);
            draft.editor.replace(&path.display().to_string(), &text, LIST)?;
            let plan = check(draft, if is_version { Words::Known } else { Words::New })?;
            Ok(plan.with_result(format!("{what} is restored")))
        })
    }
}

/// The changes from a version that this node has stored to the one in use, in one line.
pub(super) fn changes_since(version: u64) -> Option<String> {
    let all = stored(Environment::from_env().file(), &running().ok()?.text);
    let old = all.iter().find(|it| u64::from(it.version()) == version)?;
    let new = all.iter().find(|it| it.saved.is_none())?;
    Some(summary(&between(&old.configuration, &new.configuration).changes))
}

/// The text in use, replaced by a version that this node has stored. The access list stays.
pub(super) fn with_stored_version(version: u64, here: &str) -> Result<Editor, Finding> {
    let running =
        running().map_err(|why| Finding::problem([here], why.to_string(), "run this as root"))?;
    let path = numbered(Environment::from_env().file(), &version.to_string());
    let text = access::with_list_of(&running.text, &read_copy(&path, here)?);
    let mut editor = Editor::new(running.version, &running.text)?;
    editor.replace(&path.display().to_string(), &text, LIST)?;
    Ok(editor)
}

fn read_copy(path: &Path, here: &str) -> Result<Vec<u8>, Finding> {
    let unreadable = |why| format!("cannot read {}: {why}", path.display());
    read_file(path).map_err(|why| Finding::problem([here], unreadable(why), LIST))
}

/// Lets the user edit a private copy of the text. After a refusal, the copy is kept.
fn edit(draft: &mut Draft) -> Checked<Plan> {
    let edited = run_editor(draft.editor.original());
    let (file, text) = edited
        .map_err(|why| Finding::new(format!("the editor has failed: {why}"), "set EDITOR"))?;
    let text = access::with_list_of(draft.editor.original(), &text);
    let replaced = draft.editor.replace(CONF, &text, "correct it").map_err(Vec::from);
    let planned = replaced.and_then(|()| check(draft, Words::New));
    let plan = planned.map_err(|mut problems| {
        if let Ok(path) = file.keep() {
            let path = path.display().to_string();
            let remedy = format!("correct it, then: cluster config restore {}", text::quote(&path));
            problems.push(Finding::warning([&draft.here.name], "your text is kept", remedy));
        }
        problems
    })?;
    Ok(plan.with_result("the changes are active".to_owned()))
}

fn run_editor(text: &[u8]) -> io::Result<(tempfile::TempPath, Vec<u8>)> {
    let mut file = tempfile::Builder::new().prefix("cluster-").suffix(".conf").tempfile()?;
    file.write_all(text)?;
    let file = file.into_temp_path();
    let script = r#"exec ${VISUAL:-${EDITOR:-vi}} "$1""#;
    let status = Command::new("sh").args(["-c", script, "sh"]).arg(&file).status()?;
    if !status.success() {
        return Err(io::Error::other(status.to_string()));
    }
    let text = read_file(&file)?;
    Ok((file, text))
}

/// The Unix time at which each stored version became active on this node, with its changes.
pub(super) fn activations() -> Vec<(i64, String)> {
    let environment = Environment::from_env();
    let file = environment.stored_file();
    let all = stored(file, &read_complete(file).unwrap_or_default());
    let written = fs::metadata(file).and_then(|it| it.modified()).ok();
    let written = written.and_then(|time| Timestamp::try_from(time).ok());
    // A copy keeps the time at which its version was written.
    let activation = |pair: &[Stored]| {
        let [old, new] = pair else { return None };
        let changes = summary(&between(&old.configuration, &new.configuration).changes);
        Some((new.saved.or(written)?.as_second(), format!("version {}: {changes}", new.version())))
    };
    all.windows(2).filter_map(activation).collect()
}

/// Replaces the file of this node by the text in use, if `from` is that version. The file may
/// contain changes that the cluster has refused.
fn restore_version_in_use(from: &str, dry_run: bool) -> io::Result<Option<Outcome>> {
    let environment = Environment::from_env();
    let running = running().ok().filter(|running| from.parse() == Ok(running.version));
    let has_file = |text: &[u8]| !environment.uses_directory() && !is_corosync(CONF, text);
    let Some(running) = running.filter(|running| has_file(&running.text)) else {
        return Ok(None);
    };
    let file = environment.file();
    let now = read_complete(file).unwrap_or_default();
    let (has_guests, next) = (has_guests(), running.version + 1);
    let mut outcome = Outcome { changed: now != running.text || has_guests, ..Outcome::default() };
    if dry_run {
        let parse = |text: &[u8]| Document::parse(CONF, text).ok();
        let shown = match (parse(&now), parse(&running.text)) {
            (Some(old), Some(new)) => difference(&old, &new, [version_of(&now), running.version]),
            _ => Ok(format!("{CONF} is invalid, and would be replaced\n")),
        };
        outcome.difference = shown.map_err(io::Error::other)?;
        if has_guests {
            let line = format!("version {next} would end the admission of the new nodes\n");
            outcome.difference.push_str(&line);
        }
        outcome.result = format!("dry run: {}", super::outcome::UNCHANGED);
        return Ok(Some(outcome));
    }
    let text = String::from_utf8_lossy(&running.text);
    let written = Store::lock(file).and_then(|store| store.write_complete(&text));
    written.map_err(|why| io::Error::other(why.to_string()))?;
    outcome.result = format!("{} has version {from} again, which is in use", file.display());
    if has_guests {
        let version = activate_again(next).map_err(io::Error::other)?;
        outcome.result = format!("version {version} has that text again, and awaits no new node");
    }
    Ok(Some(outcome))
}

/// Whether the new nodes of a refused version can still get the key. A daemon of release 0.5
/// refuses the request, and agrees on no key.
fn has_guests() -> bool {
    let reports = connect().and_then(|mut daemon| daemon.faults()).unwrap_or_default();
    reports.iter().any(|it| it.of_kind(FaultKind::Guest).next().is_some())
}

/// Gives the text in use a new version. That ends the admission of guests, and changes a key that
/// they have got.
fn activate_again(version: u64) -> Result<u64, client::Error> {
    let (path, key) = ("cluster".to_owned(), "config_version".to_owned());
    let (edit, mut daemon) = ([Edit::Set { path, key, value: version.to_string() }], connect()?);
    Ok(retry(|| daemon.tree_edit(&edit))?.version)
}

/// The version of a text; 0 if it is invalid.
fn version_of(text: &[u8]) -> u64 {
    configuration(CONF, text).map_or(0, |read| read.cluster.config_version.into())
}

/// The file of an earlier version.
fn numbered(file: &Path, version: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(format!(".{version}"));
    name.into()
}

/// The earlier versions beside a file and the text in use, in the order of their numbers.
fn stored(file: &Path, used: &[u8]) -> Vec<Stored> {
    let dir = file.parent().unwrap_or(Path::new("/"));
    let base = file.file_name().unwrap_or_default().to_string_lossy();
    let names = fs::read_dir(dir).into_iter().flatten().flatten();
    let read = |entry: fs::DirEntry| {
        let name = entry.file_name();
        let version =
            name.to_str()?.strip_prefix(&*base)?.strip_prefix('.')?.parse::<u32>().ok()?;
        let configuration = configuration(CONF, &read_file(&entry.path()).ok()?).ok()?;
        let saved = Timestamp::try_from(entry.metadata().ok()?.modified().ok()?).ok();
        (configuration.cluster.config_version == version).then_some(Stored { configuration, saved })
    };
    let used = configuration(CONF, used).map(|configuration| Stored { configuration, saved: None });
    let mut all: Vec<Stored> = names.filter_map(read).chain(used.ok()).collect();
    all.sort_by_key(Stored::version);
    all
}

/// The changes of a version in one line.
fn summary(changes: &[Change]) -> String {
    let changes: Vec<String> =
        changes.iter().filter(|it| it.path != "cluster.config_version").map(described).collect();
    let more = changes.len().saturating_sub(MAX_SHOWN);
    let mut text = changes.into_iter().take(MAX_SHOWN).collect::<Vec<_>>().join(", ");
    if more > 0 {
        text.push_str(&format!(", {more} more"));
    }
    text
}

/// A change, such as `clusternode "node3" added` or `standby "1" ("node1")`.
fn described(change: &Change) -> String {
    let last = change.path.rsplit('.').next().unwrap_or_default();
    let last = last.split('[').next().unwrap_or_default();
    let is_object = [&change.old, &change.new].into_iter().flatten().any(|it| it.starts_with('<'));
    let name = change.name.as_ref().map(|name| format!("{name:?}"));
    let verb = if change.new.is_some() { "added" } else { "removed" };
    let result = change.new.as_ref().map_or_else(|| verb.to_owned(), |new| format!("{new:?}"));
    match (name, is_object) {
        (Some(name), true) => format!("{last} {name} {verb}"),
        (None, true) => format!("{last} {verb}"),
        (Some(name), false) => format!("{last} {result} ({name})"),
        (None, false) => format!("{last} {result}"),
    }
}

#[cfg(test)]
mod tests;
