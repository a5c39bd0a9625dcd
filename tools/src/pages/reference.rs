//! Generates the reference of `cluster` in `docs/cluster.md` from its options.

use std::collections::BTreeMap;

use clap::builder::PossibleValue;
use clap::{Arg, Command};

use super::{read, root};
use crate::cluster::command_line;

const BEGIN: &str = "<!-- Generated from the options of `cluster`: tests/regenerate -->\n";

/// An option is described once if this many commands have it with the same meaning.
const MIN_COMMON: usize = 5;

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

/// The subcommands that the help lists.
fn children(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help")
}

/// The arguments that the help lists. Only the first command has the global options.
fn arguments(command: &Command, depth: usize) -> impl Iterator<Item = &Arg> {
    let listed =
        command.get_arguments().filter(|it| !it.is_hide_set() && it.get_long() != Some("help"));
    listed.filter(move |it| depth == 0 || !it.is_global_set())
}

/// The long name and the row of each option of all commands below this one.
fn all_options(command: &Command) -> Vec<(String, String)> {
    let options = children(command).flat_map(|child| arguments(child, 1));
    let options =
        options.filter_map(|it| Some((format!("--{}", it.get_long()?), argument_row(it))));
    options.chain(children(command).flat_map(all_options)).collect()
}

/// The options that many commands share, by their rows. One name can have several meanings, so each
/// has a number.
struct CommonOptions(Vec<String>);

impl CommonOptions {
    fn of(command: &Command) -> Self {
        let mut counts = BTreeMap::new();
        for option in all_options(command) {
            *counts.entry(option).or_insert(0) += 1;
        }
        let common = counts.into_iter().filter(|(_, count)| *count >= MIN_COMMON);
        Self(common.map(|((_, row), _)| row).collect())
    }

    /// The link that stands for the row of an argument, if it is a common one.
    fn link(&self, argument: &Arg) -> Option<String> {
        let row = argument_row(argument);
        let (number, _) = (1..).zip(&self.0).find(|(_, common)| **common == row)?;
        Some(format!("`--{}` [({number})](#common-options)", argument.get_long()?))
    }

    fn section(&self) -> String {
        let rows = (1..).zip(&self.0).map(|(number, row)| format!("| {number} {row}"));
        let head = "## Common options\n\n| number | option | meaning |\n|---|---|---|";
        format!("\n{head}\n{}", rows.collect::<String>())
    }
}

/// The section of a command, and those of its subcommands.
fn sections(name: &str, command: &Command, common: &CommonOptions) -> String {
    let depth = name.matches(' ').count();
    let level = if depth < 2 { "##" } else { "###" };
    let about = command.get_long_about().or(command.get_about());
    let about = markdown(&about.map(ToString::to_string).unwrap_or_default());
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").trim();
    let links: Vec<String> = arguments(command, depth).filter_map(|it| common.link(it)).collect();
    let own = arguments(command, depth).filter(|it| common.link(it).is_none());
    let own: Vec<String> = own.map(argument_row).collect();
    let index: Vec<String> = children(command).map(|it| command_row(name, it)).collect();
    let mut parts = vec![
        format!("\n{level} {name}\n\n{about}.\n\n```text\n{usage}\n```\n"),
        table("command", &index),
        table("argument", &own),
    ];
    if !links.is_empty() {
        parts.push(format!("\nOptions: {}.\n", links.join(", ")));
    }
    parts.extend(
        children(command).map(|it| sections(&format!("{name} {}", it.get_name()), it, common)),
    );
    parts.concat()
}

#[test]
fn page_lists_every_command() {
    let path = root().join("docs/cluster.md");
    let page = read(&path);
    let (before, now) = page.split_once(BEGIN).expect("the page marks the generated part");
    let mut command = command_line();
    command.build();
    let common = CommonOptions::of(&command);
    let made = common.section() + &sections("cluster", &command, &common);
    if std::env::var_os("REGENERATE").is_some() {
        std::fs::write(&path, format!("{before}{BEGIN}{made}")).expect("it can be written");
        return;
    }
    assert!(now == made, "{} is out of date: run tests/regenerate", path.display());
}
