//! Changes the configuration of the running cluster, for all commands.
//!
//! The edits are sent to the daemon, which applies them to the text in use with the editor of
//! `confdb`. Either all nodes activate the new version or none, as with `cman_tool version -r`. The
//! rest of the text stays as it is. The same edits are applied here first, to validate the result
//! and to print the difference.
//!
//! `cluster config restore` replaces the whole text instead. Then the file of this node is written,
//! and all nodes load it.
//!
//! Edits find their elements by position, so they fit only the text that they were made for. If
//! another administrator was faster, the daemon refuses them, because their version is not new.

use std::convert::identity;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};

use client::Connection;
use client::confdb::Edit;
use confdb::cluster::identity::UUID;
use confdb::edit::Document;
use confdb::edit::batch::{PathEdit, apply_step};
use confdb::load::configuration;
use confdb::load::normalize::normalize;
use confdb::{Handle, Path, Problem, Severity, Tree};
use rustix::fs::{MemfdFlags, memfd_create};

use super::CONF;
use super::elements::{find, value};
use super::finding::Finding;
use super::gate::approval::{self, Approval};
use super::redact::without_secrets;
use crate::ccs::store::Store;
use crate::loader::{Environment, read_complete};
use crate::retry::retry;

const ROOT: &str = "cluster";

/// Paths of elements.
pub(super) const CMAN: &str = "cluster.cman";
pub(super) const NODES: &str = "cluster.clusternodes.clusternode";

/// The configuration in use, with edits that are not active yet.
#[derive(Clone)]
pub(super) struct Editor {
    /// Version in use.
    version: u64,
    /// Text in use.
    original: Vec<u8>,
    document: Document,
    edits: Vec<Edit>,
    /// The document is another text, and not the one in use with edits.
    is_replaced: bool,
    /// The result of the gate, if the text has passed it.
    approval: Option<Approval>,
    /// Whether the edits are refused if the version in use has changed in the meantime.
    is_exact: bool,
}

impl Editor {
    pub(super) fn new(version: u64, text: &[u8]) -> Result<Self, Finding> {
        let (original, document) =
            (text.to_vec(), parse(CONF, text, "make this change with a text editor")?);
        let mut editor = Self {
            version,
            original,
            document,
            edits: Vec::new(),
            is_replaced: false,
            approval: None,
            is_exact: false,
        };
        editor.set(ROOT, "config_version", &(version + 1).to_string())?;
        Ok(editor)
    }

    /// Replaces the whole text, such as by an earlier version. One without a uuid gets that of the
    /// cluster. `remedy` is for invalid XML.
    pub(super) fn replace(
        &mut self,
        source: &str,
        text: &[u8],
        remedy: &str,
    ) -> Result<(), Finding> {
        let uuid = |it: &Tree| find(it, ROOT).first().map(|root| value(it, *root, UUID));
        let own = uuid(self.tree()).unwrap_or_default();
        (self.document, self.is_replaced) = (parse(source, text, remedy)?, true);
        let mut set = self.set(ROOT, "config_version", &self.next_version().to_string());
        if uuid(self.tree()).is_some_and(|it| it.is_empty()) {
            set = set.and_then(|()| self.set(ROOT, UUID, &own));
        }
        set.map_err(|why| Finding::new(why.what, remedy))
    }

    pub(super) fn tree(&self) -> &Tree {
        self.document.tree()
    }

    /// The text with all edits.
    pub(super) fn text(&self) -> String {
        self.document.text()
    }

    /// The version with the edits.
    pub(super) fn next_version(&self) -> u64 {
        self.version + 1
    }

    /// The text in use.
    pub(super) fn original(&self) -> &[u8] {
        &self.original
    }

    pub(super) const fn is_replaced(&self) -> bool {
        self.is_replaced
    }

    /// Whether the text differs from the one in use, apart from its version.
    pub(super) fn is_changed(&self) -> bool {
        if !self.is_replaced && self.edits.len() == 1 {
            return false;
        }
        let mut same = self.document.clone();
        let root = find(self.tree(), ROOT).first().copied();
        let version = self.version.to_string();
        root.is_none_or(|root| same.set(root, "config_version", &version).is_err())
            || *same.text().as_bytes() != *normalize(&self.original)
    }

    /// Sets an attribute. An empty value removes it.
    pub(super) fn set(&mut self, path: &str, key: &str, value: &str) -> Result<(), Finding> {
        let [path, key, value] = [path, key, value].map(str::to_owned);
        if !value.is_empty() {
            return self.push(Edit::Set { path, key, value });
        }
        let object = find(self.tree(), &path).first().copied();
        let is_set = object.is_some_and(|object| self.tree().key(object, &key).is_some());
        if is_set { self.push(Edit::Unset { path, key }) } else { Ok(()) }
    }

    /// Like [`Editor::set`], for an element of the tree.
    pub(super) fn set_at(&mut self, object: Handle, key: &str, value: &str) -> Result<(), Finding> {
        self.set(&self.tree().path(object).to_string(), key, value)
    }

