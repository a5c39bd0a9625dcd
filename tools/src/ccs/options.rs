//! Parses the command line of `ccs_tool`: its commands with their options.

use super::usage;
use crate::getopt::{Argument, Grammar, Opt, OptionError, Scanner};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Command {
    Create,
    Addnode,
    Delnode,
    Addfence,
    Delfence,
    Addnodeids,
    Lsnode,
    Lsfence,
    Query,
    Explain,
}

pub(super) const COMMANDS: [(&str, Command); 10] = [
    ("create", Command::Create),
    ("addnode", Command::Addnode),
    ("delnode", Command::Delnode),
    ("addfence", Command::Addfence),
    ("delfence", Command::Delfence),
    ("addnodeids", Command::Addnodeids),
    ("lsnode", Command::Lsnode),
    ("lsfence", Command::Lsfence),
    ("query", Command::Query),
    ("explain", Command::Explain),
];

impl Command {
    pub(super) fn find(typed: &str) -> Option<Self> {
        COMMANDS.iter().find(|(word, _)| *word == typed).map(|(_, word)| *word)
    }

    pub(super) const fn short_options(self) -> &'static str {
        match self {
            Self::Create => "h2n:f:c:",
            Self::Addnode => "hn:v:a:f:o:c:",
            Self::Delnode | Self::Addfence | Self::Delfence => "ho:c:",
            Self::Addnodeids => "hvn:m:o:c:",
            Self::Lsnode | Self::Lsfence => "hvc:",
            Self::Query => "hnc:",
            Self::Explain => "h",
        }
    }

    pub(super) const fn usage(self) -> &'static str {
        match self {
            Self::Create => usage::CREATE,
            Self::Addnode => usage::ADDNODE,
            Self::Delnode => usage::DELNODE,
            Self::Addfence => usage::ADDFENCE,
            Self::Delfence => usage::DELFENCE,
            Self::Addnodeids => usage::ADDNODEIDS,
            Self::Lsnode => usage::LSNODE,
            Self::Lsfence => usage::LSFENCE,
            Self::Query => usage::QUERY,
            Self::Explain => usage::EXPLAIN,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Options {
    short: Vec<(char, Option<String>)>,
    /// `--json`
    pub(super) json: bool,
    /// Arguments that are not options.
    pub(super) operands: Vec<String>,
}

impl Options {
    pub(super) fn parse(command: Command, words: &[String]) -> Result<Self, OptionError> {
        let long = &[("json", Argument::None)];
        let mut scanner = Scanner::new(Grammar { short: command.short_options(), long }, words);
        let mut options = Self::default();
        while let Some(found) = scanner.next()? {
            match found {
                Opt::Short(letter, value) => options.short.push((letter, value)),
                Opt::Long(..) => options.json = true,
            }
        }
        options.operands = scanner.operands().into_iter().map(str::to_owned).collect();
        Ok(options)
    }

    pub(super) fn has(&self, letter: char) -> bool {
        self.short.iter().any(|(found, _)| *found == letter)
    }

    /// The value of an option. If it is repeated, the last one applies.
    pub(super) fn value(&self, letter: char) -> Option<&str> {
        let mut found = self.short.iter().rev().filter(|(found, _)| *found == letter);
        found.next().and_then(|(_, value)| value.as_deref())
    }
}
