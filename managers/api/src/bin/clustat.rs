//! Entry point of the `clustat` command. See [`services::tools::clustat`].

use std::io;
use std::process::ExitCode;

use api::internal::{HostPaths, problems_for_clustat};
use services::internal::clustat;

fn main() -> ExitCode {
    let (arguments, paths) = (std::env::args_os().skip(1).collect(), HostPaths::of_process());
    let (mut out, mut err) = (io::stdout(), io::stderr());
    ExitCode::from(clustat(arguments, &paths, problems_for_clustat, &mut out, &mut err))
}