    /// Sets an attribute, and creates the missing elements of its path.
    pub(super) fn put(&mut self, path: &str, key: &str, value: &str) -> Result<(), Finding> {
        let [path, key, value] = [path, key, value].map(str::to_owned);
        self.push(Edit::Put { path, key, value })
    }

    /// Adds an element with these attributes below `parent`, which is created if it is missing.
    /// Returns its path.
    pub(super) fn add(
        &mut self,
        parent: &str,
        name: &str,
        attributes: &[(impl AsRef<str>, impl AsRef<str>)],
    ) -> Result<String, Finding> {
        let all = attributes.iter().map(|(key, value)| (key.as_ref(), value.as_ref()));
        let mut rest = all.filter(|(_, value)| !value.is_empty());
        let (key, value) = rest.next().ok_or_else(|| invalid(format!("{name} is empty")))?;
        let path = Path::root().join(name, None);
        let (path, key, value) = (format!("{parent}.{path}"), key.to_owned(), value.to_owned());
        self.push(Edit::New { path: path.clone(), key, value })?;
        let new = find(self.tree(), &path).last().copied();
        let path = new.map_or(path, |new| self.tree().path(new).to_string());
        rest.try_for_each(|(key, value)| self.set(&path, key, value))?;
        Ok(path)
    }

    /// Removes an element and its descendants.
    pub(super) fn delete(&mut self, object: Handle) -> Result<(), Finding> {
        self.push(Edit::Delete(self.tree().path(object).to_string()))
    }

    fn push(&mut self, edit: Edit) -> Result<(), Finding> {
        apply_step(&mut self.document, &path_edit(&edit)?).map_err(invalid)?;
        self.edits.push(edit);
        Ok(())
    }

    /// Problems of the configuration that the edits have caused.
    pub(super) fn new_problems(&self) -> Vec<Problem> {
        let old = configuration(CONF, &self.original);
        let new = configuration(CONF, self.text().as_bytes());
        let hazards = match (&old, &new) {
            (Ok(old), Ok(new)) => new.hazards_since(old),
            (_, _) => Vec::new(),
        };
        let [old, mut new] = [old, new].map(|it| it.map_or_else(identity, |read| read.warnings));
        new.retain(|it| it.hazard.is_none());
        for old in old {
            if let Some(same) = new.iter().position(|it| it.what == old.what) {
                new.remove(same);
            }
        }
        new.extend(hazards);
        new
    }

    /// The difference to the text in use, in the format of `diff -u`. Passwords are hidden.
    pub(super) fn difference(&self) -> io::Result<String> {
        let old =
            Document::parse(CONF, &self.original).map_err(|_| io::Error::other("invalid XML"))?;
        difference(&old, &self.document, [self.version, self.next_version()])
    }

    pub(super) fn with_approval(self, approval: Approval) -> Self {
        Self { approval: Some(approval), ..self.exact() }
    }

    pub(super) fn exact(self) -> Self {
        Self { is_exact: true, ..self }
    }

    /// Fails if the text has a new service, fence device or alert that the gate has not seen.
    pub(super) fn require_approval(&self) -> Result<(), approval::Unapproved> {
        let old = confdb::load::parse(CONF, &self.original).tree;
        approval::require(&old, self.tree(), self.approval.as_ref())
    }

    /// Activates the new text on all nodes, and returns its version. Nothing is changed if this
    /// fails.
    pub(super) fn activate(&self, daemon: &mut Connection) -> Result<u64, ActivationError> {
        self.require_approval()?;
        let done = if self.is_replaced { self.load_file(daemon) } else { self.send(daemon) };
        done.map_err(|why| match daemon.running() {
            Ok(it) if it.version != self.version && *it.text != *self.text().as_bytes() => {
                ActivationError::Overtaken
            }
            Ok(_) | Err(_) => why,
        })
    }

    fn send(&self, daemon: &mut Connection) -> Result<u64, ActivationError> {
        // The daemon chooses the version itself, unless an edit changes it. Without this edit, it
        // would do so if another command has just activated the next version. The changes of the
        // nodes need that, because their earlier steps can change the access list.
        let (path, key) = (ROOT.to_owned(), "config_version".to_owned());
        let expected = Edit::Set { path, key, value: self.version.to_string() };
        let expected = self.is_exact.then_some(expected);
        let edits: Vec<Edit> = expected.into_iter().chain(self.edits.clone()).collect();
        Ok(retry(|| daemon.tree_edit(&edits))?.version)
    }

    /// Writes the file of this node, and lets all nodes load it. If they refuse, the file gets the
    /// text in use again.
    fn load_file(&self, daemon: &mut Connection) -> Result<u64, ActivationError> {
        let environment = Environment::from_env();
        let file = environment.file();
        let text = self.text();
        let store = Store::lock(file)?;
        store.write_complete(&text)?;
        let Err(why) = retry(|| daemon.reload(self.next_version(), false)) else {
            return Ok(self.next_version());
        };
        // If another administrator was faster, the daemon has written that version.
        if read_complete(file).is_ok_and(|now| now == text.as_bytes()) {
            let running =
                daemon.running().map_or_else(|_| self.original.clone(), |it| it.text.to_vec());
            let running = String::from_utf8_lossy(&running);
            store.write_complete(&running)?;
        }
        Err(why.into())
    }
}

