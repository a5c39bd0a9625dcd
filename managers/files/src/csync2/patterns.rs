//! Translates the patterns of csync2 so that they select the same files, or refuses them.
//!
//! A pattern stays as it is if both programs read it alike. Otherwise it gets the marker
//! `%csync2%` of [`crate::rules`]. Two habits of csync2 have no counterpart, and are refused where
//! they can change the selection:
//!
//! - It scans a directory with a prefix twice, as `/home` and as `%home%`, and a pattern applies to
//!   only one of the two scans.
//! - It scans all groups together, so a group finds files in directories that only another group
//!   searches.

use std::io;
use std::path::Path;

use confdb::cluster::files::Pattern;

use super::parser::{Group, Source};
use super::tokens::Token;
use super::trimmed;
use crate::rules::fnmatch::Fnmatch;
use crate::rules::{CSYNC2, split_prefix};

/// Maximum number of patterns and paths of prefixes. All pairs of them are compared. A pattern
/// counts once for each path of its prefix.
const MAX_PATTERNS: usize = 2000;

/// Maximum length of a pattern in bytes: that of a path.
const MAX_LENGTH: usize = 4096;

/// One name in a path pattern.
#[derive(Debug)]
enum Name {
    Literal(Vec<u8>),
    Wildcard(Fnmatch),
}

/// A path pattern, with its prefix replaced by one of the paths.
#[derive(Debug)]
struct Location<'s> {
    token: &'s Token,
    include: bool,
    /// `%NAME%`, or empty.
    prefix: &'s str,
    names: Vec<Name>,
    /// The pattern contains `**`.
    crosses_slashes: bool,
}

/// The patterns of one group.
struct Patterns<'s> {
    group: &'s Group,
    paths: Vec<Location<'s>>,
    excluded_names: Vec<Fnmatch>,
}

/// Translates the patterns of all groups.
pub(super) fn translate(source: &Source) -> io::Result<Vec<Vec<Pattern>>> {
    check_count(source)?;
    let groups = source.groups.iter().map(|group| Patterns::new(source, group));
    let groups = groups.collect::<io::Result<Vec<_>>>()?;
    for group in &groups {
        group.check_excludes()?;
        group.check_search(source, &groups)?;
    }
    Ok(groups.iter().map(Patterns::translate).collect())
}

/// Translates the pattern of an action, which is always matched against the whole path.
pub(super) fn translate_action(source: &Source, token: &Token) -> io::Result<String> {
    let text = trimmed(token)?;
    starts(source, token)?;
    compile(token, text)?;
    if text.ends_with('/') {
        return Err(token.error(&format!("{text} matches no file in csync2; remove the last /")));
    }
    // Earlier releases do not replace prefixes here.
    let marker = if is_portable(text) && text.starts_with('/') { "" } else { CSYNC2 };
    Ok(format!("{marker}{text}"))
}

/// Whether a pattern matches the same texts with and without the marker.
fn is_portable(pattern: &str) -> bool {
    !["**", "[", "{", "}", "\\", "/!", "%host%"].iter().any(|syntax| pattern.contains(syntax))
}

fn is_path(token: &Token) -> bool {
    token.text.starts_with(['/', '%'])
}

fn check_count(source: &Source) -> io::Result<()> {
    let paths = source.prefixes.iter().flat_map(|prefix| &prefix.paths).map(|(_, path)| path);
    let patterns = source.groups.iter().flat_map(|group| &group.patterns).map(|(token, _)| token);
    let mut count = 0;
    for token in paths.chain(patterns) {
        count += starts(source, token)?.len();
        if count > MAX_PATTERNS {
            return Err(token.error(&format!("at most {MAX_PATTERNS} patterns can be imported")));
        }
    }
    Ok(())
}

fn compile(token: &Token, pattern: &str) -> io::Result<Fnmatch> {
    if token.text.len() > MAX_LENGTH {
        return Err(token.error(&format!("a pattern has at most {MAX_LENGTH} bytes")));
    }
    let unsupported = |what| token.error(&format!("{} contains {what}", token.text));
    Fnmatch::new(b"", pattern.as_bytes()).map_err(unsupported)
}

