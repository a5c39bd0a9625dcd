//! Tests of the documentation: links, example configurations, commands, attributes and quoted log
//! lines must match the programs. `tests/regenerate` updates the tables.
//!
//! Commands run against a temporary `cluster.conf` and a socket that does not exist, so that no
//! test reaches a daemon or changes this host.

mod reference;
mod resources;
mod secrets;

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use confdb::cluster::schema::Attribute;
use confdb::cluster::schema::manual::elements;

use crate::scratch::{Scratch, environment};
use crate::{ccs, cluster, cman, objctl, validate};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|why| panic!("{}: {why}", path.display()))
}

/// All pages with their paths.
fn pages() -> Vec<(PathBuf, String)> {
    let mut paths: Vec<PathBuf> = fs::read_dir(root().join("docs"))
        .expect("there are pages")
        .map(|entry| entry.expect("it can be listed").path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "md"))
        .chain(["README.md", "ARCHITECTURE.md", "CHANGELOG.md"].map(|name| root().join(name)))
        .collect();
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), read(&path))).collect()
}

/// The fenced code blocks of this language.
fn blocks<'a>(page: &'a str, kind: &str) -> Vec<&'a str> {
    let fence = format!("\n```{kind}\n");
    let blocks = page.split(&fence).skip(1);
    blocks.map(|rest| rest.split("\n```").next().unwrap_or(rest)).collect()
}

