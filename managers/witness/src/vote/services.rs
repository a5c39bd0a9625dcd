//! Counts the services of each node ahead of time, so that a partition asks no manager.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use client::tasks::Daemon;
use confdb::tree::{Handle, Tree};
use services::machine::Phase;
use services::shell::control::{Answer, Asker, ControlRequest};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const RGMANAGER_INTERVAL: Duration = Duration::from_secs(2);

/// Interval and timeout of `crm_mon`.
const PACEMAKER_INTERVAL: Duration = Duration::from_secs(10);

/// Number of services by node id. A primary counts twice, because its replicas count too.
pub(super) type Counts = BTreeMap<u32, usize>;

pub(super) async fn run(socket: PathBuf, counts: watch::Sender<Counts>) {
    let mut daemon = None;
    loop {
        let run_dir = socket.parent().unwrap_or(Path::new("/")).to_owned();
        let mut found = spawn_blocking(move || of_rgmanager(&run_dir)).await.unwrap_or_default();
        let mut interval = RGMANAGER_INTERVAL;
        if found.is_none() {
            if daemon.is_none() {
                daemon = Daemon::open(&socket, "cluster-witness").await.ok();
            }
            if has_pacemaker(&mut daemon).await {
                (found, interval) = (of_pacemaker().await, PACEMAKER_INTERVAL);
            }
        }
        counts.send_replace(found.unwrap_or_default());
        sleep(interval).await;
    }
}

fn of_rgmanager(run_dir: &Path) -> Option<Counts> {
    let reply = Asker::open_now(run_dir).ok()?.look(&ControlRequest::Services).ok()?;
    let Answer::Services(view) = reply else { return None };
    let mut counts = Counts::new();
    for (name, service) in view.services.services() {
        let runs = matches!(service.phase, Phase::Starting | Phase::Started);
        if let Some(owner) = service.owner.filter(|_| runs) {
            let is_primary = view.services.is_primary(name);
            *counts.entry(owner).or_default() += 1 + usize::from(is_primary);
        }
    }
    Some(counts)
}

/// Whether the controller of Pacemaker has a process group. Drops a broken connection.
async fn has_pacemaker(daemon: &mut Option<Daemon>) -> bool {
    let Some(open) = daemon.take() else { return false };
    let Ok(groups) = open.ask(client::Connection::group_list).await else { return false };
    *daemon = Some(open);
    groups.iter().any(|(name, _)| name.starts_with(b"crmd"))
}

async fn of_pacemaker() -> Option<Counts> {
    let mut command = Command::new("crm_mon");
    command.arg("--output-as=xml").stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(PACEMAKER_INTERVAL, command.output()).await.ok()?.ok()?;
    let mut counts = Counts::new();
    add_resources(
        &confdb::load::xml::load("crm_mon", &output.stdout).tree,
        Handle::ROOT,
        &mut counts,
    );
    Some(counts)
}

/// Counts the resources below an element of `crm_mon`, except fence devices.
fn add_resources(tree: &Tree, element: Handle, counts: &mut Counts) {
    let value = |of, key| tree.key(of, key).map(|it| it.value.to_string()).unwrap_or_default();
    if tree.name(element) == "resource" && !value(element, "resource_agent").starts_with("stonith")
    {
        let is_primary = ["Promoted", "Master"].contains(&value(element, "role").as_str());
        let nodes = tree.children_named(element, "node");
        for node in nodes.filter_map(|it| value(it, "id").parse().ok()) {
            *counts.entry(node).or_default() += 1 + usize::from(is_primary);
        }
    }
    tree.children(element).iter().for_each(|child| add_resources(tree, *child, counts));
}
