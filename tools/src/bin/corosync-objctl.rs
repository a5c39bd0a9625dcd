//! `corosync-objctl`: see [`tools::objctl`].

use std::os::fd::AsFd;
use std::process::ExitCode;

use tools::objctl::{self, Environment};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Report, |arguments, out, err| {
        objctl::run(arguments, &Environment::from_env(), std::io::stdin().as_fd(), out, err)
    })
}
