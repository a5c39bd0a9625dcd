//! Generates the reference of `cluster` in `docs/cluster.md` from its options.

use clap::builder::PossibleValue;
use clap::{Arg, Command};

use super::{read, root};
use crate::cluster::command_line;

const BEGIN: &str = "<!-- Generated from the options of `cluster`: tests/regenerate -->\n";

/// Joins the lines of a help text, and escapes it for a table or a paragraph.
fn markdown(help: &str) -> String {
    let words: Vec<&str> = help.split_whitespace().collect();
    words.join(" ").trim_end_matches('.').replace('|', "\\|").replace('<', "\\<")
}

fn argument_row(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let help = help.unwrap_or_else(|| panic!("{argument} has no help text"));
    let mut sentences = vec![markdown(&help.to_string())];
    let values = argument.get_possible_values();
    if !values.is_empty() {
        let names: Vec<&str> = values.iter().map(PossibleValue::get_name).collect();
        sentences.push(format!("Values: `{}`", names.join("`, `")));
    }
    // The default of every flag is "false".
    if argument.get_action().takes_values() {
        let defaults = argument.get_default_values().iter();
        sentences.extend(defaults.map(|it| format!("Default: `{}`", it.to_string_lossy())));
    }
    sentences.extend(argument.get_env().map(|it| format!("Variable: `{}`", it.to_string_lossy())));
    let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let name = argument.to_string().replace('|', "\\|");
    format!("| {short}`{name}` | {} |\n", sentences.join(". "))
}

fn command_row(parent: &str, command: &Command) -> String {
    let name = command.get_name();
    let anchor = format!("{parent} {name}").replace(' ', "-");
    let about = command.get_about().unwrap_or_else(|| panic!("{anchor} has no help text"));
    format!("| [`{name}`](#{anchor}) | {} |\n", markdown(&about.to_string()))
}

/// A table with these rows; nothing without rows.
fn table(title: &str, rows: &[String]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("\n| {title} | meaning |\n|---|---|\n{}", rows.concat())
}

/// The section of a command, and those of its subcommands. Only the first one has the global
/// options.
fn sections(name: &str, command: &Command) -> String {
    let depth = name.matches(' ').count();
    let level = if depth < 2 { "##" } else { "###" };
    let about = command.get_long_about().or(command.get_about());
    let about = markdown(&about.map(ToString::to_string).unwrap_or_default());
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").trim();
    let arguments: Vec<String> = command
        .get_arguments()
        .filter(|it| !it.is_hide_set() && it.get_long() != Some("help"))
        .filter(|it| depth == 0 || !it.is_global_set())
        .map(argument_row)
        .collect();
    let is_listed = |it: &&Command| !it.is_hide_set() && it.get_name() != "help";
    let children: Vec<&Command> = command.get_subcommands().filter(is_listed).collect();
    let index: Vec<String> = children.iter().map(|it| command_row(name, it)).collect();
    let mut parts = vec![
        format!("\n{level} {name}\n\n{about}.\n\n```text\n{usage}\n```\n"),
        table("command", &index),
        table("argument", &arguments),
    ];
    parts.extend(children.iter().map(|it| sections(&format!("{name} {}", it.get_name()), it)));
    parts.concat()
}

#[test]
fn page_lists_every_command() {
    let path = root().join("docs/cluster.md");
    let page = read(&path);
    let (before, now) = page.split_once(BEGIN).expect("the page marks the generated part");
    let mut command = command_line();
    command.build();
    let made = sections("cluster", &command);
    if std::env::var_os("REGENERATE").is_some() {
        std::fs::write(&path, format!("{before}{BEGIN}{made}")).expect("it can be written");
        return;
    }
    assert!(now == made, "{} is out of date: run tests/regenerate", path.display());
}
