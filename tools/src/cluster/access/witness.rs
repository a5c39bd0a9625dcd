//! Access to the witness: revokes the certificate of the cluster, and issues a new one.
//!
//! `corosync-qnetd` gives its vote to any host with a certificate for the name of the cluster. A
//! new name would not help, because a dropped host would get a vote under the old one. So the old
//! certificate is distrusted in the database of the witness. Connections outlast that, and
//! `corosync-qdevice` reads its certificate when it connects: no program restarts, and the vote is
//! never lost.
//!
//! The witness has none of our programs. `witness.sh` runs there, as the forced command of the
//! nodes' keys, or in a shell that the administrator's key opens.

use std::collections::BTreeSet;

use tempfile::NamedTempFile;

use super::AccessList;
use super::ssh::{Output, Survey, TIMEOUT};
use crate::cluster::DEFAULT_SSH;
use crate::cluster::command::Step;
use crate::cluster::finding::Finding;
use crate::cluster::plan::witness::{PAIR, QDEVICE, SECRET};
use crate::cluster::plan::{HostTask, STEP_TIMEOUT, shell_quote};
use crate::cluster::remote::{Remote, RemoteError, in_parallel};

/// The witness of a cluster, as this host reaches it.
#[derive(Clone)]
pub(in crate::cluster) struct Witness {
    remote: Remote,
    pub(super) host: String,
    cluster: String,
    /// Its public host key, or empty.
    server: String,
}

/// A connection to `corosync-qnetd` in the name of the cluster.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Client {
    pub(super) id: u32,
    /// With its port.
    pub(super) address: String,
    /// The members that the client reports.
    pub(super) members: BTreeSet<u32>,
}

/// The clients in the output of `corosync-qnetd-tool -l`.
pub(super) fn clients(status: &Output) -> Vec<Client> {
    let client = |text: &str| {
        let field = |name| text.lines().find_map(|it| it.trim().strip_prefix(name)).map(str::trim);
        let members = field("Membership node list:").unwrap_or_default().split(',');
        Some(Client {
            id: text.split(':').next()?.parse().ok()?,
            address: field("Client address:")?.to_owned(),
            members: members.filter_map(|it| it.trim().parse().ok()).collect(),
        })
    };
    status.0.split("\n    Node ID ").skip(1).filter_map(client).collect()
}

impl Witness {
    pub(in crate::cluster) fn of(remote: &Remote, list: &AccessList) -> Option<Self> {
        let (host, cluster) = (list.witness.clone()?, list.cluster.clone());
        Some(Self { remote: remote.clone(), host, cluster, server: list.witness_server.clone() })
    }

    fn call(&self, action: &str, data: &str) -> Result<Output, RemoteError> {
        let [script, name] = [include_str!("witness.sh"), &self.cluster].map(shell_quote);
        let line = format!("export script={script}; sh -c \"$script\" sh {name}");
        let input = format!("{action}\n{data}");
        // A new key and its export take seconds of processor time, and a witness is often small.
        let timeout = if action == "issue" { STEP_TIMEOUT } else { TIMEOUT };
        let output = self.remote.run(&self.host, &line, input.as_bytes(), timeout)?;
        Ok(Output(String::from_utf8_lossy(&output).into_owned()))
    }

    pub(super) fn status(&self) -> Result<Output, RemoteError> {
        self.call("status", "")
    }

    /// The nodes that may call the script: name, addresses and key of each.
    fn callers(&self, list: &AccessList) -> Vec<[String; 3]> {
        // A witness that is a node has the lines of a node.
        let nodes = list.nodes.iter().filter(|_| !list.nodes.contains_key(&self.host));
        let nodes = nodes.filter(|(_, it)| !it.identity.is_empty() && !it.is_suspended);
        nodes.map(|(name, it)| [name.clone(), it.addresses(), it.identity.clone()]).collect()
    }

    /// Whether a witness with this status accepts exactly the keys of the list.
    pub(super) fn has_applied(&self, status: &Output, list: &AccessList) -> bool {
        let (callers, written) = (self.callers(list), Vec::from_iter(status.all("written")));
        let is_written = |[_, from, key]: &[String; 3]| {
            written.iter().any(|line| line.contains(&format!("\"{from}\",restrict {key} ")))
        };
        callers.len() == written.len() && callers.iter().all(is_written)
    }

