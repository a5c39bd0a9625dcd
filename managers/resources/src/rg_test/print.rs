//! Resources, types and domains as `rg_test` shows them.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::backend::ResourceBackend;
use crate::plan::{Domain, Plan, Resource};
use crate::types::{Attribute, Type, Types};

pub(super) fn list(out: &mut dyn Write, title: &str, plan: &Plan, types: &Types) -> io::Result<()> {
    let all = plan.services.iter().flat_map(|service| service.root.all());
    let all: Vec<&Resource> = all.collect();
    writeln!(out, "=== {title} ===")?;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for resource in &all {
        *counts.entry(resource.id()).or_default() += 1;
    }
    for resource in &all {
        let Some(uses) = counts.remove(&resource.id()) else { continue };
        writeln!(out, "Resource type: {}", resource.kind)?;
        let kind = types.get(&resource.kind);
        if let Some(max) = kind.and_then(|kind| kind.most) {
            writeln!(out, "Instances: {uses}/{max}")?;
        }
        if let Some(agent) = agent(&resource.means) {
            writeln!(out, "Agent: {agent}")?;
        }
        writeln!(out, "Attributes:")?;
        for (name, value) in &resource.attributes.0 {
            let attribute =
                kind.and_then(|kind| kind.attributes.iter().find(|it| it.name == *name));
            writeln!(out, "  {name} = {value}{}", attribute.map(marks).unwrap_or_default())?;
        }
        writeln!(out)?;
    }
    Ok(())
}

pub(super) fn rules(out: &mut dyn Write, types: &Types) -> io::Result<()> {
    for kind in types.all() {
        rule(out, kind)?;
    }
    Ok(())
}

fn rule(out: &mut dyn Write, kind: &Type) -> io::Result<()> {
    writeln!(out, "Resource type: {}", kind.name)?;
    if let Some(program) = &kind.program {
        writeln!(out, "Agent: {}", program.display())?;
    }
    writeln!(out, "Attributes:")?;
    for attribute in &kind.attributes {
        let preset = attribute.preset.as_ref().map(|it| format!(" = {it}")).unwrap_or_default();
        writeln!(out, "  {}{preset}{}", attribute.name, marks(attribute))?;
    }
    writeln!(out, "Actions:")?;
    for action in &kind.actions {
        let (name, limit) = (&action.name, action.limit.as_secs());
        write!(out, "  {name}: timeout {limit} s")?;
        if !action.interval.is_zero() {
            write!(out, ", depth {}, interval {} s", action.depth, action.interval.as_secs())?;
        }
        writeln!(out)?;
    }
    writeln!(out)
}

fn marks(attribute: &Attribute) -> String {
    let inherit = attribute.inherit.as_ref().map(|from| format!("inherit(\"{from}\")"));
    let marks = [
        (attribute.primary, "primary"),
        (attribute.unique, "unique"),
        (attribute.required, "required"),
        (attribute.reconfig, "reconfig"),
    ];
    let marks = marks.into_iter().filter(|(is, _)| *is).map(|(_, mark)| mark.to_owned());
    let marks: Vec<String> = marks.chain(inherit).collect();
    if marks.is_empty() { String::new() } else { format!(" [ {} ]", marks.join(" ")) }
}

fn agent(means: &ResourceBackend) -> Option<String> {
    match means {
        ResourceBackend::Nothing => None,
        ResourceBackend::Ocf { agent, .. } => Some(format!("ocf:{agent}")),
        ResourceBackend::Script(file) | ResourceBackend::Own(file) => {
            Some(file.display().to_string())
        }
        ResourceBackend::Unit(name) => Some(name.clone()),
        ResourceBackend::Database(instance) => Some(instance.keeper_unit()),
        ResourceBackend::Missing(why) => Some(format!("none: {why}")),
    }
}

pub(super) fn tree(out: &mut dyn Write, title: &str, plan: &Plan) -> io::Result<()> {
    writeln!(out, "=== {title} ===")?;
    plan.services.iter().try_for_each(|service| branch(out, &service.root, 0))
}

/// The recursion depth is limited by the parser of the configuration.
fn branch(out: &mut dyn Write, resource: &Resource, depth: usize) -> io::Result<()> {
    let indent = "  ".repeat(depth);
    writeln!(out, "{indent}{} {{", resource.kind)?;
    for (name, value) in &resource.attributes.0 {
        writeln!(out, "{indent}  {name} = \"{value}\";")?;
    }
    for child in &resource.children {
        branch(out, child, depth + 1)?;
    }
    writeln!(out, "{indent}}}")
}

pub(super) fn domains(out: &mut dyn Write, domains: &[Domain]) -> io::Result<()> {
    if !domains.is_empty() {
        writeln!(out, "=== Failover Domains ===")?;
    }
    for domain in domains {
        writeln!(out, "Failover domain: {}", domain.name)?;
        let flags = [
            (domain.ordered, "Ordered"),
            (domain.restricted, "Restricted"),
            (domain.nofailback, "No Failback"),
        ];
        let flags: Vec<&str> =
            flags.into_iter().filter(|(is, _)| *is).map(|(_, flag)| flag).collect();
        let flags = if flags.is_empty() { "none".to_owned() } else { flags.join(" ") };
        writeln!(out, "Flags: {flags}")?;
        for (name, priority) in &domain.nodes {
            writeln!(out, "  Node {name} (priority {priority})")?;
        }
    }
    Ok(())
}
