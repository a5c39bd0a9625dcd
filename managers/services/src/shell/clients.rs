//! Handles the requests on the control socket: queries of the state, and operations on services.

use std::time::Instant;

use tokio::sync::oneshot;

use super::Manager;
use super::control::{self, Answer, ControlRequest, ServiceView};
use crate::machine::{Code, Operation, Request, Ticket};
use crate::node_agent::{Input, Standing};

impl Manager {
    pub(super) fn view(&self) -> ServiceView {
        let acting = self.standing() == Standing::Acting;
        let fences = self.fences.borrow();
        let nodes = fences.domain.nodes().iter();
        let members = nodes.filter(|(_, node)| node.member).map(|(id, _)| *id).collect();
        let mut services = (*self.state.shared).clone();
        services.addresses = self.jobs.addresses();
        services.providers = self.providers.services();
        services.databases = self.databases.views();
        services.lease_status = self.leases.status(&services, self.me);
        ServiceView { me: self.me, members, acting, services }
    }

    pub(super) fn handle(&mut self, request: control::PendingRequest) {
        let control::PendingRequest { ask, trusted, answer, .. } = request;
        let refuse = |code| Answer::Done { code, node: String::new() };
        let reply = match ask {
            ControlRequest::Services => Answer::Services(Box::new(self.view())),
            ControlRequest::Follow => {
                self.views.send_replace(self.view());
                Answer::Follow(self.views.subscribe())
            }
            ControlRequest::Do { .. } if !trusted => refuse(Code::Permission),
            ControlRequest::Do { .. } if self.standing() != Standing::Acting => {
                refuse(Code::Quorum)
            }
            // A manager of the last release knows no `Clear`, and stores no freeze.
            ControlRequest::Do { wish: Operation::Clear | Operation::Freeze, .. }
                if !self.state.shared.has_claims() =>
            {
                refuse(Code::Again)
            }
            ControlRequest::Do { service, wish } => return self.request(service, wish, answer),
        };
        // The client may have disconnected.
        let _ = answer.send(reply);
    }

    fn request(&mut self, service: String, wish: Operation, answer: oneshot::Sender<Answer>) {
        self.tickets += 1;
        let ticket = Ticket { node: self.me, number: self.tickets };
        let request = Request { ticket, service, wish, at: 0 };
        self.requests.add(&request, answer);
        self.step(Input::Request(request));
    }

    /// Replies to clients whose requests are complete.
    pub(super) fn answer(&mut self) {
        let (now, lost) = (Instant::now(), self.standing() == Standing::Lost);
        let limit = |name: &str, phase| self.jobs.limit(name, phase);
        self.requests.awaits_disk = !self.freezes.is_written();
        self.requests.answer(&self.state.shared, now, lost, limit);
    }
}
