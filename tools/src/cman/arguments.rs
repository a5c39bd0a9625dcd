//! Parses the command line of `cman_tool`, with the limits and error messages of CMAN.
//!
//! Parsing is pure: it neither reads files nor connects to the daemon.

use std::net::IpAddr;
use std::path::PathBuf;

use super::commands::{self, Command};
use super::failure::Failure;
use super::options::Options;
use crate::getopt::{Argument, Grammar, Opt, Scanner};

/// Maximum number of `-n` options.
const MAX_NAMES: usize = 10;

const MAX_NAME_LENGTH: usize = 254;

const MAX_CLUSTER_NAME_LENGTH: usize = 15;

/// All short options of CMAN. It parsed `-f` and `-i` for older releases and then refused them.
/// Here `-i` is ignored, and `-f` forces a new version or other votes.
const GRAMMAR: Grammar = Grammar {
    short: "m:n:v:e:2p:c:r#iN:t:o:k:F:C:VAPwfqahXD::Sd::",
    long: &[
        ("json", Argument::None),
        ("dry-run", Argument::None),
        ("ring", Argument::None),
        ("once", Argument::None),
        ("watch", Argument::None),
        ("socket", Argument::Required),
        ("run-dir", Argument::Required),
    ],
};

/// The part of the help text after the list of commands.
const OPTIONS_HELP: &str = "
Options:
  -w          wait until the command has completed
  -q          wait for quorum
  -t seconds  time out after this many seconds, with exit status 2
  -n name     only this node, may be repeated; with join, the name of this node
  -a          show addresses
  -F fields   comma-separated list of id, name, type, addr, votes, exp, state
  -r          load this node's cluster.conf on all nodes
  -f          with version -r, expected and votes: even if the cluster loses quorum or has
              none. Use it only if no other node of the cluster is running
  -D[warn]    with version -r: load the file even if attributes are misspelled
  --ring      show the counters of the ring
  --dry-run   only show what would change
  --once      print once instead of live
  --watch     print again after each change, until Ctrl-C

Options of join:
  -m address  multicast address
  -p port     UDP port for messages; the token uses the port below
  -v votes    votes of this node
  -e votes    expected votes of the cluster
  -k keyfile  file with the key of the cluster
  -2          two-node mode: one vote each, and one vote is enough for quorum
  -N nodeid   id of this node, 1 to 4096
  -c name     name of the cluster, with -X
  -C loader   source of the configuration: xmlconfig or ldapconfig
  -X          no configuration file: cluster RHCluster, one vote
  -P          no real-time priority
  -d          turn debug logging on

Options of all commands:
  --json          print one JSON object
  --socket path   socket of the daemon (CLUSTER_SOCKET)
  --run-dir path  directory of that socket (CLUSTER_RUN_DIR; /run/cluster)
  -V              print the version of this program
  -h              print this help
  -A, -S, -i      without effect

Exit status:
  0  success
  1  failed, refused, or usage error
  2  timed out (-t)
";

