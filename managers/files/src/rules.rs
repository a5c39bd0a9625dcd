//! Which files belong to a group: `include` and `exclude` patterns, modelled on csync2.
//!
//! A pattern that begins with `/` or a prefix such as `%home%` matches paths, and everything below
//! them. Other patterns match the last part of a path. Of each kind the last match decides, and a
//! file belongs to the group if both kinds include it. Without a match, paths are excluded and
//! names are included.
//!
//! `*` and `?` do not match `/`, and `**` matches any number of directories. `%host%` is the name
//! of the node. A directory whose name is excluded is not searched.
//!
//! After the marker `%csync2%`, a pattern has exactly the meaning that csync2 gives it. Such an
//! include also searches the same directories: those that it names, even if their names are
//! excluded.

pub(crate) mod fnmatch;

use confdb::cluster::files::{Group, Pattern, Prefix};
use fast_glob::glob_match;

use self::fnmatch::Fnmatch;

/// Marks a pattern with the syntax of csync2.
pub(crate) const CSYNC2: &str = "%csync2%";

/// Prefix of the names of temporary files, which belong to no group.
pub(crate) const TEMPORARY: &str = ".cluster-files-";

/// The patterns of a group for one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rules {
    paths: Vec<Rule>,
    names: Vec<Rule>,
    prefixes: Prefixes,
    host: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Rule {
    matcher: Matcher,
    include: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Matcher {
    Glob(Vec<u8>),
    Csync2 {
        pattern: Fnmatch,
        /// `%NAME%` if that is the whole pattern: csync2 takes it for the name of the directory.
        alias: Option<String>,
    },
    /// A pattern of csync2 that is invalid, or whose prefix this node does not have.
    Never,
}

/// The last path pattern that matched a directory or one of its parents.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct LastMatch(Option<usize>);

/// Result for one file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Decision {
    pub(crate) last_match: LastMatch,
    /// The file belongs to the group.
    pub(crate) included: bool,
    /// If it is a directory, files below it may belong to the group.
    pub(crate) descend: bool,
}

impl Rules {
    /// The patterns of `group` on the node `host`.
    #[must_use]
    pub fn new(group: &Group, prefixes: &[Prefix], host: &str) -> Self {
        let prefixes = Prefixes::new(prefixes, host);
        let mut rules = Self { prefixes, host: host.to_owned(), ..Self::default() };
        for Pattern { path, include } in &group.patterns {
            let (matcher, is_path) = rules.compile(path);
            let list = if is_path { &mut rules.paths } else { &mut rules.names };
            list.push(Rule { matcher, include: *include });
        }
        rules
    }

    /// Compiles a pattern. The flag is set if it matches paths rather than names.
    fn compile(&self, pattern: &str) -> (Matcher, bool) {
        // A configuration of an earlier release may have a prefix with the name of the marker.
        let marked = pattern.strip_prefix(CSYNC2).filter(|_| self.prefixes.path(CSYNC2).is_none());
        if let Some(pattern) = marked {
            let matcher = self.compile_csync2(pattern).unwrap_or(Matcher::Never);
            return (matcher, pattern.starts_with(['/', '%']));
        }
        let pattern = pattern.replace("%host%", &self.host);
        if !pattern.starts_with(['/', '%']) {
            // The library negates patterns that begin with an exclamation mark.
            let escape = if pattern.starts_with('!') { "\\" } else { "" };
            return (Matcher::Glob([escape, &pattern].concat().into_bytes()), false);
        }
        let mut glob = self.prefixes.to_local(pattern.as_bytes());
        while glob.len() > 1 && glob.ends_with(b"/") {
            glob.pop();
        }
        (Matcher::Glob(glob), true)
    }

