use super::*;
use crate::cluster::finding::Level;
use crate::cluster::host_report::{Daemon, HostReport};
use crate::cluster::remote::RemoteError;

fn unreachable(node: &str, why: &str) -> Unreached {
    let why = RemoteError::Unreachable(why.to_owned());
    Unreached { finding: why.finding(node, "ssh failed"), is_denied: why.is_denied() }
}

#[test]
fn host_without_ssh_access_reports_the_view_of_its_daemon() {
    let members: BTreeSet<String> = ["a", "b"].map(str::to_owned).into();
    let daemon = Some(Daemon { members, quorate: true, ..Daemon::default() });
    let found = HostReport { daemon, ..HostReport::default() };
    let here = Host { name: "b".to_owned(), clock_offset: 0, report: found };
    let key = "Host key verification failed.";
    let found = unreachable_findings(Some(&here), vec![unreachable("a", key)]);
    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!((finding.level, &finding.nodes[..]), (Level::Warning, &["b".to_owned()][..]));
    let found =
        unreachable_findings(Some(&here), vec![unreachable("a", key), unreachable("c", key)]);
    assert_eq!(found.len(), 2, "c is no member: {found:#?}");
    assert!(found[1].is_about("c") && found[1].level == Level::Problem, "{found:#?}");
    // Other `ssh` errors are faults of the host itself.
    let off = vec![
        unreachable("a", key),
        unreachable("c", "connect to host c port 22: No route to host"),
    ];
    let findings: Vec<Finding> = off.iter().map(|it| it.finding.clone()).collect();
    assert_eq!(unreachable_findings(Some(&here), off.clone()), findings);
    assert_eq!(unreachable_findings(None, off), findings);
}
