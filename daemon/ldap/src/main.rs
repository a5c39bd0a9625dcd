//! `clusterd-directory`, the program behind the command `clusterd directory`. All code is in the
//! library.

use std::process::ExitCode;

fn main() -> ExitCode {
    ldap::main()
}
