//! The problems of the witness, from the view of the vote program of one node.
//!
//! A change of the ring causes some of them for a moment. The status shows that, and alerts wait
//! until a problem lasts.

use client::faults::{FaultKind, NodeFaults};
use client::{Node, NodeState};
use health::picture::{Picture, several};
use health::{Code, Problem, hang_remedy};
use runtime::witness::{Health, Standing, VOTE, WitnessView};
use text::quote;

use super::Witness;
use crate::Unknown;

const PROGRAM: &str = "cluster-witness";

impl Witness {
    /// All problems, as the node of `picture` sees them.
    #[must_use]
    pub fn problems(&self, picture: &Picture) -> Vec<Problem> {
        let me = &picture.status.me;
        let view = match &self.view {
            Ok(view) if view.url.is_some() => view,
            Ok(_) => {
                let why = format!("{PROGRAM} has not loaded the configuration");
                return vec![unknown(picture, &why, log(&me.name))];
            }
            Err(Unknown::NotRunning) => return vec![without_program(me, picture)],
            Err(why) => {
                let remedy = hang_remedy(PROGRAM, &me.name);
                return vec![unknown(picture, &format!("{PROGRAM} {why}"), remedy)];
            }
        };
        let mut problems = Vec::from_iter(refusal(view, picture));
        problems.extend(of_store(view, picture));
        for node in members(picture) {
            if node.id != me.id && !view.identities.contains_key(&node.id) {
                problems.push(without_program(node, picture));
            } else if picture.status.quorum.quorate && works(view) && !is_current(view, node.id) {
                problems.push(not_current(node, view, picture));
            }
        }
        if problems.is_empty() && picture.status.quorum.quorate && !view.votes {
            problems.push(unknown(picture, "it does not vote on this node", log(&me.name)));
        }
        problems
    }

    /// The problems that only other members have with the witness. `own` are those of this node.
    fn of_others(&self, own: &[Problem], picture: &Picture, all: &[NodeFaults]) -> Vec<Problem> {
        let url = self.view.as_ref().ok().and_then(|view| view.url.as_deref()).unwrap_or_default();
        let judge = |node: &Node| {
            let report = all.iter().find(|it| it.node == node.id && it.is_complete())?;
            let unknown = |why: &str, remedy: String| {
                let what = format!("the state of the witness on {} is unknown", node.name);
                let texts = [what, format!("{why}; {}", member_risk(node, picture)), remedy];
                Problem::new(Code::WitnessUnknown, vec![node.name.clone()], texts)
            };
            // A problem of this node explains why another one does not vote or report.
            let vague = |why: &str| own.is_empty().then(|| unknown(why, log(&node.name)));
            match report.programs.get(PROGRAM) {
                None => return vague("its program has not reported"),
                Some(None) => {
                    let remedy = hang_remedy(PROGRAM, &node.name);
                    return Some(unknown("its program does not answer", remedy));
                }
                Some(Some(_)) => {}
            }
            let health = Health::of_fault(report.of_kind(FaultKind::Witness).next()?);
            let Some((code, state, why, remedy)) = failure(&health, &node.name, picture) else {
                return vague("it does not vote there").filter(|_| picture.status.quorum.quorate);
            };
            let what = format!("on {}, the witness {url} {state}", node.name);
            let texts = [what, format!("{why}; {}", member_risk(node, picture)), remedy];
            let is_new = own.iter().all(|it| it.code != code);
            is_new.then(|| Problem::new(code, vec![node.name.clone()], texts))
        };
        members(picture).filter(|node| node.id != picture.status.me.id).filter_map(judge).collect()
    }

    /// Adds the problems of all members to those of the cluster, and replaces their general advice
    /// about votes.
    pub(crate) fn explain(&self, all: &mut Vec<Problem>, picture: &Picture, faults: &[NodeFaults]) {
        let mut own = self.problems(picture);
        if picture.is_settled() {
            let others = self.of_others(&own, picture, faults);
            own.extend(others);
        } else {
            // The members are those of the last ring, so a lost one would seem to lack its program.
            own.retain(|it| it.names.iter().all(|name| *name == picture.status.me.name));
        }
        if let Some(doubt) = all.iter_mut().find(|it| it.code == Code::QuorumUnconfirmed) {
            if let Some(cause) = own.first() {
                doubt.why = format!("{}; {}", cause.what, doubt.why);
                doubt.remedy.clone_from(&cause.remedy);
            }
            return;
        }
        all.retain(|it| it.code != Code::VotesMissing || own.is_empty());
        if let Some(refusal) = own.iter().find(|it| it.code == Code::WitnessRefuses) {
            for lost in all.iter_mut().filter(|it| it.code == Code::NotQuorate) {
                lost.why = format!("{}; {}", lost.why, refusal.what);
                lost.remedy.clone_from(&refusal.remedy);
            }
        }
        all.extend(own);
    }

