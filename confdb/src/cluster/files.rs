//! Groups of files that are identical on all their nodes (`<files>`), for `cluster-files`. The
//! meaning of the patterns is that of csync2.

pub(crate) mod file_name;
mod overlap;
mod policy;

use self::file_name::is_file_name;
pub use self::overlap::common_paths;
use super::Cluster;
use super::reader::Reader;
use super::schema::files::{DEFAULT_BACKUPS, DEFAULT_GENERATIONS, DEFAULT_PORT};
use crate::error::Fault;
use crate::tree::Handle;

pub use self::policy::{Conflicts, Policies, Policy};

/// Maximum number of backups of each file.
const MAX_GENERATIONS: u32 = 1000;

/// Settings of `cluster-files`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Files {
    /// Directory for copies of replaced and removed files.
    pub backup_directory: String,
    /// Number of copies of each file.
    pub backup_generations: u32,
    /// TCP port of the transfers between nodes.
    pub port: u16,
    /// Report changed files within seconds.
    pub monitor: bool,
    /// Directories with another path on each node.
    pub prefixes: Vec<Prefix>,
    /// Groups in document order, with unique names.
    pub groups: Vec<Group>,
    /// Files that belong to a single host, and that the other nodes keep for its replacement.
    /// `None` if they keep nothing.
    pub host: Option<Vec<Pattern>>,
}

/// A directory with another path on each node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Prefix {
    /// Name, used as `%NAME%` at the beginning of a pattern.
    pub name: String,
    /// Pattern for the names of the nodes, such as `node[12]`.
    pub host: String,
    /// Absolute path on these nodes.
    pub path: String,
}

/// Files that are identical on some nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Group {
    /// Unique name.
    pub name: String,
    /// Names of the nodes; empty for all.
    pub nodes: Vec<String>,
    /// Patterns in document order.
    pub patterns: Vec<Pattern>,
    /// Commands that run after files have changed.
    pub actions: Vec<Action>,
}

/// An `include` or `exclude` element.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pattern {
    /// Pattern for a path or, without a slash at its beginning, for a name.
    pub path: String,
    /// Whether matching files belong to the group.
    pub include: bool,
}

/// A command that runs once on each node after files have changed there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Action {
    /// Command for `sh -c`.
    pub command: String,
    /// Patterns for the files; empty for all files of the group.
    pub patterns: Vec<String>,
    /// Also run on the node that distributes the files.
    pub local: bool,
}

impl Group {
    /// Whether a node belongs to the group.
    #[must_use]
    pub fn has_node(&self, name: &str) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|node| node == name)
    }
}

pub(super) fn read(reader: &mut Reader<'_>, files: Handle, cluster: &Cluster) -> Files {
    let section = Some(files);
    // LDAP has no attributes with hyphens.
    let either = |hyphen, underscore| {
        if reader.tree().key(files, hyphen).is_some() { hyphen } else { underscore }
    };
    let directory_key = either("backup-directory", "backup_directory");
    let generations_key = either("backup-generations", "backup_generations");
    let directory = reader.non_empty(section, directory_key);
    let directory = directory.filter(|path| is_absolute(reader, files, directory_key, path));
    let port = reader.number(section, "port", 1..=u32::from(u16::MAX));
    let mut settings = Files {
        backup_directory: directory.unwrap_or_else(|| DEFAULT_BACKUPS.to_owned()),
        backup_generations: reader
            .number(section, generations_key, 0..=MAX_GENERATIONS)
            .unwrap_or(DEFAULT_GENERATIONS),
        port: port.and_then(|port| u16::try_from(port).ok()).unwrap_or(DEFAULT_PORT),
        monitor: reader.boolean(section, "monitor").unwrap_or(true),
        prefixes: Vec::new(),
        groups: Vec::new(),
        host: None,
    };
    for object in reader.tree().children(files).to_vec() {
        match reader.tree().name(object) {
            "prefix" => settings.prefixes.extend(prefix(reader, object)),
            "host" => settings.host = Some(patterns(reader, object)),
            "group" => {
                let group = group(reader, object, cluster);
                if settings.groups.iter().any(|it| it.name == group.name) {
                    let fault = Fault::value(&group.name, "a name that no other group has");
                    reader.error(Some(object), Some("name"), fault);
                }
                settings.groups.push(group);
            }
            _ => {}
        }
    }
    check_prefixes(reader, files, &settings);
    check_own_file(reader, files);
    overlap::check(reader, files, &settings, cluster);
    policy::check(reader, files, &settings, cluster);
    settings
}

