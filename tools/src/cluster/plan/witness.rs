//! Plans the TLS certificates between `corosync-qdevice` on the nodes and `corosync-qnetd` on the
//! witness.
//!
//! Existing certificates are kept.

use super::{Action, HostTask, Stages, shell_quote};
use crate::cluster::host_report::{Host, QdeviceState};

/// Certificate database of the witness.
const QNETD: &str = "/etc/corosync/qnetd/nssdb";
/// Certificate directory of the nodes.
pub(in crate::cluster) const QDEVICE: &str = "/etc/corosync/qdevice/net";
/// Certificate and private key of the cluster, on each node.
pub(in crate::cluster) const PAIR: &str = "/etc/corosync/qdevice/net/nssdb/qdevice-net-node.p12";
/// Name of the CA certificate in the database of a node.
const CA_NAME: &str = "QNet CA";
const NODE_CERTUTIL: &str = "corosync-qdevice-net-certutil";
const QNETD_CERTUTIL: &str = "corosync-qnetd-certutil";

/// File modes of private keys and of certificates.
pub(in crate::cluster) const SECRET: u32 = 0o600;
const PUBLIC: u32 = 0o644;

/// Succeeds on a host that can be the witness.
pub(in crate::cluster) const READY: &str =
    "test -r /etc/corosync/qnetd/nssdb/qnetd-cacert.crt && corosync-qnetd-tool -s";

/// Steps that give all `nodes` a certificate. `known` is a node that has one already.
pub(in crate::cluster) fn stages(
    nodes: &[&Host],
    witness: &str,
    cluster: &str,
    known: Option<&str>,
) -> Stages {
    let state = |wanted: QdeviceState| move |host: &&&Host| host.report.device == wanted;
    let mut stages = Stages::new();
    let authority = format!("{QDEVICE}/qnetd-cacert.crt");
    let blank = || nodes.iter().filter(state(QdeviceState::NoCa));
    let source = format!("{QNETD}/qnetd-cacert.crt");
    stages.push(
        blank().map(|it| HostTask::copy(&it.name, witness, &source, &authority, PUBLIC)).collect(),
    );
    let meet = format!("{NODE_CERTUTIL} -i -c {authority}");
    stages.push(blank().map(|it| HostTask::run(&it.name, meet.clone())).collect());
    let certified = nodes.iter().find(|it| it.report.device == QdeviceState::Certified);
    let known = known.or_else(|| certified.map(|it| it.name.as_str()));
    let mut rest: Vec<&str> = nodes
        .iter()
        .filter(|it| it.report.device != QdeviceState::Certified)
        .map(|it| it.name.as_str())
        .collect();
    let first = match (known, rest.first().copied()) {
        (Some(known), _) => known,
        (None, Some(first)) => {
            rest.remove(0);
            stages.extend(certify(first, witness, cluster));
            first
        }
        (None, None) => return Stages::new(),
    };
    stages.push(rest.iter().map(|it| HostTask::copy(it, first, PAIR, PAIR, SECRET)).collect());
    let import = format!("{NODE_CERTUTIL} -m -c {PAIR}");
    stages.push(rest.iter().map(|it| HostTask::run(it, import.clone())).collect());
    stages
}

/// Replaces files of the witness by those of `member`, a node with a certificate. It has the CA
/// certificate, at least in its database.
pub(in crate::cluster) fn from_member(mut stages: Stages, witness: &str, member: &str) -> Stages {
    let authority = format!("{QDEVICE}/qnetd-cacert.crt");
    let mut is_needed = false;
    for HostTask { action, .. } in stages.iter_mut().flatten() {
        if let Action::Copy { from, source, .. } = action
            && from == witness
        {
            is_needed = true;
            (*from, *source) = (member.to_owned(), authority.clone());
        }
    }
    if is_needed {
        let export = format!(
            "test -e {authority} || certutil -L -d {QDEVICE}/nssdb -n '{CA_NAME}' -a >{authority}"
        );
        stages.insert(0, vec![HostTask::run(member, export)]);
    }
    stages
}

/// The witness signs one certificate, which all nodes of the cluster share.
fn certify(node: &str, witness: &str, cluster: &str) -> Stages {
    let name = shell_quote(cluster);
    let request = format!("{QDEVICE}/nssdb/qdevice-net-node.crq");
    let asked = format!("/etc/corosync/qnetd/{cluster}.crq");
    let signed = format!("cluster-{cluster}.crt");
    let (there, here) = (format!("{QNETD}/{signed}"), format!("{QDEVICE}/nssdb/{signed}"));
    // The next lock-out revokes the certificate that this one overwrites.
    let retire = format!(
        "f={}; test ! -e \"$f\" || cp \"$f\" \"$f.retired-$(date +%s)\"",
        shell_quote(&there)
    );
    // The option -M of `NODE_CERTUTIL` would also encrypt the public certificate. That doubles the
    // seconds that the export and each import take.
    let entry = format!("-d {QDEVICE}/nssdb -n 'Cluster Cert'");
    let export = format!(
        "certutil -A {entry} -t u,u,u -i {} && pk12util {entry} -W '' -C NONE -o {PAIR}",
        shell_quote(&here)
    );
    vec![
        vec![
            HostTask::run(node, format!("{NODE_CERTUTIL} -r -n {name}")),
            HostTask::run(witness, retire),
        ],
        vec![HostTask::copy(witness, node, &request, &asked, PUBLIC)],
        vec![HostTask::run(
            witness,
            format!("{QNETD_CERTUTIL} -s -c {} -n {name}", shell_quote(&asked)),
        )],
        vec![HostTask::copy(node, witness, &there, &here, PUBLIC)],
        vec![HostTask::run(node, export)],
    ]
}

/// Stops `corosync-qdevice`, and removes it from `cman.target`.
pub(in crate::cluster) fn stop(nodes: &[Host]) -> Vec<HostTask> {
    let line = |host: &Host| {
        if host.report.systemd {
            "systemctl disable --now corosync-qdevice"
        } else {
            "kill $(pidof corosync-qdevice) || :"
        }
    };
    nodes.iter().map(|host| HostTask::run(&host.name, line(host))).collect()
}

/// Starts `corosync-qdevice` on nodes where it has no vote yet. It is enabled for `cman.target`,
/// because `clusterd` stops it on exit and does not start it.
pub(in crate::cluster) fn start(nodes: &[&Host]) -> Vec<HostTask> {
    let votes = |host: &Host| host.report.daemon.as_ref().is_some_and(|it| it.device_votes > 0);
    let line = |host: &Host| {
        if host.report.systemd {
            "systemctl add-wants cman.target corosync-qdevice && systemctl start corosync-qdevice"
        } else {
            "pidof corosync-qdevice || corosync-qdevice"
        }
    };
    let silent = nodes.iter().filter(|host| !votes(host));
    silent.map(|host| HostTask::run(&host.name, line(host))).collect()
}
