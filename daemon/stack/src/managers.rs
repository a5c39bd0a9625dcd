//! Notifications for cluster managers: membership, quorum and node states in one consistent view.
//!
//! One event causes at most one view per manager, and nothing is reported twice. The view names the
//! same ring as the notifications of process groups, because managers that use both compare them.

use std::collections::BTreeMap;

use totem::{Configuration, Evidence, NodeSet, RingId};

use super::api::managers::{ClusterView, Counting, ManageCommand, ViewPart, ViewParts};
use super::api::membership::MembershipEvent;
use super::api::votes::{DeviceCommand, VoteCommand};
use super::command::SessionId;
use super::effect::{Notice, Refusal, Reply};
use super::members::Members;
use super::outbox::Outbox;
use super::service::{Context, RequestContext, Service};

impl ViewParts {
    /// The parts to send for `view`, given the previous view. `is_new` is true if the ring or the
    /// members changed.
    fn of(self, before: Option<&ClusterView>, view: &ClusterView, is_new: bool) -> Vec<ViewPart> {
        let differs = |of: fn(&ClusterView, &ClusterView) -> bool| {
            before.is_none_or(|before| of(before, view))
        };
        let verdict = is_new || differs(|a, b| a.quorate != b.quorate);
        let states = verdict || differs(|a, b| a.nodes != b.nodes);
        let expected = before.is_some_and(|before| before.expected != view.expected);
        let is_new = is_new || before.is_none();
        let wanted: &[(bool, ViewPart)] = match self {
            Self::One => &[(verdict, ViewPart::Whole)],
            Self::Ring => &[(is_new, ViewPart::Members), (verdict, ViewPart::Verdict)],
            Self::Votes => &[
                (is_new, ViewPart::Members),
                (states, ViewPart::Verdict),
                (expected, ViewPart::Expected),
            ],
        };
        wanted.iter().filter(|(is_wanted, _)| *is_wanted).map(|(_, part)| *part).collect()
    }
}

/// Sessions of managers, and the view that they received last.
#[derive(Debug, Default)]
pub(crate) struct Managers {
    tracking: BTreeMap<SessionId, ViewParts>,
    /// Sessions that wait for their first view, because this node was not on a ring yet.
    early: BTreeMap<SessionId, ViewParts>,
    /// The last membership event.
    event: Option<MembershipEvent>,
    /// The last announced view.
    announced: Option<ClusterView>,
    /// The session that received the members of a ring before the others, because it must judge
    /// that ring.
    foretold: Option<(SessionId, RingId, NodeSet)>,
}

impl Service for Managers {
    fn on_disconnected(&mut self, session: SessionId, _context: &mut Context<'_>) {
        self.remove_session(session);
    }

    /// Notifies the managers about the changes.
    fn on_membership(&mut self, event: &MembershipEvent, context: &mut Context<'_>) {
        let is_new = self.event.as_ref().is_none_or(|last| last.ring != event.ring);
        self.event = Some(event.clone());
        self.notify(is_new || event.is_of_members(), context.members, context.outbox);
    }
}

impl Managers {
    /// Executes a request of a manager.
    pub(super) fn command(&mut self, command: ManageCommand, context: &mut RequestContext<'_>) {
        let (now, request) = (context.now, context.request);
        match command {
            ManageCommand::Track { on, current, parts } => {
                context.reply(Reply::Done);
                self.remove_session(request.session);
                if on {
                    self.tracking.insert(request.session, parts);
                }
                if current {
                    self.send_current(request.session, parts, context);
                }
            }
            ManageCommand::Question(on) => {
                context.members.ask_before_leaving(request.session, on);
                context.reply(Reply::Done);
            }
            ManageCommand::Counting => {
                let counting = self.counting(context.members);
                context.reply(Reply::Counting(Box::new(counting)));
            }
            ManageCommand::Stop => context.members.stop(request, context.outbox),
            ManageCommand::Poll { alive, ring, until } => match context.members.present() {
                Some(present) if (present.seq.get(), present.representative.get()) != ring => {
                    context.reply(Reply::Refused(Refusal::OtherRing(present)));
                }
                Some(_) | None => {
                    let poll = match until.filter(|_| alive) {
                        Some(until) => DeviceCommand::VouchUntil(until),
                        None => DeviceCommand::Vouch(alive),
                    };
                    let poll = VoteCommand::Device(poll);
                    context.members.vote(now, request, poll, context.outbox);
                }
            },
        }
    }

