//! Installs the packages of the cluster on a new machine: those that the failed node had, from
//! files or from the repositories of the machine. `cluster-files adopt` installs all others.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::machine::Machine;
use crate::cluster::finding::Finding;
use crate::cluster::plan::shell_quote;
use crate::cluster::steps::{StepResult, Steps};
use crate::cluster::upgrade::{APT, CLEAN, FOLDER, PACKAGES, read};

/// Packages that every adoption needs.
const REQUIRED: [&str; 3] = ["clusterd", "libcluster1", "cluster-files"];

/// Packages of the cluster that a machine lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Packages {
    /// Names and contents of package files.
    files: Vec<(String, Vec<u8>)>,
    /// Packages without a file.
    from_repositories: Vec<String>,
}

impl Packages {
    /// Selects by the `inventory` of the failed node. Files of other packages are not used.
    pub(super) fn select(
        inventory: &str,
        machine: &Machine,
        files: &[PathBuf],
    ) -> Result<Self, Finding> {
        let mut missing = missing(inventory, machine);
        let mut files = read(files)?;
        // The name of a file is PACKAGE_VERSION_ARCHITECTURE.deb.
        files.retain(|(name, _)| missing.remove(name.split(['_', '.']).next().unwrap_or_default()));
        Ok(Self { files, from_repositories: missing.into_iter().map(str::to_owned).collect() })
    }

    pub(super) fn install(&self, node: &String, steps: &mut Steps<'_>) -> StepResult {
        let Self { files, from_repositories } = self;
        if files.is_empty() && from_repositories.is_empty() {
            return Ok(());
        }
        let (host, mut arguments) = (std::slice::from_ref(node), from_repositories.clone());
        for (name, content) in files {
            let path = format!("{FOLDER}/{name}");
            steps.write(host, &path, content)?;
            arguments.push(shell_quote(&path));
        }
        // Old lists may be sufficient, and so may the files.
        steps.run(host, "apt-get -q update || :")?;
        // The adoption installs the recommended packages that the failed node had.
        let line = format!("{APT} install --no-install-recommends {}", arguments.join(" "));
        steps.run(host, &line).map_err(|mut failed| {
            if !from_repositories.is_empty() {
                let command = format!("cluster replace {} --adopt ./*.deb", text::quote(node));
                failed.why = format!("{}\nto install from package files: {command}", failed.why);
            }
            failed
        })?;
        if files.is_empty() { Ok(()) } else { steps.run(host, CLEAN) }
    }
}

/// Names of the packages of the cluster that the failed node had, and the machine lacks.
fn missing(inventory: &str, machine: &Machine) -> BTreeSet<&'static str> {
    let entries = inventory.lines().filter_map(|line| line.split_once(' '));
    let packages = entries.filter(|(kind, _)| ["package", "automatic"].contains(kind));
    let mut had: BTreeSet<&str> = packages.map(|(_, name)| name).chain(REQUIRED).collect();
    // A stored inventory need not list dependencies.
    if had.contains("rgmanager") {
        had.insert("fenced");
    }
    PACKAGES.split(' ').filter(|name| had.contains(name) && !machine.has(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::Scratch;

    #[test]
    fn only_missing_packages_of_the_failed_node_are_installed() {
        let scratch = Scratch::new();
        let files = ["clusterd_1_amd64.deb", "fenced_1_amd64.deb", "qdiskd_1_amd64.deb"];
        let files = files.map(|name| scratch.path().join(name));
        files.iter().for_each(|path| std::fs::write(path, "content").unwrap());
        let inventory = "package nginx\npackage rgmanager\nunit qdiskd\n";
        let machine = Machine::parse("installed clusterd\nunpacked libcluster1\n");
        let selected = Packages::select(inventory, &machine, &files).unwrap();
        assert_eq!(selected.files, [("fenced_1_amd64.deb".to_owned(), b"content".to_vec())]);
        assert_eq!(selected.from_repositories, ["cluster-files", "libcluster1", "rgmanager"]);
    }
}
