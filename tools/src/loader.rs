//! Loads the configuration as a node does at its start, through the loaders of Corosync 1.
//!
//! Scripts name these loaders in `COROSYNC_DEFAULT_CONFIG_IFACE`, and `-C` selects one of them:
//!
//! | loader | source |
//! |---|---|
//! | `xmlconfig` | `/etc/cluster/cluster.conf` |
//! | `ldapconfig` | an LDAP directory, queried by `clusterd directory` |
//! | `cmanpreconfig` | adds the name of this node and the cluster id |
//!
//! Problems of the configuration are returned with their lines; the caller decides whether they are
//! fatal. Only [`LoadedConfig::running`] needs a daemon.

pub(crate) mod defaults;
mod host;
mod networks;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use client::{Connection, Running};
use confdb::cluster::local::LocalError;
use confdb::edit::own_file;
use confdb::load;
use confdb::load::text::MAX_TEXT_LEN;
use confdb::replica::version;
use confdb::{Cluster, Handle, Problem, Severity, Tree};

pub(crate) use self::defaults::{Defaults, FILES as DEFAULTS_FILES};
pub(crate) use self::host::{HostFacts, interfaces};

pub(crate) const DEFAULT_FILE: &str = "/etc/cluster/cluster.conf";

/// Configuration of hosts without a `cluster.conf`.
const COROSYNC_FILE: &str = "/etc/corosync/corosync.conf";

/// Names of the loader for `corosync.conf`.
const COROSYNC_LOADERS: [&str; 2] = ["corosync", "corosync_parser"];

pub(crate) const DIRECTORY_LOADER: &str = "ldapconfig";

/// Source name in problems of the configuration that the daemon is using.
const RUNNING_NAME: &str = "running";

/// Default loaders.
pub(crate) const LOADERS: &str = "xmlconfig:cmanpreconfig";

/// Environment variables that select the configuration.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// `CLUSTER_CONF`, else `COROSYNC_CLUSTER_CONFIG_FILE`: path of the configuration file.
    pub file: Option<PathBuf>,
    /// `COROSYNC_MAIN_CONFIG_FILE`: path of `corosync.conf`.
    pub corosync_file: Option<PathBuf>,
    /// `COROSYNC_DEFAULT_CONFIG_IFACE`: all loaders, separated by colons.
    pub loaders: Option<String>,
    /// `CONFIG_LOADER`: the first loader; `cmanpreconfig` follows it.
    pub loader: Option<String>,
    /// `CMAN_NODENAME`: name of this node, if it differs from the host name.
    pub node_name: Option<String>,
    /// Path of the `clusterd` program.
    pub clusterd: PathBuf,
    /// Path of the daemon's socket.
    pub socket: PathBuf,
    /// The last good copy of an LDAP directory, which the daemon stores.
    pub(crate) directory_copy: PathBuf,
    /// The variables for `clusterd directory` that only `/etc/default/cman` sets.
    pub(crate) directory_variables: Defaults,
    /// Replaces the answers of the operating system in tests.
    pub(crate) facts: Option<HostFacts>,
}

impl Environment {
    /// Reads the environment of this process. An empty variable counts as not set. Loader, paths
    /// and node name default to the values in `/etc/default/cman`, which the daemon uses.
    #[must_use]
    pub fn from_env() -> Self {
        let get = |name| std::env::var_os(name).filter(|value: &OsString| !value.is_empty());
        let text = |name| get(name).map(|value| value.to_string_lossy().into_owned());
        let daemon = crate::cman::environment::Environment::from_env();
        let defaults = Defaults::read();
        let corosync_file = get("COROSYNC_MAIN_CONFIG_FILE")
            .or_else(|| defaults.get("COROSYNC_MAIN_CONFIG_FILE").map(OsString::from));
        let loaders = text("COROSYNC_DEFAULT_CONFIG_IFACE");
        let lib_dir = text("CLUSTER_LIB_DIR")
            .or_else(|| defaults.setting("--lib-dir", &["CLUSTER_LIB_DIR"]))
            .map_or_else(os::paths::lib_dir, PathBuf::from);
        let default_loader = defaults.get("CONFIG_LOADER").and_then(|name| match name {
            _ if COROSYNC_LOADERS.contains(&name.as_str()) => Some(name),
            _ => defaults.selects_directory().then(|| DIRECTORY_LOADER.to_owned()),
        });
        Self {
            file: defaults.config_file(),
            corosync_file: corosync_file.map(PathBuf::from),
            loaders,
            loader: text("CONFIG_LOADER").or(default_loader),
            node_name: text("CMAN_NODENAME")
                .or_else(|| defaults.setting("--node-name", &["CMAN_NODENAME", "NODENAME"])),
            clusterd: daemon.daemon(),
            socket: daemon.socket(),
            directory_copy: lib_dir.join("cluster.conf"),
            directory_variables: defaults.for_directory(),
            facts: None,
        }
    }

