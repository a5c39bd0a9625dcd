//! `cluster key admit`, and the steps of other commands for a key that the nodes have agreed on.
//! The daemons distribute and change that key, so no command copies it.

use client::Connection;
use serde_json::json;
use text::quote;

use crate::cluster::command::{Status, Step};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Host, ReportRequest};
use crate::cluster::plan::{HostTask, Stages, shell_quote};
use crate::cluster::remote::Remote;
use crate::cluster::{NAME, Session, collect};
use crate::loader::Environment;

/// The stored keys of a host, as a pattern of the shell.
pub(in crate::cluster) const FILES: &str = "\"${CLUSTER_LIB_DIR:-/var/lib/cluster}\"/agreed_key*";

impl Session<'_, '_, '_> {
    pub(super) fn admit_host(&mut self, name: &String) -> Status {
        let (here, conf) = self.local_host(&[])?;
        let refused = |what: &str, remedy: &str| Finding::problem([name], what, remedy);
        let Some(node) = conf.cluster.node(name) else {
            return Err(refused("it is not in the configuration", "check the name").into());
        };
        if !here.has_agreed_key() {
            let what = format!("{} uses no key that the nodes have agreed on", here.name);
            let remedy = "run this on a member that has one; a key file has to be copied instead";
            return Err(refused(&what, remedy).into());
        }
        let result = if here.members().contains(name) {
            format!("{} is a member, and has the key", quote(name))
        } else {
            Connection::open(&Environment::from_env().socket, NAME)
                .and_then(|mut daemon| daemon.admit_host(node.id.get()))
                .map_err(|why| refused(&why.to_string(), "correct that first"))?;
            format!(
                "the host at the address of {} may get the key, until it has joined",
                quote(name)
            )
        };
        self.show(&json!({ "result": result }), vec![result])
    }
}

/// The command that erases the stored keys of a host.
pub(in crate::cluster) fn erasure() -> String {
    format!("rm -f {FILES}")
}

/// The steps before and after the start of their daemons that let new hosts take the place of
/// configured nodes. The first erase the key of each host without a daemon, because it may be that
/// of a namesake cluster. The admission is for one identity, so it follows any restart.
pub(in crate::cluster) fn readmission(member: &Host, hosts: &[&Host]) -> [Stages; 2] {
    let Some(conf) = member.conf().filter(|_| member.has_agreed_key()) else {
        return [Stages::new(), Stages::new()];
    };
    let (mut erase, mut admit) = (Vec::new(), Vec::new());
    for host in hosts.iter().filter(|host| !member.members().contains(&host.name)) {
        erase.extend(host.report.daemon.is_none().then(|| HostTask::run(&host.name, erasure())));
        if conf.cluster.node(&host.name).is_some() || host.report.daemon.is_some() {
            let line = format!("cluster key admit {}", shell_quote(&host.name));
            admit.push(HostTask::run(&member.name, line));
        }
    }
    [vec![erase], vec![admit]]
}

/// The step that waits for the change of the key after a host was dropped or replaced. Without
/// quorum, that change waits for the nodes that are `away`.
pub(in crate::cluster) fn await_change(remote: &Remote, here: &str, away: &[String]) -> Step {
    if !away.is_empty() {
        let what = "it is not a member, and former hosts keep the key until there is a quorum";
        return Step::Warn(Finding::warning(away, what, "start it"));
    }
    let (remote, here) = (remote.clone(), [here.to_owned()]);
    let missing = move || {
        let (hosts, _) = collect::reports(&remote, &here, &ReportRequest::default());
        let daemon = hosts.first().and_then(|host| host.report.daemon.as_ref());
        daemon.is_none_or(|it| it.has_exposed_key || it.has_old_key).then(|| here.concat())
    };
    Step::Until("the nodes have agreed on a new key".to_owned(), Box::new(missing))
}
