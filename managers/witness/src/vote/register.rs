//! Performs the claims of the cluster's register at the witness, and reports the answers.

use std::collections::BTreeSet;
use std::path::Path;

use client::register::{Answer, Claim, Evidence, Purpose};
use runtime::register::{Link, Update};
use witness::register_rule as rule;
use witness::rule::Arbiter;
use witness::session::Session;

pub(super) struct Relay {
    link: Link,
    /// The last answer, with the number of accesses before it. Each access and each view repeats
    /// it, because a report is a single attempt.
    reported: Option<(Claim, Answer, u64)>,
}

fn of_rule(claim: &Claim) -> rule::Claim {
    let purpose = match claim.purpose {
        Purpose::Look => rule::Purpose::Look,
        Purpose::Create => rule::Purpose::Create,
        Purpose::Keep => rule::Purpose::Keep,
        Purpose::Reduce => rule::Purpose::Reduce,
    };
    let Claim { era, list, term, .. } = *claim;
    rule::Claim { purpose, era, list, term, copies: claim.copies.clone() }
}

/// Deletes the topics that `cluster-files` of release 0.5 has left, once the register has a list.
fn delete_files(arbiter: &mut Arbiter) {
    let is_claimed = |topic: &str| arbiter.claims().any(|it| it.0 == topic);
    let topics = arbiter.topics().keys().filter(|it| it.starts_with("files/") && !is_claimed(it));
    let topics: Vec<String> = topics.filter(|_| arbiter.list().is_some()).cloned().collect();
    topics.iter().for_each(|it| arbiter.delete(it));
}

impl Relay {
    pub(super) fn start(socket: &Path) -> Self {
        // No key has this prefix, so the views carry no values.
        Self { link: Link::start(socket, "cluster-witness", "witness/"), reported: None }
    }

    /// Waits for the next view of the register. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if let Update::View(_) = self.link.next().await {
            self.reported = None;
        }
    }

    /// The side of this node if it is current, and a consent has begun the era.
    pub(super) fn consented(&self) -> BTreeSet<u32> {
        let view = self.link.view();
        let has_consent = view.era.as_ref().is_some_and(|it| it.consented_at.is_some());
        if has_consent && view.is_current() { view.side } else { BTreeSet::new() }
    }

    /// Passes the present claim to the session, and its answer to the daemon.
    pub(super) fn step(&mut self, session: &Session) {
        let claim = self.link.view().claim;
        session.change(|it| {
            it.claim_list(claim.as_ref().map(of_rule));
            delete_files(it);
        });
        let (answer, accesses) =
            session.read(|it| (it.arbiter.list_answer().map(|it| it.1), it.accesses));
        let Some((claim, answer)) = claim.zip(answer) else { return };
        let answer = match answer {
            rule::Answer::Granted => Answer::Granted,
            rule::Answer::Refused => Answer::Refused,
            rule::Answer::Missing => Answer::Missing,
        };
        let report = Some((claim.clone(), answer, accesses));
        if std::mem::replace(&mut self.reported, report) != self.reported {
            self.link.give_evidence(Evidence::Witness { claim, answer });
        }
    }
}

#[cfg(test)]
mod tests {
    use witness::rule::{Memory, Record, Request};

    use super::*;

    #[test]
    fn the_topics_of_files_leave_a_record_that_has_a_list() {
        for (list, count) in [(None, 2), (Some(rule::List::default()), 1)] {
            let topics = ["files/etc", "clone/db"].map(|it| (it.to_owned(), <_>::default())).into();
            let record = Record { topics, list, ..Record::default() };
            let mut arbiter = Arbiter::new(1, Memory::default());
            while let Some(request) = arbiter.poll() {
                match request {
                    Request::Read => arbiter.on_read(Some(record.clone()), 0),
                    Request::Write(_) => arbiter.on_written(),
                }
                delete_files(&mut arbiter);
            }
            assert_eq!(arbiter.topics().len(), count);
        }
    }
}
