//! The options of a call of `cman_tool`.

use std::path::PathBuf;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Options {
    /// `-w`
    pub(super) wait: bool,
    /// `-q`
    pub(super) quorate: bool,
    /// `-t` in seconds.
    pub(super) timeout: Option<u32>,
    /// `-a`
    pub(super) addresses: bool,
    /// `-n`
    pub(super) names: Vec<String>,
    /// `-F`
    pub(super) fields: Option<String>,
    /// `remove`
    pub(super) remove: bool,
    /// `force`
    pub(super) force: bool,
    /// `-r`: the minimum version; 0 if none was given.
    pub(super) reload: Option<u32>,
    /// `-f`: load the new version or set the votes even if the cluster loses quorum.
    pub(super) accept_quorum_loss: bool,
    /// `--dry-run`
    pub(super) dry_run: bool,
    /// `--ring`
    pub(super) ring: bool,
    /// `--once`
    pub(super) once: bool,
    /// `--watch`
    pub(super) watch: bool,
    /// `-d`; 255 without a value.
    pub(super) debug: Option<u32>,
    /// `-D`: leave the validation of the configuration to the daemon, which accepts misspelled
    /// attributes.
    pub(super) skip_validation: bool,
    /// Options of `join` that override the configuration, in the order of the command line.
    pub(super) overrides: Vec<(char, String)>,
    /// Operands of `what-if`.
    pub(super) steps: Vec<String>,
    /// `--json`
    pub(super) json: bool,
    /// `--socket`
    pub(super) socket: Option<PathBuf>,
    /// `--run-dir`
    pub(super) run_dir: Option<PathBuf>,
}
