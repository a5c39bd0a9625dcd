//! The commands of `cman_tool`: name, help text and handler in one table.
//!
//! The option parser finds commands here by name, and `cman_tool -h` prints the help texts. A new
//! command needs one entry in `COMMANDS`.

use std::fmt;
use std::io::Write;

use super::failure::Failure;
use super::options::Options;
use super::{Context, debug, history, join, kill, leave, links, managers, nodes, print_pending};
use super::{status, top, version, votes, wait, what_if};

/// Column of the explanations.
const HELP_COLUMN: usize = 34;

/// Arguments of a command handler.
pub(super) struct Call<'a> {
    pub(super) options: &'a Options,
    pub(super) context: &'a Context,
    pub(super) out: &'a mut dyn Write,
    pub(super) err: &'a mut dyn Write,
}

pub(super) struct Command {
    pub(super) name: &'static str,
    /// Whether the command is of little use before this node joins. It then also prints the
    /// conditions that the node waits for.
    pub(super) needs_membership: bool,
    /// Command lines, each with its explanation. Both are printed by `-h`.
    help: &'static [(&'static str, &'static str)],
    pub(super) run: fn(Call<'_>) -> Result<(), Failure>,
}

pub(super) static COMMANDS: [Command; 15] = [
    Command {
        name: "join",
        needs_membership: false,
        help: &[(
            "join [-w] [-q] [-t seconds] [options of join]",
            "start the daemon and join the cluster",
        )],
        run: |call| join::run(call.options, call.context, call.out, call.err),
    },
    Command {
        name: "leave",
        needs_membership: false,
        help: &[(
            "leave [remove] [force] [-w] [-t seconds]",
            "leave the cluster and stop the daemon",
        )],
        run: |call| {
            let Call { options, context, out, .. } = call;
            leave::run(options, context.connect()?, context.deadline, out)
        },
    },
    Command {
        name: "wait",
        needs_membership: true,
        help: &[("wait [-q] [-t seconds]", "wait for membership, with -q for quorum")],
        run: |call| {
            let Call { options, context, out, .. } = call;
            wait::run(options, context, out)
        },
    },
    Command {
        name: "status",
        needs_membership: false,
        help: &[(
            "status [--ring]",
            "show this node and the cluster; with --ring, the counters,\n\
             timers and limits of the ring",
        )],
        run: |call| {
            status::run(call.options, &call.context.socket, &mut call.context.connect()?, call.out)
        },
    },
    Command {
        name: "nodes",
        needs_membership: false,
        help: &[("nodes [-a] [-n name] [-F fields]", "show the nodes")],
        run: |call| {
            let Call { options, context, out, err } = call;
            let mut daemon = context.connect()?;
            nodes::run(options, &mut daemon, &context.zone, out)?;
            print_pending(&mut daemon, err)
        },
    },
    Command {
        name: "links",
        needs_membership: true,
        help: &[(
            "links [--watch] [-t seconds]",
            "show the state of each network between each pair of nodes",
        )],
        run: |call| links::run(call.options, call.context, call.out),
    },
    Command {
        name: "history",
        needs_membership: true,
        help: &[("history", "show recent changes of membership and quorum")],
        run: |call| {
            let Call { options, context, out, .. } = call;
            history::run(options, &mut context.connect()?, &context.zone, out)
        },
    },
    Command {
        name: "top",
        needs_membership: false,
        help: &[(
            "top [--once]",
            "show status, nodes and services live until q is typed; with\n\
             --once, print them once",
        )],
        run: |call| top::run(call.options, call.context, call.out),
    },
    Command {
        name: "version",
        needs_membership: false,
        help: &[
            ("version", "show the version of the configuration"),
            (
                "version -r [version] [-f] [--dry-run]",
                "load this node's cluster.conf on all nodes, if it has at least\n\
                 this version and the cluster stays quorate",
            ),
        ],
        run: |call| version::run(call.options, call.context, call.out, call.err),
    },
    Command {
        name: "services",
        needs_membership: false,
        help: &[("services", "show the fence domain, as fence_tool ls does")],
        run: |call| Ok(managers::services(call.context, call.options.json, call.out)?),
    },
    Command {
        name: "kill",
        needs_membership: true,
        help: &[("kill -n name [-n name ...]", "force nodes out of the cluster")],
        run: |call| {
            kill::check(call.options)?;
            kill::run(call.options, &mut call.context.connect()?, call.out, call.err)
        },
    },
    Command {
        name: "debug",
        needs_membership: false,
        help: &[("debug [-d[value]]", "turn debug logging on (-d) or off")],
        run: |call| debug::run(call.options, &mut call.context.connect()?, call.out),
    },
    Command {
        name: "expected",
        needs_membership: false,
        help: &[("expected -e votes [-f]", "set the expected votes of the cluster")],
        run: |call| votes::expected(call.options, &mut call.context.connect()?, call.out),
    },
    Command {
        name: "votes",
        needs_membership: false,
        help: &[("votes -v votes [-n name] [-f]", "set the votes of a node")],
        run: |call| votes::votes(call.options, &mut call.context.connect()?, call.out),
    },
    Command {
        name: "what-if",
        needs_membership: false,
        help: &[(
            "what-if [fail|leave|join name,...] [votes name=votes] [expected votes] ...",
            "show which nodes may fail without loss of quorum, or the quorum\n\
             after each of these steps",
        )],
        run: |call| {
            what_if::run(call.options, &call.context.socket, &mut call.context.connect()?, call.out)
        },
    },
];

pub(super) fn find(name: &str) -> Option<&'static Command> {
    COMMANDS.iter().find(|command| command.name == name)
}

/// The help texts of all commands in two columns.
pub(super) fn help() -> String {
    let mut text = String::new();
    for (form, explanation) in COMMANDS.iter().flat_map(|command| command.help) {
        let mut left = format!("  {form}");
        if left.len() + 2 > HELP_COLUMN {
            text.push_str(&left);
            text.push('\n');
            left.clear();
        }
        for line in explanation.lines() {
            text.push_str(&format!("{left:HELP_COLUMN$}{line}\n"));
            left.clear();
        }
    }
    text
}

impl PartialEq for Command {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Command {}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
