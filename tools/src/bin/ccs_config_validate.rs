//! `ccs_config_validate`: see [`tools::validate`].

use std::process::ExitCode;

use tools::terminal::{self, Output};
use tools::validate::{self, Environment};

fn main() -> ExitCode {
    terminal::run(Output::Report, |arguments, out, err| {
        validate::run(arguments, &Environment::from_env(), out, err)
    })
}
