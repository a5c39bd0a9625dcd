//! Errors of libcman and libccs as values of `errno`.
//!
//! Entry points run inside of [`number`] or [`guarded`], which catch panics.

use std::ffi::c_int;

use client::Error;
use client::proto::Reason;

use crate::entry::catch_panic;
use crate::error::Cs;

/// An `errno` value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Errno(pub(crate) c_int);

/// `errno` for each refusal of the daemon. All others are `EIO`.
const REFUSALS: [(Reason, c_int); 24] = [
    (Reason::Protocol, libc::EPROTO),
    (Reason::UnknownRequest, libc::ENOSYS),
    (Reason::Permission, libc::EPERM),
    (Reason::TryAgain, libc::EAGAIN),
    (Reason::TooLarge, libc::EMSGSIZE),
    (Reason::Leaving, libc::ENOTCONN),
    (Reason::Busy, libc::EBUSY),
    (Reason::TooManySessions, libc::EAGAIN),
    (Reason::InvalidConfiguration, libc::EINVAL),
    (Reason::NotReloaded, libc::EINVAL),
    (Reason::Already, libc::EALREADY),
    (Reason::UnknownNode, libc::ENOENT),
    (Reason::NotThere, libc::ENOTCONN),
    (Reason::NoSuchNode, libc::ENOENT),
    (Reason::Invalid, libc::EINVAL),
    (Reason::NotMember, libc::ENOTCONN),
    (Reason::DeviceBusy, libc::EBUSY),
    (Reason::NameTaken, libc::EALREADY),
    (Reason::PortInUse, libc::EADDRINUSE),
    (Reason::NoBarrier, libc::ENOENT),
    (Reason::NodeLost, libc::ESRCH),
    (Reason::TimedOut, libc::ETIMEDOUT),
    (Reason::Malformed, libc::EINVAL),
    (Reason::Overrun, libc::EHOSTDOWN),
];

impl Errno {
    /// Invalid argument.
    pub(crate) const INVALID: Self = Self(libc::EINVAL);

    /// Not found.
    pub(crate) const NONE: Self = Self(libc::ENOENT);

    /// Replaces the value `from` by `to`.
    pub(crate) const fn or(self, from: c_int, to: c_int) -> Self {
        if self.0 == from { Self(to) } else { self }
    }
}

impl From<Error> for Errno {
    fn from(error: Error) -> Self {
        Self(match error {
            Error::NotRunning(_) | Error::Lost | Error::Overrun(_) => libc::EHOSTDOWN,
            Error::PermissionDenied(_) => libc::EACCES,
            Error::TimedOut => libc::ETIMEDOUT,
            Error::Protocol(_) | Error::Frame(_) => libc::EPROTO,
            Error::Refused { reason, .. } => REFUSALS
                .iter()
                .find(|(refusal, _)| *refusal == reason)
                .map_or(libc::EIO, |(_, number)| *number),
            Error::System(why) => why.raw_os_error().unwrap_or(libc::EIO),
        })
    }
}

impl From<Cs> for Errno {
    fn from(error: Cs) -> Self {
        Self(match error {
            Cs::Library => libc::EHOSTDOWN,
            Cs::Version => libc::EPROTO,
            Cs::Timeout => libc::ETIMEDOUT,
            Cs::TryAgain => libc::EAGAIN,
            Cs::InvalidParam | Cs::BadHandle => libc::EINVAL,
            Cs::Busy => libc::EBUSY,
            Cs::Access => libc::EACCES,
            Cs::NotExist | Cs::NameNotFound | Cs::NoSections => libc::ENOENT,
            Cs::NameTooLong => libc::ENAMETOOLONG,
            Cs::Exist => libc::EEXIST,
            Cs::NoSpace => libc::ENOSPC,
            Cs::NoResources => libc::ENOMEM,
            Cs::NotSupported => libc::ENOSYS,
            Cs::FailedOperation | Cs::MessageError => libc::EIO,
            Cs::TooBig => libc::EMSGSIZE,
        })
    }
}

/// Runs the body of an entry point. Returns its result, or -1 and sets `errno`.
pub(crate) fn number(body: impl FnOnce() -> Result<c_int, Errno>) -> c_int {
    code(guarded(body))
}

/// Converts a result: the number, or -1 with `errno`.
pub(crate) fn code(result: Result<c_int, Errno>) -> c_int {
    result.unwrap_or_else(|why| {
        set_errno(why);
        -1
    })
}

/// Runs a function, and turns a panic into an error.
pub(crate) fn guarded<T>(body: impl FnOnce() -> Result<T, Errno>) -> Result<T, Errno> {
    catch_panic(body).unwrap_or(Err(Errno(libc::EIO)))
}

/// Sets `errno`.
pub(crate) fn set_errno(Errno(number): Errno) {
    // SAFETY: `errno` of the current thread always exists.
    unsafe { *libc::__errno_location() = number };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(reason: Reason) -> Errno {
        Error::Refused { reason, text: String::new() }.into()
    }

    #[test]
    fn every_refusal_is_mapped_once() {
        for (index, (reason, _)) in REFUSALS.iter().enumerate() {
            assert!(REFUSALS[..index].iter().all(|(other, _)| other != reason), "{reason:?}");
        }
        assert_eq!(refused(Reason::PortInUse), Errno(libc::EADDRINUSE));
        assert_eq!(refused(Reason::Unspecified), Errno(libc::EIO));
    }

    #[test]
    fn a_panic_is_an_error() {
        std::panic::set_hook(Box::new(|_| {}));
        assert_eq!(number(|| panic!("inside")), -1);
        let _ = std::panic::take_hook();
        assert_eq!(std::io::Error::last_os_error().raw_os_error(), Some(libc::EIO));
        assert_eq!(number(|| Ok(7)), 7);
    }
}
