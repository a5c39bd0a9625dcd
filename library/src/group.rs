//! The names of the process groups. Each replica has its own.

use crate::Error;

/// Maximum length of the name of an application, a map or a state machine, bytes.
const MAX_NAME: usize = 48;

/// The kinds of group.
pub(crate) const LEASES: &str = "leases";
pub(crate) const MAP: &str = "map";
pub(crate) const MACHINE: &str = "machine";

/// The name of a process group, which is also the key of its state on the disk.
pub(crate) fn group(application: &str, kind: &str, name: &str) -> Result<String, Error> {
    for name in [application, kind, name] {
        if !(1..=MAX_NAME).contains(&name.len()) || name.contains('/') {
            let text = format!("the name {name:?} must have 1 to {MAX_NAME} bytes, and no /");
            return Err(Error::Invalid(text));
        }
    }
    // The number is the version of the protocol.
    Ok(format!("clusterd/1/{application}/{kind}/{name}"))
}

/// The kind and the name of a group, as in `map/stock`.
pub(crate) fn short_name(group: &str) -> &str {
    group.splitn(4, '/').last().unwrap_or(group)
}

/// Whether two groups belong to the same application.
pub(crate) fn are_related(one: &str, other: &str) -> bool {
    one.rsplitn(3, '/').last() == other.rsplitn(3, '/').last()
}
