//! `clustat`: shows the cluster members, and the state and location of the services.
//!
//! The output is the state that this node has in memory. The tool never waits for other nodes, so
//! it also works without quorum.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use client::Connection;
use fence::tools::HostPaths;
use lexopt::prelude::*;
use runtime::terminal::Printable;

use super::clones::selects;
use super::show::{ClusterView, Options};
use super::{full_name, problems, show, xml};
use crate::shell::control::{Answer, Asker, ControlRequest};

const USAGE: &str = "\
usage: clustat <options>
    -i <interval>      Refresh every <interval> seconds.  May not be used
                       with -x.
    -I                 Display local node ID and exit
    -m <member>        Display status of <member> and exit
    -s <service>       Display status of <service> and exit
    -v                 Display version & cluster plugin and exit
    -x                 Dump information as XML
    -Q\t\t\tReturn 0 if quorate, 1 if not (no output)
    -f\t\t\tEnable fast clustat reports
    -l\t\t\tUse long format for services

";

/// Options that rgmanager lacks, printed after its usage text.
const NEW_OPTIONS: &str = "\
    --json             Print one JSON value
    --events           Print what happens to services, one JSON value a line

";

/// Runs the program and returns its exit status.
pub fn run(
    arguments: Vec<OsString>,
    paths: &HostPaths,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let err = &mut Printable(err);
    let options = match parse(arguments) {
        Ok(options) => options,
        Err((text, complaint)) => {
            // A failure to write the error message cannot be reported.
            let _ = write!(out, "{text}").and_then(|()| write!(err, "{complaint}"));
            return u8::from(!complaint.is_empty());
        }
    };
    execute(&options, paths, out, err).unwrap_or_else(|why| {
        let _ = writeln!(err, "clustat: {why}");
        1
    })
}

fn parse(arguments: Vec<OsString>) -> Result<Options, (String, String)> {
    let mut options = Options::default();
    let mut parser = lexopt::Parser::from_args(arguments);
    let usage = || format!("{USAGE}{NEW_OPTIONS}");
    let misused = |why: lexopt::Error| (USAGE.to_owned(), format!("clustat: {why}\n"));
    while let Some(argument) = parser.next().map_err(misused)? {
        match argument {
            Short('l') => options.long = true,
            Short('f') => {}
            Short('x') => options.xml = true,
            Short(letter @ ('I' | 'Q' | 'v')) => options.word = Some(letter),
            Short('m') => options.member = Some(value(&mut parser).map_err(misused)?),
            Short('s') => options.service = Some(full_name(&value(&mut parser).map_err(misused)?)),
            Short('i') => {
                let seconds = value(&mut parser).map_err(misused)?.trim().parse().unwrap_or(0);
                options.interval = Some(Duration::from_secs(seconds.max(1)));
            }
            Long("json") => options.json = true,
            Long("events") => options.events = true,
            Short('h' | '?') | Long("help") => return Err((usage(), String::new())),
            Short(letter) => {
                return Err((USAGE.to_owned(), format!("clustat: invalid option -- '{letter}'\n")));
            }
            other @ (Long(_) | Value(_)) => return Err(misused(other.unexpected())),
        }
    }
    if options.xml && options.interval.is_some() {
        return Err((USAGE.to_owned(), "Error: Options '-i' and '-x' are not compatible\n".into()));
    }
    Ok(options)
}

fn value(parser: &mut lexopt::Parser) -> Result<String, lexopt::Error> {
    parser.value()?.string()
}

