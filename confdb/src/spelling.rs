//! Suggestions for misspelled names ("did you mean"), with the Damerau–Levenshtein distance.

/// The most similar name, if at most a third of the letters differ.
///
/// ```
/// assert_eq!(confdb::spelling::nearest("fsytpe", ["device", "fstype"]), Some("fstype"));
/// ```
#[must_use]
pub fn nearest<'k>(word: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    let word: String = word.chars().take(MAX_WORD_LEN).flat_map(char::to_lowercase).collect();
    let max = (word.chars().count() / 3).max(1);
    let near = known.into_iter().filter_map(|known| {
        let lower = known.to_lowercase();
        let distance = strsim::osa_distance(&word, &lower);
        (lower.chars().count() > distance && distance <= max).then_some((distance, known))
    });
    near.min_by_key(|(distance, _)| *distance).map(|(_, known)| known)
}

/// Only the start of a longer name is compared.
const MAX_WORD_LEN: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_lead_to_the_intended_name() {
        let known = ["fs", "script", "service", "clusterfs", "ip", "force_unmount", "force_fsck"];
        for (typed, meant) in [
            ("scritp", Some("script")),
            ("Script", Some("script")),
            ("force_umount", Some("force_unmount")),
            ("clusterfss", Some("clusterfs")),
            ("db2", None),
            ("x", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, known), meant, "{typed}");
        }
    }
}
