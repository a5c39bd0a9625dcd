//! The value of a database in the register, and the setting that makes a primary wait.

use std::fmt;

use client::register::Stamp;
use runtime::planted;
use serde::{Deserialize, Serialize};

/// The keys of all databases begin with this.
pub const PREFIX: &str = "postgresql/";

/// A random id of a data directory. A repaired, replaced or restored one gets another id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct CopyId(pub u64);

/// The `application_name` of the copy.
impl fmt::Display for CopyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "copy_{:016x}", self.0)
    }
}

/// A copy. Only its id identifies it: the node shows operators where it was.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Named {
    pub node: u32,
    pub id: CopyId,
}

impl Named {
    #[must_use]
    pub fn is(self, other: Self) -> bool {
        self.id == other.id || planted!(KeyNamesNodes) && self.node == other.node
    }

    /// The setting that awaits this copy.
    #[must_use]
    pub fn awaited(self) -> Setting {
        Setting::Copy(if planted!(SettingNamesNodes) { CopyId(self.node.into()) } else { self.id })
    }
}

/// The copies that have every acknowledged commit.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Names {
    pub primary: Named,
    pub partner: Option<Named>,
}

impl Names {
    #[must_use]
    pub const fn alone(primary: Named) -> Self {
        Self { primary, partner: None }
    }

    pub fn all(self) -> impl Iterator<Item = Named> {
        [self.primary].into_iter().chain(self.partner)
    }

    #[must_use]
    pub fn contains(self, copy: Named) -> bool {
        self.all().any(|it| it.is(copy))
    }
}

/// The names as they were read. They may be outdated, which a swap on this stamp detects.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Hint {
    pub stamp: Stamp,
    pub names: Names,
}

/// The stored value, as JSON.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The system identifier of PostgreSQL.
    pub system: u64,
    /// Random at the conversion, and another one after each consent to a loss. Timeline numbers may
    /// repeat in another epoch.
    pub epoch: u64,
    pub names: Names,
    /// The password of the role that standbys use.
    pub password: String,
}

/// A value of `synchronous_standby_names`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum Setting {
    /// Commits wait for a name that no copy has. This is safe at any time.
    #[default]
    Nobody,
    /// Commits do not wait.
    Alone,
    Copy(CopyId),
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nobody => f.write_str("nobody"),
            Self::Alone => Ok(()),
            Self::Copy(id) => id.fmt(f),
        }
    }
}

impl Setting {
    /// Reads the form that `Display` writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let id = || u64::from_str_radix(text.strip_prefix("copy_")?, 16).ok();
        match text {
            "nobody" => Some(Self::Nobody),
            "" => Some(Self::Alone),
            _ => id().map(|id| Self::Copy(CopyId(id))),
        }
    }
}
