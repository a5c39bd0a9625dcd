//! Test of the table of resource types in docs/services.md, which is generated from
//! [`confdb::resources`].

use std::fmt::Write as _;

use confdb::resources::{Attribute, Backend, Effect, ResourceType, types};

use super::{read, root};

/// The generated table is between these lines.
const BEGIN: &str = "<!-- generated from confdb/src/resources by tests/regenerate -->\n";
const END: &str = "<!-- end -->\n";

fn table() -> String {
    let mut text = "| element | run by | attributes | |\n|---|---|---|---|\n".to_owned();
    for kind in types().filter(|kind| !["service", "clone"].contains(&kind.name)) {
        let by = backend(kind);
        // Writing to a string cannot fail.
        let _ =
            writeln!(text, "| `{}` | {by} | {} | {} |", kind.name, attributes(kind), notes(kind));
    }
    text
}

fn backend(kind: &ResourceType) -> String {
    let short = |agent: &str| format!("`{}`", agent.trim_start_matches("heartbeat:"));
    match kind.backend {
        Backend::Group => "–".to_owned(),
        Backend::Agent(agent, _) => short(agent),
        Backend::Script => "the program itself".to_owned(),
        Backend::Unit => "`systemctl`".to_owned(),
        Backend::Server(_, Some((agent, _))) => format!("its unit, or {}", short(agent)),
        Backend::Server(_, None) => "its unit or init script".to_owned(),
        Backend::Unsupported(_) => "not supported".to_owned(),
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

fn notes(kind: &ResourceType) -> String {
    let idle = kind.attributes.iter().filter(|it| matches!(it.effect, Effect::Ignored { .. }));
    let idle: Vec<&str> = idle.map(|it| it.name).filter(|name| *name != "nfslock").collect();
    let why = if let Backend::Unsupported(why) = kind.backend { why } else { kind.notes };
    let mut parts = vec![why.to_owned()];
    if !kind.packages.is_empty() {
        parts.push(format!("Needs {}", kind.packages));
    }
    if !idle.is_empty() {
        parts.push(format!("Without effect: `{}`", idle.join("`, `")));
    }
    parts.retain(|part| !part.is_empty());
    let mut text = parts.join(". ");
    if let Some(first) = text.get(..1).map(str::to_uppercase) {
        text.replace_range(..1, &first);
    }
    text
}

#[test]
fn page_lists_every_resource_type() {
    let path = root().join("docs/services.md");
    let page = read(&path);
    let (before, rest) = page.split_once(BEGIN).expect("the page says where the table begins");
    let (now, after) = rest.split_once(END).expect("and where it ends");
    let made = table();
    if std::env::var_os("REGENERATE").is_some() {
        let text = format!("{before}{BEGIN}{made}{END}{after}");
        std::fs::write(&path, text).expect("it can be written");
        return;
    }
    assert!(now == made, "{} is out of date: run tests/regenerate", path.display());
}
