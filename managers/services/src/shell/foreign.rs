//! Sets aside the state that `rgmanager` has stored in another cluster.
//!
//! One file names the cluster of all others: by its uuid, or else by its name. State without that
//! file is from release 0.5, and so from no cluster that has a uuid.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use client::faults::{Fault, FaultKind};
use confdb::cluster::identity::{UUID, Uuid};
use confdb::tree::Handle;
use os::file;
use runtime::faults::FaultReporter;
use tokio::task::spawn_blocking;

use super::records::RECORDS;
use super::{FAILED_STARTS, FREEZES, GUARDED, LOST_NODES};

const OWNER: &str = "services.cluster";
const SET_ASIDE: &str = "services.foreign";

/// Interval for checking whether an operator has deleted that directory.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The uuid and the name of a cluster.
pub(super) struct Owner {
    uuid: Option<Uuid>,
    name: String,
}

impl Owner {
    pub(super) fn of(text: &[u8]) -> Self {
        let tree = confdb::load::xml::load("cluster.conf", text).tree;
        let cluster = tree.children_named(Handle::ROOT, "cluster").next();
        let attribute = |name| tree.key(cluster?, name)?.value.as_text();
        let uuid = attribute(UUID).and_then(|it| it.parse().ok());
        Self { uuid, name: attribute("name").unwrap_or_default().to_owned() }
    }

    /// Makes the directory that of this cluster. Fails only if foreign state stays in it, because
    /// the manager has to work without a disk.
    pub(super) fn claim(&self, lib_dir: &Path) -> io::Result<()> {
        let own = self.uuid.map_or_else(|| format!("name {}\n", self.name), |it| format!("{it}\n"));
        let is_foreign = match fs::read(lib_dir.join(OWNER)) {
            Ok(stored) if stored == own.as_bytes() => return Ok(()),
            Ok(_) => true,
            Err(why) if why.kind() == ErrorKind::NotFound => self.uuid.is_some(),
            Err(_) => return Ok(()),
        };
        for name in [RECORDS, FAILED_STARTS, FREEZES, LOST_NODES, GUARDED] {
            if is_foreign && lib_dir.join(name).exists() {
                fs::create_dir_all(lib_dir.join(SET_ASIDE))?;
                fs::rename(lib_dir.join(name), lib_dir.join(SET_ASIDE).join(name))?;
            }
        }
        let write = |()| file::replace(&lib_dir.join(OWNER), file::PUBLIC, own.as_bytes());
        if let Err(why) = fs::create_dir_all(lib_dir).and_then(write) {
            tracing::warn!("cannot write {}: {why}", lib_dir.join(OWNER).display());
        }
        Ok(())
    }
}

/// Reports the state of another cluster, until an operator deletes it.
pub(super) fn report(lib_dir: &Path, socket: &Path) {
    let path = lib_dir.join(SET_ASIDE);
    if !path.exists() {
        return;
    }
    let detail = format!("{} is from another cluster", path.display());
    tracing::warn!("{detail}");
    let reporter = FaultReporter::start(socket, "rgmanager");
    reporter.set(Some(vec![Fault::new(FaultKind::RegisterSetAside, &detail)]));
    tokio::spawn(async move {
        let exists = |path: std::path::PathBuf| spawn_blocking(move || path.exists());
        while exists(path.clone()).await.unwrap_or_default() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        drop(reporter);
    });
}

#[test]
fn only_the_state_of_another_cluster_is_set_aside() {
    let conf = |attributes: &str| Owner::of(format!("<cluster {attributes}/>").as_bytes());
    let [one, two] = [1, 2].map(|it| format!("name='a' uuid='{it:032}'"));
    for (before, after, is_kept) in [
        (None, "name='a'", true),
        (None, one.as_str(), false),
        (Some("name='a'"), "name='a'", true),
        (Some("name='a'"), "name='b'", false),
        (Some("name='a'"), one.as_str(), false),
        (Some(one.as_str()), one.as_str(), true),
        (Some(one.as_str()), two.as_str(), false),
        (Some(one.as_str()), "name='a'", false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        before.into_iter().for_each(|it| conf(it).claim(dir.path()).unwrap());
        fs::write(dir.path().join(FREEZES), "x").unwrap();
        conf(after).claim(dir.path()).unwrap();
        assert_eq!(dir.path().join(FREEZES).exists(), is_kept, "{before:?} {after}");
        assert_eq!(dir.path().join(SET_ASIDE).join(FREEZES).exists(), !is_kept);
    }
}
