//! Log lines for changes of the configuration version.
//!
//! A line about a node that is kept out always includes the remedy.

use confdb::replica::VersionStatus;
use confdb::replica::output::{Event, Outcome};
use confdb::replica::version::shown;
use totem::NodeId;

use super::{Line, Reporter, error, info, warning};

/// Returns the lines for an event, as node `me` sees it.
pub(super) fn lines(reporter: &Reporter, me: NodeId, event: &Event) -> Vec<Line> {
    let name = |node: u32| match NodeId::new(node) {
        Some(node) => reporter.name(node),
        None => "node 0".to_owned(),
    };
    match event {
        Event::VersionMismatch { node, status, held, wanted } => {
            let me = *node == me.get();
            vec![kept_out(*node, me, *status, &shown(*held), &shown(*wanted))]
        }
        Event::KeyMismatch { node } => vec![warning(format!(
            "{} has another key or next key than this node in its files: it would be cut off when \
             that is used. Give both the same file, and raise config_version",
            name(*node)
        ))],
        Event::Proposed { version, by } => {
            let text = format!("config version {} is proposed by {}", shown(*version), name(*by));
            vec![info("CMAN", text)]
        }
        Event::Aborted { version, by, why } => {
            let by = name(*by);
            let why = match why {
                Outcome::Refused { node, reason } => {
                    format!(
                        "refused by {}: {}",
                        name(*node),
                        reason.to_string().replace('\n', "; ")
                    )
                }
                Outcome::Interrupted => {
                    "a node joined or left before all had accepted it".to_owned()
                }
                Outcome::Undecided => {
                    "nodes were lost during the commit; the outcome is unknown until they return"
                        .to_owned()
                }
                Outcome::Switched | Outcome::Busy { .. } | Outcome::NotCurrent => {
                    "it was abandoned".to_owned()
                }
            };
            let what = format!("config version {}, proposed by {by}", shown(*version));
            vec![warning(format!("{what}, was not activated: {why}"))]
        }
        Event::Switched { from, to, by } => {
            let (by, from, to) = (name(*by), shown(*from), shown(*to));
            vec![
                info("CMAN", format!("Now got config information version {to}, continuing")),
                info("CMAN", format!("config version {from} -> {to}, by {by}")),
            ]
        }
        Event::CatchUpFailed { version, reason } => vec![error(format!(
            "Can't get updated config version {}: {}. Activity suspended on this node until that \
             is put right; cluster check names the remedy",
            shown(*version),
            reason.to_string().replace('\n', "; ")
        ))],
    }
}

fn kept_out(node: u32, me: bool, status: VersionStatus, held: &str, wanted: &str) -> Line {
    let what = match (me, status) {
        (true, VersionStatus::Behind) => {
            let text = format!(
                "this node has config version {held}, the cluster {wanted}: waiting to receive it"
            );
            return info("CMAN", text);
        }
        (false, VersionStatus::Behind) => {
            let text = format!(
                "Node {node} has config version {held}, the cluster {wanted}: sending it that \
                 version, with which it becomes a member"
            );
            return info("CMAN", text);
        }
        (true, VersionStatus::Ahead) => format!(
            "this node has config version {held}, the cluster only {wanted}: it cannot be a \
             member. Raise config_version above {held} on a member, and run cman_tool version -r \
             there: this node then receives that version"
        ),
        (false, VersionStatus::Ahead) => format!(
            "Node {node} conflict, remote config version id={held}, local={wanted}: it cannot \
             be a member. Raise config_version above {held} here, and run cman_tool version -r: \
             that node then receives this version, unless a consent to a loss has given it up"
        ),
        (true, VersionStatus::Conflicting | VersionStatus::Current) => format!(
            "this node has another config version {held} than the cluster: it cannot be a member. \
             Raise config_version on a member, and run cman_tool version -r there: this node then \
             receives that version"
        ),
        (false, VersionStatus::Conflicting | VersionStatus::Current) => format!(
            "Node {node} conflict, it has another config version {held} than this node: it cannot \
             be a member. Raise config_version here, and run cman_tool version -r: that node then \
             receives this version"
        ),
    };
    error(what)
}
