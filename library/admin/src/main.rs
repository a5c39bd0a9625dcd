//! `clusterd-admin`: the tool for the operators of any program that embeds a node.

mod connection;
mod options;

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use clusterd::admin::{Health, Participant, Query, Request};
use serde_json::Value;

use self::connection::Connection;
use self::options::{Command, Options, Target};

type Failure = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    // Damaged files and a wrong clock are only logged.
    tracing_subscriber::fmt().with_writer(io::stderr).without_time().with_target(false).init();
    let Err(why) = run(Options::parse().command) else { return ExitCode::SUCCESS };
    // A reader such as `head` has seen enough.
    if why.downcast_ref::<io::Error>().is_none_or(|it| it.kind() != io::ErrorKind::BrokenPipe) {
        eprintln!("clusterd-admin: {}", text::printable_lines(&why.to_string()));
    }
    ExitCode::FAILURE
}

fn run(command: Command) -> Result<(), Failure> {
    let ask = |node: Target, request| Connection::open(&node.dir, &request);
    match command {
        Command::Found { node, code: None } => {
            let dir = node.dir.display().to_string();
            let code: String = ask(node, Request::Found { code: None })?.result()?;
            Err(format!(
                "nothing is founded yet. If this cluster has existed before, check the volumes, or \
                 restore it. To found a new, empty one, run:\nclusterd-admin found {dir} {code}"
            )
            .into())
        }
        Command::Found { node, code } => {
            let id: String = ask(node, Request::Found { code })?.result()?;
            print(&format!("founded the cluster {id}"))
        }
        Command::Status { node, before_stop, json } => {
            let mut health: Health = ask(node, Request::Status)?.result()?;
            health.unopened.retain(|_| !before_stop);
            if before_stop && health.is_indispensable {
                let text = "the other voter cannot continue alone: add a third one, or a witness";
                health.problems.push(text.to_owned());
            }
            status(&health, json)
        }
        Command::Members { node, json } => members(ask(node, Request::Members)?.result()?, json),
        Command::List(node) => {
            ask(node, Request::List)?.result::<Vec<String>>()?.iter().try_for_each(|it| print(it))
        }
        Command::Get { node, map, key, prefix } => {
            let prefix = prefix.unwrap_or_default();
            let query = key.map_or(Query::Scan { prefix }, |key| Query::Get { key });
            print_rows(ask(node, Request::Map { name: map, query })?)
        }
        Command::Watch { node, map, prefix, after } => {
            let query = Query::Watch { prefix: prefix.unwrap_or_default(), after };
            print_rows(ask(node, Request::Map { name: map, query })?)
        }
        Command::Backup { node, file, without } => {
            backup(ask(node, Request::Backup { without })?.into_backup()?, &file)
        }
        Command::Verify { source } => print_contents(&clusterd::verify(&source)?),
        Command::Restore { cluster, source, dir, accept_damage } => {
            check_owner(&dir)?;
            if source.is_dir() && !accept_damage {
                let hint = "To use the readable part of damaged files, add --accept-damage";
                clusterd::verify(&source).map_err(|why| format!("{why}\n{hint}"))?;
            }
            print_contents(&clusterd::recover(&cluster, &source, &dir)?)?;
            print("That was the source. The new cluster has another id.")?;
            print("Start this node as this user, and the other voters with empty directories.")
        }
        Command::AddVoter { node, id, host } => ask(node, Request::AddVoter { id, host })?.result(),
        Command::RemoveVoter { node, id } => ask(node, Request::RemoveVoter { id })?.result(),
        Command::Retire { node, name } => ask(node, Request::Retire { name })?.result(),
        Command::Forget { node, name } => ask(node, Request::Forget { name })?.result(),
    }
}

