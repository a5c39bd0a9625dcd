//! Entry point of the `cluster-lock` command. See [`fence::tools::lock`].

use std::process::ExitCode;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = std::env::args_os().skip(1).collect();
    ExitCode::from(fence::cluster_lock(arguments).await)
}
