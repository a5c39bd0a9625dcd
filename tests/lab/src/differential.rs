//! Differential test: runs Corosync and `clusterd` side by side, with Corosync as the oracle.
//!
//! [`files`] starts one node with a generated `corosync.conf`. [`history`] runs a cluster through a
//! sequence of failures and changes. Both observe the engines only with Corosync's tools, and
//! accept only the differences in [`confdb::load::corosync::differences`].

pub mod files;
pub mod generator;
pub mod history;
pub mod inputs;
pub mod plan;
mod site;
mod view;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use confdb::load::corosync::differences;
use testbed::scratch::Scratch;

/// The programs to compare.
#[derive(Debug)]
pub struct Engines {
    clusterd: PathBuf,
    /// Holds the project's libraries.
    libraries: Scratch,
    /// Root directory of another system, whose `/usr` replaces that of this machine.
    root: Option<PathBuf>,
}

impl Engines {
    /// Uses `clusterd` and `install-libs` in the directory `programs`, and the Corosync of this
    /// machine or of the system below `root`.
    ///
    /// # Errors
    /// A program is missing.
    pub fn new(programs: &Path, root: Option<PathBuf>) -> Result<Self, String> {
        let system = root.as_deref().unwrap_or(Path::new("/"));
        for program in ["sbin/corosync", "sbin/corosync-qdevice", "bin/corosync-qnetd"] {
            let path = system.join("usr").join(program);
            if !path.exists() {
                let packages = "corosync corosync-qdevice corosync-qnetd";
                return Err(format!("{} is missing: apt-get install {packages}", path.display()));
            }
        }
        let clusterd = programs.join("clusterd");
        let libraries = Scratch::new("cluster-libraries").map_err(|why| why.to_string())?;
        crate::managers::install(&clusterd, libraries.path())?;
        Ok(Self { clusterd, libraries, root })
    }
}

/// Result of one file or history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Comparison {
    /// Both engines behave alike.
    Same,
    /// Corosync does not run the file or the history. Has its last messages.
    NotRun(String),
    /// The engines differ only as these entries of the table say. A history ends there.
    Intended(BTreeSet<&'static str>),
    /// The engines differed once, and agreed when the history was repeated. The order in which
    /// Corosync merges rings depends on timing.
    NotRepeated(String),
    /// Any other difference, or a failure of the test.
    Different(String),
}

/// Whether the table has a difference that concerns this file.
fn applies(name: &str, text: &[u8]) -> bool {
    let read = confdb::load::configuration("corosync.conf", text);
    read.is_ok_and(|read| differences::applying(&read).iter().any(|it| it.name == name))
}
