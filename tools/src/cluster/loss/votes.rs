//! The part of a consent that gives this side a quorum: it overrules the witness, or lowers the
//! expected votes.

use client::Error;
use client::map::{Map, Value};
use confdb::Configuration;
use control::vote::{Health, Request, Standing, VOTE, WitnessView};
use health::picture::{Picture, is_there};

use super::Side;
use crate::cluster::command::Step;
use crate::cluster::finding::Finding;
use crate::cluster::witness::record::{self, Lack};
use crate::cluster::witness::store;

/// How this side gets its votes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Override {
    /// The witness lists these hosts, and will list this side instead.
    Witness(Vec<String>),
    /// The witness votes, but the daemon waits for the nodes of its last quorum.
    LastQuorum,
    /// The cluster will expect this many votes.
    Expected(u32),
}

impl Override {
    /// `None` if this side has a quorum, and the witness does not refuse it.
    pub(super) fn of(picture: &Picture, conf: &Configuration) -> Result<Option<Self>, Finding> {
        let (quorum, me) = (&picture.status.quorum, &picture.status.me.name);
        let majority = quorum.present.saturating_mul(2).saturating_sub(1);
        let expected =
            (!quorum.quorate).then(|| Self::Expected(quorum.expected.min(majority).max(1)));
        if store::address(conf).is_none() || quorum.present.saturating_add(1) < quorum.needed {
            return Ok(expected);
        }
        let members =
            Vec::from_iter(picture.nodes.iter().filter(|it| is_there(it)).map(|it| it.id));
        let is_complete = members.len() == picture.nodes.len();
        let view = match record::probe() {
            Ok(view) if is_split_from_absent(&view, &members) => Ok(view),
            Ok(WitnessView { health: Health::Unavailable(_), .. }) if !is_complete => {
                return Ok(expected);
            }
            Ok(view) => record::working(view),
            Err(why) => Err(Lack::NoReply(why)),
        };
        let refuse = |lack: Lack, remedy| Err(Finding::problem([me], lack.to_string(), remedy));
        match view.map(|view| hosts_ahead(&view, picture)) {
            Ok(Some(hosts)) => Ok(Some(Self::Witness(hosts))),
            _ if quorum.quorate => Ok(None),
            Ok(None) if quorum.device > 0 => Ok(Some(Self::LastQuorum)),
            Ok(None) | Err(Lack::Undecided) => refuse(Lack::Undecided, "repeat the command"),
            Err(Lack::Foreign) => refuse(
                Lack::Foreign,
                "unless another cluster uses it, delete the record in the store, and repeat this",
            ),
            Err(lack) => refuse(lack, "no consent helps: correct that"),
        }
    }

    /// The steps after which the side has a quorum.
    pub(super) fn steps(&self, side: &Side) -> Vec<Step> {
        let mut steps = Vec::new();
        let needs_vote = !matches!(self, Self::Expected(_));
        match *self {
            Self::Expected(votes) => {
                steps.push(side.call(format!("expect {votes} votes"), move |daemon| {
                    daemon.force_expected(votes).map_err(|why| why.to_string())
                }));
            }
            Self::Witness(_) => {
                steps.push(side.call("let the witness list this side".to_owned(), |_| {
                    let accepted = record::ask(&Request::AcceptLoss { topic: VOTE.to_owned() });
                    accepted.map(drop).map_err(|why| format!("cluster-witness {why}"))
                }));
            }
            Self::LastQuorum => {}
        }
        let missing = move || {
            let has_vote = |view: WitnessView| view.votes && view.recorded.contains_key(VOTE);
            if needs_vote && !record::ask(&Request::Status).is_ok_and(has_vote) {
                return Some(Lack::Undecided.to_string());
            }
            await_quorum().unwrap_or_else(|why| Some(why.to_string()))
        };
        steps.push(Step::Until("this side has a quorum".to_owned(), Box::new(missing)));
        steps
    }
}

/// Returns why there is no quorum yet. Ends the wait of the daemon for the hosts that were given
/// up, which replaces the record of its last quorum.
fn await_quorum() -> Result<Option<String>, Error> {
    let mut daemon = super::connect()?;
    let quorum = daemon.status()?.quorum;
    if !quorum.quorate && quorum.device > 0 {
        daemon.map_set(Map::Keys, "quorum.cancel_wait_for_all", Value::U8(1))?;
    }
    Ok((!quorum.quorate).then_some(quorum.why))
}

/// The hosts that may have more than this side; `None` if the witness does not refuse it.
fn hosts_ahead(view: &WitnessView, picture: &Picture) -> Option<Vec<String>> {
    let own = view.claims.get(VOTE)?;
    let name = |id: &u32| {
        let name = picture.node(*id).map_or_else(|| format!("node {id}"), |it| it.name.clone());
        if own.claim.copies.contains_key(id) { format!("the former host of {name}") } else { name }
    };
    if let Health::Split(peer) = &view.health {
        return Some(vec![name(peer)]);
    }
    let is_member = |(id, copy): (&u32, &u64)| view.identities.get(id) == Some(copy);
    // A grant outlasts a missing record, but not the next restart.
    let standing = if own.is_missing { &Standing::Missing } else { &own.standing };
    match standing {
        Standing::Granted | Standing::Pending => None,
        // That member is about to list this node.
        Standing::Outdated(copies) if copies.iter().any(is_member) => None,
        Standing::Outdated(copies) => Some(copies.keys().map(name).collect()),
        Standing::Missing | Standing::Superseded => {
            Some(super::absent(picture)).filter(|it| !it.is_empty())
        }
    }
}

/// Whether the peer that uses another store is known to be absent. A member still reaches that
/// store, even if its cluster-witness does not run now.
fn is_split_from_absent(view: &WitnessView, members: &[u32]) -> bool {
    let Health::Split(peer) = &view.health else { return false };
    !members.contains(peer) && !view.identities.contains_key(peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_is_overridden_only_if_the_other_side_is_known_to_be_absent() {
        let split = WitnessView { health: Health::Split(2), ..WitnessView::default() };
        assert!(is_split_from_absent(&split, &[1]));
        assert!(!is_split_from_absent(&split, &[1, 2]));
        let connected = WitnessView { identities: [(2, 20)].into(), ..split };
        assert!(!is_split_from_absent(&connected, &[1]));
    }
}