#[test]
fn links_are_not_broken() {
    let mut dead = Vec::new();
    for (path, page) in pages() {
        let targets = page.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let file = target.split('#').next().unwrap_or_default();
            let beside = path.parent().expect("a page lies somewhere").join(file);
            if !file.is_empty() && !beside.exists() {
                dead.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert_eq!(dead, [""; 0]);
}

#[test]
fn examples_are_valid_configurations() {
    let mut examples = vec![("debian".into(), read(&root().join("debian/cluster.conf")))];
    for (path, page) in pages() {
        let whole = blocks(&page, "xml").into_iter().filter(|text| text.starts_with("<?xml"));
        examples.extend(whole.map(|text| (path.clone(), text.to_owned())));
    }
    assert!(examples.len() > 2, "the package has one, and the pages on CMAN and on votes");
    for (path, text) in examples {
        let read = confdb::load::configuration("example", text.as_bytes());
        let read = read.unwrap_or_else(|problems| panic!("{}: {problems:?}", path.display()));
        assert!(read.warnings.is_empty(), "{}: {:?}", path.display(), read.warnings);
    }
}

/// The commands in the console blocks of a page, split into words.
fn commands(page: &str) -> Vec<Vec<String>> {
    let lines = blocks(page, "console").into_iter().flat_map(str::lines);
    let typed = lines.filter_map(|line| {
        line.split_once("# ").or(line.split_once("$ ")).filter(|(host, _)| !host.contains(' '))
    });
    let typed = typed.flat_map(|(_, line)| {
        let line = line.split("  #").next().unwrap_or(line);
        line.split(" && ").flat_map(|part| part.split(" | ")).flat_map(|part| part.split("; "))
    });
    let bare = |word: &str| word.trim_matches(['"', '\'']).to_owned();
    typed.map(|command| command.split_whitespace().map(bare).collect()).collect()
}

/// Runs a command and returns its stderr; `None` if it is not a tool of this crate.
fn complaint(words: &[String], scratch: &Scratch) -> Option<String> {
    let (program, rest) = words.split_first()?;
    let here = environment(scratch);
    let nowhere = scratch.path().join("nowhere");
    let no_daemon = cman::Environment {
        socket: Some(nowhere.clone()),
        clusterd: Some(nowhere),
        config: Some(scratch.conf()),
        ..cman::Environment::default()
    };
    if program == "cluster" {
        return Some(cluster::usage_error(rest).unwrap_or_default());
    }
    let (mut out, mut err) = (Vec::new(), Vec::new());
    match program.as_str() {
        "cman_tool" => cman::run(rest, &no_daemon, &mut out, &mut err),
        "ccs_tool" => ccs::run(rest, &here, &mut out, &mut err),
        "ccs_config_validate" => validate::run(rest, &here, &mut out, &mut err),
        "corosync-objctl" => {
            let nothing = fs::File::open("/dev/null").expect("every system has it");
            let input = std::os::fd::AsFd::as_fd(&nothing);
            objctl::run(rest, &no_daemon, input, &mut out, &mut err)
        }
        _ => return None,
    };
    Some(String::from_utf8_lossy(&err).into_owned())
}

#[test]
fn commands_are_accepted() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for (path, page) in pages() {
        let scratch = Scratch::with(crate::scratch::LISTING1);
        for words in commands(&page) {
            let Some(text) = complaint(&words, &scratch) else { continue };
            count += 1;
            let faults = [
                "option",
                "Usage",
                "no operation",
                "Unknown command",
                "no element or attribute",
                "argument",
            ];
            if faults.iter().any(|fault| text.contains(fault)) {
                wrong.push(format!("{}: {}: {text}", path.display(), words.join(" ")));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    assert!(count > 30, "only {count} commands were found");
}

/// The generated part of docs/configuration.md starts after this line.
const GENERATED: &str = "<!-- generated from confdb/src/cluster/schema by tests/regenerate -->\n";

fn attributes() -> String {
    let mut text = String::new();
    for element in elements() {
        // Other pages explain the attributes of other programs.
        if element.attributes.is_empty() {
            continue;
        }
        // Writing to a string cannot fail.
        let _ = writeln!(text, "\n### `{}`\n", element.path);
        let (idle, keys): (Vec<&Attribute>, Vec<_>) =
            element.attributes.iter().partition(|key| key.is_ignored());
        if !keys.is_empty() {
            text.push_str("| attribute | values (default) | meaning |\n|---|---|---|\n");
        }
        for key in &keys {
            let _ = writeln!(text, "| `{}` | {} | {} |", key.name, key.values, key.description);
        }
        if !idle.is_empty() {
            let names: Vec<&str> = idle.iter().map(|key| key.name).collect();
            let space = if keys.is_empty() { "" } else { "\n" };
            let _ = writeln!(text, "{space}Without effect: `{}`.", names.join("`, `"));
        }
        if element.open {
            text.push_str("\nAny others are for its agent or program.\n");
        }
    }
    text
}

#[test]
fn page_lists_every_attribute() {
    let path = root().join("docs/configuration.md");
    let page = read(&path);
    let (before, now) = page.split_once(GENERATED).expect("the page says where it is made");
    let made = attributes();
    if std::env::var_os("REGENERATE").is_some() {
        fs::write(&path, format!("{before}{GENERATED}{made}")).expect("it can be written");
        return;
    }
    assert!(now == made, "{} is out of date: run tests/regenerate", path.display());
}

#[test]
fn pages_name_every_attribute_of_the_services() {
    let pages = ["operations", "resources", "services"];
    let pages = pages.map(|page| read(&root().join(format!("docs/{page}.md")))).concat();
    let is_checked = |path: &str| path.starts_with("/cluster/rm") && !path.contains("/events/");
    let elements = elements().into_iter().filter(|it| is_checked(&it.path));
    let mut missing: Vec<&str> = elements.flat_map(|it| it.others).collect();
    // A resource inherits these from its service.
    missing.retain(|name| !["service_name", "svcname"].contains(name));
    missing.retain(|name| {
        !pages.contains(&format!("`{name}`")) && !pages.contains(&format!("{name}="))
    });
    assert_eq!(missing, [""; 0]);
}

/// Collects the source files below a directory, except tests.
fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        if ["tests", "tests.rs", "pages.rs"].iter().any(|name| path.ends_with(name)) {
            continue;
        }
        if path.is_dir() {
            walk(&path, found);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            found.push(path);
        }
    }
}

/// Options in one arm of a `match` on lexopt arguments that the help text lacks. A long option
/// counts as documented if its short form is.
fn undocumented(arm: &str, help: &str) -> Vec<String> {
    let inside = |kind: &str| {
        let found = arm.split(kind).skip(1).filter_map(|rest| rest.split(')').next());
        found.collect::<Vec<_>>().join("|")
    };
    let documented = |option: &String| {
        let words = |line: &str| -> Vec<String> {
            let tag = line.trim_start().split("  ").next().unwrap_or_default();
            tag.split([' ', ',', '=']).map(str::to_owned).collect()
        };
        help.lines().any(|line| line.trim_start().starts_with('-') && words(line).contains(option))
    };
    let letters: Vec<String> =
        inside("Short(").split('\'').skip(1).step_by(2).map(|it| format!("-{it}")).collect();
    let names: Vec<String> =
        inside("Long(").split('"').skip(1).step_by(2).map(|it| format!("--{it}")).collect();
    let short = !letters.is_empty() && letters.iter().all(documented);
    letters
        .into_iter()
        .chain(names.into_iter().filter(|_| !short))
        .filter(|it| !documented(it))
        .collect()
}

#[test]
fn help_of_the_managers_documents_every_option() {
    let (mut files, mut missing, mut count) = (Vec::new(), Vec::new(), 0);
    walk(&root().join("managers"), &mut files);
    for path in files {
        let text = read(&path);
        if !text.contains("use lexopt") {
            continue;
        }
        let help = text
            .split("const USAGE")
            .nth(1)
            .expect("its help is beside its options")
            .replace("\\t", "  ");
        let arms = text.lines().filter_map(|line| line.split_once(" => ")).map(|(arm, _)| arm);
        // The help need not document --help.
        for arm in arms.filter(|arm| !arm.contains("Long(\"help\")")) {
            count += arm.matches("Short('").count();
            missing.extend(
                undocumented(arm, &help).into_iter().map(|it| format!("{}: {it}", path.display())),
            );
        }
    }
    assert_eq!(missing, [""; 0]);
    assert!(count > 20, "only {count} options were found");
}

/// Joins string literals that continue on the next line, as the compiler does.
fn joined(text: &str) -> String {
    let mut parts = text.split("\\\n");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |joined, part| joined + part.trim_start())
}

#[test]
fn quoted_log_lines_exist_in_the_source() {
    let mut files = Vec::new();
    for part in ["confdb", "client", "daemon", "managers", "quorum", "tools", "totem"] {
        walk(&root().join(part), &mut files);
    }
    let code: String = files.iter().map(|path| joined(&read(path))).collect();
    let page = read(&root().join("docs/troubleshooting.md"));
    let cells = page
        .lines()
        .filter(|line| line.starts_with("| `"))
        .filter_map(|line| line.strip_prefix("| ").and_then(|line| line.split(" | ").next()));
    let (mut gone, mut count) = (Vec::new(), 0);
    for quoted in cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)) {
        for part in quoted.split('…').map(str::trim).filter(|part| part.len() > 3) {
            count += 1;
            if !code.contains(part) {
                gone.push(part.to_owned());
            }
        }
    }
    assert_eq!(gone, [""; 0], "nothing says that");
    assert!(count > 50, "only {count} pieces were found");
}