    /// The ids of the members that are known not to get the vote after a failure.
    #[must_use]
    pub fn unable_members(&self, picture: &Picture) -> Vec<u32> {
        let problems = self.problems(picture);
        let affects = |node: &Node, it: &Problem| {
            // Another member may still reach the store, but it would find the same record.
            matches!(it.code, Code::WitnessForeign | Code::WitnessRecordMissing)
                || it.names.contains(&node.name)
                || it.names.is_empty() && node.id == picture.status.me.id
        };
        let unable = members(picture).filter(|node| problems.iter().any(|it| affects(node, it)));
        unable.map(|node| node.id).collect()
    }

    /// The state in one line.
    #[must_use]
    pub fn summary(&self, picture: &Picture) -> String {
        let Ok(view @ WitnessView { url: Some(url), .. }) = &self.view else {
            return "unknown".to_owned();
        };
        let state = match view.health {
            Health::Unknown => "has not replied yet",
            Health::Unavailable(_) => "is unavailable",
            Health::Denied(_) => "refuses the credentials",
            Health::Foreign => "has a foreign record",
            Health::Split(_) => "leads to different stores",
            Health::Working if !works(view) => "has no record",
            Health::Working => {
                let vote = if view.votes { "votes" } else { "does NOT vote here" };
                let ids = view.recorded.get(VOTE).into_iter().flat_map(|it| it.copies.keys());
                let ids = ids.filter(|id| !is_replaced(view, **id));
                return format!("{url} {vote}; current: {}", names(ids, picture));
            }
        };
        format!("{url} {state}")
    }

    /// Whether the last access has found a valid record.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.view.as_ref().is_ok_and(works)
    }

    /// Whether the last known record lists this node.
    #[must_use]
    pub fn is_current(&self, node: u32) -> bool {
        self.view.as_ref().is_ok_and(|view| is_current(view, node))
    }
}

fn members(picture: &Picture) -> impl Iterator<Item = &Node> {
    picture.nodes.iter().filter(|node| node.state == NodeState::Member)
}

fn works(view: &WitnessView) -> bool {
    let is_missing = view.claims.get(VOTE).is_some_and(|it| it.is_missing);
    view.health == Health::Working && view.recorded.contains_key(VOTE) && !is_missing
}

fn is_current(view: &WitnessView, node: u32) -> bool {
    let recorded = view.recorded.get(VOTE).and_then(|it| it.copies.get(&node));
    recorded.is_some() && recorded == view.identities.get(&node)
}

/// Whether a node that the record lists has another identity now.
fn is_replaced(view: &WitnessView, node: u32) -> bool {
    view.identities.contains_key(&node) && !is_current(view, node)
}

fn names<'a>(ids: impl Iterator<Item = &'a u32>, picture: &Picture) -> String {
    let name = |id: &u32| {
        let node = picture.nodes.iter().find(|node| node.id == *id);
        node.map_or_else(|| format!("node {id}"), |node| node.name.clone())
    };
    let names: Vec<String> = ids.map(name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    if names.is_empty() { "no node".to_owned() } else { several(&names) }
}

fn log(node: &str) -> String {
    format!("see the log on {}: journalctl -u cluster-witness", quote(node))
}

/// The consequence of a witness that cannot decide.
fn risk(picture: &Picture) -> &'static str {
    let quorum = &picture.status.quorum;
    let own = quorum.present.saturating_sub(quorum.device);
    let largest = members(picture).map(|node| node.votes).max().unwrap_or(0);
    if !quorum.quorate {
        "its vote cannot help this node to a quorum"
    } else if own < quorum.needed {
        "nothing is stopped now, but the quorum depends on a vote that was granted earlier; a \
         restart or the next failure would stop the cluster"
    } else if own.saturating_sub(largest) < quorum.needed {
        "nothing is stopped now, but the next failure of a node would stop the cluster"
    } else {
        "nothing is stopped now, but the cluster survives fewer failures"
    }
}

/// The consequence of a member that would not get the vote.
fn member_risk(node: &Node, picture: &Picture) -> String {
    if picture.status.quorum.quorate && members(picture).count() == 2 {
        format!(
            "nothing is stopped now, but {} could not take over: a failure of the other node would \
             stop the cluster",
            node.name
        )
    } else {
        risk(picture).to_owned()
    }
}

fn unknown(picture: &Picture, why: &str, remedy: String) -> Problem {
    let what = "the state of the witness is unknown".to_owned();
    let texts = [what, format!("{why}; {}", risk(picture)), remedy];
    Problem::new(Code::WitnessUnknown, Vec::new(), texts)
}

fn without_program(node: &Node, picture: &Picture) -> Problem {
    let what = format!("{PROGRAM} does not run on {}", node.name);
    let remedy = format!("on {}: systemctl enable --now cluster-witness", quote(&node.name));
    let texts = [what, member_risk(node, picture), remedy];
    Problem::new(Code::WitnessProgramMissing, vec![node.name.clone()], texts)
}

