//! The witness of the search: a register with compare-and-swap, which the shipped rule accesses.

use witness::rule::{Arbiter, Record, Request};

pub(super) const TOPIC: &str = "leases";

/// What happens to the requests of one step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Service {
    Working,
    Gone,
    /// The first write stays in transit, and the witness is gone after that.
    LateWrite,
    /// The first write loses its reply, and the witness is gone after that.
    LostReply,
}

#[derive(Clone, Default)]
pub(super) struct Register {
    pub(super) record: Option<Record>,
    /// A write in transit. Any other write makes it fail.
    pub(super) late: Option<Record>,
}

impl Register {
    /// Serves one read and its write. Returns whether there was a request.
    pub(super) fn serve(&mut self, arbiter: &mut Arbiter, service: &mut Service) -> bool {
        if *service == Service::Gone || arbiter.poll().is_none() {
            return false;
        }
        arbiter.on_read(self.record.clone(), arbiter.memory().id + 1000);
        if let Some(Request::Write(record)) = arbiter.poll() {
            if *service == Service::LateWrite {
                self.late = Some(record);
            } else {
                *self = Self { record: Some(record), late: None };
            }
            if *service == Service::Working {
                arbiter.on_written();
            } else {
                arbiter.on_failure();
                *service = Service::Gone;
            }
        }
        arbiter.on_stored(arbiter.memory());
        true
    }
}