    /// Path of `cluster.conf`.
    pub(crate) fn file(&self) -> &Path {
        self.file.as_deref().unwrap_or(Path::new(DEFAULT_FILE))
    }

    /// The directory in which the daemon keeps its state.
    pub(crate) fn lib_dir(&self) -> &Path {
        self.directory_copy.parent().unwrap_or(Path::new(os::paths::DEFAULT_LIB_DIR))
    }

    /// Whether the configuration comes from an LDAP directory.
    pub(crate) fn uses_directory(&self) -> bool {
        let first = || self.loaders.as_deref()?.split(':').next();
        self.loader.as_deref().or_else(first).is_some_and(is_directory_loader)
    }

    /// Path of the file in the format of `cluster.conf` that the daemon writes, beside its earlier
    /// versions.
    pub(crate) fn stored_file(&self) -> &Path {
        if self.uses_directory() { &self.directory_copy } else { self.file() }
    }

    /// The content of that file. Before the first start, it comes from the LDAP directory.
    pub(crate) fn stored_text(&self) -> io::Result<Vec<u8>> {
        match read_complete(self.stored_file()) {
            Err(why) if why.kind() == io::ErrorKind::NotFound && self.uses_directory() => {
                directory(self).map_err(|why| io::Error::other(why.lines().join("; ")))
            }
            read => read,
        }
    }

    /// Path of the file that the daemon uses, by the same rules: the copy of a directory,
    /// `cluster.conf`, or `corosync.conf` if there is no other or if the loader selects it.
    pub(crate) fn file_in_use(&self) -> &Path {
        if self.uses_directory() {
            return &self.directory_copy;
        }
        self.existing_file(Path::new(DEFAULT_FILE))
    }

    fn existing_file<'p>(&'p self, default: &'p Path) -> &'p Path {
        let corosync = self.corosync_file.as_deref().unwrap_or(Path::new(COROSYNC_FILE));
        let loaders = self.loaders.iter().chain(&self.loader).flat_map(|names| names.split(':'));
        let mut loaders = loaders.peekable();
        let is_unset = loaders.peek().is_none();
        if loaders.any(|name| COROSYNC_LOADERS.contains(&name)) {
            return corosync;
        }
        match &self.file {
            Some(file) => file,
            None if is_unset && !default.is_file() && corosync.is_file() => corosync,
            None => default,
        }
    }
}

/// The rule of `clusterd.service`.
fn is_directory_loader(name: &str) -> bool {
    name.to_ascii_lowercase().starts_with("ldap")
}

#[derive(Clone, Debug)]
pub(crate) struct LoadedConfig {
    /// The configuration as written, and the keys that the loaders added.
    pub(crate) tree: Tree,
    /// The `cluster` element.
    pub(crate) root: Handle,
    /// The parsed configuration; `None` if it has errors.
    pub(crate) cluster: Option<Cluster>,
    /// Errors and warnings, sorted by line.
    pub(crate) problems: Vec<Problem>,
}

/// Why no configuration was loaded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum LoadError {
    /// The file cannot be read.
    File(String),
    /// The text is not well-formed XML.
    Markup(Vec<Problem>),
    /// Unknown loader.
    Loader(String),
    /// `clusterd directory` failed.
    Directory(String),
    /// This host is not one of the configured nodes.
    Local(String),
    /// The daemon did not return its configuration.
    Daemon(String),
}

