//! The command line of `cluster-witness`, for its `main` and for the demonstration.

use std::error::Error;
use std::process::ExitCode;

use clap::Parser;

use crate::proof::{self, ProofError};
use crate::{serve, vote};

/// Gives a cluster of two hosts a third vote, from a bucket or a small server.
#[derive(Parser)]
#[command(name = "cluster-witness", version)]
enum Command {
    /// Give this node the vote of the witness in its configuration.
    ///
    /// Runs until SIGTERM, and is idle while the configuration has no witness. The credentials of a
    /// bucket are in /etc/cluster/witness.credentials, and the identity of the node is in
    /// /var/lib/cluster/witness.json.
    Vote,
    /// Serve as the witness of other clusters.
    Serve(serve::Options),
    /// Prove from this host that a store refuses stale writes.
    Test(proof::Options),
}

/// Runs the command in the arguments of this process.
#[must_use]
pub fn main() -> ExitCode {
    let result: Result<(), Box<dyn Error>> = match Command::parse() {
        Command::Vote => vote::run(),
        Command::Serve(options) => serve::run(&options).map_err(Into::into),
        Command::Test(options) => proof::run(&options).map_err(Into::into),
    };
    let Err(why) = result else { return ExitCode::SUCCESS };
    eprintln!("cluster-witness: {}", text::printable(&why.to_string()));
    if matches!(why.downcast_ref(), Some(ProofError::CredentialsOnInput(_))) {
        return ExitCode::from(confdb::witness::EXIT_INVALID_CREDENTIALS);
    }
    ExitCode::FAILURE
}
