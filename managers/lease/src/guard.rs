//! `cluster-lease`: has one resource until the deadline of its lease, whatever the daemons do.
//!
//! Only the guard adds an address, and a unit is bound to its guard. Deadlines are absolute, so a
//! delayed message never lengthens a lease. If the guard fails, there are two further defences: a
//! timer of the kernel kills it, and systemd then runs [`end`]; and an address has a lifetime.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{SigEvent, SigevNotify, Signal};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;
use thread_priority::{
    RealtimeThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id,
};

use crate::address::{self, Placement};
use crate::control::{Asker, Reply, Request, Update};
use crate::resource::{Files, Resource};
use crate::rule::{Holding, Lease};
use crate::{cgroup, now};

/// Time after the deadline at which the kernel kills the guard.
const KILL_DELAY: Duration = Duration::from_millis(500);

/// Time for `fenced` to reply, while there is no lease yet.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

const RECONNECT_INTERVAL: Duration = Duration::from_millis(50);

/// Time for `fenced` to learn of an end. Otherwise it finds out by itself.
const NOTICE_TIMEOUT: Duration = Duration::from_millis(200);

/// Interval between announcements of an address. They correct those of a previous owner.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);

/// For this long after the start, each renewal is announced, because a packet can be lost.
const FIRST_ANNOUNCEMENTS: Duration = Duration::from_secs(2);

/// Real-time priority: above that of the cluster daemon, and below the kernel's interrupt threads.
const PRIORITY: u8 = 45;

/// Why a guard has ended.
#[derive(Debug, thiserror::Error)]
pub enum End {
    #[error("error: only rgmanager starts a guard")]
    NotWanted,
    #[error("error: no lease: fenced does not reply")]
    NoReply,
    #[error("error: no lease: {0}")]
    Refused(String),
    #[error("the lease has ended, because it was not renewed in time")]
    Expired,
    #[error("the lease has ended: another node has taken it, or none could be given in time")]
    Withdrawn,
    #[error("error: {0}")]
    Kernel(#[from] io::Error),
}

/// Whether this host can end a unit when its lease ends.
#[must_use]
pub fn can_kill_units() -> bool {
    cgroup::can_kill()
}

/// Takes the lease of a resource, and guards it. The resource is removed when this returns.
#[must_use]
pub fn hold(resource: &Resource, run_dir: &Path) -> End {
    let Ok(placement) = Files::new(run_dir).wanted(&resource.name()) else { return End::NotWanted };
    let kill = SigEvent::new(SigevNotify::SigevSignal { signal: Signal::SIGKILL, si_value: 0 });
    let timer = match Timer::new(ClockId::CLOCK_BOOTTIME, kill) {
        Ok(timer) => timer,
        Err(why) => return End::Kernel(why.into()),
    };
    prefer_this_process();
    let (began, fenced) = (now(), None);
    let mut guard = Guard {
        resource,
        placement,
        run_dir,
        timer,
        fenced,
        lease: None,
        deadline: began + REPLY_TIMEOUT,
        started: began,
        announced: Duration::ZERO,
    };
    let end = loop {
        if let Err(end) = guard.step() {
            break end;
        }
    };
    // The timer still runs. If this fails, systemd tries again.
    resource.remove().map_or_else(End::Kernel, |()| end)
}

/// Removes a resource whose guard has ended, and lets other hosts take it.
///
/// # Errors
/// A part of the resource may still run. This host then continues to list it.
pub fn end(resource: &Resource, run_dir: &Path) -> io::Result<()> {
    resource.remove()?;
    resource.await_end()?;
    Files::new(run_dir).release(&resource.name())?;
    let _ = Asker::open_now(run_dir).and_then(|mut fenced| {
        fenced.set_reply_timeout(Some(NOTICE_TIMEOUT))?;
        fenced.ask(&Request::Ended)
    });
    Ok(())
}

/// Keeps load and swapping from delaying the guard. A container may forbid that, and the timer
/// remains.
fn prefer_this_process() {
    let _ = rustix::mm::mlockall(rustix::mm::MlockAllFlags::CURRENT);
    let policy = ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::Fifo);
    let priority = PRIORITY.try_into().map_or(ThreadPriority::Min, ThreadPriority::Crossplatform);
    let _ = set_thread_priority_and_policy(thread_native_id(), priority, policy);
}