impl LoadError {
    /// The error message, one line each.
    pub(crate) fn lines(&self) -> Vec<String> {
        match self {
            Self::File(line) | Self::Local(line) | Self::Daemon(line) => vec![line.clone()],
            Self::Directory(lines) => lines.lines().map(str::to_owned).collect(),
            Self::Markup(problems) => problems.iter().map(problem_line).collect(),
            Self::Loader(name) => {
                let known = "xmlconfig, corosync, ldapconfig and cmanpreconfig";
                vec![format!("unknown loader {name}: supported are {known}")]
            }
        }
    }
}

impl LoadedConfig {
    /// Reads a file without the other loaders.
    pub(crate) fn read(path: &Path) -> Result<Self, LoadError> {
        let text = read_file(path).map_err(|error| LoadError::File(file_error(path, &error)))?;
        let text = complete(path, text)?;
        Self::parse(&path.display().to_string(), &text).map_err(|mut error| {
            if let (LoadError::Markup(problems), Some(kept)) =
                (&mut error, kept_versions(path).pop())
                && let Some(last) = problems.last_mut()
            {
                let kept = text::quote(&kept.to_string_lossy()).into_owned();
                last.what = format!("{}. The previous version is in {kept}", last.what);
            }
            error
        })
    }

    fn parse(name: &str, text: &[u8]) -> Result<Self, LoadError> {
        let loaded = load::parse(name, text);
        let (tree, mut problems) = (loaded.tree, loaded.problems);
        let root = tree.children(Handle::ROOT).first().copied();
        let broken = problems.iter().any(|problem| problem.severity == Severity::Error);
        let Some(root) = root.filter(|_| loaded.well_formed && !broken) else {
            problems.retain(|problem| problem.severity == Severity::Error);
            return Err(LoadError::Markup(problems));
        };
        let cluster = match Cluster::read(&tree) {
            Ok(reading) => {
                problems.extend(reading.warnings);
                Some(reading.cluster)
            }
            Err(more) => {
                problems.extend(more);
                None
            }
        };
        problems.sort_by_key(|problem| (problem.line.is_none(), problem.line, problem.column));
        own_file::locate(text, name, &mut problems);
        Ok(Self { tree, root, cluster, problems })
    }

    /// Runs these loaders, which are separated by colons.
    pub(crate) fn load(
        path: &Path,
        loaders: &str,
        environment: &Environment,
    ) -> Result<Self, LoadError> {
        let names: Vec<&str> = loaders.split(':').filter(|name| !name.is_empty()).collect();
        let known = ["xmlconfig", DIRECTORY_LOADER, "cmanpreconfig"];
        let is_known = |name: &str| known.contains(&name) || COROSYNC_LOADERS.contains(&name);
        if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
            return Err(LoadError::Loader((*unknown).to_owned()));
        }
        let mut source = if names.contains(&DIRECTORY_LOADER) {
            Self::parse("directory", &directory(environment)?)?
        } else {
            Self::read(path)?
        };
        if names.contains(&"cmanpreconfig") {
            source.add_local_node(environment).map_err(|why| LoadError::Local(why.to_string()))?;
        }
        Ok(source)
    }

    /// The configuration that the daemon of this node is using. `program` is the client name that
    /// the daemon logs.
    pub(crate) fn running(program: &str, environment: &Environment) -> Result<Self, LoadError> {
        let running = Connection::open(&environment.socket, program)
            .and_then(|mut daemon| daemon.running())
            .map_err(|why| LoadError::Daemon(why.to_string()))?;
        let Running { version: _, text, node, cluster_id } = running;
        if text.is_empty() {
            return Err(LoadError::Daemon(format!(
                "node {node} was started without a configuration"
            )));
        }
        let mut source = Self::parse(RUNNING_NAME, &text)?;
        source.add_runtime_keys(node, cluster_id);
        Ok(source)
    }

    /// Whether a node could start with this configuration.
    pub(crate) const fn is_usable(&self) -> bool {
        self.cluster.is_some()
    }

    /// Finds out which of the nodes this host is, and adds its name. Warns of links that share an
    /// interface or subnet.
    fn add_local_node(&mut self, environment: &Environment) -> Result<(), LocalError> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let facts = environment.facts.clone().unwrap_or_else(|| HostFacts::gather(cluster));
        let node = facts.local_node(cluster, environment.node_name.as_deref())?;
        let id = cluster.id;
        let dependent = networks::problems(&self.tree, cluster, &node, &facts);
        self.problems.extend(dependent);
        self.add_runtime_keys(node.name, id);
        Ok(())
    }

    /// Adds the two keys that `cmanpreconfig` of CMAN adds: node name and cluster id.
    fn add_runtime_keys(&mut self, node: String, cluster: u16) {
        let cman = self.tree.children_named(self.root, "cman").next();
        let added = match cman {
            Some(cman) => Ok(cman),
            None => self.tree.create(self.root, "cman"),
        };
        // Both are left out if the tree has reached its maximum number of objects.
        if let Ok(cman) = added {
            for (key, value) in [("nodename", node), ("cluster_id", cluster.to_string())] {
                let _ = self.tree.set(cman, key, value.into());
            }
        }
    }
}