fn execute(
    options: &Options,
    paths: &HostPaths,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> io::Result<u8> {
    if options.word == Some('v') {
        writeln!(out, "clustat version {}", env!("CARGO_PKG_VERSION"))?;
        return Ok(0);
    }
    if options.events {
        return events(paths, out);
    }
    let look = || {
        let mut daemon = Connection::open(&paths.socket, "clustat")?;
        let status = daemon.status()?;
        let device = daemon.device()?.map(|device| (device.name, status.quorum.device > 0));
        Ok::<_, client::Error>((status, daemon.nodes()?, device))
    };
    let mut manager = Asker::open(&paths.run_dir).ok();
    loop {
        let answer =
            manager.as_mut().map(|manager| manager.look(&ControlRequest::Services)).transpose();
        let answer = answer.unwrap_or_else(|why| {
            manager = None;
            // A failure to write the error message cannot be reported.
            let _ = writeln!(err, "clustat: {why}");
            None
        });
        let (status, nodes, device) = match look() {
            Ok(seen) => seen,
            Err(why) => {
                writeln!(err, "Could not connect to CMAN: {why}")?;
                return Ok(1);
            }
        };
        let view = match answer {
            Some(Answer::Services(mut view)) => {
                view.see(&nodes);
                Some(*view)
            }
            Some(_) | None => None,
        };
        let problems = (options.word.is_none() && !options.xml).then(problems::query).flatten();
        let code = once(options, &ClusterView { status, nodes, device, view, problems }, out, err)?;
        let Some(interval) = options.interval else { return Ok(code) };
        out.flush()?;
        let Some(manager) = &mut manager else { return Ok(code) };
        rest(manager, interval)?;
        write!(out, "\x1b[H\x1b[2J")?;
    }
}

/// Sleeps for the interval. Returns early if the manager exits.
fn rest(manager: &mut Asker, interval: Duration) -> io::Result<()> {
    manager.set_reply_timeout(Some(interval))?;
    // No request is pending, so only a timeout or the end of the connection can occur.
    let ended = manager.next_answer().err().map(|why| why.kind());
    manager.set_reply_timeout(None)?;
    match ended {
        Some(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => Ok(()),
        Some(_) | None => Err(io::Error::other("rgmanager has ended")),
    }
}

fn once(
    options: &Options,
    sight: &ClusterView,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> io::Result<u8> {
    match options.word {
        Some('I') => {
            writeln!(out, "{:#010x}", sight.status.me.id)?;
            return Ok(0);
        }
        Some(_) => return Ok(u8::from(!sight.status.quorum.quorate)),
        None => {}
    }
    if options.json {
        writeln!(out, "{}", show::json(sight))?;
    } else if options.xml {
        write!(out, "{}", xml::write(options, sight))?;
    } else {
        write!(Printable(out), "{}", show::table(options, sight))?;
        for hint in show::hints(sight).iter().filter(|_| !options.long) {
            writeln!(err, "clustat: {hint}")?;
        }
        let is_terminal = io::stderr().is_terminal();
        for line in problems::lines(sight.problems.as_deref(), is_terminal) {
            writeln!(err, "clustat: {line}")?;
        }
        // Scripts get the output of rgmanager from a healthy cluster, with or without a key.
        if health::access::has_no_key(&sight.status) && is_terminal {
            writeln!(err, "clustat: {}", health::access::no_key_warning())?;
        }
    }
    Ok(code(options, sight))
}

/// Exit status, which scripts use to query a member or a service.
fn code(options: &Options, sight: &ClusterView) -> u8 {
    const UNKNOWN: u8 = 255;
    if let Some(name) = &options.member {
        let node = sight.nodes.iter().find(|node| node.name.eq_ignore_ascii_case(name));
        return node.map_or(UNKNOWN, |node| u8::from(!show::is_online(node)));
    }
    let Some(view) = &sight.view else { return UNKNOWN };
    let Some(name) = &options.service else { return 0 };
    let code = |name: &String| {
        let shown = view.condition(name);
        match shown.state {
            "starting" | "started" | "stopping" => 0,
            _ => shown.number,
        }
    };
    // A clone runs if any of its instances does.
    let all = view.services.services().keys();
    all.filter(|it| selects(&view.services, Some(name), it)).map(code).min().unwrap_or(UNKNOWN)
}

/// Prints events of the services as they occur.
fn events(paths: &HostPaths, out: &mut dyn Write) -> io::Result<u8> {
    let mut manager = Asker::open(&paths.run_dir)?;
    let mut last = None;
    let mut answer = manager.ask(&ControlRequest::Follow)?;
    while let Answer::Services(view) = answer {
        let newest = view.services.events().back().map_or(0, |event| event.number);
        let seen = *last.get_or_insert(newest);
        for event in view.services.events().iter().filter(|event| event.number > seen) {
            writeln!(out, "{}", serde_json::to_value(event)?)?;
        }
        out.flush()?;
        last = Some(newest);
        answer = manager.next_answer()?;
    }
    Ok(1)
}
