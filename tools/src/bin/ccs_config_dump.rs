//! `ccs_config_dump`: see [`tools::dump`].

use std::process::ExitCode;

use tools::dump::{self, Environment};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Data, |arguments, out, err| {
        dump::run(arguments, &Environment::from_env(), out, err)
    })
}
