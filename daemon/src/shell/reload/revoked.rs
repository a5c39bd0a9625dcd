//! Recognizes the key files that `cluster` has revoked, because a former host may have them.
//!
//! A running node takes a new key only from a proposal. So each member refuses one that brings a
//! revoked key, whatever tool it comes from.

use std::path::Path;
use std::sync::Arc;

use confdb::replica::MAX_TEXT_LEN;
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::{ReloadError, Worker};
use crate::settings::KeySource;
use crate::shell::start::evaluate::Evaluation;

/// The fingerprints in the access list of a configuration.
const MARKS: &str = "cluster.quorum.access.revoked.mark";

/// The copy of that list, which outlasts the return to an old text.
const APPLIED: &str = "/etc/cluster/ssh_list";

/// The bytes of a key file that count, and those of a fingerprint.
const KEY_BYTES: usize = 128;
const FINGERPRINT_BYTES: usize = 8;

impl Worker {
    /// Like [`Worker::check`]. For a proposal, it also finds out whether its keys are revoked.
    pub(super) fn check_next_key(
        &self,
        text: Arc<[u8]>,
        is_proposed: bool,
    ) -> impl FnOnce() -> Result<Box<Evaluation>, ReloadError> + Send + use<> {
        let (check, in_use) = (self.check(text), Arc::clone(&self.newest.1));
        move || {
            let mut evaluation = check()?;
            let next = evaluation.settings.next_key.clone().filter(|_| is_proposed);
            evaluation.revoked_key = next.filter(|it| is_revoked(it, &in_use, Path::new(APPLIED)));
            if let KeySource::File(file) = &evaluation.settings.key {
                evaluation.has_revoked_file =
                    is_proposed && is_revoked(file, &in_use, Path::new(APPLIED));
            }
            Ok(evaluation)
        }
    }
}

fn is_revoked(file: &Path, in_use: &[u8], applied: &Path) -> bool {
    let key = text::read_file(file, MAX_TEXT_LEN).unwrap_or_default();
    let marks = revoked_marks(in_use, applied);
    [&key[..], &key[..key.len().min(KEY_BYTES)]].iter().any(|it| marks.contains(&fingerprint(it)))
}

fn revoked_marks(in_use: &[u8], applied: &Path) -> Vec<String> {
    let json = text::read_file(applied, MAX_TEXT_LEN).unwrap_or_default();
    let list: Value = serde_json::from_slice(&json).unwrap_or_default();
    let copied = list["revoked_keys"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut marks: Vec<String> = copied.map(str::to_owned).collect();
    let read = confdb::load::configuration("", in_use).ok();
    if let Some((read, path)) = read.zip(MARKS.parse::<confdb::Path>().ok()) {
        marks.extend(read.tree.find_keys(&path).into_iter().map(|(_, key)| key.value.to_string()));
    }
    marks
}

/// The fingerprint that `cluster` stores in the access list.
fn fingerprint(key: &[u8]) -> String {
    let hash = digest(&SHA256, &[b"cluster key".as_slice(), key].concat());
    const_hex::encode(&hash.as_ref()[..FINGERPRINT_BYTES])
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testbed::scratch::Scratch;

    use super::{KEY_BYTES, is_revoked};

    /// The fingerprint of the key below. A test of `cluster` expects the same one.
    const MARK: &str = "ca038438e44f6c29";

    #[test]
    fn a_revoked_key_is_found_in_the_text_and_in_the_copy_of_the_list() {
        let scratch = Scratch::new("revoked-key").expect("writable");
        let (key, list) = (scratch.path().join("key"), scratch.path().join("ssh_list"));
        let is_found = |mark: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes>\
                 <clusternode name='a' nodeid='1'/></clusternodes>\
                 <quorum><access><revoked mark='{mark}'/></access></quorum></cluster>"
            );
            is_revoked(&key, text.as_bytes(), &list)
        };
        fs::write(&key, [[7_u8; KEY_BYTES].as_slice(), b"\n".as_slice()].concat()).unwrap();
        assert_eq!([MARK, "text"].map(is_found), [true, false]);
        fs::write(&list, format!("{{\"revoked_keys\":[\"{MARK}\"]}}")).unwrap();
        assert!(is_found("text"));
    }
}
