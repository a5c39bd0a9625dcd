//! Finds groups with common files, an unsafe setting: each would take the installations of the
//! other for edits.

use std::collections::BTreeMap;

use super::{Files, Group, Prefix};
use crate::cluster::Cluster;
use crate::cluster::reader::Reader;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::tree::Handle;

/// Maximum number of comparisons of a path with a pattern. Only groups below a common directory are
/// compared, but with wildcards these can be all.
const MAX_COMPARISONS: usize = 1_000_000;

const WILDCARDS: [char; 3] = ['*', '?', '['];

/// The comparisons have reached [`MAX_COMPARISONS`].
struct TooMany;

/// The search for common files. Groups are known by their positions.
#[derive(Default)]
struct Search {
    comparisons: usize,
    /// For each group that overlaps with an earlier one: that group, and a common path.
    found: BTreeMap<usize, (usize, String)>,
}

pub(super) fn check(reader: &mut Reader<'_>, files: Handle, settings: &Files, cluster: &Cluster) {
    let mut search = Search::default();
    let result = cluster
        .nodes
        .iter()
        .try_for_each(|node| search.on_node(&settings.groups, &settings.prefixes, &node.name));
    let objects = Vec::from_iter(reader.tree().children_named(files, "group"));
    for (group, (other, path)) in search.found {
        let text = format!(
            "{path} is also in the group {:?}, and each group could undo the changes of the other, \
             so only a push that names a file sends it: exclude it from one of them",
            settings.groups[other].name
        );
        let (pair, object) = ([other, group].map(|it| &settings.groups[it]), objects.get(group));
        if pair.into_iter().any(has_complex_exclude) {
            reader.warning(object.copied(), None, Fault::new(format!("if not excluded, {text}")));
        } else {
            let mut names = pair.map(|it| it.name.clone());
            names.sort();
            reader.hazard(Hazard::SharedFile(names), object.copied(), None, Fault::new(text));
        }
    }
    if result.is_err() {
        let text = format!(
            "the search for files that are in two groups has ended after {MAX_COMPARISONS} \
             comparisons: use fewer groups with wildcards"
        );
        reader.warning(Some(files), None, Fault::new(text));
    }
}

