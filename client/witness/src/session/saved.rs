//! The part of a session that survives a restart.

use serde::{Deserialize, Serialize};

use crate::seal::{self, Key};

#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Saved {
    pub(super) id: u64,
    pub(super) generation: u64,
    pub(super) keys: Vec<Key>,
    /// See [`super::Detector::peer`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) split: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<u128>,
}

impl Saved {
    /// JSON with a checksum. With a damaged generation, a valid record would count as missing.
    pub(super) fn text(&self) -> Vec<u8> {
        let state = serde_json::to_vec(self).expect("it has only numbers");
        serde_json::to_vec(&(self, seal::hash(&state))).expect("it has only numbers and a string")
    }

    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let (saved, checksum): (Self, String) = serde_json::from_slice(text).ok()?;
        (seal::hash(&serde_json::to_vec(&saved).ok()?) == checksum).then_some(saved)
    }
}
