//! Entry point of `cluster-witness`.

mod proof;
mod serve;

use std::process::ExitCode;

use clap::Parser;

/// Serves as the witness of other clusters, or tests a witness.
#[derive(Debug, Parser)]
#[command(name = "cluster-witness", version)]
enum Verb {
    /// Be the witness of clusters on other hosts
    Serve(serve::Options),
    /// Prove that a store refuses stale writes
    Test(proof::Options),
}

fn main() -> ExitCode {
    let result = match Verb::parse() {
        Verb::Serve(options) => serve::run(&options),
        Verb::Test(options) => proof::run(&options),
    };
    result
        .inspect_err(|why| eprintln!("cluster-witness: {why}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
