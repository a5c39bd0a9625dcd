//! Commands that run after files have changed, such as `systemctl reload apache2`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use agents::{Call, Ended};
use confdb::cluster::files::Action;
use tracing::info;

use super::Manager;
use super::worker::Job;
use crate::entry::as_path;
use crate::member::actions::label;
use crate::rules::Rules;
use crate::store::Changed;
use crate::transfer::export::Provider;

/// Maximum size of the arguments of a command. The kernel allows 2 MiB, including the environment.
const MAX_ARGUMENTS: usize = 1 << 20;

impl Manager {
    /// Runs the actions for files that have changed on this node, each once.
    pub(super) fn act(&self, name: String, changed: Arc<Changed>) {
        let (worker, scope) =
            (self.worker.clone(), self.worker.export(&name).unwrap_or_default().scope);
        let configured = self.settings.iter().flat_map(|files| &files.groups);
        let actions = configured.filter(|group| group.name == name).flat_map(|it| &it.actions);
        let calls = actions.enumerate().filter_map(|(index, it)| {
            Some((it.clone(), label(index, it), call(it, &scope.rules, &changed)?))
        });
        let calls: Vec<(Action, String, Call)> = calls.collect();
        tokio::spawn(async move {
            let mut results = Vec::new();
            for (action, label, call) in calls {
                let outcome = agents::run(&call).await;
                let failure = match outcome.ended {
                    Ended::Exited(0) => None,
                    Ended::Exited(status) => Some(format!("exit status {status}")),
                    Ended::Killed(signal) => Some(format!("signal {signal}")),
                    Ended::Overdue => Some(format!("timeout after {:?}", call.limit)),
                    Ended::Impossible(why) => Some(why),
                };
                if failure.is_none() {
                    info!(group = name, "group {name}: ran {label}");
                }
                results.push((action, failure));
            }
            worker.give(Job::Acted(name, changed, results));
        });
    }
}

/// The call of an action; `None` if it applies to none of the changed files. The shell gets the
/// files as arguments, so their names cannot be commands. `%%` in the command stands for them, as
/// in csync2.
fn call(action: &Action, rules: &Rules, changed: &Changed) -> Option<Call> {
    let concerns = |file: &&Vec<u8>| {
        let matches = |pattern: &String| rules.action_matches(pattern, file);
        action.patterns.is_empty() || action.patterns.iter().any(matches)
    };
    let distributed = changed.distributed.iter().filter(|_| action.local);
    let files = changed.installed.iter().chain(distributed).filter(concerns);
    let files = fitting(files.map(|file| as_path(file)).collect());
    if files.is_empty() {
        return None;
    }
    let command = action.command.replace("%%", "\"$@\"");
    let mut arguments = vec!["-c".into(), command.into(), "cluster-files".into()];
    arguments.extend(files.into_iter().map(Into::into));
    Some(Call { arguments, ..Call::new("sh") })
}

/// The files, or their directories if a command line cannot have as many arguments.
fn fitting(mut files: BTreeSet<&Path>) -> BTreeSet<&Path> {
    // Each argument also needs a pointer.
    let size = |files: &BTreeSet<&Path>| {
        files.iter().map(|file| file.as_os_str().len() + 1 + size_of::<usize>()).sum::<usize>()
    };
    while files.len() > 1 && size(&files) > MAX_ARGUMENTS {
        files = files.into_iter().map(|file| file.parent().unwrap_or(file)).collect();
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(action: &Action, changed: &Changed) -> Option<Call> {
        super::call(action, &Rules::default(), changed)
    }

    #[tokio::test]
    async fn an_action_gets_only_its_files_and_never_runs_their_names() {
        let action = Action {
            command: "printf '%s,' %%".to_owned(),
            patterns: vec!["/etc/apache2".to_owned()],
            local: false,
        };
        let installed = vec![b"/etc/hosts".to_vec(), b"/etc/apache2/$(id) ;x".to_vec()];
        let changed = Changed { installed: installed.clone(), distributed: Vec::new() };
        let outcome = agents::run(&call(&action, &changed).unwrap()).await;
        assert_eq!(outcome.stdout.text(), "/etc/apache2/$(id) ;x,");
        // The node that distributes the files needs no action, unless that is configured.
        let changed = Changed { installed: Vec::new(), distributed: installed };
        assert!(call(&action, &changed).is_none());
        assert!(call(&Action { local: true, ..action }, &changed).is_some());
    }

    #[tokio::test]
    async fn an_action_gets_directories_if_there_are_too_many_files() {
        let action = Action { command: "echo %%".to_owned(), patterns: Vec::new(), local: false };
        let file = |number: u32| format!("/srv/{}/{number:0100}", number % 2).into_bytes();
        let changed =
            Changed { installed: (0..20_000).map(file).collect(), distributed: Vec::new() };
        let outcome = agents::run(&call(&action, &changed).unwrap()).await;
        assert_eq!(outcome.stdout.text(), "/srv/0 /srv/1\n");
    }
}
