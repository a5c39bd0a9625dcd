//! The start of every change of the configuration: the text in use, and the facts of the cluster.

use std::path::Path;
use std::time::Duration;

use control::Facts;

use confdb::load::configuration;
use confdb::load::normalize::normalize;

use super::backend::RealCluster;
use super::edit::Editor;
use super::finding::Finding;
use super::host_report::Host;
use super::{CONF, Session, source};
use crate::loader::{Environment, read_complete};

/// Limits of the wait for the file of this node.
const MAX_WRITE_CHECKS: u32 = 30;
const WRITE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The file of this node. If it is older than the version in use, another node may just have
/// changed that, and the daemon is about to write the file.
pub(super) fn written_file(file: &Path, version: u64) -> Vec<u8> {
    let is_old = |text: &[u8]| {
        let read = configuration(CONF, text);
        read.is_ok_and(|read| u64::from(read.cluster.config_version) < version)
    };
    let mut text = read_complete(file).unwrap_or_default();
    for _ in 0..MAX_WRITE_CHECKS {
        if !is_old(&text) {
            break;
        }
        std::thread::park_timeout(WRITE_CHECK_INTERVAL);
        text = read_complete(file).unwrap_or_default();
    }
    text
}

/// A change in preparation.
pub(super) struct Draft {
    /// This host.
    pub(super) here: Host,
    pub(super) editor: Editor,
    pub(super) cluster: RealCluster,
    pub(super) facts: Facts,
    /// Whether the operator accepts the objections of the gate.
    pub(super) force: bool,
}

impl Session<'_, '_, '_> {
    /// Reads the configuration in use, for a change by this command.
    pub(super) fn draft(&self, force: bool) -> Result<Draft, Finding> {
        let environment = Environment::from_env();
        let (here, _) = self.editable_host(&[])?;
        let problem = |what: String, remedy: &str| Finding::problem([&here.name], what, remedy);
        let running = source::running().map_err(|why| {
            problem(why.to_string(), "run this as root on a node of the running cluster")
        })?;
        if here.report.daemon.as_ref().is_some_and(|daemon| !daemon.quorate) {
            let what = "the cluster is not quorate, so its configuration cannot change";
            return Err(problem(what.to_owned(), "cluster status shows what is missing"));
        }
        let file = written_file(environment.file(), running.version);
        if *normalize(&file) != *normalize(&running.text) {
            let what = format!("{CONF} has changes that are not in use");
            let remedy = format!(
                "cman_tool version -r activates them, if config_version is raised; cluster config \
                 restore {} removes them",
                running.version
            );
            return Err(problem(what, &remedy));
        }
        let editor = Editor::new(running.version, &running.text)?;
        let (cluster, facts) = self.connect()?;
        Ok(Draft { here, editor, cluster, facts, force })
    }
}
