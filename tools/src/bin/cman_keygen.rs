//! `cman_keygen`: see [`tools::keygen`].

use std::process::ExitCode;

use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Report, tools::keygen::run)
}
