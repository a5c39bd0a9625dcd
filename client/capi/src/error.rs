//! Errors as `cs_error_t`, the codes of Corosync's libraries.
//!
//! Only codes of the original header are used, because programs compare them.

use std::ffi::c_int;
use std::io::ErrorKind;

use client::Error;
use client::proto::Reason;

/// `CS_OK`.
pub(crate) const OK: c_int = 1;

/// An error, with the names and numbers of `corotypes.h`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cs {
    /// The daemon is not running, or the connection was lost.
    Library,
    /// The daemon has an incompatible protocol version.
    Version,
    /// No reply in time.
    Timeout,
    /// Temporary failure.
    TryAgain,
    /// Invalid argument.
    InvalidParam,
    /// The handle does not exist.
    BadHandle,
    /// A program objects.
    Busy,
    /// Permission denied.
    Access,
    /// Not found.
    NotExist,
    /// The name is too long.
    NameTooLong,
    /// Already exists.
    Exist,
    /// No space left.
    NoSpace,
    /// No node has this id.
    NameNotFound,
    /// Out of descriptors or memory.
    NoResources,
    /// Not supported.
    NotSupported,
    /// The operation failed.
    FailedOperation,
    /// The request does not match the state of the cluster.
    MessageError,
    /// The message is too large.
    TooBig,
    /// End of the iteration.
    NoSections,
}

impl Cs {
    /// The number in the header.
    pub(crate) const fn code(self) -> c_int {
        match self {
            Self::Library => 2,
            Self::Version => 3,
            Self::Timeout => 5,
            Self::TryAgain => 6,
            Self::InvalidParam => 7,
            Self::BadHandle => 9,
            Self::Busy => 10,
            Self::Access => 11,
            Self::NotExist => 12,
            Self::NameTooLong => 13,
            Self::Exist => 14,
            Self::NoSpace => 15,
            Self::NameNotFound => 17,
            Self::NoResources => 18,
            Self::NotSupported => 19,
            Self::FailedOperation => 21,
            Self::MessageError => 22,
            Self::TooBig => 26,
            Self::NoSections => 27,
        }
    }
}

/// Error for each refusal of the daemon. All others are a failed operation.
const REFUSALS: [(Reason, Cs); 24] = [
    (Reason::Protocol, Cs::Version),
    (Reason::UnknownRequest, Cs::NotSupported),
    (Reason::Permission, Cs::Access),
    (Reason::TryAgain, Cs::TryAgain),
    (Reason::TooLarge, Cs::TooBig),
    (Reason::Leaving, Cs::TryAgain),
    (Reason::Busy, Cs::Busy),
    (Reason::TooManySessions, Cs::TryAgain),
    (Reason::Already, Cs::Exist),
    (Reason::UnknownNode, Cs::NotExist),
    (Reason::NotThere, Cs::NotExist),
    (Reason::NoSuchNode, Cs::NameNotFound),
    (Reason::Invalid, Cs::InvalidParam),
    (Reason::NotMember, Cs::TryAgain),
    (Reason::DeviceBusy, Cs::Exist),
    (Reason::NameTaken, Cs::Exist),
    (Reason::AlreadyMember, Cs::Exist),
    (Reason::NotInGroup, Cs::NotExist),
    (Reason::TooManyMembers, Cs::NoSpace),
    (Reason::Interrupted, Cs::TryAgain),
    (Reason::OtherRing, Cs::MessageError),
    (Reason::Absent, Cs::NotExist),
    (Reason::ReadOnly, Cs::Access),
    (Reason::Full, Cs::NoSpace),
];

impl From<Error> for Cs {
    fn from(error: Error) -> Self {
        match error {
            Error::PermissionDenied(_) => Self::Access,
            Error::TimedOut => Self::Timeout,
            Error::Protocol(_) => Self::Version,
            Error::Refused { reason, .. } => REFUSALS
                .iter()
                .find(|(refusal, _)| *refusal == reason)
                .map_or(Self::FailedOperation, |(_, code)| *code),
            Error::System(why) if is_shortage(&why) => Self::NoResources,
            Error::NotRunning(_)
            | Error::Lost
            | Error::Frame(_)
            | Error::Overrun(_)
            | Error::System(_) => Self::Library,
        }
    }
}

/// Whether the system is out of descriptors or memory.
fn is_shortage(why: &std::io::Error) -> bool {
    let code = why.raw_os_error();
    why.kind() == ErrorKind::OutOfMemory
        || [libc::EMFILE, libc::ENFILE, libc::ENOBUFS].iter().any(|&short| code == Some(short))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_is_mapped_once() {
        for (index, (reason, _)) in REFUSALS.iter().enumerate() {
            assert!(REFUSALS[..index].iter().all(|(other, _)| other != reason), "{reason:?}");
        }
    }

    #[test]
    fn a_missing_daemon_and_a_busy_daemon_have_different_codes() {
        let absent = Error::NotRunning("/run/cluster/clusterd.sock".into());
        assert_eq!(Cs::from(absent).code(), 2);
        let busy = Error::Refused { reason: Reason::TooManySessions, text: String::new() };
        assert_eq!(Cs::from(busy).code(), 6);
        let short = Error::System(std::io::Error::from_raw_os_error(libc::EMFILE));
        assert_eq!(Cs::from(short).code(), 18);
    }
}
