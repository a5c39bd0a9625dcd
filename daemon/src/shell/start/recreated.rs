//! Detects that `pcs` has set up a new cluster with the name of the former one, and without
//! encryption in its `corosync.conf`. The agreed key and the last quorum of the former cluster
//! would keep this host without a quorum.
//!
//! Both `cluster_uuid` and the `authkey` must have changed since the last start, because an
//! administrator can replace each of them in a cluster that continues.

use std::fs;
use std::io;
use std::path::Path;

use confdb::Value;
use confdb::agreed_key::{FILE, KeyRecord, MAX_LEN, Secret};
use os::file::{PRIVATE, replace};
use tracing::warn;

use crate::settings::Settings;

/// The file with the `cluster_uuid` of the last start.
const UUID_FILE: &str = "corosync_uuid";

/// Lets the host start like a new one if its state is from a former cluster. `authkey` is the one
/// beside a `corosync.conf` that does not use it.
pub(super) fn forget_former_cluster(lib_dir: &Path, settings: &Settings, authkey: Option<&Secret>) {
    let uuid = settings.shown.keys.iter().rfind(|(key, _)| key == "totem.cluster_uuid");
    let uuid = uuid.map(|(_, value)| value).and_then(Value::as_text);
    if let Some((uuid, authkey)) = uuid.zip(authkey)
        && let Err(why) = claim(lib_dir, uuid, authkey)
    {
        warn!(target: "MAIN", "cannot store the cluster_uuid in {}: {why}", lib_dir.display());
    }
}

/// The order of the steps lets the next start complete them after a crash.
fn claim(lib_dir: &Path, uuid: &str, authkey: &Secret) -> io::Result<()> {
    let stored = text::read_file(&lib_dir.join(UUID_FILE), MAX_LEN).ok();
    if stored.as_deref() == Some(uuid.as_bytes()) {
        return Ok(());
    }
    fs::create_dir_all(lib_dir)?;
    if stored.is_some() && has_other_authkey(lib_dir, authkey) {
        let why = "cluster_uuid and authkey are new";
        warn!(target: "MAIN", "{why}: deleting the key and the last quorum of the former cluster");
        for entry in fs::read_dir(lib_dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with("last_quorum_") {
                fs::remove_file(entry.path())?;
            }
        }
        fs::remove_file(lib_dir.join(FILE))?;
    }
    replace(&lib_dir.join(UUID_FILE), PRIVATE, uuid.as_bytes())
}

/// Whether the agreed key was an `authkey`, and this one is unknown to its cluster.
fn has_other_authkey(lib_dir: &Path, authkey: &Secret) -> bool {
    let content = text::read_file(&lib_dir.join(FILE), MAX_LEN).unwrap_or_default();
    let KeyRecord { current, next, earlier, .. } = KeyRecord::decode(&content).unwrap_or_default();
    current.is_some_and(|it| it.is_authkey && it.secret != *authkey)
        && next.is_none_or(|it| it.secret != *authkey)
        && !earlier.contains(authkey)
}

#[cfg(test)]
mod tests {
    use confdb::agreed_key::AgreedKey;
    use testbed::scratch::Scratch;

    use super::*;

    #[test]
    fn the_state_is_deleted_only_if_both_uuid_and_authkey_are_new() {
        let secret = |byte: u8| Secret::new(vec![byte; 128]).unwrap();
        for (uuid, key, is_authkey, is_kept) in [
            ("old", 1, true, true),
            ("new", 1, true, true),
            ("old", 2, true, true),
            ("new", 2, false, true),
            ("new", 2, true, false),
        ] {
            let scratch = Scratch::new("recreated").expect("writable");
            let dir = scratch.path();
            let current = Some(AgreedKey { secret: secret(1), is_authkey, generation: 1 });
            let record = KeyRecord { current, ..KeyRecord::new("a") };
            fs::write(dir.join(FILE), record.encode()).unwrap();
            fs::write(dir.join("last_quorum_1"), "x").unwrap();
            // A host without a stored uuid keeps its state, whatever the key is.
            claim(dir, "old", &secret(3)).unwrap();
            claim(dir, uuid, &secret(key)).unwrap();
            let kept = [FILE, "last_quorum_1"].map(|name| dir.join(name).exists());
            assert_eq!(kept, [is_kept; 2], "{uuid} {key} {is_authkey}");
            assert_eq!(fs::read_to_string(dir.join(UUID_FILE)).unwrap(), uuid);
        }
    }
}