fn not_current(node: &Node, view: &WitnessView, picture: &Picture) -> Problem {
    let what = format!("the witness does not list {} as current", node.name);
    let (mut why, mut remedy) = (member_risk(node, picture), log(&node.name));
    if let Some(hosts) = current_non_members(view, picture) {
        why = format!("no member is current; {why}");
        remedy = format!(
            "if the state of {hosts} is lost for good, run on one member: cluster \
             accept-loss"
        );
    }
    Problem::new(Code::WitnessNotCurrent, vec![node.name.clone()], [what, why, remedy])
}

/// The current hosts, if it is certain that no member is one of them.
fn current_non_members(view: &WitnessView, picture: &Picture) -> Option<String> {
    let Standing::Outdated(copies) = &view.claims.get(VOTE)?.standing else { return None };
    // A member that has not announced its identity yet may be current.
    let is_outdated = |node: &Node| {
        view.identities.get(&node.id).is_some_and(|id| copies.get(&node.id) != Some(id))
    };
    let host = |id: &u32| {
        let name = names(std::iter::once(id), picture);
        if view.identities.contains_key(id) { format!("the former host of {name}") } else { name }
    };
    let hosts: Vec<String> = copies.keys().map(host).collect();
    members(picture).all(is_outdated).then(|| hosts.join(" and "))
}

/// The problem of the last access.
fn of_store(view: &WitnessView, picture: &Picture) -> Option<Problem> {
    let me = &picture.status.me.name;
    let (code, state, why, remedy) = match failure(&view.health, me, picture) {
        Some(failure) => failure,
        None if view.health == Health::Unknown => {
            return Some(unknown(picture, "it has not replied yet", log(me)));
        }
        None if works(view) => return None,
        None => (
            Code::WitnessRecordMissing,
            "has no record of this cluster",
            "it is new, emptied or restored",
            "start any missing node: a majority of the nodes creates the record. If the missing \
             nodes are off for good: cluster accept-loss"
                .to_owned(),
        ),
    };
    let what = format!("the witness {} {state}", view.url.as_deref().unwrap_or_default());
    Some(Problem::new(code, Vec::new(), [what, format!("{why}; {}", risk(picture)), remedy]))
}

/// Code, state, cause and remedy, if the last access of `node` has failed.
fn failure<'a>(
    health: &'a Health,
    node: &str,
    picture: &Picture,
) -> Option<(Code, &'static str, &'a str, String)> {
    Some(match health {
        Health::Unknown | Health::Working => return None,
        Health::Unavailable(why) => (
            Code::WitnessUnavailable,
            "is unavailable",
            why.as_str(),
            format!("make sure that the store works, and that {node} reaches it; {}", log(node)),
        ),
        Health::Denied(why) => (
            Code::WitnessDenied,
            "refuses the credentials",
            why.as_str(),
            format!(
                "correct /etc/cluster/witness.credentials on {node}, or the rights in the store"
            ),
        ),
        Health::Foreign => (
            Code::WitnessForeign,
            "has a foreign record",
            "the record has another key, or is damaged",
            "if another cluster uses this address, choose another one; if not, delete the record \
             in the store while all nodes run. If the other host is lost, delete the record, then \
             run: cluster accept-loss"
                .to_owned(),
        ),
        Health::Split(peer) => (
            Code::WitnessSplit,
            "leads to different stores",
            "another node has found another record there, so this node does not vote",
            format!(
                "run {node} and {peer} with the same store: check the name in the address, and the \
                 credentials. If {peer} is off for good: cluster accept-loss",
                peer = names(std::iter::once(peer), picture)
            ),
        ),
    })
}

/// Why the witness keeps this node from a quorum.
fn refusal(view: &WitnessView, picture: &Picture) -> Option<Problem> {
    let quorum = &picture.status.quorum;
    let claim = view.claims.get(VOTE).filter(|_| !quorum.quorate)?;
    let (why, current) = match &claim.standing {
        Standing::Pending | Standing::Granted => return None,
        Standing::Outdated(copies) => {
            ("this node has missed changes, or has lost its state", Some(copies))
        }
        Standing::Superseded => {
            ("the record is from a later membership", view.recorded.get(VOTE).map(|it| &it.copies))
        }
        Standing::Missing => ("no record proves that this node is current", None),
    };
    let absent = picture.nodes.iter().filter(|node| node.state != NodeState::Member);
    let absent: Vec<u32> = absent.map(|node| node.id).collect();
    let mut awaited = absent.clone();
    awaited.retain(|id| current.is_some_and(|copies| copies.contains_key(id)));
    // If no absent node is current, only a majority of the nodes can continue.
    let hosts = names(if awaited.is_empty() { &absent } else { &awaited }.iter(), picture);
    let what = format!("the witness refuses its vote, and waits for {hosts}");
    let remedy = if quorum.present.saturating_add(1) >= quorum.needed {
        format!(
            "start {hosts}; or, only if no missing node is running and its changes may be lost: \
             cluster accept-loss"
        )
    } else {
        format!("start {hosts}")
    };
    Some(Problem::new(Code::WitnessRefuses, Vec::new(), [what, why.to_owned(), remedy]))
}
