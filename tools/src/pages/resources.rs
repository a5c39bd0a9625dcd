//! Test of the sections about resource types in docs/resources.md, which is generated from
//! [`confdb::resources`].

use std::fmt::Write as _;

use confdb::resources::{Attribute, Backend, Effect, ResourceType, types};

use super::{read, root};

/// The generated part is between these lines.
const BEGIN: &str = "<!-- generated from confdb/src/resources by tests/regenerate -->\n";
const END: &str = "<!-- end -->\n";

fn sections() -> String {
    let mut text = String::new();
    for kind in types().filter(|kind| !["service", "clone"].contains(&kind.name)) {
        let rows = [
            ("Run by", backend(kind)),
            ("Attributes", attributes(kind)),
            ("Needs", kind.packages.to_owned()),
            ("Without effect", ignored(kind)),
        ];
        // Writing to a string cannot fail.
        let _ = writeln!(text, "\n### `{}`\n\n{}", kind.name, notes(kind));
        for (title, value) in rows.iter().filter(|(_, value)| !value.is_empty()) {
            let _ = writeln!(text, "- {title}: {value}");
        }
    }
    text.replace("\n\n\n", "\n\n") + "\n"
}

fn backend(kind: &ResourceType) -> String {
    let short = |agent: &str| format!("`{}`", agent.trim_start_matches("heartbeat:"));
    match kind.backend {
        Backend::Group | Backend::Unsupported(_) => String::new(),
        Backend::Agent(agent, _) => short(agent),
        Backend::Script => "the program itself".to_owned(),
        Backend::Unit => "`systemctl`".to_owned(),
        Backend::Keeper => "`cluster-postgresql`".to_owned(),
        Backend::Server(_, Some((agent, _))) => format!("its unit, or {}", short(agent)),
        Backend::Server(_, None) => "its unit or init script".to_owned(),
    }
}

fn attributes(kind: &ResourceType) -> String {
    let policies = ["depend", "domain"];
    let is_policy = kind.attributes.iter().any(|it| policies.contains(&it.name));
    let works = |it: &&Attribute| {
        let common = ["name", "service_name", "svcname"].contains(&it.name);
        let idle = matches!(it.effect, Effect::Ignored { .. });
        !(common || idle || is_policy && it.is_reconfigurable())
    };
    let names: Vec<&str> = kind.attributes.iter().filter(works).map(|it| it.name).collect();
    if names.is_empty() {
        return String::new();
    }
    let names = format!("`{}`", names.join("`, `"));
    if is_policy { format!("those of `service`, {names}") } else { names }
}

fn ignored(kind: &ResourceType) -> String {
    let idle = kind.attributes.iter().filter(|it| matches!(it.effect, Effect::Ignored { .. }));
    idle.map(|it| format!("`{}`", it.name)).collect::<Vec<_>>().join(", ")
}

/// A paragraph, or nothing.
fn notes(kind: &ResourceType) -> String {
    let text = if let Backend::Unsupported(why) = kind.backend { why } else { kind.notes };
    let mut letters = text.chars();
    let first = letters.next().map(|it| it.to_ascii_uppercase());
    first.map(|first| format!("{first}{}.\n", letters.as_str())).unwrap_or_default()
}

#[test]
fn page_lists_every_resource_type() {
    let path = root().join("docs/resources.md");
    let page = read(&path);
    let (before, rest) = page.split_once(BEGIN).expect("the page says where they begin");
    let (now, after) = rest.split_once(END).expect("and where it ends");
    let made = sections();
    if std::env::var_os("REGENERATE").is_some() {
        let text = format!("{before}{BEGIN}{made}{END}{after}");
        std::fs::write(&path, text).expect("it can be written");
        return;
    }
    assert!(now == made, "{} is out of date: run tests/regenerate", path.display());
}
