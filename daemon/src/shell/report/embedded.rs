//! Log lines of an embedded node. Its user has a list of voters in a program, and neither the files
//! nor the tools of CMAN. No script reads these lines, so those of Corosync are left out.

use confdb::replica::VersionStatus;
use confdb::replica::output::{Event, Outcome};
use confdb::replica::version::shown;
use totem::PauseEvent;
use totem::paths::PathChange;

use super::{Line, Reporter};
use crate::net::PathEvent;
use crate::net::identity::IdentityProblem;
use crate::stack::effect::{Conflict, Report};

/// Reduces the `usual` lines, which a daemon logs for this report, to one at most.
pub(super) fn lines(reporter: &Reporter, report: &Report, mut usual: Vec<Line>) -> Vec<Line> {
    if matches!(report, Report::Installed(_)) {
        usual.retain(|line| line.subject.ring.is_some());
    }
    let line = usual.pop().filter(|_| !matches!(report, Report::Synchronized { .. }));
    let reworded = line.map(|line| Line {
        subsystem: if line.subsystem == "CMAN" { "QUORUM" } else { line.subsystem },
        text: text(reporter, report).unwrap_or(line.text),
        ..line
    });
    reworded.into_iter().collect()
}

fn text(reporter: &Reporter, report: &Report) -> Option<String> {
    let name = |node| reporter.name(node);
    Some(match report {
        Report::Version { event, .. } => change_of_voters(event),
        Report::Conflict { node, why } => {
            let what = match why {
                Conflict::Name { .. } | Conflict::ClusterId { .. } => "cluster name",
                Conflict::Protocol { .. } => "version of the protocol",
            };
            format!("{} has another {what}, and cannot be a member", name(*node))
        }
        Report::NoEntry { node, name } => {
            format!("node {node} ({name:?}) is not in the list of voters, and has no vote")
        }
        Report::Killed { node, by, .. } => {
            format!("{} has expelled {} from the cluster", name(*by), name(*node))
        }
        Report::Disallowed { node, .. } => {
            format!("{} has returned without a restart, which this cluster forbids", name(*node))
        }
        Report::SawDisallowed { by } => {
            format!("{} refuses nodes that return without a restart: ending", name(*by))
        }
        Report::OtherHost { node, .. } => {
            format!("{} is another host than before, and cannot be a member yet", name(*node))
        }
        Report::Differs { node, .. } => {
            format!("{} counts other voters than the cluster", name(*node))
        }
        Report::Silence(PauseEvent::Paused { node, span, .. }) => format!(
            "{} was paused for {:.1} s and left the view: do not block its runtime, or raise \
             failure_timeout",
            name(*node),
            span.as_secs_f64()
        ),
        Report::NotReloaded { why, .. } => why.replace('\n', "; "),
        Report::RingLost(_)
        | Report::Installed(_)
        | Report::Synchronized { .. }
        | Report::Quorum(_)
        | Report::VotesSet { .. }
        | Report::AwaitsDevice(_)
        | Report::DeviceSilent(_)
        | Report::Key(_)
        | Report::DeviceLost
        | Report::OldRelease { .. }
        | Report::Silence(
            PauseEvent::Waiting { .. }
            | PauseEvent::Resumed { .. }
            | PauseEvent::Bypassed { .. }
            | PauseEvent::Returned { .. },
        )
        | Report::Malformed { .. } => return None,
    })
}

fn change_of_voters(event: &Event) -> String {
    match event {
        Event::VersionMismatch { node, status: VersionStatus::Behind, wanted, .. } => {
            format!("node {node} is receiving version {} of the voters", shown(*wanted))
        }
        Event::VersionMismatch { node, .. } => format!(
            "node {node} has other voters or another failure_timeout than the cluster, and cannot \
             be a member: start it with the settings of the members"
        ),
        Event::KeyMismatch { node } => {
            format!("node {node} has another key or next key than this node")
        }
        Event::Proposed { version, by } => {
            format!("node {by} proposes version {} of the voters", shown(*version))
        }
        Event::Aborted { version, by, why } => {
            let why = match why {
                // The reason may name a command. The proposer gets it as its error.
                Outcome::Refused { node, .. } => format!("node {node} refuses it"),
                Outcome::Undecided => "nodes were lost, and may use it".to_owned(),
                Outcome::Interrupted
                | Outcome::Switched
                | Outcome::Busy { .. }
                | Outcome::NotCurrent => "the members or the voters have changed".to_owned(),
            };
            format!("version {} of the voters, by node {by}, is not used: {why}", shown(*version))
        }
        Event::Switched { to, by, .. } => {
            format!("now using version {} of the voters, from node {by}", shown(*to))
        }
        Event::CatchUpFailed { reason, .. } => format!(
            "cannot use the voters and settings of the cluster, which may have removed or never \
             added this node: {}",
            reason.to_string().replace('\n', "; ")
        ),
    }
}

/// The text for a change of a path, if the usual one names a setting of the daemon.
pub(super) fn path_text(reporter: &Reporter, event: &PathEvent) -> Option<String> {
    if let PathEvent::Identity { node, at, trouble: IdentityProblem::Claimed } = event {
        Some(format!("{at} also claims to be node {node}: start each id only once"))
    } else if let PathEvent::Moved { node, from, to } = event {
        Some(format!("{} has moved from {from} to {to}", reporter.name(*node)))
    } else if let PathEvent::Way { node, news: PathChange::MtuReduced(size), .. } = event {
        Some(format!(
            "packets to {} are lost if they are larger than {size} bytes: sending smaller ones; \
             check the MTU of tunnels, VPNs and network cards",
            reporter.name(*node)
        ))
    } else {
        None
    }
}
