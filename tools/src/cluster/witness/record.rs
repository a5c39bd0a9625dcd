//! Finds out from `cluster-witness vote` on each node whether the record of the witness is up to
//! date. A node that does not reply never counts as current.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use confdb::witness::Address;
use control::vote::{Health, Request, Standing, VOTE, WitnessView};
use control::{Unknown, ask_witness};

use crate::cluster::command::Step;
use crate::cluster::finding::Finding;
use crate::cluster::question::Question;
use crate::cluster::remote::{Remote, in_parallel};
use crate::loader::Environment;

/// Time for the reply to a request. It covers an access in progress, and a new one.
const REPLY_TIMEOUT: Duration = Duration::from_secs(25);

/// Time for the nodes to follow a change.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for a node that has just joined to become current.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for a node to empty a former record. It covers a request that gets no reply.
const EMPTY_TIMEOUT: Duration = Duration::from_secs(15);

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Why a node cannot rely on the witness.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(in crate::cluster) enum Lack {
    #[error("{0}")]
    NoReply(String),
    #[error("the witness fails: {0}")]
    Failing(String),
    #[error("the record of the witness belongs to another cluster, or has another key")]
    Foreign,
    #[error("it reaches another store than node {0} at the address of the witness")]
    Split(u32),
    #[error("the witness does not list it as current")]
    Outdated,
    #[error("the witness does not vote for it yet")]
    Undecided,
    #[error("the record of the witness still has the previous key")]
    OldKey,
    #[error("the record of the witness does not list exactly the members")]
    OtherCopies,
}

impl Lack {
    pub(super) fn finding(&self, node: &str) -> Finding {
        let remedy = match self {
            Self::Foreign => "delete the record if its cluster is gone, or choose another address",
            Self::Outdated => "if no other host has more, run there: cluster accept-loss",
            Self::NoReply(_)
            | Self::Failing(_)
            | Self::Split(_)
            | Self::Undecided
            | Self::OldKey
            | Self::OtherCopies => {
                "until the witness works, a former host may get its vote, and has to stay off; \
                 repair or replace the witness, and repeat the command"
            }
        };
        Finding::problem([node], self.to_string(), remedy)
    }
}

/// Sends a request to the program of this host.
pub(in crate::cluster) fn ask(request: &Request) -> Result<WitnessView, Unknown> {
    let socket = Environment::from_env().socket;
    ask_witness(socket.parent().unwrap_or(Path::new("/")), request, REPLY_TIMEOUT)
}

/// The view of this host after a new access to the witness.
pub(in crate::cluster) fn probe() -> Result<WitnessView, String> {
    ask(&Request::Probe).map_err(|why| format!("cluster-witness {why}"))
}

/// The view of a node that reaches the witness with this address.
fn view_of(remote: &Remote, node: &str, address: &Address) -> Result<WitnessView, Lack> {
    let reply = match Question::Witness.send::<Result<WitnessView, String>>(remote, node) {
        Ok(reply) => reply,
        Err(why) => Err(format!("its view of the witness is unknown: {}", why.cause())),
    };
    let view = reply.map_err(Lack::NoReply)?;
    if view.url.as_ref() == Some(&address.url) { working(view) } else { Err(Lack::Undecided) }
}

pub(in crate::cluster) fn working(view: WitnessView) -> Result<WitnessView, Lack> {
    match view.health {
        Health::Working => Ok(view),
        Health::Unknown => Err(Lack::Undecided),
        Health::Unavailable(why) | Health::Denied(why) => Err(Lack::Failing(why)),
        Health::Foreign => Err(Lack::Foreign),
        Health::Split(peer) => Err(Lack::Split(peer)),
    }
}

/// Checks that the node of a view votes, and that the record lists the copies of its ring. Returns
/// their node ids.
fn current(view: &WitnessView) -> Result<BTreeSet<u32>, Lack> {
    let own = view.claims.get(VOTE).ok_or(Lack::Undecided)?;
    match own.standing {
        Standing::Granted if view.votes => {}
        Standing::Outdated(_) => return Err(Lack::Outdated),
        Standing::Granted | Standing::Pending | Standing::Superseded | Standing::Missing => {
            return Err(Lack::Undecided);
        }
    }
    let recorded = view.recorded.get(VOTE).filter(|_| !own.is_missing);
    let recorded = recorded.filter(|it| it.copies == own.claim.copies).ok_or(Lack::OtherCopies)?;
    Ok(recorded.copies.keys().copied().collect())
}

/// Checks that the record has the present key, and lists this number of members.
fn complete(view: &WitnessView, members: usize) -> Result<(), Lack> {
    if current(view)?.len() != members {
        return Err(Lack::OtherCopies);
    }
    if view.is_key_current { Ok(()) } else { Err(Lack::OldKey) }
}

/// Repeats `check` until it succeeds, or the time is over. A foreign record ends the wait.
fn repeat(
    timeout: Duration,
    check: impl Fn() -> Result<(), (String, Lack)>,
) -> Result<(), (String, Lack)> {
    let end = Instant::now() + timeout;
    loop {
        match check() {
            Err((_, lack)) if lack != Lack::Foreign && Instant::now() < end => {
                std::thread::park_timeout(POLL_INTERVAL);
            }
            result => return result,
        }
    }
}