/// The text that `-h` prints.
pub(super) fn usage() -> String {
    format!(
        "Usage: cman_tool <operation> [options]\n\n\
         Show and control the membership of this node in the cluster.\n\n\
         Operations:\n{}{OPTIONS_HELP}",
        commands::help()
    )
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Parsed {
    /// `-h`
    Usage,
    /// `-V`
    Version,
    Run(&'static Command, Options),
}

/// Parses the words after the program name.
pub(super) fn parse(words: &[String]) -> Result<Parsed, Failure> {
    let mut options = Options::default();
    let mut scanner = Scanner::new(GRAMMAR, words);
    while let Some(found) = scanner.next().map_err(|why| Failure::Usage(why.to_string()))? {
        match found {
            Opt::Short('h', _) => return Ok(Parsed::Usage),
            Opt::Short('V', _) => return Ok(Parsed::Version),
            Opt::Short(letter, None) => options.flag(letter)?,
            Opt::Short(letter, Some(value)) => options.value(letter, value)?,
            Opt::Long("json", _) => options.json = true,
            Opt::Long("dry-run", _) => options.dry_run = true,
            Opt::Long("ring", _) => options.ring = true,
            Opt::Long("once", _) => options.once = true,
            Opt::Long("watch", _) => options.watch = true,
            Opt::Long("socket", path) => options.socket = path.map(PathBuf::from),
            Opt::Long(_, path) => options.run_dir = path.map(PathBuf::from),
        }
    }
    let command = options.operands(&scanner.operands())?;
    // Older releases had `-f` for other commands, where it is ignored.
    options.accept_quorum_loss &= ["version", "expected", "votes"].contains(&command.name);
    Ok(Parsed::Run(command, options))
}

impl Options {
    fn flag(&mut self, letter: char) -> Result<(), Failure> {
        match letter {
            'w' => self.wait = true,
            'q' => self.quorate = true,
            'a' => self.addresses = true,
            '2' | 'P' | 'X' => self.overrides.push((letter, String::new())),
            'd' => self.debug = Some(255),
            'r' => self.reload = Some(0),
            'D' => self.skip_validation = true,
            'f' => self.accept_quorum_loss = true,
            // No effect: there are no OpenAIS services to load (`-A`), no file to distribute
            // (`-S`), and `-i` belongs to older releases.
            'A' | 'S' | 'i' => {}
            _ => return Err(failure(format!("unknown option: {letter}"))),
        }
        Ok(())
    }

    fn value(&mut self, letter: char, value: String) -> Result<(), Failure> {
        match letter {
            't' => self.timeout = Some(number(letter, &value)?),
            'n' => self.name(value)?,
            'F' => self.fields = Some(value),
            'r' => self.reload = Some(number(letter, &value)?),
            'v' | 'e' => {
                number(letter, &value)?;
                self.overrides.push((letter, value));
            }
            'p' => {
                let port = number(letter, &value)?;
                if !(1..=65535).contains(&port) {
                    return Err(failure("Port must be a number between 1 and 65535".to_owned()));
                }
                self.overrides.push((letter, value));
            }
            'N' => {
                let id = number(letter, &value)?;
                if !(1..=4096).contains(&id) {
                    return Err(failure("Node id must be between 1 and 4096".to_owned()));
                }
                self.overrides.push((letter, value));
            }
            'm' if value.parse::<IpAddr>().is_err() => {
                return Err(failure(format!("argument to m ({value}) is not an address")));
            }
            'c' if value.len() > MAX_CLUSTER_NAME_LENGTH => {
                let max = MAX_CLUSTER_NAME_LENGTH;
                return Err(failure(format!("maximum cluster name length is {max}")));
            }
            'c' | 'm' | 'k' | 'C' => self.overrides.push((letter, value)),
            'D' => self.skip_validation = !validation(&value)?,
            'd' => self.debug = Some(number(letter, &value)?),
            _ => return Err(failure(format!("unknown option: {letter}"))),
        }
        Ok(())
    }

    fn name(&mut self, name: String) -> Result<(), Failure> {
        if self.names.len() == MAX_NAMES {
            return Err(failure(format!("maximum of {MAX_NAMES} node names allowed")));
        }
        if name.len() > MAX_NAME_LENGTH {
            return Err(failure(format!("maximum node name length is {MAX_NAME_LENGTH}")));
        }
        self.names.push(name);
        Ok(())
    }

    /// The number of the last option with this letter.
    pub(super) fn number(&self, letter: char) -> Option<u32> {
        let given = self.overrides.iter().rev().find(|(given, _)| *given == letter);
        given.and_then(|(_, value)| value.trim_start().parse().ok())
    }

    /// Finds the command among the operands. The others are arguments of the command.
    fn operands(&mut self, words: &[&str]) -> Result<&'static Command, Failure> {
        if let [first, steps @ ..] = words
            && let Some(command) = commands::find(first).filter(|it| it.name == "what-if")
        {
            self.steps = steps.iter().map(|&word| word.to_owned()).collect();
            return Ok(command);
        }
        let mut found = None;
        for word in words {
            match commands::find(word) {
                Some(_) if found.is_some() => {
                    return Err(failure("can't specify two operations".to_owned()));
                }
                Some(command) => found = Some(command),
                None if *word == "remove" => self.remove = true,
                None if *word == "force" => self.force = true,
                None => return Err(failure(format!("unknown option {word}"))),
            }
        }
        let command = found.ok_or_else(|| failure("no operation specified".to_owned()))?;
        let waits = self.wait || self.quorate;
        if command.name == "join" && self.timeout.is_some() && !waits {
            return Err(failure("timeout is only appropriate with wait".to_owned()));
        }
        let two_node = self.overrides.iter().any(|(letter, _)| *letter == '2');
        // Zero counts as not given, as in CMAN. Two-node mode needs one expected vote.
        if let Some(votes) = self.number('e').filter(|votes| two_node && *votes > 1) {
            let text = format!("expected_votes value ({votes}) invalid in two node mode");
            return Err(failure(text));
        }
        Ok(command)
    }
}

fn failure(text: String) -> Failure {
    Failure::Message(text)
}

fn number(letter: char, value: &str) -> Result<u32, Failure> {
    let number: i64 = value
        .trim_start()
        .parse()
        .map_err(|_| failure(format!("argument to {letter} ({value}) is not an integer")))?;
    if number < 0 {
        return Err(failure(format!("argument to {letter} cannot be negative")));
    }
    u32::try_from(number)
        .map_err(|_| failure(format!("argument to {letter} ({value}) is not an integer")))
}

/// Parses `-D`. An invalid configuration is always refused. The value decides whether `cman_tool`
/// refuses it before the daemon starts (true), or the daemon does (false).
fn validation(value: &str) -> Result<bool, Failure> {
    if value.starts_with(['f', 'F']) {
        return Ok(true);
    }
    if value.starts_with(['w', 'W', 'n', 'N']) {
        return Ok(false);
    }
    let text = "invalid option to -D, it should be 'force', 'warn' or 'none'";
    Err(failure(text.to_owned()))
}

#[cfg(test)]
mod tests;
