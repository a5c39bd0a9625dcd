//! Whether the text of a configuration must be kept from other users.

use text::secrets::Secrets;

use crate::load::corosync::is_corosync;
use crate::load::normalize::normalize;

/// Whether a file has a secret or a command line, also in a comment. The text may be invalid.
///
/// ```
/// use confdb::secrets::is_confidential;
///
/// assert!(is_confidential(b"<run command='redis-cli -a X save'/>"));
/// assert!(!is_confidential(b"<witness url='http://nas/web'/><totem token='3000'/>"));
/// ```
#[must_use]
pub fn is_confidential(text: &[u8]) -> bool {
    let written = String::from_utf8_lossy(text);
    // The tools of Pacemaker read this file as other users, so only the key of the ring counts.
    if is_corosync("", text) {
        let mut names = written.lines().filter_map(|line| Some(line.split_once(':')?.0.trim()));
        return names.any(|name| name == "key");
    }
    let has_secret = |text: &str| Secrets::default().hide(text) != text;
    let decoded = normalize(text);
    has_secret(&written) || *decoded != *text && has_secret(&String::from_utf8_lossy(&decoded))
}
