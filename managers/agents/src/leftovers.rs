//! Kills agents that survived a crash of the manager that had called them.
//!
//! A pid file for each running agent contains the start time of the process. Pids are reused, and
//! the start time prevents that an unrelated process is killed.

use std::fs;
use std::path::{Path, PathBuf};

use procfs_core::FromRead;
use procfs_core::process::Stat;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use tokio::task::spawn_blocking;

/// Timeout for the exit of a killed process, which may be blocked by disk I/O.
const EXIT_TIMEOUT: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// Pid file of a running agent. Dropping it removes the file.
pub(crate) struct PidFile(PathBuf);

impl Drop for PidFile {
    fn drop(&mut self) {
        // A leftover file is harmless: its process has exited.
        let _ = fs::remove_file(&self.0);
    }
}

/// Creates the pid file of a process group right after its leader was started. Errors are ignored,
/// because the agent is more important.
pub(crate) fn note(folder: &Path, leader: Pid) -> PidFile {
    let file = folder.join(leader.as_raw_nonzero().to_string());
    let _ = fs::create_dir_all(folder);
    let _ = fs::write(&file, began(leader).unwrap_or_default());
    PidFile(file)
}

/// Start time of a process in clock ticks since boot. `None` if there is no such process or only a
/// zombie.
fn began(process: Pid) -> Option<String> {
    let stat = Stat::from_file(format!("/proc/{}/stat", process.as_raw_nonzero())).ok()?;
    (stat.state != 'Z').then(|| stat.starttime.to_string())
}

/// Kills every agent that has a pid file in `folder` and still runs, with its process group, and
/// waits for the exit. Returns the command lines.
pub async fn end_leftovers(folder: &Path) -> Vec<String> {
    let mut ended = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let number = entry.file_name().to_string_lossy().parse().ok();
        let Some(leader) = number.and_then(Pid::from_raw) else { continue };
        let noted = fs::read_to_string(entry.path()).unwrap_or_default();
        let _ = fs::remove_file(entry.path());
        if noted.is_empty() || began(leader).as_ref() != Some(&noted) {
            continue;
        }
        let words = fs::read(format!("/proc/{}/cmdline", leader.as_raw_nonzero()));
        let words = String::from_utf8_lossy(&words.unwrap_or_default()).replace('\0', " ");
        let watched = pidfd_open(leader, PidfdFlags::empty());
        // Fails if the process has just exited.
        let _ = kill_process_group(leader, Signal::KILL);
        if let Ok(watched) = watched {
            let gone =
                move || poll(&mut [PollFd::new(&watched, PollFlags::IN)], Some(&EXIT_TIMEOUT));
            let _ = spawn_blocking(gone).await;
        }
        ended.push(words.trim().to_owned());
    }
    ended
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;
    use crate::{Call, run};

    #[tokio::test]
    async fn only_leftover_agents_are_killed() {
        let folder = std::env::temp_dir().join(format!("agents-left-{}", std::process::id()));
        let call = Call {
            arguments: vec!["-c".into(), "sleep 1000 & wait".into()],
            noted: Some(folder.clone()),
            ..Call::new("/bin/sh")
        };
        let running = tokio::spawn(async move { run(&call).await });
        let noted = async {
            loop {
                let mut entries = fs::read_dir(&folder).into_iter().flatten().flatten();
                let file = entries.next().map(|entry| entry.path());
                // Between `fork` and `exec` the command line is empty.
                let at_work = |file: &PathBuf| {
                    let leader = file.file_name().unwrap_or_default().to_string_lossy();
                    let words = fs::read(format!("/proc/{leader}/cmdline"));
                    fs::metadata(file).is_ok_and(|it| it.len() > 0)
                        && words.is_ok_and(|words| !words.is_empty())
                };
                match file.filter(at_work) {
                    Some(file) => return file,
                    None => tokio::task::yield_now().await,
                }
            }
        };
        let file = timeout(Duration::from_secs(20), noted).await.expect("the pid file appears");
        // Pid file with the start time of another process: the pid was reused.
        let own = std::process::id().to_string();
        fs::write(folder.join(&own), "1").unwrap();
        let ended = end_leftovers(&folder).await;
        assert_eq!(ended, ["/bin/sh -c sleep 1000 & wait"]);
        let outcome = running.await.expect("the run does not panic");
        assert_eq!(outcome.ended, crate::Ended::Killed(9));
        assert!(!file.exists() && !folder.join(own).exists());
        fs::remove_dir(folder).expect("the folder is empty");
    }
}