    fn compile_csync2(&self, pattern: &str) -> Option<Matcher> {
        let (prefix, rest) = split_prefix(pattern);
        let start = if prefix.is_empty() { &[] } else { self.prefixes.path(prefix)? };
        let pattern = Fnmatch::new(start, rest.trim_end_matches('/').as_bytes()).ok()?;
        Some(Matcher::Csync2 { pattern, alias: rest.is_empty().then(|| prefix.to_owned()) })
    }

    /// Whether the pattern of an action matches a local path or one of its directories.
    #[must_use]
    pub fn action_matches(&self, pattern: &str, path: &[u8]) -> bool {
        let (matcher, _) = self.compile(pattern);
        let ends = path.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        let mut parents = ends.map(|(end, _)| path.get(..end).unwrap_or_default());
        matcher.matches(path) || matcher.matches(b"/") || parents.any(|it| matcher.matches(it))
    }

    #[must_use]
    pub fn prefixes(&self) -> &Prefixes {
        &self.prefixes
    }

    /// Whether a local path belongs to the group.
    #[must_use]
    pub fn includes(&self, path: &[u8]) -> bool {
        self.decide_path(path).is_some_and(|it| it.included)
    }

    /// Whether a local path belongs to the group, or a path below it can.
    pub(crate) fn may_contain(&self, path: &[u8]) -> bool {
        path == b"/" || self.decide_path(path).is_some_and(|it| it.descend)
    }

    /// Returns `None` if the patterns do not lead to the directory of the path.
    fn decide_path(&self, path: &[u8]) -> Option<Decision> {
        let mut last_match = self.root_match();
        let ends = path.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/');
        for (end, _) in ends {
            let parent = self.decide(last_match, path.get(..end).unwrap_or_default());
            if !parent.descend {
                return None;
            }
            last_match = parent.last_match;
        }
        Some(self.decide(last_match, path))
    }

    /// The match of `/`, which a shared root file system includes as a whole.
    pub(crate) fn root_match(&self) -> LastMatch {
        self.decide(LastMatch::default(), b"/").last_match
    }

    /// Decides about a local path. `parent` is the match of its directory.
    pub(crate) fn decide(&self, parent: LastMatch, path: &[u8]) -> Decision {
        let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        if name.starts_with(TEMPORARY.as_bytes()) {
            return Decision { last_match: parent, included: false, descend: false };
        }
        let own = self.paths.iter().rposition(|rule| rule.matcher.matches(path));
        let last_match = parent.max(LastMatch(own));
        let by_path = last_match.0.and_then(|index| self.paths.get(index));
        let alias = by_path.filter(|_| last_match.0 == own).and_then(|rule| rule.matcher.alias());
        let by_path = by_path.is_some_and(|rule| rule.include);
        let by_name = self.names.iter().rfind(|rule| rule.matcher.matches(alias.unwrap_or(name)));
        let by_name = by_name.is_none_or(|rule| rule.include);
        let included = by_path && by_name;
        let may_contain = || self.included().any(|it| it.searches(path, by_name));
        Decision { last_match, included, descend: included || may_contain() }
    }

    fn included(&self) -> impl Iterator<Item = &Matcher> {
        self.paths.iter().filter(|rule| rule.include).map(|rule| &rule.matcher)
    }

    /// Directories and files that lead to all files of the group, none below another.
    pub(crate) fn roots(&self) -> Vec<Vec<u8>> {
        let mut roots: Vec<Vec<u8>> = self.included().filter_map(Matcher::root).collect();
        roots.sort();
        roots.dedup_by(|next, root| is_below(next, root));
        roots
    }
}

impl Matcher {
    fn matches(&self, text: &[u8]) -> bool {
        match self {
            Self::Glob(glob) => glob_match(glob, text),
            Self::Csync2 { pattern, .. } => pattern.matches(text),
            Self::Never => false,
        }
    }

    fn alias(&self) -> Option<&[u8]> {
        let Self::Csync2 { alias, .. } = self else { return None };
        alias.as_deref().map(str::as_bytes)
    }

