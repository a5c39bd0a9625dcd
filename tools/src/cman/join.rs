//! `cman_tool join`: starts the daemon, which joins the cluster.
//!
//! The command fails if a daemon runs already, and prints why a new one does not start. Options
//! become environment variables of the daemon; an unsupported option is an error.

use std::fs::File;
use std::io::Write;
use std::time::{Duration, Instant};

use client::{Connection, Error};
use serde_json::json;

use super::failure::Failure;
use super::options::Options;
use super::spawn::{self, SpawnOptions};
use super::wait::{self, WaitFor};
use super::{Context, NAME, print_json, qdevice};
use crate::loader::DIRECTORY_LOADER;

/// How long `join` without `-w` waits for membership. It usually follows within this time, so that
/// the next command of a script finds a member.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(2);

/// Supported values of `-C`: file and LDAP directory.
const LOADERS: [&str; 2] = ["xmlconfig", DIRECTORY_LOADER];

pub(super) fn run(
    options: &Options,
    context: &Context,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), Failure> {
    let variables = variables(options)?;
    match Connection::open(&context.socket, NAME) {
        Ok(_) => return Err(Failure::Message("Node is already active".to_owned())),
        Err(Error::NotRunning(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let pid =
        match validate(options, context).and_then(|()| start(options, context, variables, err)) {
            Ok(pid) => pid,
            Err(failure) => {
                // CMAN prints an empty line in place of the validated configuration.
                if failure.is_invalid_configuration() && !options.json {
                    writeln!(out)?;
                }
                return Err(failure);
            }
        };
    let mut daemon = context.connect()?;
    qdevice::start(&mut daemon, err)?;
    if options.quorate {
        wait::until(context, WaitFor::Quorum, context.deadline)?;
    } else if options.wait {
        wait::until(context, WaitFor::Membership, context.deadline)?;
    } else {
        let settled =
            wait::until(context, WaitFor::Membership, Some(Instant::now() + MEMBERSHIP_TIMEOUT));
        match settled {
            Ok(_) | Err(Failure::TimedOut) => {}
            Err(failure) => return Err(failure),
        }
    }
    if options.json {
        print_json(out, &json!({ "joined": true, "pid": pid }))?;
    }
    Ok(())
}

/// Checks that the configuration file exists. The daemon validates its content.
fn validate(options: &Options, context: &Context) -> Result<(), Failure> {
    let path = context.config();
    let mut overrides = options.overrides.iter();
    let needed = !options.skip_validation
        && !overrides.any(|(letter, _)| *letter == 'X')
        && !uses_directory(options, context);
    if !needed || File::open(path).is_ok() {
        return Ok(());
    }
    let path = path.display();
    let why = format!("I/O warning : failed to load external entity \"{path}\"");
    Err(Failure::invalid_configuration(vec![why]))
}

/// Whether the configuration comes from an LDAP directory. `-C` overrides the environment.
fn uses_directory(options: &Options, context: &Context) -> bool {
    let option = options.overrides.iter().rev().find(|(letter, _)| *letter == 'C');
    let own = option.map(|(_, value)| value.as_str());
    own.or(context.environment.loader.as_deref()) == Some(DIRECTORY_LOADER)
}

fn start(
    options: &Options,
    context: &Context,
    mut variables: Vec<(&'static str, String)>,
    err: &mut dyn Write,
) -> Result<u32, Failure> {
    if uses_directory(options, context) && options.overrides.iter().all(|it| it.0 != 'X') {
        variables.push(("CONFIG_LOADER", DIRECTORY_LOADER.to_owned()));
    }
    let spawn_options = SpawnOptions {
        variables,
        show_log: options.debug.is_some(),
        skip_validation: options.skip_validation,
    };
    spawn::start(context, spawn_options, err)
}

/// Environment variables of the daemon for the options of `join`. They override the configuration.
fn variables(options: &Options) -> Result<Vec<(&'static str, String)>, Failure> {
    let mut variables = Vec::new();
    if let Some(name) = options.names.first() {
        variables.push(("CMAN_NODENAME", name.clone()));
    }
    if let Some(debug) = options.debug {
        variables.push(("CMAN_DEBUG", debug.to_string()));
    }
    for (letter, value) in &options.overrides {
        let (name, value) = match letter {
            'm' => ("CMAN_MCAST_ADDR", value.as_str()),
            'p' => ("CMAN_IP_PORT", value.as_str()),
            'k' => ("CMAN_KEYFILE", value.as_str()),
            'c' => ("CMAN_CLUSTER_NAME", value.as_str()),
            'N' => ("CMAN_NODEID", value.as_str()),
            'P' => ("CLUSTER_NO_REALTIME", "true"),
            '2' => ("CMAN_2NODE", "1"),
            'X' => ("CMAN_NOCONFIG", "1"),
            // CMAN ignores zero votes here.
            'v' | 'e' if value.trim_start_matches('0').is_empty() => continue,
            'v' => ("CMAN_VOTES", value.as_str()),
            'e' => ("CMAN_EXPECTEDVOTES", value.as_str()),
            'C' if LOADERS.contains(&value.as_str()) => ("CONFIG_LOADER", value.as_str()),
            'C' => {
                let [file, directory] = LOADERS;
                return Err(Failure::Message(format!(
                    "configuration loader {value} is not supported: {file} and {directory} are"
                )));
            }
            _ => return Err(Failure::Message(format!("unknown option: {letter}"))),
        };
        variables.push((name, value.to_owned()));
    }
    Ok(variables)
}

#[cfg(test)]
mod tests;
