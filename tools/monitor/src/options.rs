//! Command line and environment variables of `cluster-monitor`. Hooks can be given in a variable,
//! because other users can read the command line, and a web address may contain a secret.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Parser, Subcommand};

use crate::clusters::Monitors;
use crate::hooks::Hook;
use crate::password;

/// Default port of `ha_cluster_exporter`, which Prometheus may already scrape.
const PORT: u16 = 9664;

/// Export the state of the cluster as a web page and as Prometheus metrics (/metrics), and send
/// events to programs and web addresses.
#[derive(Clone, PartialEq, Eq, Debug, Parser)]
#[command(
    name = "cluster-monitor",
    version,
    after_help = VARIABLES,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true
)]
pub struct Options {
    #[command(subcommand)]
    pub task: Option<Task>,
    /// Address to listen on, may be repeated; default 127.0.0.1:9664. Everybody who can connect to
    /// it can read the names, addresses and state of all nodes
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Vec<SocketAddr>,
    /// Full path of a program, or an http:// or https:// address, that receives each event; may be
    /// repeated
    #[arg(long, value_name = "PROGRAM|URL")]
    pub hook: Vec<Hook>,
    /// Show the health of another cluster: the address of its monitor, or those of several of its
    /// nodes separated by commas; may be repeated
    #[arg(long, value_name = "URL[,URL]")]
    pub cluster: Vec<Monitors>,
    /// Timeout for one event per hook
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub hook_limit: Duration,
}

/// Other tasks. Actions on the page, for operators who log in, are off until root enables them.
#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub enum Task {
    /// Set the password for actions on the page: asks for it, or reads a line from standard input.
    Password {
        /// Where to store its hash. Only root can read the file.
        #[arg(long, value_name = "PATH", default_value = password::FILE)]
        file: PathBuf,
    },
    /// Run the actions of operators who have logged in: cluster-actions.service.
    Actions {
        /// File with the hash of the password.
        #[arg(long, value_name = "PATH", default_value = password::FILE)]
        file: PathBuf,
    },
    /// Send events to the programs and addresses of cluster alert add: cluster-alerts.service.
    Alerts,
}

const VARIABLES: &str = "\
Environment: CLUSTER_MONITOR_LISTEN, CLUSTER_MONITOR_HOOKS and CLUSTER_MONITOR_CLUSTERS (lists
separated by blanks) apply if the options are not given. CLUSTER_RUN_DIR and CLUSTER_SOCKET select
the cluster daemon.";

#[derive(Debug, thiserror::Error)]
#[error("{name}: {why}")]
pub struct InvalidVariable {
    name: &'static str,
    why: Box<dyn Error>,
}

impl Options {
    /// Applies environment variables, then defaults, to options that were not given.
    ///
    /// # Errors
    /// A variable has an invalid value.
    pub fn complete(
        mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, InvalidVariable> {
        if self.listen.is_empty() {
            self.listen = list("CLUSTER_MONITOR_LISTEN", &variable)?;
        }
        if self.listen.is_empty() {
            self.listen.push((Ipv4Addr::LOCALHOST, PORT).into());
        }
        if self.hook.is_empty() {
            self.hook = list("CLUSTER_MONITOR_HOOKS", &variable)?;
        }
        if self.cluster.is_empty() {
            self.cluster = list("CLUSTER_MONITOR_CLUSTERS", &variable)?;
        }
        Ok(self)
    }
}

fn list<T: FromStr<Err: Error + 'static>>(
    name: &'static str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Vec<T>, InvalidVariable> {
    let text = variable(name).unwrap_or_default();
    let words = text.split_whitespace();
    words
        .map(|word| word.parse().map_err(|why| InvalidVariable { name, why: Box::new(why) }))
        .collect()
}

fn seconds(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(seconds @ 1..=600) => Ok(Duration::from_secs(seconds)),
        Ok(_) | Err(_) => Err("must be 1 to 600 seconds".to_owned()),
    }
}

#[cfg(test)]
mod tests;
