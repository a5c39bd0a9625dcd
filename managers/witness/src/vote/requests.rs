//! The requests of the control socket: claims for data, probes, and the consent to a loss.

use std::time::Duration;

use runtime::control::PendingRequest;
use runtime::witness::{Claim, ClaimState, Health, Reply, Request, Standing, VOTE, WitnessView};
use tokio::sync::oneshot;
use witness::register::StoreError;
use witness::rule::{self, Arbiter, MAX_TOPICS_SIZE, Permit};
use witness::session::{self, Session, State};

/// Time after which a consent is withdrawn.
const CONSENT_TIMEOUT: Duration = Duration::from_secs(15);

/// Limits of requests that wait for the witness, and of the bytes of a topic.
const MAX_WAITING: usize = 64;
const MAX_TOPIC: usize = 255;

/// The event that a request waits for.
enum Awaited {
    /// The view that follows the request.
    View,
    /// The end of a later access than this one. It may have begun before the request, unless it is
    /// the second one.
    Access {
        after: u64,
        is_second: bool,
    },
    Grant {
        topic: String,
        claim: rule::Claim,
        until: Duration,
    },
}

#[derive(Default)]
pub(super) struct Requests(Vec<(Awaited, oneshot::Sender<Reply>)>);

impl Requests {
    /// Starts a request that concerns the witness. [`Requests::step`] sends the reply.
    pub(super) fn begin(&mut self, now: Duration, session: &Session, it: PendingRequest<Request>) {
        let begun = if self.0.len() < MAX_WAITING {
            begin(now, session, it.ask)
        } else {
            Err("too many requests wait for the witness".to_owned())
        };
        match begun {
            Ok(awaited) => self.0.push((awaited, it.answer)),
            Err(why) => drop(it.answer.send(Reply::Refused(why))),
        }
    }

    /// Replies to the requests that have ended.
    pub(super) fn step(&mut self, now: Duration, session: &Session, view: &WitnessView) {
        for (mut awaited, answer) in std::mem::take(&mut self.0) {
            // The consent ends with the command that gave it.
            let now = if answer.is_closed() { Duration::MAX } else { now };
            match awaited.result(now, session, view) {
                Some(Ok(())) => drop(answer.send(Reply::View(view.clone()))),
                Some(Err(why)) => drop(answer.send(Reply::Refused(why))),
                None => self.0.push((awaited, answer)),
            }
        }
    }
}

fn begin(now: Duration, session: &Session, request: Request) -> Result<Awaited, String> {
    let of_rule = |Claim { term, copies }| rule::Claim { term, copies };
    match request {
        Request::Status | Request::Follow => {}
        Request::Probe => {
            session.probe();
            return Ok(Awaited::Access { after: session.read(|it| it.accesses), is_second: false });
        }
        Request::Claim { topic, .. }
        | Request::Release { topic }
        | Request::Create { topic, .. }
            if topic == VOTE || topic.starts_with('#') || topic.len() > MAX_TOPIC =>
        {
            return Err(format!(
                "a topic has at most {MAX_TOPIC} bytes, and is not a reserved one"
            ));
        }
        Request::Claim { topic, claim } => {
            let claim = of_rule(claim);
            if !session.read(|it| it.arbiter.has_room(&topic, &claim)) {
                return Err(format!("the claims of a node have at most {MAX_TOPICS_SIZE} bytes"));
            }
            session.change(|it| it.claim(&topic, claim));
        }
        Request::Release { topic } => session.change(|it| it.delete(&topic)),
        Request::Create { topic, claim } => {
            session.read(|it| check_permit(&it.arbiter, &topic))?;
            session.change(|it| {
                if it.standing(&topic, &of_rule(claim)).is_some() && it.is_missing(&topic) {
                    it.permit(&topic, Some(Permit::Create));
                }
            });
        }
        Request::AcceptLoss { topic } => {
            let present =
                |it: &State| it.arbiter.claims().find(|it| it.0 == topic).map(|it| it.1.clone());
            let claim = session.read(present).ok_or(if topic == VOTE {
                "this node does not claim the vote: the members are too few for a quorum even \
                 with it, or have just changed"
            } else {
                "this node does not claim these data"
            })?;
            session.read(|it| check_permit(&it.arbiter, &topic))?;
            if topic == VOTE {
                session.override_split(Some(claim.clone()));
            }
            session.change(|it| it.permit(&topic, Some(Permit::AcceptLoss)));
            return Ok(Awaited::Grant { topic, claim, until: now + CONSENT_TIMEOUT });
        }
    }
    Ok(Awaited::View)
}

/// Refuses a permit for data while the record lacks the vote, because the next read would end it.
fn check_permit(arbiter: &Arbiter, topic: &str) -> Result<(), String> {
    if arbiter.missing_anchor().is_none_or(|it| it == topic) {
        Ok(())
    } else {
        Err("the witness has no record of the vote yet".to_owned())
    }
}

/// Whether the record has a claim; `None` if the claim has ended. A grant alone does not prove it.
fn is_recorded(state: &State, topic: &str, claim: &rule::Claim) -> Option<bool> {
    let is_granted = *state.arbiter.standing(topic, claim)? == rule::Standing::Granted;
    Some(is_granted && !state.arbiter.is_missing(topic) && state.split.peer.is_none())
}

