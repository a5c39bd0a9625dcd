//! One of three nodes of hiqlite, for the benchmark `library/benches/processes.rs`. Like a node of
//! the library, it is its own client, and replies to each line of standard input with a figure.

#[path = "../../../library/benches/processes/calls.rs"]
mod calls;

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use hiqlite::tls::ServerTlsConfig;
use hiqlite::{Client, Error, LogSync, Node, NodeConfig, Param};
use tokio::time::sleep;

use self::calls::{Caller, Request, Row};

const IDS: [u64; 3] = [1, 2, 3];
const RAFT_PORT: u16 = 28100;
const API_PORT: u16 = 28200;
const SECRET: &str = "the key of the benchmark";

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS speed (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID";
const PUT: &str = "INSERT OR REPLACE INTO speed (key, value) VALUES ($1, $2)";
const GET: &str = "SELECT value FROM speed WHERE key = $1";

const RETRY_DELAY: Duration = Duration::from_millis(10);
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, network, dir] = &arguments[..] else { panic!("usage: hiqlite-node ID NETWORK DIR") };
    let id: u64 = id.parse().expect("an id");
    let config = config(id, network, dir);
    std::fs::create_dir_all(dir).expect("the directory is writable");
    let client = hiqlite::start_node(config).await.expect("the node starts");
    wait_for_voters(&client).await;
    retry(|| client.execute(CREATE, Vec::new())).await;
    // This blocks only the main thread. All tasks run on the workers of the runtime.
    for line in std::io::stdin().lines() {
        let request: Request = serde_json::from_str(&line.expect("text")).expect("a request");
        let figure = match request {
            Request::Measure(row, time) => calls::measure(&client, row, time).await,
            Request::Orders => {
                let metrics = client.metrics_db().await.expect("the node is local");
                f64::from(metrics.current_leader == Some(id))
            }
        };
        println!("{figure}");
    }
    // The benchmark has ended. Do not wait for the threads of hiqlite.
    std::process::exit(0);
}

/// `network` is the address of the nodes without its last number, which is the id.
fn config(id: u64, network: &str, dir: &str) -> NodeConfig {
    let host: Ipv4Addr = format!("{network}.{id}").parse().expect("a network such as 127.1.2");
    assert!(host.is_loopback(), "{host} is not a loopback address");
    let nodes = IDS.map(|id| Node {
        id,
        addr_raft: format!("{network}.{id}:{RAFT_PORT}"),
        addr_api: format!("{network}.{id}:{API_PORT}"),
    });
    NodeConfig {
        node_id: id,
        nodes: nodes.into(),
        listen_addr_raft: host.to_string().into(),
        listen_addr_api: host.to_string().into(),
        data_dir: dir.to_owned().into(),
        // Only this setting syncs the log (`msync` with `MS_SYNC`) before Raft counts an entry as
        // stored. The default syncs every 200 ms, and `ImmediateAsync` only starts the writeback.
        wal_sync: LogSync::Immediate,
        tls_raft: Some(ServerTlsConfig::TlsAutoCertificates),
        tls_api: Some(ServerTlsConfig::TlsAutoCertificates),
        secret_raft: SECRET.to_owned(),
        secret_api: SECRET.to_owned(),
        ..NodeConfig::default()
    }
}

/// Node 1 starts as the only voter, and would acknowledge writes without a second copy.
async fn wait_for_voters(client: &Client) {
    retry(move || async move {
        let metrics = client.metrics_db().await?;
        let voters = metrics.membership_config.voter_ids().count();
        if voters == IDS.len() {
            Ok(())
        } else {
            Err(Error::Connect(format!("the cluster has only {voters} voters")))
        }
    })
    .await;
}

/// Repeats a call until it succeeds. Panics if it still fails after `RETRY_TIMEOUT`.
async fn retry<T, F: Future<Output = Result<T, Error>>>(call: impl Fn() -> F) {
    let start = Instant::now();
    loop {
        let Some(error) = call().await.err() else { return };
        assert!(start.elapsed() < RETRY_TIMEOUT, "hiqlite: {error}");
        sleep(RETRY_DELAY).await;
    }
}

impl Caller for Client {
    fn another(&self) -> Self {
        self.clone()
    }

    async fn call(&mut self, row: Row, key: String) {
        let (client, key, value) = (&*self, &key, &row.value());
        retry(move || async move {
            let key = Param::from(key);
            match value {
                Some(value) => client.execute(PUT, vec![key, Param::from(value)]).await.map(drop),
                None => client.query_consistent(GET, vec![key]).await.map(drop),
            }
        })
        .await;
    }
}