    /// Whether an include with this pattern looks for files below a directory.
    fn searches(&self, directory: &[u8], is_name_included: bool) -> bool {
        match self {
            Self::Glob(glob) => is_name_included && may_match_below(glob, directory),
            Self::Csync2 { pattern, .. } => pattern.leads_through(directory),
            Self::Never => false,
        }
    }

    /// The part of the path before the first name with a wildcard.
    fn root(&self) -> Option<Vec<u8>> {
        let (mut start, is_whole) = match self {
            Self::Glob(glob) => {
                let start = glob.split(|byte| b"*?[{\\".contains(byte)).next()?;
                (start.to_vec(), start.len() == glob.len())
            }
            Self::Csync2 { pattern, .. } => pattern.literal_start(),
            Self::Never => return None,
        };
        if !is_whole {
            start.truncate(start.iter().rposition(|byte| *byte == b'/').unwrap_or(0));
        }
        Some(if start.is_empty() && !is_whole { b"/".to_vec() } else { start })
    }
}

fn may_match_below(glob: &[u8], directory: &[u8]) -> bool {
    // Braces may contain slashes.
    if directory == b"/" || glob.contains(&b'{') {
        return true;
    }
    let mut parts = glob.split(|byte| *byte == b'/');
    let mut names = directory.split(|byte| *byte == b'/');
    loop {
        match (parts.next(), names.next()) {
            (Some(b"**"), _) => return true,
            (Some(part), Some(name)) if glob_match(part, name) => {}
            (Some(_), None) => return true,
            (None, _) | (Some(_), Some(_)) => return false,
        }
    }
}

/// Splits `%NAME%/rest` before its first slash. Other patterns have an empty prefix.
pub(crate) fn split_prefix(pattern: &str) -> (&str, &str) {
    let end = if pattern.starts_with('%') { pattern.find('/') } else { Some(0) };
    pattern.split_at(end.unwrap_or(pattern.len()))
}

/// Whether a path is `directory` or below it.
pub(crate) fn is_below(path: &[u8], directory: &[u8]) -> bool {
    let rest = path.strip_prefix(directory);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/") || directory == b"/")
}

/// Directories with different paths on the nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Prefixes(Vec<(Vec<u8>, Vec<u8>)>);

impl Prefixes {
    /// Of each name, the first prefix whose pattern matches the name of the node counts.
    fn new(prefixes: &[Prefix], host: &str) -> Self {
        let mut found: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
        for Prefix { name, host: pattern, path } in prefixes {
            let name = format!("%{name}%").into_bytes();
            let is_new = found.iter().all(|(known, _)| *known != name);
            if is_new && glob_match(pattern, host) {
                let path = path.trim_end_matches('/').replace("%host%", host);
                found.push((name, path.into_bytes()));
            }
        }
        Self(found)
    }

    /// The directory that `%NAME%` stands for.
    fn path(&self, prefix: &str) -> Option<&[u8]> {
        self.0.iter().find(|(name, _)| name == prefix.as_bytes()).map(|(_, path)| &path[..])
    }

    /// The path on this node.
    #[must_use]
    pub fn to_local(&self, path: &[u8]) -> Vec<u8> {
        let found = self
            .0
            .iter()
            .find_map(|(name, local)| Some([local, path.strip_prefix(&name[..])?].concat()));
        found.unwrap_or_else(|| path.to_vec())
    }

    /// The path that all nodes have in common.
    #[must_use]
    pub fn to_common(&self, path: &[u8]) -> Vec<u8> {
        let below = self.0.iter().filter(|(_, local)| is_below(path, local));
        let deepest = below.max_by_key(|(_, local)| local.len());
        let common =
            deepest.and_then(|(name, local)| Some([name, path.strip_prefix(&local[..])?].concat()));
        common.unwrap_or_else(|| path.to_vec())
    }
}

#[cfg(test)]
mod tests;
