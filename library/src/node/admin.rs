//! Serves the [requests](crate::admin) of `clusterd-admin`, so that a program needs no endpoint.

mod socket;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::Serialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::warn;

use self::socket::Socket;
use super::{Inner, Node};
use crate::Error;
use crate::admin::{Participant, Query, Reply, Request, SOCKET, VARIABLE};
use crate::group::{MAP, group};
use crate::map::to_json;
use crate::replication::REQUEST_TIMEOUT;

/// Maximum size of a request, bytes.
const MAX_REQUEST: u64 = 1 << 20;

/// Maximum number of connections. Further ones wait.
const MAX_CLIENTS: usize = 32;

/// Delay after the socket could not be opened, or has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

type Output = BufWriter<OwnedWriteHalf>;

impl Node {
    /// Opens the socket for operators, if there is a directory for it. The node runs without one.
    pub(crate) async fn with_admin(self, state_dir: Option<PathBuf>) -> Self {
        let named = || std::env::var_os(VARIABLE).filter(|it| !it.is_empty()).map(PathBuf::from);
        let Some(dir) = state_dir.or_else(named) else { return self };
        let (node, mut socket) = (Arc::downgrade(&self.0), Socket::open(&dir).await);
        if let Err(why) = &socket {
            warn!("clusterd-admin cannot reach this node: {}: {why}", dir.join(SOCKET).display());
        }
        self.0.leases.spawn(async move {
            loop {
                if let Ok(socket) = socket {
                    listen(&socket, &node).await;
                }
                sleep(RETRY_DELAY).await;
                socket = Socket::open(&dir).await;
            }
        });
        self
    }

    async fn execute(self, request: Request, output: &mut Output) -> Result<(), Error> {
        match request {
            Request::Found { code: None } => send_row(output, &self.founding_code()?).await,
            Request::Found { code: Some(code) } => {
                send_row(output, &self.found_with(&code).await?.to_string()).await
            }
            Request::Status => send_row(output, &self.health()).await,
            Request::Members => send_row(output, &self.participants().await?).await,
            Request::List => send_row(output, &self.names().await?).await,
            Request::Backup { without } => {
                let names: Vec<&str> = without.iter().map(String::as_str).collect();
                self.backup_without(&names, &mut *output).await?;
                // Nothing may follow a backup.
                output.shutdown().await.map_err(|why| closed(&why))
            }
            Request::AddVoter { id, host } => self.add_voter(id, &host).await,
            Request::RemoveVoter { id } => self.remove_voter(id).await,
            Request::Forget { name } => self.forget(&name).await,
            Request::Retire { name } => self.retire(&name).await,
            Request::Map { name, query } => forward(self, &name, query, output).await,
        }
    }

    /// The members, and the voters that are absent.
    async fn participants(&self) -> Result<Vec<Participant>, Error> {
        let (members, mut all) = (self.members().await?, Vec::new());
        for voter in self.0.registry.host.views().current().voters {
            if members.iter().all(|it| it.id != voter.id) {
                let (id, name) = (voter.id, voter.name);
                all.push(Participant { id, name, is_member: false, guests: Vec::new() });
            }
        }
        for it in members {
            all.push(Participant { id: it.id, name: it.name, is_member: true, guests: it.guests });
        }
        all.sort_by_key(|it| it.id);
        Ok(all)
    }
}

/// Returns when the socket fails.
async fn listen(socket: &Socket, node: &Weak<Inner>) {
    let mut clients = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = clients.join_next() => {}
            stream = socket.accept(), if clients.len() < MAX_CLIENTS => {
                let Ok(stream) = stream else { return };
                clients.spawn(serve(stream, Weak::clone(node)));
            }
        }
    }
}

async fn serve(stream: UnixStream, node: Weak<Inner>) -> Result<(), Error> {
    let ((input, output), mut line) = (stream.into_split(), String::new());
    let (mut input, mut output) = (BufReader::new(input.take(MAX_REQUEST)), BufWriter::new(output));
    // The parser reports an incomplete line.
    let _ = timeout(REQUEST_TIMEOUT, input.read_line(&mut line)).await;
    let work = async {
        let unknown = |why| Error::Invalid(format!("this node does not know the request: {why}"));
        let request = serde_json::from_str(&line).map_err(unknown)?;
        let node = Node(node.upgrade().ok_or(Error::Stopped)?);
        node.execute(request, &mut output).await
    };
    let result = tokio::select! {
        biased;
        result = work => result,
        // The client has ended.
        _ = input.read_u8() => return Ok(()),
    };
    let reply = result.map_or_else(|why| Reply::Failed(why.to_string()), |()| Reply::Done);
    send(&mut output, &reply).await
}

/// Sends the rows of a query. A watch keeps neither the node nor the map open.
async fn forward(node: Node, name: &str, query: Query, output: &mut Output) -> Result<(), Error> {
    let registry = &node.0.registry;
    let rows = registry.overview.maps.ask(&group(&registry.application, MAP, name)?, query);
    let mut rows = rows.ok_or_else(|| Error::Invalid(format!("no map {name:?} is open here")))?;
    drop(node);
    while let Some(row) = rows.recv().await.ok_or(Error::Stopped)?? {
        send(output, &Reply::Row(row)).await?;
    }
    Ok(())
}

fn send_row<'a>(
    output: &'a mut Output,
    row: &impl Serialize,
) -> impl Future<Output = Result<(), Error>> + 'a {
    let reply = Reply::Row(to_json(row));
    async move { send(output, &reply).await }
}

async fn send(output: &mut Output, reply: &Reply) -> Result<(), Error> {
    let line = format!("{}\n", to_json(reply));
    output.write_all(line.as_bytes()).await.map_err(|why| closed(&why))?;
    output.flush().await.map_err(|why| closed(&why))
}

fn closed(why: &io::Error) -> Error {
    Error::Io(format!("cannot send the reply: {why}"))
}
