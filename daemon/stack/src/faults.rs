//! Exchange of local faults, so that the status of any node covers all nodes. The daemon and each
//! program have one report, whose content only clients read. No decision depends on it.
//!
//! A report is sent when it changes, and on each new ring. Programs repeat theirs to the local
//! daemon, which marks it as old otherwise. So a program that hangs is noticed, and an idle cluster
//! sends nothing.
//!
//! | bytes | content of a message |
//! |---|---|
//! | 1 + n | name of the program; empty for the daemon |
//! | 1 | 0: the program has ended; 1: the report is current; 2: it is old |
//! | … | the report |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use totem::{Configuration, Features, Instant, NodeId, NodeSet, Ring};

use super::api::faults::{MAX_LIST, MAX_PROGRAM, NodeFaults, ProgramFaults};
use super::command::SessionId;
use super::effect::{Refusal, Reply};
use super::members::Members;
use super::outbox::Outbox;
use super::service::{Context, Service, ServiceMessage};
use super::wire::{MessageError, Reader, ServiceId, put_text};

/// Time after which the report of a program is old.
const MAX_AGE: Duration = Duration::from_secs(15);

/// Maximum number of programs with a report on one node, apart from the daemon.
const MAX_PROGRAMS: usize = 16;

const DAEMON: &str = "";

const ENDED: u8 = 0;
const CURRENT: u8 = 1;
const OLD: u8 = 2;

type Reports = BTreeMap<String, ProgramFaults>;

/// The reports of this node and of its peers.
#[derive(Debug)]
pub(super) struct Faults {
    me: NodeId,
    own: Reports,
    /// The session of each program, and when its report becomes old.
    sources: BTreeMap<String, (SessionId, Option<Instant>)>,
    /// Programs whose present state was not sent on this ring.
    unsent: BTreeSet<String>,
    others: BTreeMap<NodeId, Reports>,
}

impl Service for Faults {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Faults)
    }

    fn on_ring(&mut self, _new: &Configuration, _lost: &NodeSet, _context: &mut Context<'_>) {
        self.others.clear();
        self.unsent = self.own.keys().cloned().collect();
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        _context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let (program, report) = decode(message.body)?;
        if message.from == self.me {
            return Ok(());
        }
        let reports = self.others.entry(message.from).or_default();
        reports.remove(&program);
        let Some(report) = report else { return Ok(()) };
        if reports.len() > MAX_PROGRAMS {
            return Err(MessageError::TooMany { what: "reports", most: MAX_PROGRAMS + 1 });
        }
        reports.insert(program, report);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.sources.values().filter_map(|(_, expiry)| *expiry).min()
    }

    fn on_time(&mut self, context: &mut Context<'_>) {
        for (program, (_, expiry)) in &mut self.sources {
            if expiry.take_if(|at| *at <= context.now).is_some()
                && let Some(report) = self.own.get_mut(program)
            {
                report.is_old = true;
                self.unsent.insert(program.clone());
            }
        }
    }

    fn on_disconnected(&mut self, session: SessionId, _context: &mut Context<'_>) {
        self.sources.retain(|program, (source, _)| {
            if *source == session {
                self.own.remove(program);
                self.unsent.insert(program.clone());
            }
            *source != session
        });
    }
}

impl Faults {
    pub(super) const fn new(me: NodeId) -> Self {
        Self {
            me,
            own: Reports::new(),
            sources: BTreeMap::new(),
            unsent: BTreeSet::new(),
            others: BTreeMap::new(),
        }
    }

    /// Stores the report of the daemon. Returns whether it has changed.
    pub(super) fn set_own(&mut self, list: Bytes) -> bool {
        assert!(list.len() <= MAX_LIST, "the shell limits its report");
        self.store(DAEMON.to_owned(), list)
    }

    /// Stores the report of a program.
    pub(super) fn report(
        &mut self,
        now: Instant,
        session: SessionId,
        program: String,
        list: Bytes,
    ) -> Reply {
        if list.len() > MAX_LIST {
            return Reply::Refused(Refusal::TooLarge { size: list.len(), most: MAX_LIST });
        }
        // Ended programs count until that was sent, so that no peer has more reports than allowed.
        let known = self.sources.keys().chain(&self.unsent).filter(|it| *it != DAEMON);
        let known: BTreeSet<&String> = known.collect();
        if known.len() >= MAX_PROGRAMS && !known.contains(&program) {
            return Reply::Refused(Refusal::TryAgain);
        }
        self.sources.insert(program.clone(), (session, Some(now + MAX_AGE)));
        self.store(program, list);
        Reply::Done
    }

    fn store(&mut self, program: String, list: Bytes) -> bool {
        let report = ProgramFaults { list, is_old: false };
        let is_new = self.own.get(&program) != Some(&report);
        if is_new {
            self.unsent.insert(program.clone());
            self.own.insert(program, report);
        }
        is_new
    }

    /// Queues the changed reports, if the ring can take them. That of the daemon is the last one,
    /// and shows that all have arrived.
    pub(super) fn send(&mut self, ring: &Ring, members: &Members, outbox: &mut Outbox) {
        if self.unsent.is_empty() || !members.sync.is_done() || outbox.has_sync() {
            return;
        }
        let is_supported = ring.common_features().contains(Features::FAULTS);
        let Some(ring) = ring.in_use().filter(|_| is_supported) else { return };
        while let Some(program) = self.unsent.pop_last() {
            outbox.send_on_ring(ring, encode(&program, self.own.get(&program)));
        }
    }

    /// The reports of each node of the ring.
    pub(super) fn of_all(&self, ring: &Ring) -> Reply {
        let mut nodes = ring.status().members;
        nodes.insert(self.me);
        let row = |node: NodeId| {
            let reports = if node == self.me { Some(&self.own) } else { self.others.get(&node) };
            let able = ring.software(node).is_none_or(|it| it.features.contains(Features::FAULTS));
            NodeFaults { node, able, programs: reports.cloned().unwrap_or_default() }
        };
        Reply::Faults(nodes.into_iter().map(row).collect())
    }
}

fn encode(program: &str, report: Option<&ProgramFaults>) -> Vec<u8> {
    let list = report.map_or(&[][..], |it| &it.list[..]);
    let mut message = ServiceId::Faults.message(2 + program.len() + list.len());
    put_text(&mut message, program);
    message.push(report.map_or(ENDED, |it| if it.is_old { OLD } else { CURRENT }));
    message.extend_from_slice(list);
    message
}

fn decode(body: Bytes) -> Result<(String, Option<ProgramFaults>), MessageError> {
    const WHAT: &str = "report of faults";
    let most = 2 + MAX_PROGRAM + MAX_LIST;
    if body.len() > most {
        return Err(MessageError::TooLarge { what: WHAT, size: body.len(), most });
    }
    let mut reader = Reader::new(WHAT, body);
    let (program, state) = (reader.text("program")?, reader.u8()?);
    match state {
        ENDED => reader.end().map(|()| (program, None)),
        CURRENT | OLD => {
            // A slice would keep the whole receive buffer alive.
            let list = Bytes::copy_from_slice(&reader.rest());
            Ok((program, Some(ProgramFaults { list, is_old: state == OLD })))
        }
        unknown => Err(reader.bad("state", unknown)),
    }
}
