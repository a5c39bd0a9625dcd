//! All events that wake the main loop. Nothing else starts work in this process, and every event
//! has a cause outside of the stack.

use totem::RingSeq;

use super::directory::DirectoryEvent;
use super::keys::files;
use super::lookup::Found;
use super::reload::Done;
use super::signals::Request;
use crate::ipc::Incoming;

/// Why the main loop woke up.
#[derive(Debug)]
pub(super) enum LoopEvent {
    /// A socket may be readable.
    Network,
    /// The protocol deadline may have passed.
    Deadline,
    /// A client sent a request.
    Client(Incoming),
    /// A ring sequence was written to disk.
    Stored(RingSeq),
    /// The file of the register was read or written.
    Register(super::register::Done),
    /// A write of the last consent has ended.
    Consent(super::consent::Written),
    /// A file operation on the configuration has finished.
    Reload(Done),
    /// A file about the key was written.
    KeyFiles(files::Done),
    /// More node names were resolved.
    Names(Found),
    /// The directory has answered, or is due for the next poll.
    Directory(DirectoryEvent),
    /// A signal from the operator or the service manager.
    Signal(Request),
    /// The watchdog of the service manager must be reset.
    WatchdogTimer,
}
