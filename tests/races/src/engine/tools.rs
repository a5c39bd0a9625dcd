//! Programs and libraries that a benchmark needs: compiler, Corosync, and its development files. An
//! error names everything that is missing, with the packages.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{Engine, directory, path};
use lab::site::TestHosts;

/// Source of the C client. It is compiled when a benchmark needs it, because the project does not
/// depend on the libraries of Corosync.
const RACE: &str = include_str!("../../../peers/race.c");

/// Headers that show whether the libraries are installed.
const HEADERS: [&str; 2] = ["/usr/include/corosync/cpg.h", "/usr/include/corosync/quorum.h"];

#[derive(Clone, Debug)]
pub struct Tools {
    /// Path of the C client.
    pub race: PathBuf,
    /// Key file for Corosync.
    pub key: Option<PathBuf>,
    /// Directory of the project's `libcpg.so.4`.
    pub libraries: Option<PathBuf>,
    /// Directory with `clusterd` and the C libraries of an earlier release.
    former: Option<PathBuf>,
}

impl Tools {
    /// Finds everything that these daemons need, compiles the client and creates a key.
    ///
    /// # Errors
    /// The missing programs with their packages.
    pub fn find(site: &TestHosts, engines: &[Engine]) -> Result<Self, String> {
        let corosync = engines.iter().any(|engine| engine.reads_corosync_conf());
        let own_c = engines.iter().any(|&engine| engine.is_own() && engine != Engine::Clusterd);
        let dir = site.fresh("tools")?;
        let (libraries, former) = (directory("CLUSTER_LIBS"), directory("CLUSTER_FORMER"));
        let mut tools = Self { race: dir.join("race"), key: None, libraries, former };
        if engines.contains(&Engine::ClusterdFormer) && tools.former.is_none() {
            let text = "clusterd-former needs CLUSTER_FORMER=$(tests/former --optimized)";
            return Err(text.to_owned());
        }
        if own_c && tools.libraries.is_none() {
            let text = "the C client needs CLUSTER_LIBS, the directory of libcpg.so.4";
            return Err(text.to_owned());
        }
        if !corosync && !own_c {
            return Ok(tools);
        }
        missing(corosync)?;
        compile(&tools.race)?;
        if corosync {
            tools.key = Some(key(&dir.join("authkey"))?);
        }
        Ok(tools)
    }

    /// Directory of the earlier release, if the engine is that release.
    pub(super) fn former_for(&self, engine: Engine) -> Option<&Path> {
        self.former.as_deref().filter(|_| engine == Engine::ClusterdFormer)
    }
}

fn missing(corosync: bool) -> Result<(), String> {
    let path = path();
    let absent = |name: &&str| !path.split(':').any(|dir| Path::new(dir).join(name).is_file());
    let programs = ["cc", "unshare", "nsenter", "corosync", "corosync-keygen"];
    let programs = programs.into_iter().take(if corosync { 5 } else { 1 });
    let mut missing: Vec<&str> = programs.filter(absent).collect();
    missing.extend(HEADERS.into_iter().filter(|header| !Path::new(header).is_file()));
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the race needs {}: apt-get install corosync libcpg-dev libquorum-dev gcc util-linux",
        missing.join(", ")
    ))
}

fn key(file: &Path) -> Result<PathBuf, String> {
    let mut keygen = Command::new("corosync-keygen");
    keygen.arg("-k").arg(file).env("PATH", path()).stdin(Stdio::null());
    let made = keygen.output().map_err(|error| format!("corosync-keygen: {error}"))?;
    if made.status.success() {
        return Ok(file.to_owned());
    }
    let output = String::from_utf8_lossy(&made.stderr);
    Err(format!("corosync-keygen: {}", output.trim()))
}

fn compile(program: &Path) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("cc: {error}");
    let mut compiler = Command::new("cc")
        .args(["-O2", "-x", "c", "-", "-lcpg", "-lquorum", "-o"])
        .arg(program)
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    if let Some(mut input) = compiler.stdin.take() {
        input.write_all(RACE.as_bytes()).map_err(failed)?;
    }
    let ended = compiler.wait_with_output().map_err(failed)?;
    let output = String::from_utf8_lossy(&ended.stderr);
    if ended.status.success() { Ok(()) } else { Err(format!("cc: {}", output.trim())) }
}
