//! `ldap2confdb`: see [`tools::ldif`].

use std::process::ExitCode;

use tools::ldif::{Streams, from_ldif};
use tools::terminal::{self, Output};

fn main() -> ExitCode {
    terminal::run(Output::Data, |_, out, err| {
        from_ldif(std::env::args_os().collect(), &mut Streams { out, err })
    })
}
