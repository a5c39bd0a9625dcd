//! Finds the programs on this host that may rely on fencing, besides the managers of this project:
//! members of other process groups (Pacemaker, `dlm_controld`), lock spaces of the kernel, and
//! followers of the fence domain. With any of them, the node is not vacant.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use super::Fenced;
use crate::node_agent::Input;

/// The start of a program causes no event here, so a node without services polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Has an entry for each lock space of the kernel.
const LOCK_SPACES: &str = "/sys/kernel/dlm";

/// The process group of `rgmanager`.
const MANAGER_GROUP: &[u8] = b"rgmanager\0";

/// Beginnings of the names of the other groups of this project.
const OWN_GROUPS: [&[u8]; 3] = [b"fenced:", b"cluster-files", b"cluster-witness"];

/// The programs of this project that follow the domain all the time.
const OWN_FOLLOWERS: [&str; 3] = ["rgmanager", "cluster-monitor", "cman_top"];

#[derive(Debug, Default)]
pub(super) struct Users {
    /// Time of the next poll; `None` while the result does not matter.
    pub(super) poll_at: Option<Duration>,
    /// Process ids of other followers.
    followers: BTreeSet<i32>,
    /// A follower could not be identified, so its end cannot be noticed.
    has_unknown_follower: bool,
}

impl Users {
    pub(super) fn add_follower(&mut self, pid: Option<i32>) {
        self.forget_ended();
        // A process of another pid namespace has the id 0.
        let Some(pid) = pid.filter(|it| *it > 0) else {
            self.has_unknown_follower = true;
            return;
        };
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        if !OWN_FOLLOWERS.contains(&name.trim_end()) {
            self.followers.insert(pid);
        }
    }

    fn forget_ended(&mut self) {
        self.followers.retain(|pid| Path::new(&format!("/proc/{pid}")).exists());
    }

    fn has_followers(&mut self) -> bool {
        self.forget_ended();
        self.has_unknown_follower || !self.followers.is_empty()
    }
}

impl Fenced {
    /// Passes the nodes without locks to the node agent.
    pub(super) fn update_locks(&mut self) {
        let Some(part) = &mut self.part else { return };
        part.node_agent.set_without_locks(self.locks.free_nodes.borrow().clone());
        if part.state.shared.victims().next().is_some() {
            self.step(Input::Nothing);
        }
    }

    /// Updates whether this host has only managers, if that is due.
    pub(super) async fn poll_users(&mut self) {
        let now = self.began.elapsed();
        let Some(part) = &mut self.part else {
            self.users.poll_at = None;
            return;
        };
        if !part.node_agent.may_be_vacant() {
            self.users.poll_at = None;
            return part.node_agent.set_only_managers(false);
        }
        if self.users.poll_at.is_some_and(|at| now < at) {
            return;
        }
        self.users.poll_at = Some(now + POLL_INTERVAL);
        let (groups, me) = (self.daemon.ask(client::Connection::group_list).await, self.me);
        let local = groups.iter().flatten().filter(|(_, all)| all.iter().any(|it| it.node == me));
        let local: Vec<&[u8]> = local.map(|(name, _)| &name[..]).collect();
        part.node_agent.set_only_managers(
            are_only_managers(&local)
                && is_empty(Path::new(LOCK_SPACES))
                && !self.users.has_followers(),
        );
        self.step(Input::Nothing);
    }
}

/// Whether these process groups include that of `rgmanager`, and none of other software.
fn are_only_managers(groups: &[&[u8]]) -> bool {
    let is_own = |name: &[u8]| OWN_GROUPS.iter().any(|own| name.starts_with(own));
    groups.contains(&MANAGER_GROUP) && groups.iter().all(|it| *it == MANAGER_GROUP || is_own(it))
}

/// Whether a directory is known to have no entries.
fn is_empty(directory: &Path) -> bool {
    match directory.read_dir() {
        Ok(mut entries) => entries.next().is_none(),
        Err(why) => why.kind() == ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_rgmanager_or_with_another_group_has_not_only_managers() {
        let own: [&[u8]; 3] = [b"fenced:default\0", b"cluster-files-2\0", MANAGER_GROUP];
        assert!(are_only_managers(&own));
        assert!(!are_only_managers(&own[..2]) && !are_only_managers(&[]));
        for other in [&b"crmd\0"[..], b"dlm:controld\0"] {
            assert!(!are_only_managers(&[MANAGER_GROUP, other]));
        }
    }

    #[test]
    fn a_directory_that_cannot_be_read_is_not_empty() {
        let [full, unreadable, missing] = ["/proc", "/proc/self/comm", "/proc/none"].map(Path::new);
        assert!(!is_empty(full) && !is_empty(unreadable) && is_empty(missing));
    }

    #[test]
    fn another_follower_counts_until_it_ends() {
        let mut users = Users::default();
        let mut follower = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        users.add_follower(follower.id().try_into().ok());
        let has_counted = users.has_followers();
        follower.kill().unwrap();
        follower.wait().unwrap();
        assert!(has_counted && !users.has_followers());
        users.add_follower(None);
        assert!(users.has_followers());
    }
}
