//! Feature flags and release of a node, and how nodes announce them in probes.
//!
//! An announcement is the nonce of a probe, and the receiver answers with its own announcement.
//! Ordinary probes use small numbers, which cannot be confused with announcements.
//!
//! | bits of the nonce | content |
//! |---|---|
//! | 56 to 63 | `0xa5` in a probe, `0xa6` in an answer |
//! | 32 to 55 | release: major, minor, patch |
//! | 0 to 31 | [`Features`] |

use core::fmt;

const PROBE_MARK: u8 = 0xa5;
const ANSWER_MARK: u8 = 0xa6;

/// Set of supported packet and message formats, with one bit per feature.
///
/// Every supported release announces all of these bits, and turns a feature off if a member lacks
/// its bit. So no bit may be dropped or reused.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct Features(u32);

impl Features {
    /// The features of a node that has not announced any yet.
    pub const NONE: Self = Self(0);
    /// Feature negotiation itself.
    pub const NEGOTIATION: Self = Self(1);
    /// Reports of all nodes about the state of their links.
    pub const LINKS: Self = Self(2);
    /// Pause grace: silent members stay in the ring for the configured time.
    pub const GRACE: Self = Self(4);
    /// Guarded configuration changes, which are aborted if votes change, and configurations of more
    /// than 512 KiB.
    pub const GUARDED_CHANGES: Self = Self(8);
    /// Reads its own `corosync.conf` at the request of another node.
    pub const OWN_FILES: Self = Self(16);
    /// Members relay packets for nodes that cannot reach each other.
    pub const RELAY: Self = Self(32);
    /// Relaying in clusters with more than 16 nodes, where only the two ends check a broken path.
    pub const PAIR_RELAY: Self = Self(64);
    /// Joins that name a silent member as departed, because it was reported to be off.
    pub const REPORTED_OFF: Self = Self(128);
    /// Reports the digest of its own `corosync.conf` at a reload, and remembers a postponed one.
    /// Accepts a message that leaves a node without a vote.
    pub const FILE_DIGESTS: Self = Self(256);
    /// Agreement on a secret key, for a cluster whose configuration names none.
    pub const AGREED_KEY: Self = Self(2048);
    /// Reports of all nodes about their local faults.
    pub const FAULTS: Self = Self(4096);
    /// Rounds of the register.
    pub const REGISTER: Self = Self(1 << 15);
    /// Guarded frames, receipts, and tokens that bypass a silent member.
    pub const BYPASS: Self = Self(1 << 16);
    /// All features of this release.
    pub const ALL: Self = Self(
        Self::NEGOTIATION.0
            | Self::LINKS.0
            | Self::FAULTS.0
            | Self::REGISTER.0
            | Self::BYPASS.0
            | Self::GRACE.0
            | Self::GUARDED_CHANGES.0
            | Self::OWN_FILES.0
            | Self::RELAY.0
            | Self::PAIR_RELAY.0
            | Self::REPORTED_OFF.0
            | Self::AGREED_KEY.0
            | Self::FILE_DIGESTS.0,
    );

    /// Whether all features in `these` are supported.
    #[must_use]
    pub const fn contains(self, these: Self) -> bool {
        self.0 & these.0 == these.0
    }

    /// Features that are in both sets.
    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl fmt::Debug for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Features({:#x})", self.0)
    }
}

/// Release number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Release {
    /// Incremented for incompatible changes.
    pub major: u8,
    /// Incremented for new functions.
    pub minor: u8,
    /// Incremented for corrections.
    pub patch: u8,
}

impl Release {
    /// The oldest release that can share a ring with this one.
    pub const MIN_SUPPORTED: Self = Self { major: 0, minor: 5, patch: 0 };
    /// The only release that echoes an announcement instead of answering with its own.
    const ECHOING: Self = Self { major: 0, minor: 1, patch: 0 };
    /// The release of this build.
    pub const CURRENT: Self = Self {
        major: number(env!("CARGO_PKG_VERSION_MAJOR")),
        minor: number(env!("CARGO_PKG_VERSION_MINOR")),
        patch: number(env!("CARGO_PKG_VERSION_PATCH")),
    };
}

/// Converts a part of the package version. Values above 255 fail to compile.
const fn number(text: &str) -> u8 {
    match u8::from_str_radix(text, 10) {
        Ok(number) => number,
        Err(_) => panic!("parts of the version go up to 255"),
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { major, minor, patch } = self;
        write!(f, "{major}.{minor}.{patch}")
    }
}

/// Release and features that a node announces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Software {
    /// Release of the node.
    pub release: Release,
    /// Supported features.
    pub features: Features,
}

impl Software {
    /// Software of this node.
    pub const OWN: Self = Self { release: Release::CURRENT, features: Features::ALL };

    /// Nonce of a probe that announces this software and requests that of the receiver.
    #[must_use]
    pub const fn probe_nonce(self) -> u64 {
        self.nonce(PROBE_MARK)
    }

    /// Nonce of the answer.
    #[must_use]
    pub const fn answer_nonce(self) -> u64 {
        self.nonce(ANSWER_MARK)
    }

    const fn nonce(self, mark: u8) -> u64 {
        let Release { major, minor, patch } = self.release;
        let [a, b, c, d] = self.features.0.to_be_bytes();
        u64::from_be_bytes([mark, major, minor, patch, a, b, c, d])
    }

    /// Decodes the nonce of a probe. `None` if the probe only tests reachability.
    #[must_use]
    pub const fn from_probe(nonce: u64) -> Option<Self> {
        match Self::read(nonce) {
            (PROBE_MARK, software) => Some(software),
            _ => None,
        }
    }

    /// Decodes the nonce of an answer. `None` if the answer only confirms reachability.
    #[must_use]
    pub const fn from_answer(nonce: u64) -> Option<Self> {
        match Self::read(nonce) {
            (ANSWER_MARK, software) => Some(software),
            (PROBE_MARK, _) => Some(Self { release: Release::ECHOING, features: Features::NONE }),
            _ => None,
        }
    }

    const fn read(nonce: u64) -> (u8, Self) {
        let [mark, major, minor, patch, a, b, c, d] = nonce.to_be_bytes();
        let features = Features(u32::from_be_bytes([a, b, c, d]));
        (mark, Self { release: Release { major, minor, patch }, features })
    }
}

#[cfg(test)]
mod tests;
