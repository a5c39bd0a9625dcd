//! Finds the processes and mounts that prevent a file system from being unmounted.
//!
//! Only `/proc` is read, never the file system itself, because its server or disk may hang.

use std::fs;
use std::path::{Path, PathBuf};

use nix::unistd::{Uid, User};
use tokio::task::spawn_blocking;

use crate::plan::Resource;

/// Maximum number of users in the message.
const MAX_NAMED: usize = 3;

/// Describes the users of the mount point of a resource. `None` if it has no users or no mount
/// point.
pub(super) async fn of(resource: &Resource) -> Option<String> {
    let directory = resource.attributes.get("mountpoint")?.trim_end_matches('/').to_owned();
    spawn_blocking(move || describe(Path::new(&directory))).await.ok()?
}

fn describe(directory: &Path) -> Option<String> {
    let mounts = runtime::mounts::mounts().unwrap_or_default();
    let below = mounts.iter().map(|mount| mount.mount_point.as_path());
    let below = below.filter(|mount| *mount != directory && mount.starts_with(directory));
    let mounts = below.map(|mount| format!("the mount {}", mount.display()));
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = processes.filter(|it| uses(&it.path(), directory)).filter_map(|it| {
        let name = fs::read_to_string(it.path().join("comm")).ok()?;
        let number = it.file_name().into_string().ok()?;
        // The service manager ignores words in brackets when it compares reasons.
        Some(format!("process {number} ({}{})", name.trim(), owner(&it.path())))
    });
    let mut users: Vec<String> = processes.chain(mounts).collect();
    let more = users.len().saturating_sub(MAX_NAMED);
    users.truncate(MAX_NAMED);
    if more > 0 {
        users.push(format!("({more} more)"));
    }
    (!users.is_empty())
        .then(|| format!("{} is in use by {}", directory.display(), users.join(", ")))
}

fn owner(process: &Path) -> String {
    use std::os::unix::fs::MetadataExt;
    let user = fs::metadata(process).ok().map(|it| Uid::from_raw(it.uid()));
    let user = user.and_then(|user| User::from_uid(user).ok()?);
    user.map(|user| format!(" of {}", user.name)).unwrap_or_default()
}

/// Whether a process uses the directory: an open or mapped file, its program, or its working
/// directory.
fn uses(process: &Path, directory: &Path) -> bool {
    let is_process = process
        .file_name()
        .is_some_and(|name| name.to_string_lossy().chars().all(|letter| letter.is_ascii_digit()));
    let links = |folder: &str| -> Vec<PathBuf> {
        let entries = fs::read_dir(process.join(folder)).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    };
    let own = ["cwd", "root", "exe"].map(|name| process.join(name));
    let inside = |link: PathBuf| fs::read_link(link).is_ok_and(|to| to.starts_with(directory));
    is_process && own.into_iter().chain(links("fd")).chain(links("map_files")).any(inside)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The mount point that the second run of the test has to find.
    const MOUNT: &str = "MOUNT_BELOW";

    /// Runs itself again, in a mount namespace of its own.
    #[test]
    #[ignore = "root"]
    fn a_mount_below_a_path_with_a_blank_is_found() {
        if let Some(mount) = std::env::var_os(MOUNT).map(PathBuf::from) {
            let users = describe(mount.parent().unwrap()).unwrap_or_default();
            return assert!(
                users.ends_with(&format!("by the mount {}", mount.display())),
                "{users}"
            );
        }
        let dir = tempfile::tempdir().unwrap();
        let mount = dir.path().join("my data/below");
        fs::create_dir_all(&mount).unwrap();
        let script = format!("mount -t tmpfs none \"${MOUNT}\" && exec \"$@\"");
        let mut again = Command::new("unshare");
        again.args(["--mount", "sh", "-c", &script, "sh"]).arg(std::env::current_exe().unwrap());
        let ran =
            again.args(["--ignored", "path_with_a_blank"]).env(MOUNT, mount).output().unwrap();
        assert!(String::from_utf8_lossy(&ran.stdout).contains("ok. 1 passed"), "{ran:?}");
    }
}
