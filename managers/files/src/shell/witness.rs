//! Connects [`crate::witness`] to `cluster-witness vote`, and lets a push wait for the witness.

use std::path::{Path, PathBuf};
use std::time::Duration;

use confdb::cluster::files;
use os::channel::Token;
use runtime::copies::Currency;
use runtime::witness::Request;

use super::context::Context;
use super::error::{Doubt, RequestError};
use super::{DIRECTORY, Event, Manager};
use crate::table::Table;
use crate::version::Version;
use crate::witness::{Need, Topic};
use crate::{disk, hosts};

/// Time for the witness to reply to a push.
const REPLY_TIMEOUT: Duration = Duration::from_secs(15);

/// File in the state of a group, with the identity of that state.
const IDENTITY: &str = "identity";

/// File in the state of a group, with the last version for which a push could report success.
const CONFIRMED: &str = "confirmed";

fn state_file(lib_dir: &Path, group: &str, file: &str) -> PathBuf {
    lib_dir.join(DIRECTORY).join("groups").join(group).join(file)
}

fn version_text(version: &Version) -> String {
    format!("{} {}\n", version.number, version.digest)
}

/// Whether this node has seen that the record lists no copy without this version.
pub(super) fn is_confirmed(context: &Context, group: &str, version: &Version) -> bool {
    let path = state_file(&context.lib_dir, group, CONFIRMED);
    std::fs::read_to_string(path).is_ok_and(|it| it == version_text(version))
}

/// Reads the identity, or draws a new one.
fn identity(path: &Path) -> Option<u64> {
    let parse = |text: &str| u64::from_str_radix(text.get(..16)?, 16).ok();
    std::fs::read_to_string(path).ok().and_then(|it| parse(&it)).or_else(|| {
        let text = Token::random().ok()?.to_string();
        disk::replace(path, text.as_bytes()).ok().and_then(|()| parse(&text))
    })
}

impl Manager {
    /// Updates the ballots, and sends their requests.
    pub(super) fn step_witness(&mut self, table: &Table) {
        let (view, mut requests) = (self.witness.view(), Vec::<Request>::new());
        // Only one node changes the files of a host.
        let names = self.groups.keys().filter(|it| hosts::host_of(it).is_none());
        for name in names.cloned().collect::<Vec<_>>() {
            let nodes = self.nodes_of(&name);
            let Some(group) = self.groups.get_mut(&name) else { continue };
            let path = |file: &str| state_file(&self.paths.lib_dir, &name, file);
            let Some(view) = &view else {
                // No record learns of the next versions, so none may list this copy.
                if !std::mem::replace(&mut group.is_anonymous, true) {
                    group.identity = None;
                    let _ = disk::remove(&path(IDENTITY));
                }
                continue;
            };
            (group.identity, group.is_anonymous) =
                (group.identity.or_else(|| identity(&path(IDENTITY))), false);
            let topic = Topic { table, group: &name, nodes: &nodes, me: self.me };
            requests.extend(topic.step(&mut group.ballot, view, group.identity, group.need));
            if let Some(text) = table.group(&name).map(|it| version_text(&it.agreed))
                && group.confirmed.as_ref() != Some(&text)
                && topic.verdict() == Currency::Granted
            {
                // The file needs no sync: without it, a push confirms the version again.
                let _ = std::fs::write(path(CONFIRMED), &text);
                group.confirmed = Some(text);
            }
        }
        self.witness.request(requests);
    }
}

/// Waits until the record lists no copy that lacks the agreed version.
pub(super) async fn confirm(
    context: &mut Context,
    group: &files::Group,
    need: Option<Need>,
) -> Result<(), RequestError> {
    let (name, nodes, me) = (&group.name[..], context.nodes(group), context.me);
    let force = need == Some(Need::Override);
    if need.is_none() || !context.has_witness || hosts::host_of(name).is_some() {
        return Ok(());
    }
    let verdict = |table: &Table| {
        let topic = Topic { table, group: name, nodes: &nodes, me };
        let (verdict, absent) = (topic.verdict(), topic.absent());
        let is_final = match &verdict {
            Currency::Granted => true,
            Currency::Pending => false,
            Currency::Outdated(listed) => {
                !force && listed.iter().all(|it| *it == me || absent.contains(it))
            }
            Currency::Missing => !force && !absent.is_empty(),
        };
        (is_final, verdict, absent)
    };
    // Without a receiver, the daemon is ending.
    let _ = context.events.send(Event::Need(name.to_owned(), need));
    context.report("the witness".to_owned());
    let found = context.wait(REPLY_TIMEOUT, |it| Some(verdict(it)).filter(|it| it.0)).await;
    let _ = context.events.send(Event::Need(name.to_owned(), None));
    let (is_final, verdict, mut absent) = found.unwrap_or_else(|| verdict(&context.shared()));
    if let Currency::Outdated(listed) = &verdict
        && absent.iter().any(|it| listed.contains(it))
    {
        absent.retain(|it| listed.contains(it));
    }
    let cause = match verdict {
        Currency::Granted if is_final && context.is_quorate() => return Ok(()),
        Currency::Outdated(_) if !force && !absent.is_empty() => Doubt::Outdated,
        Currency::Missing if !force && !absent.is_empty() => Doubt::NoRecord,
        Currency::Granted | Currency::Pending | Currency::Outdated(_) | Currency::Missing => {
            return Err(RequestError::NotRecorded);
        }
    };
    Err(RequestError::NeedsConsent { cause, absent: context.list(&absent), group: name.to_owned() })
}

/// Refuses a push while only absent nodes can have the agreed version. No consent changes that.
pub(super) fn require_version(context: &Context, group: &files::Group) -> Result<(), RequestError> {
    let (shared, nodes) = (context.shared(), context.nodes(group));
    let topic = Topic { table: &shared, group: &group.name, nodes: &nodes, me: context.me };
    let absent = topic.absent();
    if !context.has_witness || absent.is_empty() || !topic.lacks_version() {
        return Ok(());
    }
    Err(RequestError::VersionAbsent { absent: context.list(&absent) }.in_group(&group.name))
}

/// Consults the witness before a change, unless all nodes are present and so will get it.
pub(super) async fn admit(
    context: &mut Context,
    group: &files::Group,
    need: Option<Need>,
) -> Result<(), RequestError> {
    let (shared, nodes) = (context.shared(), context.nodes(group));
    let topic = Topic { table: &shared, group: &group.name, nodes: &nodes, me: context.me };
    if topic.absent().is_empty() { Ok(()) } else { confirm(context, group, need).await }
}
