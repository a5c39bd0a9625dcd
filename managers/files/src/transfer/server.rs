//! Accepts the connections of other nodes.
//!
//! A connection is a stranger until its first request proves that it has the secret. Strangers have
//! a limit of their own, and a new one closes the oldest of the busiest address. So idle
//! connections cannot lock the members out.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Write};
use std::net::{IpAddr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use os::channel::{self, Token};

use super::export::{Export, Proposal, Provider, answer};
use super::{Request, Unreadable, configure, receive, send};
use crate::entry::Entry;
use crate::manifest::Manifest;
use crate::protected::Protected;
use crate::rules::Rules;
use crate::scan::Scope;

/// Maximum number of connections that have not sent a request yet.
const MAX_STRANGERS: usize = 128;

/// Maximum number of all connections. More are closed.
const MAX_CONNECTIONS: usize = 640;

/// Delay after an error of the kernel, such as too many open files.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Files that other nodes can copy, by group.
pub type Offers = Arc<Mutex<BTreeMap<String, Offer>>>;

/// Files of a group that other nodes can copy.
#[derive(Clone, Debug, Default)]
pub struct Offer {
    pub rules: Arc<Rules>,
    /// The installed version and its digest.
    pub installed: (String, Manifest),
    /// Files that were edited on this node.
    pub edits: Arc<Vec<Entry>>,
    /// Files that this node cannot read.
    pub unreadable: Arc<Vec<Unreadable>>,
    /// Id and entries of the change that this node has proposed.
    pub change: Option<(String, Arc<Vec<Entry>>)>,
}

impl Provider for Offers {
    fn export(&self, group: &str) -> Option<Export> {
        let offer = self.lock().unwrap_or_else(PoisonError::into_inner).get(group)?.clone();
        let shared = |entries: &[Entry]| entries.iter().cloned().map(Arc::new).collect();
        let change = offer.change.map(|(id, entries)| {
            let mut proposal = Proposal { entries: shared(&entries), ..Proposal::default() };
            proposal.details.record.id = id;
            Arc::new(proposal)
        });
        Some(Export {
            scope: Arc::new(Scope::new(Rules::clone(&offer.rules), Protected::default())),
            installed: offer.installed,
            edits: Arc::new(shared(&offer.edits)),
            unreadable: offer.unreadable,
            change,
            ..Export::default()
        })
    }
}

/// Accepts connections in the background until the process ends.
pub fn start(listener: TcpListener, token: Token, offers: Offers) {
    start_with(listener, token, Box::new(offers));
}

struct Server {
    token: Token,
    provider: Box<dyn Provider + Send + Sync>,
    /// The oldest first.
    strangers: Mutex<Vec<(IpAddr, Arc<TcpStream>)>>,
}

pub(crate) fn start_with(
    listener: TcpListener,
    token: Token,
    provider: Box<dyn Provider + Send + Sync>,
) {
    let server = Arc::new(Server { token, provider, strangers: Mutex::default() });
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
        let mut keys = channel::accept(&**stream, &self.token)?;
        let mut reader = BufReader::new(&**stream);
        let mut request: Request = receive(&mut reader, &mut keys)?;
        self.forget(stream);
        let mut writer = BufWriter::with_capacity(64 << 10, &**stream);
        loop {
            answer(&*self.provider, request, &mut |reply| send(&mut writer, &mut keys, &reply))?;
            // Replies to requests that have arrived together leave together.
            if reader.buffer().is_empty() {
                writer.flush()?;
            }
            request = receive(&mut reader, &mut keys)?;
        }
    }
}