struct Guard<'g> {
    resource: &'g Resource,
    placement: Option<Placement>,
    run_dir: &'g Path,
    timer: Timer,
    fenced: Option<Asker>,
    lease: Option<Lease>,
    /// The end of the lease, or of the wait for a reply.
    deadline: Duration,
    started: Duration,
    announced: Duration,
}

impl Guard<'_> {
    fn step(&mut self) -> Result<(), End> {
        let reply = self.receive(self.rest()?);
        let rest = self.rest()?;
        match reply {
            Ok(Reply::Update(Update::Holding(Holding::Held(lease)))) => return self.extend(lease),
            Ok(Reply::Update(Update::Holding(Holding::Ended))) => return Err(End::Withdrawn),
            Ok(Reply::Refused(why)) if self.lease.is_none() => return Err(End::Refused(why)),
            Ok(Reply::Update(_)) if self.lease.is_none() => self.deadline = now() + REPLY_TIMEOUT,
            Ok(Reply::Update(_)) => {}
            Ok(Reply::Done | Reply::Refused(_) | Reply::Follow(_)) | Err(_) => {
                self.fenced = None;
                // A hung fenced causes no event.
                std::thread::park_timeout(RECONNECT_INTERVAL.min(rest));
            }
        }
        Ok(())
    }

    /// The time until the deadline.
    fn rest(&self) -> Result<Duration, End> {
        let rest = Some(self.deadline.saturating_sub(now())).filter(|it| !it.is_zero());
        rest.ok_or(if self.lease.is_some() { End::Expired } else { End::NoReply })
    }

    fn receive(&mut self, rest: Duration) -> io::Result<Reply> {
        // The kernel rounds a long timeout of a socket up by as much as an eighth.
        let timeout = Some(rest / 2 + Duration::from_millis(1));
        if let Some(fenced) = &mut self.fenced {
            fenced.set_reply_timeout(timeout)?;
            return fenced.next_answer();
        }
        let fenced = self.fenced.insert(Asker::open_now(self.run_dir)?);
        fenced.set_reply_timeout(timeout)?;
        fenced.ask(&Request::Hold { resource: self.resource.name(), lease: self.lease })
    }

    fn extend(&mut self, lease: Lease) -> Result<(), End> {
        if self.lease.is_some_and(|it| it.deadline >= lease.deadline) {
            return Ok(());
        }
        let is_first = self.lease.replace(lease).is_none();
        self.deadline = lease.deadline;
        let kill = Expiration::OneShot((lease.deadline + KILL_DELAY).into());
        self.timer.set(kill, TimerSetTimeFlags::TFD_TIMER_ABSTIME).map_err(io::Error::from)?;
        let rest = self.rest()?;
        if is_first {
            self.started = now();
        }
        if let Resource::Address(ip) = self.resource {
            self.assign(*ip, rest)?;
        }
        if is_first {
            runtime::event_loop::notify_ready();
        }
        Ok(())
    }

    fn assign(&mut self, ip: IpAddr, rest: Duration) -> Result<(), End> {
        let placement = self.placement.as_ref().ok_or(End::NotWanted)?;
        address::assign(ip, placement, rest)?;
        let now = now();
        if now < self.started + FIRST_ANNOUNCEMENTS || now >= self.announced + ANNOUNCE_INTERVAL {
            self.announced = now;
            // This fails while the link is down, which is a matter for `monitor_link`.
            let _ = address::announce(ip, &placement.interface);
        }
        Ok(())
    }
}
