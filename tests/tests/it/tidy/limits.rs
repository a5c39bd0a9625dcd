//! The table in `docs/limits.md` has the values of the constants that its rows name.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::root;

/// Values of the constant `name` in the source files whose paths begin with `prefix`.
fn definitions(dir: &Path, prefix: &str, name: &str) -> Vec<String> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir).expect("it can be listed").flatten().map(|entry| entry.path()) {
        if !path.to_string_lossy().starts_with(prefix) {
            continue;
        }
        if path.is_dir() {
            found.extend(definitions(&path, prefix, name));
            continue;
        }
        let source = fs::read_to_string(&path).unwrap_or_default();
        let value = |rest: &str| Some(rest.split_once('=')?.1.split_once(';')?.0.to_owned());
        found.extend(source.split(&format!("const {name}:")).skip(1).filter_map(value));
    }
    found
}

/// Evaluates `1_000`, `16 << 20` and `Duration::from_secs(60)`.
fn evaluate(expression: &str) -> Option<u64> {
    if let Some((number, shift)) = expression.split_once("<<") {
        return Some(evaluate(number)? << evaluate(shift)?);
    }
    let number = expression.trim().trim_start_matches("Duration::from_secs(").trim_end_matches(')');
    number.replace('_', "").parse().ok()
}

/// The number in a cell such as `16 MiB`.
fn stated(cell: &str) -> Option<u64> {
    let mut words = cell.split_whitespace();
    let number: u64 = words.next()?.parse().ok()?;
    let power =
        words.next().and_then(|unit| ["KiB", "MiB", "GiB"].iter().position(|it| *it == unit));
    Some(number << power.map_or(0, |power| 10 * (power + 1)))
}

/// What is wrong with a row, if anything.
fn check(row: &str) -> Option<String> {
    let cell = row.rsplit('|').nth(1).unwrap_or_default();
    let Some((value, comment)) = cell.split_once("<!--") else {
        return Some(format!("{row}: it names no constant"));
    };
    let mut words = comment.split_whitespace();
    let (prefix, name) =
        (root().join(words.next().unwrap_or_default()), words.next().unwrap_or("?"));
    let dir = prefix.parent().expect("it is below the root");
    let found = definitions(dir, &prefix.to_string_lossy(), name);
    let is_true =
        matches!(&found[..], [one] if stated(value).is_some_and(|it| evaluate(one) == Some(it)));
    (!is_true).then(|| format!("{row}: the source has {found:?}"))
}

/// The stated limits by the comments of their rows, such as `totem/src/wire MAX_MEMBERS`.
pub(crate) fn all() -> BTreeMap<String, u64> {
    let page = fs::read_to_string(root().join("docs/limits.md")).expect("the page exists");
    let limit = |row: &str| {
        let (value, comment) = row.rsplit('|').nth(1)?.split_once("<!--")?;
        Some((comment.replace("-->", "").trim().to_owned(), stated(value)?))
    };
    page.lines().filter_map(limit).collect()
}

#[test]
fn the_table_of_limits_matches_the_constants() {
    let page = fs::read_to_string(root().join("docs/limits.md")).expect("the page exists");
    let rows: Vec<&str> = page.lines().filter(|line| line.starts_with('|')).skip(2).collect();
    assert!(rows.len() > 50);
    assert_eq!(rows.into_iter().filter_map(check).collect::<Vec<_>>(), [""; 0]);
    assert!(check("| | nodes | 129 <!-- totem/src/wire MAX_MEMBERS --> |").is_some());
}