/// The pairs of groups that a cluster of these nodes refuses, each with a common path.
#[must_use]
pub fn common_paths<'g>(
    groups: &'g [Group],
    prefixes: &[Prefix],
    nodes: impl IntoIterator<Item = &'g str>,
) -> Vec<([&'g str; 2], String)> {
    let mut search = Search::default();
    // The cluster ends its search at the same limit.
    let _ = nodes.into_iter().try_for_each(|node| search.on_node(groups, prefixes, node));
    let found = search.found.into_iter();
    let pairs = found.map(|(group, (other, path))| ([&groups[other], &groups[group]], path));
    let certain = pairs.filter(|(pair, _)| !pair.iter().copied().any(has_complex_exclude));
    certain.map(|(pair, path)| (pair.map(|it| it.name.as_str()), path)).collect()
}

/// Whether a group excludes files by a kind of pattern that only `cluster-files` can match.
fn has_complex_exclude(group: &Group) -> bool {
    let is_complex = |path: &str| ["{", "**", "[[:"].iter().any(|it| path.contains(it));
    group.patterns.iter().any(|it| !it.include && is_complex(&it.path))
}

impl Search {
    fn on_node(
        &mut self,
        groups: &[Group],
        prefixes: &[Prefix],
        node: &str,
    ) -> Result<(), TooMany> {
        let of = |it: &Group| if it.has_node(node) { patterns(prefixes, it, node) } else { vec![] };
        let groups = Vec::from_iter(groups.iter().map(of));
        let paths = Vec::from_iter(groups.iter().enumerate().flat_map(|(group, patterns)| {
            let paths = patterns.iter().filter(|(path, include)| *include && path.starts_with('/'));
            paths.map(move |(path, _)| (group, path.as_str(), fixed_part(path)))
        }));
        let mut owners: BTreeMap<&[&str], Vec<usize>> = BTreeMap::new();
        for (group, _, fixed) in &paths {
            owners.entry(fixed.as_slice()).or_default().push(*group);
        }
        owners.values_mut().for_each(Vec::dedup);
        for (group, path, fixed) in &paths {
            let above = (0..=fixed.len()).filter_map(|depth| owners.get(&fixed[..depth])).flatten();
            for other in above.filter(|other| *other != group) {
                self.compare(&groups, [*group, *other], path)?;
            }
        }
        Ok(())
    }

    /// Records the path if both groups include it.
    fn compare(
        &mut self,
        groups: &[Vec<(String, bool)>],
        mut pair: [usize; 2],
        path: &str,
    ) -> Result<(), TooMany> {
        pair.sort_unstable();
        let [earlier, later] = pair;
        self.comparisons += groups[earlier].len() + groups[later].len();
        if self.comparisons > MAX_COMPARISONS {
            return Err(TooMany);
        }
        if !self.found.contains_key(&later) && pair.iter().all(|it| includes(&groups[*it], path)) {
            self.found.insert(later, (earlier, path.to_owned()));
        }
        Ok(())
    }
}

/// The names at the start of a pattern, up to the first wildcard.
fn fixed_part(pattern: &str) -> Vec<&str> {
    let names = pattern.split('/').filter(|it| !it.is_empty());
    names.take_while(|it| !it.contains(WILDCARDS)).collect()
}

/// The patterns of a group on a node, and whether each includes files.
fn patterns(prefixes: &[Prefix], group: &Group, node: &str) -> Vec<(String, bool)> {
    let expand = |path: &str| {
        let path = path.strip_prefix("%csync2%").unwrap_or(path);
        let mut prefixes = prefixes.iter().filter(|it| matches(&it.host, node));
        let expanded = prefixes.find_map(|it| {
            let rest = path.strip_prefix(&format!("%{}%", it.name))?;
            Some(format!("{}{rest}", it.path.trim_end_matches('/')))
        });
        expanded.as_deref().unwrap_or(path).replace("%host%", node)
    };
    group.patterns.iter().map(|it| (expand(&it.path), it.include)).collect()
}

/// Whether patterns include a path. The last match for the path decides, and that for each name.
fn includes(patterns: &[(String, bool)], path: &str) -> bool {
    let parts = |path| str::split(path, '/').filter(|it| !it.is_empty());
    let covers = |pattern| {
        let mut names = parts(path);
        parts(pattern).all(|part| names.next().is_some_and(|name| matches(part, name)))
    };
    let last_first = || patterns.iter().rev();
    let is_excluded = |name| {
        let last = last_first().find(|(it, _)| !it.contains('/') && matches(it, name));
        last.is_some_and(|(_, include)| !include)
    };
    let last = last_first().find(|(it, _)| it.starts_with('/') && covers(it));
    last.is_some_and(|(_, include)| *include) && !parts(path).any(is_excluded)
}

/// Matches a name against `*`, `?` and classes such as `[1-3]`, in quadratic time.
fn matches(pattern: &str, name: &str) -> bool {
    if !pattern.contains(WILDCARDS) {
        return pattern == name;
    }
    let (mut rest, bytes) = (pattern.as_bytes(), name.as_bytes());
    // Whether the pattern so far matches the beginning of the name with each length.
    let mut ends: Vec<bool> = (0..=bytes.len()).map(|len| len == 0).collect();
    while let [first, after @ ..] = rest {
        let class = after.iter().position(|it| *it == b']').filter(|_| *first == b'[');
        let accepts = |byte: u8| match class.map(|end| &after[..end]) {
            Some([b'!' | b'^', class @ ..]) => !is_in(class, byte),
            Some(class) => is_in(class, byte),
            None => *first == b'?' || *first == byte,
        };
        ends = if *first == b'*' {
            let start = ends.iter().position(|it| *it);
            (0..ends.len()).map(|len| start.is_some_and(|it| it <= len)).collect()
        } else {
            let next = ends.iter().zip(bytes).map(|(end, byte)| *end && accepts(*byte));
            [false].into_iter().chain(next).collect()
        };
        rest = &after[class.map_or(0, |end| end + 1)..];
    }
    pattern == name || ends[bytes.len()]
}

fn is_in(class: &[u8], byte: u8) -> bool {
    let is_in_range = |it: &[u8]| it[1] == b'-' && (it[0]..=it[2]).contains(&byte);
    class.contains(&byte) || class.windows(3).any(is_in_range)
}

#[cfg(test)]
mod tests {
    use crate::cluster::Cluster;
    use crate::load::parse;

    #[test]
    #[ignore = "slow"]
    fn many_groups_are_compared_completely_or_up_to_the_limit() {
        let warnings = |count: usize, parent: &str| {
            let group =
                |name, n| format!("<group name='{name}'><include path='{parent}/{n}'/></group>");
            let groups: String = (0..count).map(|n| group(n, n)).collect();
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' \
                 nodeid='1'/></clusternodes><files>{groups}{}</files></cluster>",
                group(count, count - 1)
            );
            let reading = Cluster::read(&parse("cluster.conf", text.as_bytes()).tree).unwrap();
            reading.warnings.iter().map(ToString::to_string).collect::<String>()
        };
        let plain = warnings(10_000, "/srv");
        assert!(plain.contains("/srv/9999 is also in") && !plain.contains("ended"), "{plain}");
        assert!(warnings(1000, "/*").contains("has ended after 1000000 comparisons"));
    }

    #[test]
    fn groups_with_common_files_get_a_warning() {
        let group = |name: &str, words: &str| {
            let nodes = words.split(' ').filter_map(|it| it.strip_prefix('@')).collect::<String>();
            let patterns = words.split(' ').filter(|it| !it.starts_with('@')).map(|word| {
                let (kind, path) = word.strip_prefix('-').map_or(("in", word), |it| ("ex", it));
                format!("<{kind}clude path=\"{path}\"/>")
            });
            format!("<group name='{name}' nodes='{nodes}'>{}</group>", patterns.collect::<String>())
        };
        for (one, other, common) in [
            ("/srv/e", "/srv/e/sub", Some("/srv/e/sub")),
            ("/srv/e/sub", "/srv/e/", Some("/srv/e/sub")),
            ("/srv/*/www", "/srv/a/www/x", Some("/srv/a/www/x")),
            ("%home%/bob", "/export", Some("/export/bob")),
            ("@n1 %home%/bob", "/export", None),
            ("/srv/e -/srv/e/sub", "/srv/e/sub", None),
            ("/srv/e -s?b", "/srv/e/sub", None),
            ("/srv/e", "/srv/else", None),
            ("/etc/*.conf", "/etc/*.d", None),
            ("@n1 /srv", "@n2 /srv", None),
        ] {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes>\
                 <clusternode name='n1' nodeid='1'/><clusternode name='n2' nodeid='2'/>\
                 </clusternodes><files><prefix name='home' host='n[2-4]' path='/export'/>\
                 <prefix name='home' path='/home'/>{}{}</files></cluster>",
                group("a", one),
                group("b", other)
            );
            let reading = Cluster::read(&parse("cluster.conf", text.as_bytes()).tree).unwrap();
            let mut warnings = reading.warnings.iter().map(ToString::to_string);
            let found = warnings.find_map(|it| {
                Some(it.split_once(" is also in the group")?.0.rsplit(' ').next()?.to_owned())
            });
            assert_eq!(found.as_deref(), common, "{one} and {other}");
        }
    }
}
