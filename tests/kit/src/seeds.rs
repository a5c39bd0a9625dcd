//! The seeds of a campaign. One variable selects them for all campaigns: `SEEDS=100..200`, or
//! `SEEDS=7` for a single seed.

use std::ops::Range;

/// The seeds that the environment selects, or else `default`.
#[must_use]
pub fn seeds(default: Range<u64>) -> Range<u64> {
    chosen_seeds().unwrap_or(default)
}

/// The seeds that the environment selects.
///
/// # Panics
/// If `SEEDS` is invalid or selects no seed, because such a campaign would pass.
#[must_use]
pub fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var_os("SEEDS")?;
    let range = text.to_str().and_then(parse);
    Some(range.unwrap_or_else(|| panic!("SEEDS is {text:?}: write FIRST..END, or one seed")))
}

fn parse(text: &str) -> Option<Range<u64>> {
    let range = match text.split_once("..") {
        Some((first, end)) => first.parse().ok()?..end.parse().ok()?,
        None => text.parse().ok().and_then(|seed: u64| Some(seed..seed.checked_add(1)?))?,
    };
    (!range.is_empty()).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_ranges_with_a_seed_are_accepted() {
        assert_eq!(parse("3..5"), Some(3..5));
        assert_eq!(parse("7"), Some(7..8));
        for text in ["", "5..5", "5..3", "..5", "3..", "3..=5", "many"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
