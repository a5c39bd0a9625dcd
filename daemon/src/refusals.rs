//! Why a program cannot change its voters, without the files and commands of a daemon.

use crate::stack::effect::NotReloaded;

/// The text for a program, if the usual one names a file or a command as the remedy.
#[must_use]
pub const fn refusal_for_program(why: &NotReloaded) -> Option<&'static str> {
    match why {
        NotReloaded::Invalid(_) => Some("the new list of voters is empty or invalid"),
        NotReloaded::NotNewer { .. } => Some("the voters have just changed: try again"),
        NotReloaded::NotQuorate => Some("no majority of the voters is running: start the others"),
        NotReloaded::CostsQuorum(_) => Some(
            "the running nodes would not be the only majority of the new voters: start the others",
        ),
        NotReloaded::Contradicts(_) => Some(
            "absent voters may have made another change of the voters: start them, and try again",
        ),
        NotReloaded::Unreadable(_)
        | NotReloaded::NotYet { .. }
        | NotReloaded::Unchanged
        | NotReloaded::Unsafe(_)
        | NotReloaded::Restart(_)
        | NotReloaded::Size { .. }
        | NotReloaded::NotCurrent
        | NotReloaded::Busy { .. }
        | NotReloaded::Refused { .. }
        | NotReloaded::NotJoined
        | NotReloaded::Interrupted
        | NotReloaded::Undecided => None,
    }
}
