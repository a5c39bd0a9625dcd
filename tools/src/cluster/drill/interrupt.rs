//! Turns Ctrl-C, SIGTERM and the loss of the terminal into a flag, so that a drill can put the
//! services back. A second Ctrl-C or SIGTERM ends the process.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{SignalKind, signal};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

const FIRST: &str =
    "cluster: putting the services back; another interrupt leaves them as they are\n";
const SECOND: &str = "cluster: interrupted: services may run on other nodes than before\n";

pub(super) fn catch() -> io::Result<&'static AtomicBool> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let [interrupt, terminate, hangup] = runtime.block_on(async { kinds.map(signal) });
    let (mut interrupt, mut terminate, mut hangup) = (interrupt?, terminate?, hangup?);
    // The main thread holds the lock of the stream, and an error of it cannot be reported.
    let print = |text: &str| _ = rustix::io::write(io::stderr(), text.as_bytes());
    std::thread::spawn(move || {
        loop {
            let kind = runtime.block_on(async {
                tokio::select! {
                    _ = interrupt.recv() => kinds[0],
                    _ = terminate.recv() => kinds[1],
                    _ = hangup.recv() => kinds[2],
                }
            });
            if !IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
                print(FIRST);
            } else if kind != SignalKind::hangup() {
                print(SECOND);
                std::process::exit(128 + kind.as_raw_value());
            }
        }
    });
    Ok(&IS_INTERRUPTED)
}
