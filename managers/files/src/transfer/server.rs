//! Accepts the connections of other nodes.
//!
//! A connection is a stranger until its first request proves that it has the secret. Strangers have
//! a limit of their own, and a new one closes the oldest of the busiest address. So idle
//! connections cannot lock the members out.

use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::net::{IpAddr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use os::channel;

use super::export::{Provider, answer};
use super::secrets::Secrets;
use super::{Request, configure, receive, send};

/// Maximum number of connections that have not sent a request yet.
const MAX_STRANGERS: usize = 128;

/// Maximum number of all connections. More are closed.
const MAX_CONNECTIONS: usize = 640;

/// Delay after an error of the kernel, such as too many open files.
const RETRY_DELAY: Duration = Duration::from_millis(200);

struct Server {
    secrets: Secrets,
    provider: Box<dyn Provider + Send + Sync>,
    /// The oldest first.
    strangers: Mutex<Vec<(IpAddr, Arc<TcpStream>)>>,
}

/// Accepts connections in the background until the process ends.
pub(crate) fn start(
    listener: TcpListener,
    secrets: Secrets,
    provider: Box<dyn Provider + Send + Sync>,
) {
    let server = Arc::new(Server { secrets, provider, strangers: Mutex::default() });
    thread::spawn(move || {
        loop {
            match listener.accept() {
                // Every connection holds a reference.
                Ok(_) if Arc::strong_count(&server) > MAX_CONNECTIONS => {}
                Ok((stream, address)) => {
                    let (server, stream) = (Arc::clone(&server), Arc::new(stream));
                    server.admit(address.ip(), &stream);
                    // A failed connection concerns only the other node, which reports it.
                    let _ = thread::Builder::new().spawn(move || {
                        let _ = server.serve(&stream);
                        server.forget(&stream);
                    });
                }
                Err(_) => thread::park_timeout(RETRY_DELAY),
            }
        }
    });
}

impl Server {
    fn admit(&self, address: IpAddr, stream: &Arc<TcpStream>) {
        let mut strangers = self.strangers.lock().unwrap_or_else(PoisonError::into_inner);
        if strangers.len() >= MAX_STRANGERS {
            let count =
                |index: &usize| strangers.iter().filter(|it| it.0 == strangers[*index].0).count();
            let oldest = (0..strangers.len()).rev().max_by_key(count).unwrap_or_default();
            // Its thread ends with the next read.
            let _ = strangers.remove(oldest).1.shutdown(Shutdown::Both);
        }
        strangers.push((address, Arc::clone(stream)));
    }

    fn forget(&self, stream: &Arc<TcpStream>) {
        let mut strangers = self.strangers.lock().unwrap_or_else(PoisonError::into_inner);
        strangers.retain(|(_, it)| !Arc::ptr_eq(it, stream));
    }

    fn serve(&self, stream: &Arc<TcpStream>) -> io::Result<()> {
        configure(stream)?;
        let mut generation = [0];
        (&**stream).read_exact(&mut generation)?;
        let secret = || self.secrets.valid(generation[0]).ok_or(ErrorKind::PermissionDenied);
        let token = secret()?;
        let mut keys = channel::accept(&**stream, &token)?;
        let mut reader = BufReader::new(&**stream);
        let mut request: Request = receive(&mut reader, &mut keys)?;
        self.forget(stream);
        let mut writer = BufWriter::with_capacity(64 << 10, &**stream);
        loop {
            if secret()? != token {
                return Err(ErrorKind::PermissionDenied.into());
            }
            answer(&*self.provider, request, &mut |reply| send(&mut writer, &mut keys, &reply))?;
            // Replies to requests that have arrived together leave together.
            if reader.buffer().is_empty() {
                writer.flush()?;
            }
            request = receive(&mut reader, &mut keys)?;
        }
    }
}
