//! Queries the agents on this host for their metadata. Each agent is queried once, and again after
//! an upgrade.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agents::Metadata;
use confdb::tree::{Handle, Tree};

use super::{Type, Types};
use crate::backend::ocf;

/// Text that identifies an agent: the name of the metadata action.
const AGENT_MARKER: &[u8] = b"meta-data";

/// Maximum size of a program that is searched for the text, in bytes.
const MAX_PROGRAM_SIZE: u64 = 16 << 20;

/// Interval at which a missing agent is looked for.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Directories with agents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Folders {
    /// Custom rgmanager agents: `/usr/share/cluster`.
    pub own: PathBuf,
    /// OCF resource agents: `/usr/lib/ocf`.
    pub ocf: PathBuf,
}

impl Default for Folders {
    fn default() -> Self {
        Self { own: "/usr/share/cluster".into(), ocf: "/usr/lib/ocf".into() }
    }
}

impl Types {
    /// Queries new and changed agents: all custom ones, and the OCF agents that `configuration`
    /// uses. Returns the errors.
    pub async fn learn(&mut self, configuration: &Tree, folders: &Folders) -> Vec<String> {
        let mut faults = Vec::new();
        for program in programs(&folders.own) {
            let Some(changed) = self.changed(&program) else { continue };
            if !is_agent(&program) {
                continue;
            }
            let call = ocf::environment(&program, &folders.own);
            match Metadata::answer(call).await {
                Ok(metadata) if !metadata.name.is_empty() => {
                    let kind = Type::of_agent(&metadata, program.clone());
                    self.types.insert(kind.name.clone(), kind);
                }
                Ok(_) => faults.push(format!("{}: it has no name", program.display())),
                Err(why) => faults.push(format!("{}: {why}", program.display())),
            }
            self.queried.insert(program, changed);
        }
        for agent in named(configuration) {
            let program = ocf::program(&folders.ocf, &agent);
            let Some(changed) = self.changed(&program) else {
                if !program.exists() {
                    let why = format!("{} is not installed", program.display());
                    self.agents.insert(agent, Err(why));
                }
                continue;
            };
            let call = ocf::environment(&program, &folders.ocf);
            let answer = Metadata::answer(call).await.map_err(|why| why.to_string());
            self.agents.insert(agent, answer);
            self.queried.insert(program, changed);
        }
        faults
    }

    /// Returns when an agent was installed or changed since the last call of [`Types::learn`].
    pub async fn await_change(mut self, configuration: Tree, folders: Folders) {
        let before = self.queried.clone();
        while self.queried == before {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.learn(&configuration, &folders).await;
        }
    }

    /// Modification time of a program, unless it is already recorded.
    fn changed(&self, program: &Path) -> Option<std::time::SystemTime> {
        let changed = fs::metadata(program).and_then(|it| it.modified()).ok()?;
        (self.queried.get(program) != Some(&changed)).then_some(changed)
    }
}

/// Executable files in a directory, without backup copies.
fn programs(folder: &Path) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
    let counts = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_copy = name.ends_with('~') || name.contains(".rpm") || name.contains(".dpkg");
        let runs = |it: fs::Metadata| it.is_file() && it.permissions().mode() & 0o111 != 0;
        !is_copy && fs::metadata(path).is_ok_and(runs)
    };
    files.filter(counts).collect()
}

fn is_agent(program: &Path) -> bool {
    let small = fs::metadata(program).is_ok_and(|it| it.len() <= MAX_PROGRAM_SIZE);
    let bytes = small.then(|| fs::read(program).ok()).flatten().unwrap_or_default();
    let holds = |text: &[u8]| bytes.windows(text.len()).any(|part| part == text);
    // `drbd-utils` installs this agent. It needs files of the original rgmanager, and would replace
    // the one that keeps old data from being promoted.
    let is_of_drbd = program.ends_with("drbd.sh") && holds(b"Copyright LINBIT");
    holds(AGENT_MARKER) && !is_of_drbd
}

/// OCF agents that a configuration uses.
fn named(tree: &Tree) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut waiting = vec![Handle::ROOT];
    while let Some(object) = waiting.pop() {
        waiting.extend(tree.children(object));
        let kind = tree.key(object, "type").filter(|_| tree.name(object) == "ocf");
        found.extend(kind.and_then(|kind| ocf::name(&kind.value.to_string())));
    }
    found
}
