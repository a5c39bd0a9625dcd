//! A watchdog for tests that follows the rules of `drivers/watchdog/watchdog_dev.c`. Programs use
//! it with the same system calls as a real one. Needs root.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::mount::{MntFlags, umount2};

use crate::fuse::{self, Call};

/// Type and number of the ioctls in `linux/watchdog.h`.
const GET_SUPPORT: u32 = 0x5700;
const SET_OPTIONS: u32 = 0x5704;
const SET_TIMEOUT: u32 = 0x5706;
const GET_TIMEOUT: u32 = 0x5707;

/// `WDIOF_SETTIMEOUT` with `WDIOF_KEEPALIVEPING`, and `WDIOF_MAGICCLOSE`.
const OPTIONS: u32 = 0x8080;
const MAGIC_CLOSE: u32 = 0x100;

/// Properties of a driver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Driver {
    /// Like `softdog` and `i6300esb`.
    Usual,
    /// The same with the option `nowayout`.
    Nowayout,
    /// Stops whenever it is closed.
    WithoutMagicClose,
}

/// A mounted watchdog. It is unmounted when this value is dropped.
#[derive(Debug)]
pub struct StandIn(PathBuf);

struct State {
    driver: Driver,
    seconds: u32,
    is_open: bool,
    is_active: bool,
    /// The last write contained the letter `V`.
    may_stop: bool,
    /// Sets the next expiry.
    timer: Sender<Option<Instant>>,
}

impl StandIn {
    /// Creates a watchdog at this path. The receiver gets the time of each expiry.
    ///
    /// # Errors
    /// The file cannot be mounted.
    pub fn mount(path: &Path, driver: Driver) -> io::Result<(Self, Receiver<Instant>)> {
        let ((timer, changes), (expired, expiries)) = (channel(), channel());
        thread::spawn(move || run_timer(&changes, &expired));
        let mut state =
            State { driver, seconds: 60, is_open: false, is_active: false, may_stop: false, timer };
        fuse::serve(path, move |call| state.answer(&call))?;
        Ok((Self(path.to_owned()), expiries))
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        // Fails only if the file has been removed.
        let _ = umount2(&self.0, MntFlags::MNT_DETACH | MntFlags::MNT_FORCE);
    }
}

fn run_timer(changes: &Receiver<Option<Instant>>, expired: &Sender<Instant>) {
    let mut expiry: Option<Instant> = None;
    loop {
        let left = expiry.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        expiry = match changes.recv_timeout(left) {
            Ok(next) => next,
            Err(RecvTimeoutError::Timeout) if expired.send(Instant::now()).is_ok() => None,
            Err(_) => return,
        };
    }
}

impl State {
    fn answer(&mut self, call: &Call<'_>) -> Result<Vec<u32>, Errno> {
        match *call {
            Call::Open if self.is_open => return Err(Errno::EBUSY),
            Call::Open => {
                self.is_open = true;
                if !std::mem::replace(&mut self.is_active, true) {
                    self.ping();
                }
            }
            Call::Write(bytes) => {
                self.may_stop = bytes.contains(&b'V');
                self.ping();
            }
            Call::Ioctl(request, input) => return self.ioctl(request & 0xffff, input),
            Call::Release => {
                self.is_open = false;
                let stops = self.is_active
                    && (std::mem::take(&mut self.may_stop)
                        || self.driver == Driver::WithoutMagicClose);
                if !stops || self.stop().is_err() {
                    self.ping();
                }
            }
        }
        Ok(Vec::new())
    }

    fn ioctl(&mut self, request: u32, input: &[u8]) -> Result<Vec<u32>, Errno> {
        match request {
            GET_SUPPORT => {
                let close = if self.driver == Driver::WithoutMagicClose { 0 } else { MAGIC_CLOSE };
                Ok([vec![OPTIONS | close], vec![0; 9]].concat())
            }
            // FUSE does not pass the argument, because the request is declared as an output.
            SET_OPTIONS => self.stop().map(|()| Vec::new()),
            SET_TIMEOUT if (1..=2046).contains(&fuse::word(input, 0)) => {
                self.seconds = fuse::word(input, 0);
                self.ping();
                Ok(vec![self.seconds])
            }
            SET_TIMEOUT => Err(Errno::EINVAL),
            GET_TIMEOUT => Ok(vec![self.seconds]),
            _ => Err(Errno::ENOTTY),
        }
    }

    fn ping(&self) {
        let expiry = Instant::now() + Duration::from_secs(self.seconds.into());
        // The timer ends when the test has dropped its receiver.
        let _ = self.timer.send(self.is_active.then_some(expiry));
    }

    fn stop(&mut self) -> Result<(), Errno> {
        if self.driver == Driver::Nowayout {
            return Err(Errno::EBUSY);
        }
        self.is_active = false;
        self.ping();
        Ok(())
    }
}