/// The directories that the prefix of a pattern stands for; one empty path if it has none.
fn starts<'s>(source: &'s Source, token: &Token) -> io::Result<Vec<&'s str>> {
    let (prefix, _) = split_prefix(&token.text);
    if prefix.is_empty() {
        return Ok(vec![""]);
    }
    let name = prefix.strip_prefix('%').and_then(|rest| rest.strip_suffix('%'));
    let found = source.prefixes.iter().find(|it| Some(&it.name.text[..]) == name);
    let found = found.filter(|found| !found.paths.is_empty());
    let found = found.ok_or_else(|| token.error(&format!("no prefix defines {prefix}")))?;
    Ok(found.paths.iter().map(|(_, path)| &path.text[..]).collect())
}

impl<'s> Location<'s> {
    /// `rest` is the part of the pattern below the literal directory `start`.
    fn new(token: &'s Token, start: &str, rest: &str) -> io::Result<Self> {
        let literal = |name: &str| Name::Literal(name.as_bytes().to_vec());
        let mut names: Vec<Name> =
            start.trim_end_matches('/').split('/').skip(1).map(literal).collect();
        for name in rest.trim_end_matches('/').split('/').skip(1) {
            let pattern = compile(token, name)?;
            let (start, is_whole) = pattern.literal_start();
            names.push(if is_whole { Name::Literal(start) } else { Name::Wildcard(pattern) });
        }
        let is_odd = |name: &Name| matches!(name, Name::Literal(name) if b"..".starts_with(name));
        if names.iter().any(is_odd) {
            let what = "matches no file in csync2; write the path without //, /./ and /../";
            return Err(token.error(&format!("{} {what}", token.text)));
        }
        let (prefix, _) = split_prefix(&token.text);
        Ok(Self { token, include: true, prefix, names, crosses_slashes: rest.contains("**") })
    }

    /// Whether a file may match both patterns, itself or by one of its directories.
    fn overlaps(&self, other: &Self) -> bool {
        for pair in self.names.iter().zip(&other.names) {
            let may_match = match pair {
                (Name::Wildcard(_), _) if self.crosses_slashes => return true,
                (_, Name::Wildcard(_)) if other.crosses_slashes => return true,
                (Name::Literal(one), Name::Literal(other)) => one == other,
                (Name::Literal(name), Name::Wildcard(pattern))
                | (Name::Wildcard(pattern), Name::Literal(name)) => pattern.matches(name),
                (Name::Wildcard(_), Name::Wildcard(_)) => true,
            };
            if !may_match {
                return false;
            }
        }
        true
    }

    /// Refuses an include that selects nothing in csync2, but files here.
    fn check_reachable(&self) -> io::Result<()> {
        let text = &self.token.text;
        if self.names.is_empty() {
            let what = format!("{text} matches no file in csync2; write /* for all files");
            return Err(self.token.error(&what));
        }
        let mut path = Vec::new();
        for name in self.names.iter().take(self.names.len() - 1) {
            let Name::Literal(name) = name else { break };
            path.extend([b"/", &name[..]].concat());
            let directory: &Path = crate::entry::as_path(&path);
            if self.include && directory.is_symlink() {
                let link = directory.display();
                let what =
                    format!("{link} is a link, which csync2 does not follow: name its target");
                return Err(self.token.error(&what));
            }
        }
        Ok(())
    }
}

impl<'s> Patterns<'s> {
    fn new(source: &'s Source, group: &'s Group) -> io::Result<Self> {
        let mut patterns = Self { group, paths: Vec::new(), excluded_names: Vec::new() };
        for (token, include) in &group.patterns {
            trimmed(token)?;
            if !is_path(token) {
                let name = compile(token, token.text.trim_end_matches('/'))?;
                patterns.excluded_names.extend((!include).then_some(name));
                continue;
            }
            for start in starts(source, token)? {
                let (_, rest) = split_prefix(&token.text);
                let location = Location { include: *include, ..Location::new(token, start, rest)? };
                location.check_reachable()?;
                patterns.paths.push(location);
            }
        }
        Ok(patterns)
    }