fn is_absolute(reader: &mut Reader<'_>, object: Handle, key: &str, path: &str) -> bool {
    let is_absolute = path.starts_with('/');
    if !is_absolute {
        reader.error(Some(object), Some(key), Fault::value(path, "an absolute path"));
    }
    is_absolute
}

/// A required attribute.
fn required(reader: &mut Reader<'_>, object: Handle, key: &str) -> Option<String> {
    let value = reader.non_empty(Some(object), key);
    if reader.tree().key(object, key).is_none() {
        reader.error(Some(object), None, Fault::new(format!("{key} is missing")));
    }
    value
}

fn prefix(reader: &mut Reader<'_>, object: Handle) -> Option<Prefix> {
    let (name, path) = (required(reader, object, "name"), required(reader, object, "path"));
    let (name, path) = (name?, path?);
    if name == "host" || name.contains(['%', '/']) {
        reader.error(Some(object), Some("name"), Fault::value(&name, "a name other than host"));
        return None;
    }
    let host = reader.non_empty(Some(object), "host").unwrap_or_else(|| "*".to_owned());
    is_absolute(reader, object, "path", &path).then_some(Prefix { name, host, path })
}

fn group(reader: &mut Reader<'_>, object: Handle, cluster: &Cluster) -> Group {
    let name = required(reader, object, "name").unwrap_or_default();
    if name.contains(['/', ':']) || name.starts_with('.') {
        let expected = "a name without slashes and colons";
        reader.error(Some(object), Some("name"), Fault::value(&name, expected));
    }
    let nodes = reader.text(Some(object), "nodes").unwrap_or_default();
    let nodes: Vec<String> = nodes.split_whitespace().map(str::to_owned).collect();
    for node in nodes.iter().filter(|node| cluster.node(node).is_none()) {
        reader.error(Some(object), Some("nodes"), Fault::value(node, "the name of a clusternode"));
    }
    let patterns = patterns(reader, object);
    let actions: Vec<Handle> = reader.tree().children_named(object, "run").collect();
    let actions = actions.into_iter().filter_map(|child| action(reader, child)).collect();
    if !patterns.iter().any(|it| it.include && it.path.starts_with(['/', '%'])) {
        let text = "the group has no files: add <include path=\"/…\"/>";
        reader.warning(Some(object), None, Fault::new(text));
    }
    Group { name, nodes, patterns, actions }
}

/// The `include` and `exclude` elements, in document order.
fn patterns(reader: &mut Reader<'_>, object: Handle) -> Vec<Pattern> {
    let mut patterns = Vec::new();
    for child in reader.tree().children(object).to_vec() {
        let name = reader.tree().name(child).to_owned();
        if ["include", "exclude"].contains(&&name[..]) {
            let path = required(reader, child, "path");
            if path.as_ref().is_some_and(|it| it.contains('/') && !it.starts_with(['/', '%'])) {
                let text = "matches no file: a path begins with a slash, and a name has none";
                reader.warning(Some(child), Some("path"), Fault::new(text));
            }
            patterns.extend(path.map(|path| Pattern { path, include: name == "include" }));
        }
    }
    patterns
}

fn action(reader: &mut Reader<'_>, object: Handle) -> Option<Action> {
    let command = required(reader, object, "command")?;
    let words = reader.text(Some(object), "path").unwrap_or_default();
    let mut patterns: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    let children: Vec<Handle> = reader.tree().children_named(object, "include").collect();
    patterns.extend(children.into_iter().filter_map(|child| required(reader, child, "path")));
    Some(Action {
        command,
        patterns,
        local: reader.boolean(Some(object), "local").unwrap_or(false),
    })
}