    pub(super) fn authorize(&self, list: &AccessList) -> Result<(), RemoteError> {
        let lines: String = self.callers(list).iter().map(|it| it.join(" ") + "\n").collect();
        self.call("authorize", &lines).map(drop)
    }

    /// The certificates of these nodes, one on each line. The witness may have kept no copy.
    fn held_by(&self, nodes: &[String]) -> String {
        let line =
            format!("certutil -L -d {QDEVICE}/nssdb -n 'Cluster Cert' -r | base64 -w 0; echo");
        let held = in_parallel(nodes, |node| self.remote.run_idempotent(node, &line, TIMEOUT));
        String::from_iter(BTreeSet::from_iter(held.into_iter().flatten()))
    }

    /// Gives the `members` a new certificate, and revokes all earlier ones. Clients that report
    /// other members than `ids` are disconnected.
    pub(super) fn renew(&self, members: &[String], ids: &BTreeSet<u32>) -> Result<(), Finding> {
        let failed = |host: &str, why: RemoteError| {
            let what =
                format!("the old certificate for the witness is still valid: {}", why.cause());
            let remedy = "when ssh from here reaches it: cluster key revoke";
            Finding::problem([host], what, remedy)
        };
        let at_witness = |why| failed(&self.host, why);
        let Output(pair) = self.call("issue", &self.held_by(members)).map_err(at_witness)?;
        let line =
            format!("umask 077; base64 -d >{PAIR}.new && mv {PAIR}.new {PAIR} && {}", import());
        let install = |node: &String| {
            let imported = self.remote.run(node, &line, pair.as_bytes(), STEP_TIMEOUT);
            imported.map_err(|why| failed(node, why))
        };
        in_parallel(members, install).into_iter().try_for_each(|it| it.map(drop))?;
        // No host can connect between the list of the clients and the revocation.
        self.call("revoke", "").map_err(at_witness)?;
        let clients = clients(&self.status().map_err(at_witness)?);
        let strangers = clients.into_iter().filter(|it| it.members != *ids);
        let strangers: String = strangers.map(|it| it.address + "\n").collect();
        self.call("revoke", &strangers).map(drop).map_err(at_witness)
    }

    /// The step that revokes the certificate and the keys of the cluster for good.
    pub(in crate::cluster) fn forget(mut self) -> Step {
        let purpose = format!("{}: revoke the certificate and the keys of the cluster", self.host);
        Step::call(purpose, move || {
            // The nodes delete the host key of a former witness from their `known_hosts`.
            let known = NamedTempFile::new().ok().filter(|file| {
                let line = format!("{} {}\n", self.host.to_lowercase(), self.server);
                self.remote.ssh == [DEFAULT_SSH]
                    && !self.server.is_empty()
                    && std::fs::write(file, line).is_ok()
            });
            let option =
                |it: &NamedTempFile| format!("-oGlobalKnownHostsFile={}", it.path().display());
            self.remote.ssh.extend(known.as_ref().map(option));
            let warning = self
                .call("forget", &self.held_by(&Vec::from_iter(self.remote.own().cloned())))
                .err()
                .map(|why| {
                    let what =
                        format!("it still accepts the certificate of the cluster: {}", why.cause());
                    let remedy = "see \"The witness\" in /usr/share/doc/clusterd/docs/security.md";
                    Step::Warn(Finding::warning([&self.host], what, remedy))
                });
            Ok(Vec::from_iter(warning))
        })
    }
}

/// A shell command that replaces the certificate of a node by the one in [`PAIR`].
fn import() -> String {
    format!(
        "{{ certutil -F -d {QDEVICE}/nssdb -n 'Cluster Cert'; \
         pk12util -i {PAIR} -d {QDEVICE}/nssdb -W ''; }}"
    )
}

/// The tasks that give `host` the certificate of `here`, if it has another one.
pub(super) fn catch_up(host: &str, its: &Survey, here: &str, own: &Survey) -> Vec<HostTask> {
    if its.certificate().zip(own.certificate()).is_none_or(|(its, own)| its == own) {
        return Vec::new();
    }
    vec![HostTask::copy(host, here, PAIR, PAIR, SECRET), HostTask::run(host, import())]
}
