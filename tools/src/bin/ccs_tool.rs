//! `ccs_tool`: see [`tools::ccs`].

use std::process::ExitCode;

use tools::ccs::{self, Environment};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Data, |arguments, out, err| {
        ccs::run(arguments, &Environment::from_env(), out, err)
    })
}