/// The content of the element is in the text, even if it has a file of its own.
fn check_own_file(reader: &mut Reader<'_>, files: Handle) {
    let Some(name) = reader.non_empty(Some(files), "file") else { return };
    if !is_file_name(&name) {
        let expected = "the name of a file beside cluster.conf, such as files.conf";
        reader.error(Some(files), Some("file"), Fault::value(&name, expected));
    } else if reader.tree().children(files).is_empty() {
        let text = format!(
            "{name} was not read: it is missing, empty or damaged, and ccs_config_validate names \
             the cause. Put an intact copy beside cluster.conf, such as that of another node; a \
             node that was started without it needs a restart"
        );
        reader.warning(Some(files), None, Fault::new(text));
    }
}

/// Every prefix in a pattern needs a path on every node of the group.
fn check_prefixes(reader: &mut Reader<'_>, files: Handle, settings: &Files) {
    for group in &settings.groups {
        for Pattern { path, .. } in &group.patterns {
            // The marker for the syntax of csync2 needs no definition.
            let path = path.strip_prefix("%csync2%").unwrap_or(path);
            let name = path.strip_prefix('%').and_then(|rest| rest.split_once('%'));
            let Some((name, _)) = name.filter(|(name, _)| *name != "host") else { continue };
            if settings.prefixes.iter().all(|prefix| prefix.name != name) {
                let text =
                    format!("{path:?} in group {:?} needs <prefix name={name:?}/>", group.name);
                reader.error(Some(files), None, Fault::new(text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::parse;

    fn read(files: &str) -> Result<Files, String> {
        let nodes = r#"<clusternodes><clusternode name="one" nodeid="1"/></clusternodes>"#;
        let text = format!(r#"<cluster name="c" config_version="1">{nodes}{files}</cluster>"#);
        let read = Cluster::read(&parse("cluster.conf", text.as_bytes()).tree);
        let all = |problems: Vec<_>| problems.iter().map(ToString::to_string).collect();
        read.map_err(all).map(|reading| reading.cluster.files.expect("there is an element"))
    }

    #[test]
    fn patterns_keep_their_order() {
        let files = read(
            r#"<files port="7000" backup-generations="0">
                 <prefix name="home" path="/home"/>
                 <group name="web" nodes="one">
                   <include path="%home%/bob"/> <exclude path="*~"/> <include path="/etc/hosts"/>
                   <run command="true" path="/etc/* %home%/*" local="yes">
                     <include path="/my dir"/>
                   </run>
                 </group>
               </files>"#,
        );
        let files = files.unwrap();
        let group = files.groups.first().unwrap();
        let paths: Vec<_> = group.patterns.iter().map(|it| (&it.path[..], it.include)).collect();
        assert_eq!(paths, [("%home%/bob", true), ("*~", false), ("/etc/hosts", true)]);
        assert_eq!(group.actions.first().unwrap().patterns, ["/etc/*", "%home%/*", "/my dir"]);
        assert_eq!((files.port, files.backup_generations, files.monitor), (7000, 0, true));
        assert!(group.has_node("one") && !group.has_node("two"));
    }

    #[test]
    fn errors_name_the_attribute() {
        for (files, expected) in [
            (r#"<files backup-directory="x"/>"#, "absolute path"),
            (r#"<files><group name="a" nodes="two"><include path="/a"/></group></files>"#, "two"),
            (r#"<files><group name="a" receive_only="two"/></files>"#, "a node of the group"),
            (r#"<files><group name="a" conflicts="newest"/></files>"#, "younger"),
            (r#"<files monitor="no"><group name="a" auto_push="yes"/></files>"#, "monitor"),
            (r#"<files><prefix path="/a"/></files>"#, "name is missing"),
            (r#"<files file="/etc/files.conf"/>"#, "beside cluster.conf"),
            (r#"<files><group name="a/b"><include path="/a"/></group></files>"#, "without slashes"),
            (r#"<files><group name="a"><include path="%x%/y"/></group></files>"#, "prefix"),
        ] {
            let error = read(files).unwrap_err();
            assert!(error.contains(expected), "{files}: {error}");
        }
    }
}