    fn includes(&self) -> impl Iterator<Item = &Location<'s>> {
        self.paths.iter().filter(|location| location.include)
    }

    fn name_patterns(&self) -> impl Iterator<Item = (&str, bool)> {
        let names = self.group.patterns.iter().filter(|(token, _)| !is_path(token));
        names.map(|(token, include)| (&token.text[..], *include))
    }

    /// Whether the way to an include may lead through a directory whose name is excluded.
    fn hides(&self, include: &Location<'_>) -> bool {
        let is_excluded = |name: &[u8]| self.excluded_names.iter().any(|it| it.matches(name));
        let is_hidden = |name: &Name| match name {
            Name::Literal(name) => is_excluded(name),
            Name::Wildcard(_) => !self.excluded_names.is_empty(),
        };
        // The last name of a prefix is replaced by `%NAME%`.
        let is_prefix = include.token.text.trim_end_matches('/') == include.prefix;
        let directories = include.names.len().saturating_sub(usize::from(!is_prefix));
        include.names.iter().take(directories).any(is_hidden)
            || is_prefix && is_excluded(include.prefix.as_bytes())
    }

    fn check_excludes(&self) -> io::Result<()> {
        for (index, exclude) in self.paths.iter().enumerate().filter(|(_, it)| !it.include) {
            let mut earlier = self.paths.iter().take(index).filter(|it| it.include);
            if let Some(include) =
                earlier.find(|it| it.prefix != exclude.prefix && it.overlaps(exclude))
            {
                return Err(exclude.token.error(&format!(
                    "csync2 does not apply exclude {} to the files of include {}; begin both \
                     with the same prefix, or with none",
                    exclude.token.text, include.token.text
                )));
            }
        }
        Ok(())
    }

    /// Refuses includes that find more files because csync2 searches a directory for another
    /// group, or for a prefix.
    fn check_search(&self, source: &Source, groups: &[Self]) -> io::Result<()> {
        let shares_host = |other: &&Self| {
            let has = |name: &str| {
                self.group.hosts.iter().any(|(host, _)| host.text.eq_ignore_ascii_case(name))
            };
            other.group.hosts.iter().any(|(host, _)| has(&host.text))
        };
        let paths = source.prefixes.iter().flat_map(|prefix| &prefix.paths);
        let paths = paths.map(|(_, path)| Location::new(path, &path.text, ""));
        let paths = paths.collect::<io::Result<Vec<_>>>()?;
        // Each location, and whether it may search a directory with an excluded name.
        let mut others: Vec<_> = paths.iter().map(|it| (it, None, self.hides(it))).collect();
        for other in groups.iter().filter(shares_host) {
            let differs =
                !self.excluded_names.is_empty() && self.name_patterns().ne(other.name_patterns());
            others.extend(other.includes().map(|it| (it, Some(other), differs || self.hides(it))));
        }
        for own in self.includes() {
            let interferes =
                |(other, group, enters_excluded): &&(&Location<'_>, Option<&Self>, _)| {
                    let is_other_scan = match group {
                        Some(group) => !std::ptr::eq(*group, self) || other.prefix != own.prefix,
                        None => own.prefix.is_empty(),
                    };
                    is_other_scan
                        && (own.crosses_slashes || *enters_excluded)
                        && own.overlaps(other)
                };
            if let Some((other, ..)) = others.iter().find(interferes) {
                return Err(own.token.error(&format!(
                    "include {} finds more files in csync2 because {} ({}) searches the same \
                     directories; keep their paths apart, or use the same excluded names and no **",
                    own.token.text,
                    other.token.text,
                    other.token.place()
                )));
            }
        }
        Ok(())
    }

    fn translate(&self) -> Vec<Pattern> {
        let pattern = |(token, include): &(Token, bool)| {
            let mut own = self.paths.iter().filter(|it| std::ptr::eq(it.token, token));
            let needs_marker = |it: &Location<'_>| {
                // Without the marker, the path of a prefix is a pattern, too.
                let is_special = |name: &Name| match name {
                    Name::Literal(name) => {
                        name.starts_with(b"!") || name.iter().any(|byte| b"*?[{}\\".contains(byte))
                    }
                    Name::Wildcard(_) => false,
                };
                it.include && self.hides(it) || it.names.iter().any(is_special)
            };
            let text = token.text.trim_end_matches('/');
            let marker = if is_portable(text) && !own.any(needs_marker) { "" } else { CSYNC2 };
            Pattern { path: format!("{marker}{text}"), include: *include }
        };
        self.group.patterns.iter().map(pattern).collect()
    }
}
