//! `cluster memory-root`: runs `cluster-memory-root`, which is part of the package `fenced`, and
//! reports its problems in `cluster check`.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use serde::Deserialize;

use super::finding::Finding;
use super::host_report::{Host, MemoryRootProblem};

const PROGRAM: &str = "cluster-memory-root";

/// Replaces this process with `cluster-memory-root`. Returns only on failure.
pub(super) fn exec(arguments: &[OsString], json: bool) -> io::Error {
    let json = json.then_some("--json");
    let why = Command::new(PROGRAM).args(json).args(arguments).exec();
    let text = if why.kind() == ErrorKind::NotFound {
        "it is part of the package fenced: apt install ./fenced_*.deb".to_owned()
    } else {
        format!("cannot start {PROGRAM}: {why}")
    };
    io::Error::new(why.kind(), text)
}

/// Problems of the root in memory of this host. There are none while it is off.
pub(super) fn problems() -> Vec<MemoryRootProblem> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Report {
        problems: Vec<MemoryRootProblem>,
    }
    let mut command = Command::new(PROGRAM);
    let ran = command.arg("--json").stdin(Stdio::null()).stderr(Stdio::null());
    let output = ran.output().map(|ran| ran.stdout).unwrap_or_default();
    serde_json::from_slice::<Report>(&output).unwrap_or_default().problems
}

/// One finding for each problem, with all hosts that have it.
pub(super) fn findings(hosts: &[Host]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for host in hosts {
        for MemoryRootProblem { what, remedy } in &host.report.memory_root {
            match findings.iter_mut().find(|it| it.what == *what && it.remedy == *remedy) {
                Some(same) => same.nodes.push(host.name.clone()),
                None => findings.push(Finding::warning([&host.name], what, remedy)),
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests;
