//! Checks the witness of `cluster-witness`. Each host judges it like `cluster status`, and adds the
//! state of its package, its unit and its credentials.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use client::Connection;
use control::{Managers, Witness};
use health::picture::Picture;
use health::{Problem, Severity};

use crate::cluster::NAME;
use crate::cluster::finding::{Finding, Level};
use crate::cluster::host_report::{Host, WitnessProblem, WitnessReport};
use crate::cluster::inspect::{is_disabled, is_installed};
use crate::loader::Environment;

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for a new access. The whole report of a host has 30 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The report of this host; `None` unless its daemon runs with a witness.
pub(in crate::cluster) fn report(environment: &Environment, probe: bool) -> Option<WitnessReport> {
    let socket = &environment.socket;
    let managers = Managers::beside(socket);
    let mut daemon = Connection::open_within(socket, NAME, Some(REPLY_TIMEOUT)).ok()?;
    let mut witness = Witness::query(&mut daemon, &managers).ok()??;
    if probe {
        witness.probe(&managers.with_timeout(PROBE_TIMEOUT));
    }
    let problem = |problem: Problem| WitnessProblem {
        is_critical: problem.severity == Severity::Critical,
        nodes: problem.names,
        what: format!("{}: {}", problem.what, problem.why),
        remedy: problem.remedy,
    };
    let problems = witness.problems(&Picture::take(&mut daemon).ok()?);
    let credentials = environment.stored_file().with_file_name("witness.credentials");
    let runs = witness.view != Err(control::Unknown::NotRunning);
    Some(WitnessReport {
        is_absent: !runs && !is_installed("cluster-witness"),
        is_disabled: runs && is_disabled("cluster-witness.service"),
        exposed_credentials: is_exposed(&credentials).then(|| credentials.display().to_string()),
        problems: problems.into_iter().map(problem).collect(),
    })
}

fn is_exposed(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| it.permissions().mode() & 0o077 != 0)
}

/// One finding for each problem, with all hosts that have it.
pub(super) fn findings(hosts: &[Host]) -> Vec<Finding> {
    let absent =
        super::names_of(hosts, |it| it.report.witness.as_ref().is_some_and(|it| it.is_absent));
    let mut found = Vec::new();
    if !absent.is_empty() {
        found.push(Finding::warning(
            &absent,
            "cluster-witness is not installed, so the node could not take over",
            "apt install ./cluster-witness_*.deb; systemctl enable --now cluster-witness",
        ));
    }
    for Host { name, report, .. } in hosts {
        let Some(witness) = &report.witness else { continue };
        if witness.is_disabled {
            let what = "cluster-witness does not start at boot";
            found.push(Finding::warning([name], what, "systemctl enable cluster-witness"));
        }
        if let Some(path) = &witness.exposed_credentials {
            let what = "other users have access to the credentials of the witness";
            found.push(Finding::warning([name], what, format!("chmod 600 {}", text::quote(path))));
        }
        for WitnessProblem { is_critical, nodes, what, remedy } in &witness.problems {
            let nodes = if nodes.is_empty() { std::slice::from_ref(name) } else { &nodes[..] };
            if !nodes.iter().all(|node| absent.contains(node)) {
                let level = if *is_critical { Level::Problem } else { Level::Warning };
                found.push(Finding { level, ..Finding::problem(nodes, what, remedy) });
            }
        }
    }
    let mut merged: Vec<Finding> = Vec::new();
    for mut new in found {
        match merged.iter_mut().find(|it| it.what == new.what && it.remedy == new.remedy) {
            Some(same) => {
                new.nodes.retain(|node| !same.is_about(node));
                same.nodes.append(&mut new.nodes);
            }
            None => merged.push(new),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host_report::HostReport;

    fn found(a: WitnessReport, b: WitnessReport) -> Vec<String> {
        let host = |(name, witness): (&str, WitnessReport)| Host {
            name: name.to_owned(),
            report: HostReport { witness: Some(witness), ..HostReport::default() },
            ..Host::default()
        };
        let findings = findings(&[("a", a), ("b", b)].map(host));
        findings.iter().map(|it| format!("{}: {}", it.nodes.join(" "), it.what)).collect()
    }

    #[test]
    fn each_cause_is_reported_once() {
        let about = |nodes: &[&str]| {
            let nodes = nodes.iter().map(|it| (*it).to_owned()).collect();
            let problem = WitnessProblem { nodes, what: "x".to_owned(), ..Default::default() };
            WitnessReport { problems: vec![problem], ..WitnessReport::default() }
        };
        assert!(found(WitnessReport::default(), WitnessReport::default()).is_empty());
        assert_eq!(found(about(&[]), about(&[])), ["a b: x"]);
        assert_eq!(found(about(&["b"]), about(&["b"])), ["b: x"]);
        assert_eq!(
            found(about(&["b"]), WitnessReport { is_absent: true, ..about(&["b"]) }),
            ["b: cluster-witness is not installed, so the node could not take over"]
        );
    }

    #[test]
    fn credentials_are_exposed_to_a_group_or_to_others() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (mode, expected) in [(0o600, false), (0o640, true), (0o604, true)] {
            std::fs::set_permissions(file.path(), PermissionsExt::from_mode(mode)).unwrap();
            assert_eq!(is_exposed(file.path()), expected, "{mode:o}");
        }
    }
}