/// The step that ends when this host uses the witness `present`, and has emptied the former record.
/// It only warns, because a witness is often replaced for being lost.
pub(super) fn await_emptied(present: Option<String>) -> Step {
    Step::call("empty the record of the former witness".to_owned(), move || {
        let check = || {
            let view = ask(&Request::Status).ok();
            let is_done = view.is_some_and(|it| it.url == present && it.former.is_empty());
            is_done.then_some(()).ok_or((String::new(), Lack::Undecided))
        };
        let what = "the former witness was not emptied, so a restored host can get its vote";
        let warning = Finding::new(what, "delete its record, or keep that store off");
        let result = repeat(EMPTY_TIMEOUT, check);
        Ok(Vec::from_iter(result.err().map(|_| Step::Warn(warning.into_warning()))))
    })
}

/// The members of a cluster with a witness.
#[derive(Clone)]
pub(in crate::cluster) struct Voters {
    pub(in crate::cluster) remote: Remote,
    pub(in crate::cluster) members: Vec<String>,
    pub(in crate::cluster) address: Address,
}

impl Voters {
    fn check(&self) -> Result<(), (String, Lack)> {
        let Self { remote, members, address } = self;
        let results = in_parallel(&remote.reachable(members.clone()), |node| {
            let view = view_of(remote, node, address);
            view.and_then(|it| complete(&it, members.len())).map_err(|lack| (node.clone(), lack))
        });
        results.into_iter().collect()
    }

    /// The first member on which the witness fails now, with the reason.
    pub(in crate::cluster) fn failure(&self) -> Option<(String, String)> {
        let views = in_parallel(&self.members, |node| view_of(&self.remote, node, &self.address));
        self.members.iter().zip(views).find_map(|(node, view)| {
            let lack = view.err().filter(|it| matches!(it, Lack::Failing(_) | Lack::NoReply(_)))?;
            Some((node.clone(), lack.to_string()))
        })
    }

    /// The step that ends when all members vote, and the record has only them and the present key.
    pub(in crate::cluster) fn await_record(self) -> Step {
        self.await_record_or(Vec::new())
    }

    /// The same with the steps that `undo` the command if the record belongs to another cluster.
    pub(in crate::cluster) fn await_record_or(self, mut undo: Vec<Step>) -> Step {
        let purpose = format!("wait until {} has the members and the key", self.address);
        Step::later(move |_| {
            if self.check().is_ok() {
                return Ok(Vec::new());
            }
            let wait = move || match repeat(SETTLE_TIMEOUT, || self.check()) {
                Ok(()) => Ok(Vec::new()),
                Err((node, lack @ Lack::Foreign)) => {
                    undo.push(Step::later(move |_| Err(lack.finding(&node).into())));
                    Ok(undo)
                }
                Err((node, lack)) => Err(lack.finding(&node).into()),
            };
            Ok(vec![Step::call(purpose, wait)])
        })
    }

    /// Why none of the members would get the vote for a smaller ring; `None` if one would.
    pub(in crate::cluster) fn refusal(&self) -> Option<String> {
        let check = || {
            let mut first = None;
            for node in &self.members {
                match view_of(&self.remote, node, &self.address).and_then(|it| current(&it)) {
                    Ok(_) => return Ok(()),
                    Err(lack) => first = first.or(Some((node.clone(), lack))),
                }
            }
            first.map_or(Ok(()), Err)
        };
        repeat(JOIN_TIMEOUT, check).err().map(|(node, lack)| format!("{node}: {lack}"))
    }
}

#[cfg(test)]
mod tests {
    use control::vote::{Claim, ClaimState};

    use super::*;

    #[test]
    fn a_record_is_complete_only_with_the_present_copies_and_key() {
        let claim = |second| Claim { term: 1, copies: [(1, 10), (2, second)].into() };
        let own = ClaimState { claim: claim(20), standing: Standing::Granted, is_missing: false };
        let good = WitnessView {
            votes: true,
            is_key_current: true,
            claims: [(VOTE.to_owned(), own.clone())].into(),
            recorded: [(VOTE.to_owned(), claim(20))].into(),
            ..WitnessView::default()
        };
        assert_eq!(complete(&good, 2), Ok(()));
        assert_eq!(complete(&good, 3), Err(Lack::OtherCopies));
        let with = |own| WitnessView { claims: [(VOTE.to_owned(), own)].into(), ..good.clone() };
        let outdated = Standing::Outdated(claim(21).copies);
        let replaced = [(VOTE.to_owned(), claim(21))].into();
        for (view, lack) in [
            (WitnessView { is_key_current: false, ..good.clone() }, Lack::OldKey),
            (WitnessView { votes: false, ..good.clone() }, Lack::Undecided),
            (WitnessView { recorded: replaced, ..good.clone() }, Lack::OtherCopies),
            (with(ClaimState { is_missing: true, ..own.clone() }), Lack::OtherCopies),
            (with(ClaimState { standing: outdated, ..own.clone() }), Lack::Outdated),
        ] {
            assert_eq!(complete(&view, 2), Err(lack));
        }
    }
}
