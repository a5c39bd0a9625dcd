//! Checks periodically that the name of this node still resolves to its address. The node keeps
//! running if it does not, but could not join after a restart.
//!
//! Each lookup has a thread of its own, so a silent name server delays only this check.

use std::net::IpAddr;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

use totem::Instant;
use tracing::warn;

use super::review;
use crate::names::Known;

/// Time from one answer to the next lookup.
const INTERVAL: Duration = Duration::from_secs(10);

/// Time for which the name may have no address, because a name server restarts.
const OUTAGE_GRACE: Duration = Duration::from_secs(300);

/// Result of a lookup. Each text is a warning with its remedy.
#[derive(Debug)]
enum Verdict {
    Good,
    Wrong(String),
    Unresolved(String),
}

#[derive(Debug, Default)]
pub(in crate::shell) struct OwnName {
    /// The name and the address that the other fields refer to.
    subject: Option<(String, IpAddr)>,
    /// Whether a lookup was good. Otherwise the node has its address from another source.
    was_good: bool,
    due: Instant,
    pending: Option<Receiver<Verdict>>,
    unresolved_since: Option<Instant>,
    fault: Option<String>,
}

impl OwnName {
    /// Why the node could not join after a restart, then `; ` and the remedy.
    pub(in crate::shell) fn fault(&self) -> Option<&str> {
        self.fault.as_deref()
    }

    /// Takes the result of a lookup, or starts one that is due. Never blocks.
    pub(in crate::shell) fn poll(&mut self, now: Instant, known: &Known) {
        let is_name = known.me.parse::<IpAddr>().is_err();
        let subject = known.own().filter(|_| is_name).map(|own| (known.me.clone(), own));
        if subject != self.subject {
            *self = Self { subject, ..Self::default() };
        }
        match self.pending.as_ref().map(Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => {}
            Some(result) => {
                (self.pending, self.due) = (None, now + INTERVAL);
                if let Ok(verdict) = result {
                    self.on_verdict(now, verdict);
                }
            }
            None if self.due <= now => self.ask(),
            None => {}
        }
    }

    fn ask(&mut self) {
        let Some((name, used)) = self.subject.clone() else { return };
        let (sender, receiver) = channel();
        let work = move || {
            crate::shell::realtime::leave();
            // Fails if the node has ended, or has another address now.
            let _ = sender.send(judge(&name, used, &client::names::addresses(&name)));
        };
        let thread = std::thread::Builder::new().name("names".to_owned()).stack_size(256 << 10);
        // Without a thread, the channel is closed, and the lookup is repeated later.
        drop(thread.spawn(work));
        self.pending = Some(receiver);
    }

    fn on_verdict(&mut self, now: Instant, verdict: Verdict) {
        let since = self.unresolved_since.take().unwrap_or(now);
        self.was_good |= matches!(verdict, Verdict::Good);
        let fault = match verdict {
            Verdict::Good => None,
            Verdict::Wrong(text) => Some(text),
            Verdict::Unresolved(text) => {
                self.unresolved_since = Some(since);
                if now.since(since) < OUTAGE_GRACE {
                    return;
                }
                Some(text)
            }
        };
        let fault = fault.filter(|_| self.was_good);
        if let Some(text) = fault.as_ref().filter(|_| fault != self.fault) {
            warn!(target: "MAIN", "{text}");
        }
        self.fault = fault;
    }
}

fn judge(name: &str, used: IpAddr, found: &[IpAddr]) -> Verdict {
    match review::warning(name, &used, found, true) {
        None => Verdict::Good,
        Some(text) if found.is_empty() => Verdict::Unresolved(text),
        Some(text) => Verdict::Wrong(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "192.0.2.1";
    const LOOPBACK: &str = "127.0.1.1";

    /// Passes the answer of a lookup at this second. Returns whether there is a fault.
    fn answer(check: &mut OwnName, second: u64, found: &[&str]) -> bool {
        let found = Vec::from_iter(found.iter().map(|it| it.parse::<IpAddr>().unwrap()));
        let now = Instant::ORIGIN + Duration::from_secs(second);
        check.on_verdict(now, judge("a", OWN.parse().unwrap(), &found));
        check.fault().is_some()
    }

    #[test]
    fn a_wrong_address_is_a_fault_at_once_and_a_missing_one_after_the_grace() {
        let mut check = OwnName::default();
        assert!(!answer(&mut check, 0, &[LOOPBACK]), "the address is not from this name");
        assert!(!answer(&mut check, 10, &[OWN]));
        assert!(answer(&mut check, 20, &[LOOPBACK]));
        assert!(answer(&mut check, 30, &[]), "silence is no repair");
        assert!(!answer(&mut check, 40, &[LOOPBACK, OWN]));
        assert!(!answer(&mut check, 50, &[]));
        assert!(!answer(&mut check, 349, &[]));
        assert!(answer(&mut check, 350, &[]));
        assert!(!answer(&mut check, 360, &[OWN]));
    }
}
