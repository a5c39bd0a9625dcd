//! Entry point of the `clustat` command. See [`services::tools::clustat`].

use std::io;
use std::process::ExitCode;

use fence::tools::HostPaths;
use services::tools::clustat;

fn main() -> ExitCode {
    let arguments = std::env::args_os().skip(1).collect();
    let (mut out, mut err) = (io::stdout(), io::stderr());
    ExitCode::from(clustat::run(arguments, &HostPaths::of_process(), &mut out, &mut err))
}
