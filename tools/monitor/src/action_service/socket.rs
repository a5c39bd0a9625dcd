//! The socket of the action service. Each local user has its own share of the connections, so no
//! user can lock out the web server.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::to_vec;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::{ActionService, LOG_IN_TIMEOUT, NAME, Reply, Request, SOCKET};

/// Maximum number of open connections of one user.
const MAX_CONNECTIONS_PER_USER: usize = 128;

/// Maximum length of a request in bytes.
const MAX_REQUEST: u64 = 64 << 10;

/// Delay after a failed `accept`, which most likely lacked a file descriptor.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The listening socket.
#[derive(Debug)]
pub struct ActionSocket(UnixListener);

impl ActionSocket {
    /// Listens in `run_dir`.
    ///
    /// # Errors
    /// The service is running already, or the socket cannot be created.
    pub async fn bind(run_dir: &Path) -> io::Result<Self> {
        if super::send(run_dir, &Request::Session { session: String::new() }).await.is_ok() {
            return Err(io::Error::other(format!("{NAME} is already running")));
        }
        let path = run_dir.join(SOCKET);
        // A socket file without a listener is a leftover. The removal fails if there is none.
        let _ = fs::remove_file(&path);
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o666))?;
        Ok(Self(listener))
    }

    /// Serves requests forever.
    pub async fn serve(self, service: Arc<ActionService>) {
        let mut shares: BTreeMap<u32, Arc<Semaphore>> = BTreeMap::new();
        loop {
            let Ok((stream, _)) = self.0.accept().await else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let Ok(user) = stream.peer_cred().map(|peer| peer.uid()) else { continue };
            shares.retain(|_, share| share.available_permits() < MAX_CONNECTIONS_PER_USER);
            let share = shares
                .entry(user)
                .or_insert_with(|| Semaphore::new(MAX_CONNECTIONS_PER_USER).into());
            let Ok(permit) = Arc::clone(share).try_acquire_owned() else { continue };
            let service = Arc::clone(&service);
            tokio::spawn(async move {
                // A failed connection concerns only its client.
                let _ = converse(service, stream, user).await;
                drop(permit);
            });
        }
    }
}

/// Answers requests until the client closes the connection or is silent for too long.
async fn converse(service: Arc<ActionService>, stream: UnixStream, user: u32) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let (mut line, mut limited) = (Vec::new(), (&mut stream).take(MAX_REQUEST));
        if timeout(LOG_IN_TIMEOUT, limited.read_until(b'\n', &mut line)).await?? == 0 {
            return Ok(());
        }
        let mut line = match (serde_json::from_slice(&line), serde_json::from_slice(&line)) {
            (Ok(request), _) => to_vec(&Arc::clone(&service).reply(Some(user), request).await)?,
            (_, Ok(query)) => to_vec(&service.resources(query).await)?,
            (Err(why), _) => to_vec(&Reply::Refused(format!("invalid request: {why}")))?,
        };
        line.push(b'\n');
        timeout(LOG_IN_TIMEOUT, stream.write_all(&line)).await??;
    }
}
