//! Reads the file `voters.json`, in which releases before 0.6 have stored a changed list of voters.
//! It counts until the log has a later list. A damaged file is set aside.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tracing::error;

use super::files::{Directory, StateDir};
use crate::Error;
use crate::voter_list::VoterList;

pub(super) const FILE: &str = "voters.json";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Content {
    version: u32,
    voters: BTreeMap<u32, String>,
    /// CRC-32 of the other fields as compact JSON. Release 0.4 wrote none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checksum: Option<u32>,
}

impl Content {
    pub(super) fn encode(mut self) -> io::Result<Vec<u8>> {
        self.checksum = Some(crc32fast::hash(&serde_json::to_vec(&self)?));
        Ok(serde_json::to_vec_pretty(&self)?)
    }

    pub(super) fn decode(text: &[u8]) -> io::Result<Self> {
        let mut content: Self = serde_json::from_slice(text)?;
        let stored = content.checksum.take();
        let sum = crc32fast::hash(&serde_json::to_vec(&content)?);
        let is_intact = stored.is_none_or(|stored| stored == sum);
        is_intact.then_some(content).ok_or_else(|| io::Error::other("its checksum is wrong"))
    }
}

/// Blocks.
pub(super) fn load(dir: &Path) -> Result<Option<VoterList>, Error> {
    let path = dir.join(FILE);
    let failed = |action, why| Error::Io(format!("cannot {action} {}: {why}", path.display()));
    match std::fs::read(&path).map(|text| Content::decode(&text)) {
        Ok(Ok(Content { version, voters, .. })) => Ok(Some(VoterList { version, voters })),
        Ok(Err(why)) => {
            error!("{} is damaged: {why}. Starting without it", path.display());
            StateDir(dir.to_owned()).set_aside(FILE).map_err(|why| failed("rename", why))?;
            Ok(None)
        }
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(why) => Err(failed("read", why)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loaded(text: &[u8]) -> (Option<VoterList>, bool) {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), text).unwrap();
        (load(dir.path()).unwrap(), dir.path().join("voters.json.damaged-1").exists())
    }

    #[test]
    fn a_damaged_list_is_set_aside_and_one_of_release_0_4_is_used() {
        let list = Some(VoterList { version: 2, voters: [(1, "a".to_owned())].into() });
        let old = br#"{"version": 2, "voters": {"1": "a"}}"#;
        let text = Content::decode(old).unwrap().encode().unwrap();
        assert_eq!([loaded(old), loaded(&text)], [(list.clone(), false), (list, false)]);
        assert_eq!(loaded(&text[..10]), (None, true));
        for bit in 0..8 * text.len() {
            let mut changed = text.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(Content::decode(&changed).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn an_unreadable_list_is_not_taken_for_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(FILE)).unwrap();
        assert!(matches!(load(dir.path()), Err(Error::Io(_))));
    }
}
