//! `fenced_watchdog`: fence agent that waits until the watchdog of a node has reset it.
//!
//! It follows the conventions of `fence-agents`, so `fenced`, `fence_tool check` and
//! `cluster fence` call it like any other agent. The local `fenced` has the proof
//! ([`crate::watchdog`]).

use std::ffi::OsString;
use std::io::{self, Read};

use lexopt::prelude::*;

use super::HostPaths;
use crate::shell::control as domain;
use crate::watchdog::control::{Answer, Asker, ControlRequest};

const NAME: &str = "fenced_watchdog";

const USAGE: &str = "\
Usage: fenced_watchdog [options]

Fence agent for nodes without a power switch: waits until the watchdog of a node has reset it.

Use it in cluster.conf as <device name=\"watchdog\"/>. fenced must be running on this host.

Options:
  -o, --action <action>    reboot (default), off, status, monitor, metadata
  -n, --nodename <name>    The node
  -h, --help               Print this help, then exit
  -V, --version            Print program version information, then exit

Without options, reads action=<action> and nodename=<name> from standard input.

Exit status:
  0                        The watchdog has reset the node; status: it is running
  1                        There is no proof that the node was reset, or the watchdog is not running

";

/// `off` is listed with a timeout for slow watchdogs.
const METADATA: &str = r#"<?xml version="1.0"?>
<resource-agent name="fenced_watchdog" shortdesc="Watchdog of the lost node, fed by fenced">
<longdesc>Every node resets itself with its own watchdog when it has lost the cluster.</longdesc>
<parameters>
<parameter name="path"><content type="string" default="/dev/watchdog0"/>
<shortdesc lang="en">Watchdog device of the node</shortdesc></parameter>
<parameter name="timeout"><content type="second"/>
<shortdesc lang="en">Timeout in seconds; by default three times the token timeout,
and longer with pause_grace</shortdesc>
</parameter>
</parameters>
<actions>
<action name="reboot" timeout="1800s"/>
<action name="off" timeout="1800s"/>
<action name="status"/>
<action name="monitor"/>
<action name="metadata"/>
</actions>
</resource-agent>
"#;

#[derive(Default)]
struct Request {
    action: Option<String>,
    node: Option<String>,
}

/// Runs the program and returns its exit status.
#[must_use]
pub fn run(arguments: Vec<OsString>, paths: &HostPaths) -> u8 {
    let outcome = match request(arguments) {
        Ok(Some(request)) => carry_out(&request, paths),
        Ok(None) => Ok(String::new()),
        Err(why) => Err(why.to_string()),
    };
    match outcome {
        Ok(text) => {
            print!("{text}");
            0
        }
        Err(why) => {
            eprintln!("{NAME}: {why}");
            1
        }
    }
}

/// Parses the options, or standard input. `None` after `--help` or `--version`.
fn request(arguments: Vec<OsString>) -> Result<Option<Request>, lexopt::Error> {
    let mut parser = lexopt::Parser::from_args(arguments);
    let (mut request, mut has_options) = (Request::default(), false);
    while let Some(argument) = parser.next()? {
        has_options = true;
        match argument {
            Short('o') | Long("action") => request.action = Some(parser.value()?.string()?),
            Short('n') | Long("nodename" | "plug") => {
                request.node = Some(parser.value()?.string()?);
            }
            Short('h') | Long("help") => {
                print!("{USAGE}");
                return Ok(None);
            }
            Short('V') | Long("version") => {
                println!("{NAME} {}", env!("CARGO_PKG_VERSION"));
                return Ok(None);
            }
            other @ (Short(_) | Long(_) | Value(_)) => return Err(other.unexpected()),
        }
    }
    if !has_options {
        let mut input = String::new();
        io::stdin().read_to_string(&mut input).map_err(|why| why.to_string())?;
        for (key, value) in input.lines().filter_map(|line| line.split_once('=')) {
            let field = match key.trim() {
                "action" | "option" => &mut request.action,
                "nodename" => &mut request.node,
                _ => continue,
            };
            *field = Some(value.trim().to_owned()).filter(|value| !value.is_empty());
        }
    }
    Ok(Some(request))
}

/// Returns the last boot id of a node that the fence domain has seen; empty if there is none.
fn boot(node: &str, paths: &HostPaths) -> Result<String, String> {
    let view = domain::Asker::open(&paths.run_dir)
        .and_then(|mut it| it.look(&domain::ControlRequest::Domain));
    let view = match view {
        Ok(domain::Answer::Domain(view)) => view,
        Ok(other) => return Err(format!("fenced has sent an unexpected reply: {other:?}")),
        Err(why) => return Err(format!("fenced does not answer: {why}")),
    };
    let mut nodes = view.domain.nodes().values();
    let found = nodes.find(|known| known.name.eq_ignore_ascii_case(node));
    Ok(found.map(|node| node.boot.clone()).unwrap_or_default())
}

/// Returns the output of a successful action.
fn carry_out(request: &Request, paths: &HostPaths) -> Result<String, String> {
    let node = || request.node.clone().ok_or_else(|| "nodename is missing".to_owned());
    let ask = match request.action.as_deref().unwrap_or("reboot") {
        "metadata" => return Ok(METADATA.to_owned()),
        "off" | "reboot" => {
            let node = node()?;
            ControlRequest::Stop { boot: boot(&node, paths)?, node }
        }
        "status" | "monitor" => ControlRequest::Status { node: node()? },
        other => return Err(format!("unknown action {other:?}")),
    };
    let failed = |why: io::Error| {
        format!("fenced does not answer ({why}): it uses watchdogs once cluster.conf has one")
    };
    let mut fenced = Asker::open(&paths.run_dir).map_err(failed)?;
    // The caller limits the time.
    match fenced.ask(&ask).map_err(failed)? {
        Answer::Done(text) => Ok(format!("{text}\n")),
        Answer::Refused(why) => Err(why),
        other @ Answer::Times { .. } => {
            Err(format!("fenced has sent an unexpected reply: {other:?}"))
        }
    }
}