/// The earlier versions that the daemon keeps beside a configuration, the oldest first.
pub(crate) fn kept_versions(path: &Path) -> Vec<PathBuf> {
    let path = path.canonicalize().unwrap_or_default();
    let prefix = format!("{}.", path.file_name().unwrap_or_default().to_string_lossy());
    let entries = path.parent().and_then(|dir| dir.read_dir().ok()).into_iter().flatten().flatten();
    let kept = entries.filter_map(|entry| {
        let number = version::parse(entry.file_name().to_str()?.strip_prefix(&prefix)?)?;
        Some((version::rank(number), entry.path()))
    });
    kept.collect::<BTreeMap<_, _>>().into_values().collect()
}

/// The configuration in an LDAP directory. `clusterd directory` selects the server by environment
/// variables.
fn directory(environment: &Environment) -> Result<Vec<u8>, LoadError> {
    let (program, variables) = (&environment.clusterd, environment.directory_variables.all());
    let lib_dir = [("CLUSTER_LIB_DIR", environment.lib_dir())];
    let mut command = Command::new(program);
    let run = command.arg("directory").envs(variables).envs(lib_dir).stdin(Stdio::null()).output();
    let run = run.map_err(|error| {
        LoadError::Directory(format!("cannot run {}: {error}", program.display()))
    })?;
    if !run.status.success() {
        return Err(LoadError::Directory(String::from_utf8_lossy(&run.stderr).into_owned()));
    }
    Ok(run.stdout)
}

/// Reads a file up to the maximum length of a configuration.
pub(crate) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    text::read_file(path, MAX_TEXT_LEN)
}

/// Reads a `cluster.conf` with the element `files`, which can be in a file of its own. Without that
/// file, the result is incomplete.
pub(crate) fn read_complete(path: &Path) -> io::Result<Vec<u8>> {
    let text = read_file(path)?;
    Ok(complete(path, text.clone()).unwrap_or(text))
}

fn complete(path: &Path, text: Vec<u8>) -> Result<Vec<u8>, LoadError> {
    let Some(name) = own_file::reference(&text) else { return Ok(text) };
    let path = path.canonicalize().as_deref().unwrap_or(path).with_file_name(name);
    let source = path.display().to_string();
    let part = read_file(&path);
    let part = part.map_err(|why| LoadError::File(own_file::unreadable(&source, &why)))?;
    own_file::include(&text, &source, &part).map_err(LoadError::Markup)
}

/// The message for a file that cannot be read. For a missing file it is the one of CMAN, which
/// scripts match.
pub(crate) fn file_error(path: &Path, error: &io::Error) -> String {
    let path = path.display();
    if error.kind() == io::ErrorKind::NotFound {
        format!("I/O warning : failed to load external entity \"{path}\"")
    } else {
        format!("cannot read {path}: {error}")
    }
}

/// A problem as one line, with the expected value unless the text has it already.
pub(crate) fn problem_line(problem: &Problem) -> String {
    let text = problem.to_string();
    match &problem.expected {
        Some(expected) if !text.contains(expected.as_str()) => {
            format!("{text} (expected: {expected})")
        }
        Some(_) | None => text,
    }
}

#[cfg(test)]
mod tests;
