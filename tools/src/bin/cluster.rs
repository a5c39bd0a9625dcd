//! `cluster`: see [`tools::cluster`].

use std::io;
use std::process::ExitCode;

use tools::ldif::Streams;

fn main() -> ExitCode {
    // Standard error is not locked, because a thread writes the log of `cluster fence watch`.
    let (mut out, mut err) = (io::stdout().lock(), io::stderr());
    let arguments = std::env::args_os().collect();
    let code = tools::cluster::run(arguments, &mut Streams { out: &mut out, err: &mut err });
    ExitCode::from(code)
}