/// Root must not create files in the directory of another user, whose program could not open them.
fn check_owner(dir: &Path) -> Result<(), Failure> {
    let Ok(files) = dir.read_dir() else { return Ok(()) };
    let files = files.filter_map(|it| it.ok()?.metadata().ok());
    let other = files.chain(dir.metadata()).map(|it| it.uid()).find(|user| *user != 0);
    let is_root = Path::new("/proc/self").metadata()?.uid() == 0;
    other.filter(|_| is_root).map_or(Ok(()), |user| {
        Err(format!("{} belongs to user {user}: run this as that user", dir.display()).into())
    })
}

fn print(line: &str) -> Result<(), Failure> {
    Ok(writeln!(io::stdout(), "{}", text::printable(line))?)
}

/// JSON allows some characters that must not reach a terminal, so they get escapes, too.
fn print_json(value: &Value) -> Result<(), Failure> {
    let escape = |letter: char| {
        if text::is_control(letter) {
            format!("\\u{:04x}", u32::from(letter))
        } else {
            letter.into()
        }
    };
    print(&value.to_string().chars().map(escape).collect::<String>())
}

fn print_rows(mut connection: Connection) -> Result<(), Failure> {
    while let Some(row) = connection.next_row()? {
        print_json(&row)?;
    }
    Ok(())
}

fn print_contents(contents: &clusterd::Contents) -> Result<(), Failure> {
    contents.to_string().lines().try_for_each(print)
}

fn status(health: &Health, json: bool) -> Result<(), Failure> {
    let state = |is_ready| if is_ready { "ready" } else { "not ready" };
    if json {
        print_json(&serde_json::to_value(health)?)?;
    } else {
        let cluster = health.cluster.as_ref().map(|id| format!(" of the cluster {id}"));
        print(&format!(
            "node {}{}: {}",
            health.node,
            cluster.unwrap_or_default(),
            state(health.is_ready)
        ))?;
        for (name, it) in &health.replicas {
            let keys = it.keys.map(|count| format!(", {count} keys")).unwrap_or_default();
            let order =
                it.sequencer.map(|id| format!(", ordered by node {id}")).unwrap_or_default();
            print(&format!("{name}: {}, entry {}{keys}{order}", state(it.is_ready), it.applied))?;
        }
        health.problems.iter().try_for_each(|it| print(&format!("PROBLEM {it}")))?;
        for (node, name) in &health.unopened {
            print(&format!("PROBLEM {name} is not open on node {node}: open it, or retire it"))?;
        }
    }
    if health.is_ready && health.problems.is_empty() && health.unopened.is_empty() {
        return Ok(());
    }
    Err("the cluster is not healthy".into())
}

fn members(all: Vec<Participant>, json: bool) -> Result<(), Failure> {
    if json {
        return print_json(&serde_json::to_value(all)?);
    }
    for Participant { id, name, is_member, guests } in all {
        let guests: Vec<String> = guests.iter().map(ToString::to_string).collect();
        let label = if guests.is_empty() { "" } else { ", guests " };
        let state = if is_member { "member" } else { "absent" };
        print(&format!("node {id} at {name}: {state}{label}{}", guests.join(" ")))?;
    }
    Ok(())
}

/// Replaces the file after the new content is verified and synced.
fn backup(mut input: impl io::Read, path: &Path) -> Result<(), Failure> {
    if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
        return Err(format!("{} is no regular file", path.display()).into());
    }
    if path.exists() && path.with_file_name("replicas.redb").exists() {
        let refusal = |_| format!("{} is in a state_dir, and is no backup", path.display());
        clusterd::verify(path).map_err(refusal)?;
    }
    let staged = os::file::with_suffix(path, &format!(".new-{}", std::process::id()));
    let mut contents = None;
    let write = |staged: &Path| {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(staged)?;
        io::copy(&mut input, &mut file)?;
        contents = Some(clusterd::verify(staged).map_err(io::Error::other)?);
        file.sync_all()
    };
    let failed = |why| format!("cannot write {}: {why}", path.display());
    os::file::replace_with(path, &staged, write).map_err(failed)?;
    contents.iter().try_for_each(print_contents)
}