impl Awaited {
    fn result(
        &mut self,
        now: Duration,
        session: &Session,
        view: &WitnessView,
    ) -> Option<Result<(), String>> {
        match self {
            Self::View => Some(Ok(())),
            Self::Access { after, is_second } => {
                let accesses = session.read(|it| it.accesses);
                if accesses == *after {
                    return None;
                }
                if *is_second || view.health != Health::Working {
                    return Some(Ok(()));
                }
                (*after, *is_second) = (accesses, true);
                session.probe();
                None
            }
            Self::Grant { topic, claim, until } => {
                let recorded = session.read(|it| is_recorded(it, topic, claim));
                let result = match recorded {
                    None => Err("the members have changed: try again".to_owned()),
                    Some(true) => Ok(()),
                    Some(_) if now < *until => return None,
                    Some(_) => Err(match session.read(|it| it.health.clone()) {
                        session::Health::Failing(why) => format!("the witness failed: {why}"),
                        session::Health::Unknown | session::Health::Working => {
                            "the witness has not replied in time".to_owned()
                        }
                    }),
                };
                if topic == VOTE {
                    session.override_split(None);
                }
                // A later claim may have a permit of its own.
                if recorded.is_some() {
                    session.change(|it| it.permit(topic, None));
                }
                Some(result)
            }
        }
    }
}

/// The parts of the view that follow from a session.
pub(super) fn view(state: &State) -> WitnessView {
    let of_view = |it: &rule::Claim| Claim { term: it.term, copies: it.copies.clone() };
    let claims = state.arbiter.claims().map(|(topic, claim, standing)| {
        let standing = match standing {
            rule::Standing::Pending => Standing::Pending,
            rule::Standing::Granted => Standing::Granted,
            rule::Standing::Outdated(copies) => Standing::Outdated(copies.clone()),
            rule::Standing::Superseded => Standing::Superseded,
            rule::Standing::Missing => Standing::Missing,
        };
        let is_missing = state.arbiter.is_missing(topic);
        (topic.to_owned(), ClaimState { claim: of_view(claim), standing, is_missing })
    });
    let health = match &state.health {
        session::Health::Unknown => Health::Unknown,
        session::Health::Working => state.split.peer.map_or(Health::Working, Health::Split),
        session::Health::Failing(StoreError::Split(peer)) => Health::Split(*peer),
        session::Health::Failing(StoreError::Denied(why)) => Health::Denied(why.clone()),
        session::Health::Failing(StoreError::Foreign) => Health::Foreign,
        session::Health::Failing(why @ StoreError::Unsynced(_)) => {
            let store = "another store, such as cluster-witness serve";
            Health::Unavailable(format!("{why}, so the witness must move to {store}"))
        }
        session::Health::Failing(why) => Health::Unavailable(why.to_string()),
    };
    let recorded = state.arbiter.topics().iter().map(|(topic, it)| (topic.clone(), of_view(it)));
    WitnessView {
        health,
        is_key_current: state.is_key_current(),
        claims: claims.collect(),
        recorded: recorded.collect(),
        ..WitnessView::default()
    }
}

#[cfg(test)]
mod tests {
    use witness::rule::{Claim, Memory, Record};
    use witness::seal::Key;

    use super::{
        Arbiter, Duration, Permit, Request, Session, VOTE, WitnessView, begin, check_permit,
    };

    /// Reads an empty store, and completes the write if there is one.
    fn access(arbiter: &mut Arbiter) {
        arbiter.probe();
        arbiter.poll();
        arbiter.on_read(None, 0);
        arbiter.poll();
        arbiter.on_written();
    }

    #[test]
    fn a_consent_lasts_until_a_missing_record_is_written_despite_a_grant() {
        let session = Session::new(1, None, Key::derive("web", b"secret"), 10);
        session.change(|it| {
            it.claim(VOTE, Claim { term: 4, copies: [(1, 10)].into() });
            it.permit(VOTE, Some(Permit::Create));
            access(it);
            access(it);
        });
        let (now, view) = (Duration::ZERO, WitnessView::default());
        let request = Request::AcceptLoss { topic: VOTE.to_owned() };
        let mut awaited = begin(now, &session, request).unwrap();
        assert_eq!(awaited.result(now, &session, &view), None);
        session.change(access);
        assert_eq!(awaited.result(now, &session, &view), Some(Ok(())));
    }

    #[test]
    fn data_get_a_permit_only_while_the_record_has_the_vote() {
        let mut arbiter = Arbiter::new(1, Memory { id: 10, generation: 0 });
        arbiter.set_anchor(VOTE);
        let topics = [(VOTE.to_owned(), Claim::default())].into();
        arbiter.on_read(Some(Record { generation: 1, topics, ..Record::default() }), 0);
        assert_eq!(check_permit(&arbiter, "files/web"), Ok(()));
        arbiter.on_read(None, 0);
        assert!(check_permit(&arbiter, "files/web").is_err());
        assert_eq!(check_permit(&arbiter, VOTE), Ok(()));
    }
}
