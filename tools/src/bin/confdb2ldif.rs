//! `confdb2ldif`: see [`tools::ldif`].

use std::process::ExitCode;

use tools::ldif::{Streams, to_ldif};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Data, |_, out, err| {
        to_ldif(std::env::args_os().collect(), &mut Streams { out, err })
    })
}
