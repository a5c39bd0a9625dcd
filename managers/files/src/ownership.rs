//! Decides whether the stored state of a host belongs to this cluster. Other state is set aside.
//!
//! The state names its [`Owner`]. Only the *founders* of the register may bring state of an earlier
//! release, which names none, or of a lost register. Whether that becomes the agreed version is
//! decided by [`crate::agreement`]. A cluster with a `uuid` has never had such a release.
//!
//! Release 0.5 pushes without the register. So the first node that returns from a downgrade removes
//! the keys of all groups, and counts that. The nodes then agree on versions as after an upgrade.

use runtime::planted;
use serde::{Deserialize, Serialize};

/// The cluster that the state of a host belongs to. Also the format on disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) name: String,
    pub(crate) uuid: Option<String>,
    /// The id of the first era of the register.
    pub(crate) origin: u64,
    /// The number of downgrades that the register has counted.
    #[serde(default)]
    pub(crate) downgrades: u64,
}

/// What a host does with its state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Claim {
    /// The state names this cluster.
    Own,
    /// The state gets this cluster as its owner.
    Adopt,
    /// The same, after all its versions were set aside.
    SetAside,
}

impl Owner {
    /// Whether both name one cluster, whatever its register is.
    pub(crate) fn is_same_cluster(&self, other: &Self) -> bool {
        self.uuid == other.uuid && (self.uuid.is_some() || self.name == other.name)
    }

    /// What a node of this cluster does with state that names the owner `stored`.
    pub(crate) fn claim(&self, stored: Option<&Self>, is_founder: bool) -> Claim {
        let is_earlier = match stored {
            Some(stored) if stored.origin == self.origin => {
                return if stored.downgrades == self.downgrades {
                    Claim::Own
                } else {
                    Claim::Adopt
                };
            }
            Some(stored) => self.is_same_cluster(stored) && (is_founder || self.uuid.is_some()),
            None => is_founder && self.uuid.is_none(),
        };
        if is_earlier || planted!(ForeignState) { Claim::Adopt } else { Claim::SetAside }
    }
}

#[cfg(test)]
mod tests {
    use super::Claim::{Adopt, Own, SetAside};
    use super::Owner;

    #[test]
    fn only_a_founder_brings_state_that_does_not_name_the_cluster() {
        let owner = |name: &str, uuid: Option<&str>, origin| Owner {
            name: name.to_owned(),
            uuid: uuid.map(str::to_owned),
            origin,
            downgrades: 0,
        };
        for (uuid, stored, claims) in [
            (None, Some(owner("renamed", None, 1)), [Own; 2]),
            (None, None, [SetAside, Adopt]),
            (None, Some(owner("prod", None, 2)), [SetAside, Adopt]),
            (None, Some(owner("prod", Some("a"), 2)), [SetAside; 2]),
            (None, Some(owner("test", None, 2)), [SetAside; 2]),
            (Some("a"), None, [SetAside; 2]),
            (Some("a"), Some(owner("prod", Some("a"), 2)), [Adopt; 2]),
            (Some("a"), Some(owner("prod", Some("b"), 2)), [SetAside; 2]),
        ] {
            let claim = |is_founder| owner("prod", uuid, 1).claim(stored.as_ref(), is_founder);
            let found = [false, true].map(claim);
            assert_eq!(found, claims, "{uuid:?}, {stored:?}");
        }
    }
}
