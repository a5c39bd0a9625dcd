//! Two real nodes on loopback addresses, and `cluster-witness serve` behind a delay.

#[path = "founding/operator.rs"]
mod founding;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use self::founding::found;
use clusterd::{Builder, Error, Map, Node, Risk, Wait, Witness};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

const ROUND_TRIP: Duration = Duration::from_millis(50);

/// Only a test that has failed waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

fn host(id: u32) -> String {
    let pid = std::process::id();
    format!("127.{}.{}.{id}", 1 + pid / 256 % 250, pid % 256)
}

fn builder() -> Builder {
    Node::builder("tests", "the key of these tests").voters([1, 2].map(|id| (id, host(id))))
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, wait).await.expect("no result in time");
}

/// Forwards connections to the server, and delays each request by a round trip.
async fn delay(listener: TcpListener, server: SocketAddr) {
    while let Ok((client, _)) = listener.accept().await {
        tokio::spawn(async move {
            let (mut requests, mut to_client) = client.into_split();
            let (mut replies, mut to_server) = TcpStream::connect(server).await?.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut replies, &mut to_client).await });
            let mut buffer = vec![0; 1 << 16];
            while let size @ 1.. = requests.read(&mut buffer).await? {
                sleep(ROUND_TRIP).await;
                to_server.write_all(&buffer[..size]).await?;
            }
            std::io::Result::Ok(())
        });
    }
}

/// A node on its own runtime. Dropping it ends that runtime, so the node sends nothing more.
struct Host {
    node: Node,
    map: Map<u32, u32>,
    _power: oneshot::Sender<()>,
}

impl Host {
    async fn start(id: u32, dir: &Path, url: &str) -> Self {
        let builder = builder().witness(url).state_dir(dir.join(id.to_string()));
        let (sender, started) = oneshot::channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("the runtime starts").block_on(async {
                let node = builder.start(id).await.expect("the node starts");
                let map = node.map("numbers").await.expect("the map opens");
                let (power, off) = oneshot::channel();
                let _ = sender.send(Self { node, map, _power: power });
                let _ = off.await;
            });
        });
        started.await.expect("the thread runs")
    }

    async fn until_safe(&self) {
        let is_safe = |status: clusterd::NodeStatus| status.is_ready && status.risk.is_none();
        until(async || is_safe(self.node.status())).await;
    }

    async fn put(&self, value: u32) {
        until(async || self.map.put(1, value).await.is_ok()).await;
    }

    async fn expect(&self, value: u32) {
        until(async || self.map.status().waiting.is_none()).await;
        let entry = self.map.get(&1).await.expect("the map is ready");
        assert_eq!(entry.map(|it| it.value), Some(value));
    }
}

#[tokio::test]
async fn wrong_settings_are_errors_without_secrets() {
    let error = builder().witness(format!("http://{}/shop", host(4))).start(1).await.unwrap_err();
    assert!(matches!(&error, Error::Invalid(why) if why.contains("state_dir")), "{error}");
    let dir = tempfile::tempdir().unwrap();
    let start = async |witness: Witness| {
        let builder = builder().witness(witness).state_dir(dir.path());
        assert!(!format!("{builder:?}").contains("secret@"));
        builder.start(1).await.unwrap_err()
    };
    for url in ["nas", "http://me:secret@127.0.0.1/shop"] {
        let error = start(url.into()).await;
        assert!(matches!(&error, Error::Invalid(why) if !why.contains("secret")), "{error}");
    }
    let bucket = Witness::new("s3://bucket/shop").endpoint(format!("http://{}:9000", host(4)));
    let error = start(bucket.credentials(PathBuf::from("/nonexistent/file"))).await;
    assert!(matches!(&error, Error::Io(why) if why.contains("/nonexistent/file")), "{error}");
}

#[tokio::test]
#[ignore = "root"]
async fn writes_resume_after_either_host_crashes() {
    let programs = lab::programs();
    let dir = tempfile::tempdir().unwrap();
    let server: SocketAddr = format!("{}:5406", host(3)).parse().unwrap();
    let mut command = Command::new(programs.join("cluster-witness"));
    command.arg("serve").arg(dir.path().join("witness")).arg("--listen").arg(server.to_string());
    let _server = command.kill_on_drop(true).spawn().expect("cargo build -p cluster-witness");
    until(async || TcpStream::connect(server).await.is_ok()).await;
    let listener = TcpListener::bind((host(3), 0)).await.unwrap();
    let url = format!("http://{}/shop", listener.local_addr().unwrap());
    tokio::spawn(delay(listener, server));

    found(&dir.path().join("1"));
    let start = async |id| Host::start(id, dir.path(), &url).await;
    let (mut survivor, mut victim) = (start(1).await, start(2).await);
    let mut pauses = Vec::new();
    for round in 0..2 {
        victim.put(round).await;
        survivor.until_safe().await;
        victim.until_safe().await;
        let (id, crashed_at) = (victim.node.id(), Instant::now());
        drop(victim);
        until(async || survivor.map.put(2, round).await.is_ok()).await;
        pauses.push(crashed_at.elapsed());
        survivor.expect(round).await;
        assert_eq!(survivor.map.status().risk, Some(Risk::Alone));
        victim = survivor;
        if round == 1 {
            let voter = victim.node.id();
            victim.put(10).await;
            drop(victim);
            let outdated = start(id).await;
            until(async || outdated.node.status().waiting == Some(Wait::Outdated)).await;
            assert_eq!(outdated.node.status().replicas["leases"].status.ahead, Some(voter));
            drop(outdated);
            start(voter).await.expect(10).await;
            break;
        }
        survivor = start(id).await;
    }
    pauses.sort();
    println!("pause of writes after a crash, with {ROUND_TRIP:?} to the witness: {pauses:.0?}");
    // A loaded machine can delay some rounds.
    assert!(pauses[0] < Duration::from_secs(1), "{pauses:?}");
}
