//! `cman_tool`: see [`tools::cman`].

use std::process::ExitCode;

use tools::cman::{self, Environment};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Report, |arguments, out, err| {
        cman::run(arguments, &Environment::from_env(), out, err)
    })
}
