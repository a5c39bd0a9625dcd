//! Runs a node of the library on a host of the lab.

use std::fs::File;
use std::os::fd::AsFd;

use lab::{Lab, TIMEOUT};
use rustix::thread::move_into_link_name_space;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Calls `start` on a thread with a runtime in the network namespace of a host, and returns its
/// result. Dropping the sender ends the thread.
pub(crate) async fn run_in<T: Send + 'static, F: Future<Output = T>>(
    lab: &Lab,
    host: usize,
    start: impl FnOnce() -> F + Send + 'static,
) -> (T, oneshot::Sender<()>) {
    let space = File::open(lab.network(host)).unwrap();
    let ((started, result), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
    std::thread::spawn(move || {
        move_into_link_name_space(space.as_fd(), None).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            drop(started.send(start().await));
            let _ = stopped.await;
        });
    });
    (timeout(TIMEOUT, result).await.expect("no result in time").unwrap(), stop)
}
