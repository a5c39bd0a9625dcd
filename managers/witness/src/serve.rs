//! `cluster-witness serve`: the witness of other clusters, as a small HTTP server.
//!
//! It offers `GET` and conditional `PUT` of `/NAME/record` and `/NAME/test`. It knows no secret of
//! a cluster, and trusts no client. One thread serves the network; [`directory`] has the threads
//! for the disk.

mod connections;
mod directory;
pub mod fuzz;
mod log;
mod requests;

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

use confdb::witness::DEFAULT_PORT;
use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tracing::info;

use self::directory::Directory;

/// Connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Keep the records in this directory, and create it if it is missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Listen on this address [default: port 5406 of all IPv4 and IPv6 addresses]
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// Refuse new clusters above this number
    #[arg(long, value_name = "NUMBER", default_value = "250")]
    max_clusters: NonZeroUsize,
}

/// Why the server did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    #[error("cannot use the directory {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("cannot listen on {address}: {source}; --listen sets another address")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("cannot start: {0}")]
    Start(io::Error),
}

/// Serves until the process gets SIGTERM.
pub(crate) fn run(options: &Options) -> Result<(), ServeError> {
    // This fails only if the log has been started already.
    let _ = runtime::log::start(env!("CARGO_CRATE_NAME"), None);
    let path = options.directory.display();
    let directory = Directory::open(&options.directory, options.max_clusters.get())
        .map_err(|source| ServeError::Directory { path: options.directory.clone(), source })?;
    let socket = listen(options.listen)?;
    let serve = async {
        let listener = TcpListener::from_std(socket.into())?;
        let mut terminate = signal(SignalKind::terminate())?;
        info!("serving {path} on {}", listener.local_addr()?);
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
        tokio::select! {
            never = connections::accept(listener, Arc::new(directory)) => match never {},
            _ = terminate.recv() => Ok(()),
        }
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(directory::THREADS).build();
    runtime.and_then(|it| it.block_on(serve)).map_err(ServeError::Start)
}

fn listen(address: Option<SocketAddr>) -> Result<Socket, ServeError> {
    let address = address.unwrap_or_else(|| match Socket::new(Domain::IPV6, Type::STREAM, None) {
        Ok(_) => (Ipv6Addr::UNSPECIFIED, DEFAULT_PORT).into(),
        Err(_) => (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into(),
    });
    bind(address).map_err(|source| ServeError::Listen { address, source })
}

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}