/// Why a new version is not active.
#[derive(Debug, thiserror::Error)]
pub(super) enum ActivationError {
    #[error(transparent)]
    Unapproved(#[from] approval::Unapproved),
    #[error("another command has changed the configuration; repeat this one")]
    Overtaken,
    #[error(transparent)]
    Daemon(#[from] client::Error),
    #[error(transparent)]
    File(#[from] crate::ccs::Failure),
}

/// The edit in the form that the editor takes. The daemon converts it in the same way.
fn path_edit(edit: &Edit) -> Result<PathEdit, Finding> {
    let path = |path: &String| path.parse::<Path>().map_err(invalid);
    Ok(match edit {
        Edit::Set { path: object, key, value } | Edit::Put { path: object, key, value } => {
            let create = matches!(edit, Edit::Put { .. });
            PathEdit::Set { object: path(object)?, key: key.clone(), value: value.clone(), create }
        }
        Edit::Create(object) => PathEdit::Create(path(object)?),
        Edit::New { path: object, key, value } => {
            PathEdit::Append { object: path(object)?, keys: vec![(key.clone(), value.clone())] }
        }
        Edit::Unset { path: object, key } => {
            PathEdit::Unset { object: path(object)?, key: key.clone() }
        }
        Edit::Delete(object) => PathEdit::Delete(path(object)?),
    })
}

fn parse(source: &str, text: &[u8], remedy: &str) -> Result<Document, Finding> {
    let first =
        |problems: Vec<Problem>| problems.first().map(ToString::to_string).unwrap_or_default();
    Document::parse(source, text).map_err(|problems| Finding::new(first(problems), remedy))
}

fn invalid(why: impl std::fmt::Display) -> Finding {
    Finding::new(why.to_string(), "correct this value")
}

/// The difference between two texts, in the format of `diff -u`. Passwords are hidden.
pub(super) fn difference(old: &Document, new: &Document, versions: [u64; 2]) -> io::Result<String> {
    let texts =
        [(old, None), (new, Some(old))].map(|(document, before)| without_secrets(document, before));
    let labels = versions.map(|version| format!("--label={CONF} (version {version})"));
    // A temporary file would be left behind after an interrupt.
    let in_memory = |text: String| -> io::Result<File> {
        let mut file = File::from(memfd_create("cluster.conf", MemfdFlags::empty())?);
        file.write_all(text.as_bytes()).map(|()| file)
    };
    let [old, new] = texts.map(in_memory);
    let ran = old.and_then(|old| {
        let files = [old, new?];
        let paths = files.each_ref().map(|file| format!("/proc/self/fd/{}", file.as_raw_fd()));
        Command::new("diff").arg("-u").args(labels).args(paths).stdin(Stdio::null()).output()
    });
    Ok(String::from_utf8_lossy(
        &ran.map_err(|why| io::Error::new(why.kind(), format!("diff: {why}")))?.stdout,
    )
    .into_owned())
}

/// Converts problems of a configuration: those that `refuses` selects prevent the change.
pub(super) fn findings(
    tree: &Tree,
    problems: Vec<Problem>,
    host: &str,
    refuses: impl Fn(&Problem) -> bool,
) -> Vec<Finding> {
    // These are no errors only so that a node with such a configuration still starts.
    let excess = confdb::cluster::fencing::limits::excess_fencing(tree).into_iter();
    let excess: Vec<String> = excess.map(|it| tree.path(it).to_string()).collect();
    let finding = |problem: Problem| {
        let is_wrong = problem.severity == Severity::Error
            || refuses(&problem)
            || excess.contains(&problem.path);
        let node = node_of(tree, &problem.path);
        finding_of(problem, node.as_deref().unwrap_or(host), is_wrong)
    };
    problems.into_iter().map(finding).collect()
}

/// Name of the node whose element contains a path, such as
/// `cluster.clusternodes.clusternode[2].fence`.
fn node_of(tree: &Tree, path: &str) -> Option<String> {
    let steps: Vec<&str> = path.split('.').take(3).collect();
    let is_node = matches!(steps[..], [_, "clusternodes", node] if node.starts_with("clusternode"));
    let name = value(tree, *find(tree, &steps.join(".")).first().filter(|_| is_node)?, "name");
    (!name.is_empty()).then_some(name)
}

/// Converts a problem of the configuration.
pub(super) fn finding_of(problem: Problem, host: &str, is_wrong: bool) -> Finding {
    let remedy = match &problem.expected {
        Some(expected) => format!("expected: {expected}"),
        None => "ccs_tool explain describes all attributes".to_owned(),
    };
    let make = if is_wrong { Finding::problem } else { Finding::warning };
    make([host], problem.what, remedy)
}

#[cfg(test)]
pub(super) mod tests;
