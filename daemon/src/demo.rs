//! `clusterd demo`: starts a cluster of up to 16 nodes on one machine, kills a node, shows how the
//! others detect the failure, and restarts it. Neither root nor a second machine is needed.
//!
//! Each node is a real daemon: this program, with an ordinary cluster.conf. Nodes run in network
//! namespaces, or on loopback addresses where the kernel allows no user namespaces. No process or
//! namespace outlives the demonstration, even if it is killed. Its temporary directory is removed
//! unless it gets a SIGKILL.
//!
//! The crate [`testbed`] provides the virtual hosts. Live tests use it as well.

mod hosts;
mod listen;
mod screen;
mod script;
mod views;

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Instant;

use clap::Parser;
use testbed::home::Home;
use testbed::lan::{ETHERNET_MTU, Lan};
use testbed::loopback::free_port;
use testbed::scratch::Scratch;
use testbed::{conf, lan};

use self::hosts::{ERROR_PREFIX, Hosts};
use self::screen::Screen;
use self::script::{End, Node, Script};
use self::views::Views;

const CLUSTER: &str = "demo";

/// Exit status after Ctrl-C, as in shells: 128 + SIGINT.
const INTERRUPTED: u8 = 130;

/// Runs a whole cluster on this machine: starts it, kills a node, shows how the others notice,
/// restarts the node, and removes everything at the end.
#[derive(Debug, Parser)]
#[command(name = "clusterd demo", bin_name = "clusterd demo", version)]
struct Options {
    /// Number of nodes, 1 to 16.
    #[arg(long, default_value_t = 3, value_name = "N",
          value_parser = clap::value_parser!(u8).range(1..=16))]
    nodes: u8,
    /// Leave the cluster running until Ctrl-C, and show how to query it.
    #[arg(long)]
    keep: bool,
    /// Use loopback addresses even if network namespaces are available.
    #[arg(long)]
    loopback: bool,
    /// Test whether network namespaces can be created here, and exit.
    #[arg(long, hide = true)]
    probe: bool,
    /// Run a daemon that is killed when its parent process ends.
    #[arg(long, hide = true)]
    mortal: bool,
    /// Command line of that daemon.
    #[arg(last = true, hide = true)]
    daemon: Vec<OsString>,
}

/// Parses the command line after `demo` and runs the demonstration. The caller must still be
/// single-threaded, because `unshare(CLONE_NEWUSER)` fails in a process with several threads.
#[must_use]
pub fn main() -> ExitCode {
    let options = Options::parse_from(std::env::args_os().skip(1));
    if options.mortal {
        let why = hosts::exec_with_parent_death_signal(&options.daemon);
        eprintln!("{ERROR_PREFIX}cannot start a daemon: {why}");
        return ExitCode::FAILURE;
    }
    let ended = if options.probe { probe() } else { demonstrate(&options) };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(End::Interrupted) => ExitCode::from(INTERRUPTED),
        Err(End::Output(why)) => {
            eprintln!("{ERROR_PREFIX}cannot print: {why}");
            ExitCode::FAILURE
        }
        Err(End::Failed(why)) => {
            eprintln!("{ERROR_PREFIX}{why}");
            ExitCode::FAILURE
        }
    }
}

fn probe() -> Result<(), End> {
    let scratch = scratch()?;
    let tried = hosts::try_out(&scratch.path().join("hosts"));
    tried.map_err(|why| End::Failed(why.to_string()))
}

fn demonstrate(options: &Options) -> Result<(), End> {
    let signals = listen::block().map_err(|why| failed("block signals", why))?;
    let reason = if options.loopback {
        Some("requested by --loopback".to_owned())
    } else {
        hosts::probe().err().map(|why| why.to_string())
    };
    let scratch = scratch()?;
    scratch.go_on_panic();
    let dir = scratch.path().to_owned();
    let mut out = io::stdout();
    introduce(&mut out, options, reason.as_deref(), &dir)?;
    let ended = on_stage(&mut out, options, reason.is_none(), scratch.path(), signals);
    drop(scratch);
    let remains = dir.exists();
    match ended {
        Ok(()) | Err(End::Interrupted) if remains => {
            Err(End::Failed(format!("{} could not be removed", dir.display())))
        }
        Ok(()) | Err(End::Interrupted) => {
            writeln!(out, "  Nothing is left behind.")?;
            ended
        }
        Err(End::Output(_) | End::Failed(_)) => ended,
    }
}

fn introduce(
    out: &mut dyn Write,
    options: &Options,
    no_network: Option<&str>,
    dir: &Path,
) -> io::Result<()> {
    let count = usize::from(options.nodes);
    let (nodes, real) =
        if count == 1 { ("node", "a real daemon") } else { ("nodes", "each a real daemon") };
    let (first, last) = (lan::address(0), lan::address(count - 1));
    match no_network {
        None => writeln!(
            out,
            "A cluster of {count} {nodes}, {real} on a host of its own, iscsi1 and so on: network\n\
             namespaces at addresses {first} to {last}. They talk by multicast."
        )?,
        Some(why) => writeln!(
            out,
            "A cluster of {count} {nodes}, {real}, at addresses 127.0.0.1 and so on. They talk by\n\
             unicast, since network namespaces are not used: {why}."
        )?,
    }
    writeln!(out, "All files are in {} and are removed at the end.\n", dir.display())
}

fn on_stage(
    out: &mut dyn Write,
    options: &Options,
    on_a_network: bool,
    dir: &Path,
    signals: listen::Blocked,
) -> Result<(), End> {
    let begin = Instant::now();
    let program = std::env::current_exe().map_err(|why| failed("find this program", why))?;
    let count = usize::from(options.nodes);
    let names: Vec<String> = (0..count).map(|index| Hosts::name(on_a_network, index)).collect();
    let (hosts, cman) = if on_a_network {
        lan::own_user_namespace().map_err(|why| End::Failed(why.to_string()))?;
        let made = Lan::new(&names, ETHERNET_MTU, &dir.join("hosts"));
        (Hosts::Network(made.map_err(|why| End::Failed(why.to_string()))?), String::new())
    } else {
        let port = free_port(count).map_err(|why| failed("find a port", why))?;
        (Hosts::Loopback, format!("transport=\"udpu\" port=\"{port}\""))
    };
    let config = dir.join("cluster.conf");
    fs::write(&config, conf::text(CLUSTER, &names, &cman))
        .map_err(|why| failed("write cluster.conf", why))?;
    let nodes = names.into_iter().map(|name| node(dir, &config, name));
    let nodes = nodes.collect::<Result<Vec<Node>, End>>()?;
    let (sender, events) = mpsc::channel();
    signals.listen(sender.clone());
    let mut script = Script {
        screen: Screen::new(out, begin, count),
        nodes,
        hosts: &hosts,
        program: &program,
        sender,
        events,
        views: Views::default(),
        blocked: false,
        free: false,
    };
    script.play(options.keep)
}

fn node(dir: &Path, config: &Path, name: String) -> Result<Node, End> {
    let home: PathBuf = dir.join(&name);
    let home = Home::new(home, config.to_owned()).map_err(|why| failed("make a directory", why))?;
    Ok(Node::new(name, home))
}

fn scratch() -> Result<Scratch, End> {
    Scratch::new("clusterd-demo").map_err(|why| failed("make a directory for all files", why))
}

fn failed(what: &str, why: impl std::fmt::Display) -> End {
    End::Failed(format!("cannot {what}: {why}"))
}

#[cfg(test)]
mod tests;