    fn remove_session(&mut self, session: SessionId) {
        self.tracking.remove(&session);
        self.early.remove(&session);
    }

    fn notify(&mut self, is_new: bool, members: &Members, outbox: &mut Outbox) {
        let Some(mut view) = self.view(members) else { return };
        let before = self.announced.replace(view.clone());
        if let Some(event) = &self.event {
            view.joined.clone_from(&event.joined);
            view.left = event.left.keys().copied().collect();
        }
        let early = std::mem::take(&mut self.early);
        for (&to, parts) in &early {
            send_view(outbox, to, &view, &parts.of(None, &view, true));
        }
        for (&to, parts) in &self.tracking {
            if !early.contains_key(&to) {
                let mut parts = parts.of(before.as_ref(), &view, is_new);
                // Only the next list can repeat the early one. A node that is admitted later
                // restores that list after a shorter one.
                let has_list = parts.contains(&ViewPart::Members);
                let early_list = self.foretold.take_if(|(it, ..)| has_list && *it == to);
                if early_list.is_some_and(|(_, ring, it)| ring == view.ring && it == view.members) {
                    parts.retain(|part| *part != ViewPart::Members);
                }
                send_view(outbox, to, &view, &parts);
            }
        }
    }

    /// Announces a ring to the quorum device program before all others, because its vote depends on
    /// it. For a witness, `left` has the nodes that are proven to be gone and will not ask for the
    /// vote: those that have left or crashed, and those in `off`.
    pub(super) fn announce_to_device(
        &mut self,
        configuration: &Configuration,
        off: NodeSet,
        context: &mut Context<'_>,
    ) {
        self.foretold = None;
        let tracking = &self.tracking;
        let wants = |to: &SessionId| tracking.get(to) == Some(&ViewParts::Votes);
        let Some(to) = context.members.voting.speaker().filter(wants) else { return };
        let Some(view) = self.view(context.members) else { return };
        let (ring, members) = (configuration.ring, configuration.members.clone());
        self.foretold = Some((to, ring, members.clone()));
        let mut left = NodeSet::new();
        if context.members.voting.quorum().config().witness().is_some() {
            left = off;
            for (&node, why) in &configuration.change.evidence {
                let has_ended =
                    matches!(why, Evidence::Left | Evidence::Refused | Evidence::Restarted);
                if has_ended && !members.contains(&node) {
                    left.insert(node);
                }
            }
        }
        let view = ClusterView { ring, members, left, ..view };
        send_view(context.outbox, to, &view, &[ViewPart::Members]);
    }

    /// Sends the current view to a session, or as soon as there is one.
    fn send_current(
        &mut self,
        session: SessionId,
        parts: ViewParts,
        context: &mut RequestContext<'_>,
    ) {
        match self.view(context.members) {
            Some(view) => send_view(context.outbox, session, &view, &parts.of(None, &view, false)),
            None => drop(self.early.insert(session, parts)),
        }
    }

    /// The current view without the nodes that joined and left; `None` before the first ring.
    fn view(&self, of: &Members) -> Option<ClusterView> {
        let MembershipEvent { ring, members, .. } = self.event.as_ref()?;
        let verdict = of.voting.quorum().verdict();
        Some(ClusterView {
            ring: *ring,
            quorate: verdict.quorate,
            expected: verdict.expected.get(),
            members: members.clone(),
            joined: NodeSet::new(),
            left: NodeSet::new(),
            nodes: of.rows().iter().map(|node| (node.id, node.state)).collect(),
            part: ViewPart::Whole,
        })
    }

    fn counting(&self, members: &Members) -> Counting {
        let quorum = members.voting.quorum();
        let rows = members.rows();
        let device = |id| (id, quorum.voter(id).device.get());
        let devices = rows.iter().map(|node| device(node.id)).filter(|&(_, votes)| votes > 0);
        Counting {
            ring: self.event.as_ref().map(|event| event.ring),
            rules: quorum.rules().clone(),
            devices: devices.collect(),
            me: members.nodes.me(),
        }
    }
}

fn send_view(outbox: &mut Outbox, to: SessionId, view: &ClusterView, parts: &[ViewPart]) {
    for &part in parts {
        let view = ClusterView { part, ..view.clone() };
        outbox.notify(to, Notice::View(Box::new(view)));
    }
}
