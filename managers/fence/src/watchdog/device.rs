//! The watchdog device of Linux (`/dev/watchdog0`).
//!
//! The rules of the kernel, which `tests/kernel` verifies on real drivers:
//!
//! - Opening the device starts the watchdog. Only one program can have it open.
//! - Each write restarts the timeout, and so does setting the timeout.
//! - Closing the device after the letter `V` stops the watchdog ("magic close"). Any other close
//!   *restarts* the timeout. A driver without magic close stops at every close.
//! - With the option `nowayout`, nothing stops the watchdog.

mod holder;
mod ioctl;
mod ipmi;

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, major, minor, open};
use rustix::io::Errno;

use self::holder::Holder;
use self::ipmi::Ipmi;

/// Time for the previous user of a busy device to close it.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval between attempts to open a busy device.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);

/// Device number of `/dev/watchdog`, which is another name of `/dev/watchdog0`.
const LEGACY_DEVICE: (u32, u32) = (10, 130);

/// Why the watchdog at this path cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    #[error("{path}: {1}", path = .0.display())]
    Io(PathBuf, io::Error),
    #[error(
        "another program uses {}; if it is systemd, remove RuntimeWatchdogSec from \
         /etc/systemd/system.conf",
        .0.display()
    )]
    Busy(PathBuf),
    #[error("{path} is no watchdog: {1}", path = .0.display())]
    NoWatchdog(PathBuf, Errno),
    #[error(
        "the driver of {} stops it when fenced is killed (no magic close); load the driver with \
         nowayout=1, or use another watchdog",
        .0.display()
    )]
    NoMagicClose(PathBuf),
    #[error(
        "{} would not reset this host, because the action of ipmi_watchdog is \"{action}\"; load \
         the driver with action=reset",
        path.display()
    )]
    HarmlessAction { path: PathBuf, action: String },
    #[error("the timeout of {} cannot be set to {seconds} s: {why}", path.display())]
    Timeout { path: PathBuf, seconds: u32, why: Errno },
    #[error("cannot keep {path} open: {1}", path = .0.display())]
    NoHolder(PathBuf, io::Error),
}

/// An open watchdog. Unless it was stopped, it keeps running when this value is dropped.
#[derive(Debug)]
pub struct Device {
    file: File,
    path: PathBuf,
    has_magic_close: bool,
    ipmi: Option<Ipmi>,
    holder: Option<Holder>,
}

impl Device {
    /// Starts the watchdog, or takes it over from an earlier `fenced` with the same run directory.
    /// This may restart the timeout.
    ///
    /// # Errors
    /// There is no such device, it is no watchdog, or another program uses it.
    pub async fn open(path: &Path, run_dir: &Path) -> Result<Self, DeviceError> {
        holder::dismiss(run_dir);
        let began = Instant::now();
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = loop {
            match open(path, flags, Mode::empty()) {
                Ok(file) => break File::from(file),
                Err(Errno::BUSY) if began.elapsed() < BUSY_TIMEOUT => {
                    tokio::time::sleep(BUSY_INTERVAL).await;
                }
                Err(Errno::BUSY) => return Err(DeviceError::Busy(path.to_owned())),
                Err(why) => return Err(DeviceError::Io(path.to_owned(), why.into())),
            }
        };
        let (has_magic_close, identity) =
            ioctl::support(&file).map_err(|why| DeviceError::NoWatchdog(path.to_owned(), why))?;
        let ipmi = Ipmi::of(&identity, Path::new(ipmi::PARAMETERS));
        Ok(Self { file, path: path.to_owned(), has_magic_close, ipmi, holder: None })
    }

    /// Sets the timeout, and makes sure that the watchdog expires even if this process ends.
    /// Returns the effective timeout, which the driver may have rounded.
    ///
    /// # Errors
    /// The driver is unsuitable, or refuses the timeout. The watchdog is still running.
    pub fn arm(&mut self, timeout: Duration, run_dir: &Path) -> Result<Duration, DeviceError> {
        if !self.has_magic_close && self.ipmi.is_none() && !self.is_nowayout() {
            return Err(DeviceError::NoMagicClose(self.path.clone()));
        }
        let mut wanted = u32::try_from(timeout.as_secs()).unwrap_or(u32::MAX);
        if let Some(ipmi) = &self.ipmi {
            if let Some(action) = ipmi.harmless_action() {
                return Err(DeviceError::HarmlessAction { path: self.path.clone(), action });
            }
            wanted = wanted.min(ipmi::MAX_TIMEOUT);
        }
        let seconds = ioctl::set_timeout(&self.file, wanted)
            .and_then(|seconds| if seconds == 0 { Err(Errno::RANGE) } else { Ok(seconds) })
            .map_err(|why| DeviceError::Timeout {
                path: self.path.clone(),
                seconds: wanted,
                why,
            })?;
        // The kernel may still remember the letter `V` of the previous user.
        self.feed().map_err(|why| DeviceError::Io(self.path.clone(), why))?;
        if self.holder.is_none() {
            let started = Holder::start(&self.file, run_dir);
            self.holder =
                Some(started.map_err(|why| DeviceError::NoHolder(self.path.clone(), why))?);
        }
        Ok(Duration::from_secs(seconds.into()))
    }

    /// Restarts the timeout.
    ///
    /// # Errors
    /// The driver fails.
    pub fn feed(&mut self) -> io::Result<()> {
        self.file.write_all(b"\n")
    }

    /// Stops the watchdog. The device becomes free when this value is dropped.
    ///
    /// # Errors
    /// The watchdog is still running, usually because of `nowayout`.
    pub fn stop(&mut self) -> io::Result<()> {
        self.holder.take().into_iter().for_each(Holder::end);
        if self.ipmi.as_ref().is_some_and(Ipmi::is_nowayout) {
            return Err(io::Error::other("its driver has the option nowayout"));
        }
        // A magic close does not report whether it has worked.
        match ioctl::disable(&self.file) {
            Err(Errno::BUSY) => Err(io::Error::other("its driver has the option nowayout")),
            Ok(()) => Ok(()),
            // Some old drivers only have the magic close.
            Err(Errno::NOTTY | Errno::INVAL | Errno::OPNOTSUPP) => self.file.write_all(b"V"),
            Err(why) => Err(why.into()),
        }
    }

    /// Whether sysfs reports that the watchdog cannot be stopped.
    #[must_use]
    pub fn is_nowayout(&self) -> bool {
        if let Some(ipmi) = &self.ipmi {
            return ipmi.is_nowayout();
        }
        let Ok(device) = self.file.metadata().map(|it| it.rdev()) else { return false };
        let directory = match (major(device), minor(device)) {
            LEGACY_DEVICE => "/sys/class/watchdog/watchdog0".to_owned(),
            (major, minor) => format!("/sys/dev/char/{major}:{minor}"),
        };
        fs::read_to_string(format!("{directory}/nowayout")).is_ok_and(|it| it.trim() == "1")
    }

    /// The path with which the device was opened.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}
