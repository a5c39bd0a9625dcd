//! Starts etcd with its defaults and TLS between the nodes, and calls it over gRPC without TLS. The
//! client has only as much HTTP/2 as one request at a time needs, so it takes almost no processor
//! time from the servers.

use std::io;
use std::path::Path;
use std::process::Stdio;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Child;

use crate::distance::Site;
use crate::{IDS, command, network};

const CLIENT_PORT: u16 = 23790;
const PEER_PORT: u16 = 23800;

// Frame types and flags of RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

// The defaults for the size of a frame and for flow control, bytes.
const MAX_FRAME: usize = 16_384;
const WINDOW: usize = 65_535;

pub(crate) fn start(id: u32, dir: &Path, site: Option<&Site>) -> Child {
    let url = |id: u32, port| {
        let scheme = if port == PEER_PORT { "https" } else { "http" };
        format!("{scheme}://{}.{id}:{port}", network(site))
    };
    let cluster = IDS.map(|id| format!("{id}={}", url(id, PEER_PORT))).join(",");
    let (clients, peers) = (url(id, CLIENT_PORT), url(id, PEER_PORT));
    let mut command = command("etcd", id, site);
    command.args(["--name", &id.to_string(), "--initial-cluster", &cluster, "--peer-auto-tls"]);
    command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
    command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
    command.arg("--data-dir").arg(dir.join(format!("etcd{id}"))).stderr(Stdio::null());
    command.kill_on_drop(true).spawn().expect("etcd is missing: apt-get install etcd-server")
}

/// The parts of a `StatusResponse` that name the leader.
#[derive(Message)]
struct Status {
    #[prost(message, required, tag = "1")]
    header: Header,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// A `PutRequest`, or a `RangeRequest` without the value.
#[derive(Message)]
struct Request {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

/// Puts the length in front of less than 128 bytes.
fn short(bytes: &[u8]) -> Vec<u8> {
    [&[u8::try_from(bytes.len()).expect("short")], bytes].concat()
}

pub(crate) struct Client {
    socket: BufReader<TcpStream>,
    output: Vec<u8>,
    next_stream: u32,
    /// Number of bytes that the server accepts on this connection.
    window: usize,
}

impl Client {
    pub(crate) async fn connect(host: &str) -> io::Result<Self> {
        let socket = TcpStream::connect((host, CLIENT_PORT)).await?;
        socket.set_nodelay(true)?;
        let output = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        let mut client =
            Self { socket: BufReader::new(socket), output, next_stream: 1, window: WINDOW };
        client.frame(SETTINGS, 0, 0, &[]);
        client.frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
        Ok(client)
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = payload.len().to_be_bytes();
        let head = [&length[length.len() - 3..], &[kind, flags], &stream.to_be_bytes()].concat();
        self.output.extend([&head, payload].concat());
    }

    /// Writes a value, or makes a linearizable read. Returns whether that has succeeded.
    pub(crate) async fn put_or_get(&mut self, key: &str, value: Option<&str>) -> io::Result<bool> {
        let request = Request { key: key.into(), value: value.unwrap_or_default().into() };
        let path = if value.is_some() { "/etcdserverpb.KV/Put" } else { "/etcdserverpb.KV/Range" };
        Ok(!self.call(path, &request.encode_to_vec()).await?.is_empty())
    }

    pub(crate) async fn is_leader(&mut self) -> io::Result<bool> {
        let reply = self.call("/etcdserverpb.Maintenance/Status", &[]).await?;
        // A flag and the length come before the message.
        let status = Status::decode(reply.get(5..).unwrap_or_default())?;
        Ok(status.leader != 0 && status.leader == status.header.member_id)
    }

    /// Returns the data of the reply, which is empty after an error.
    async fn call(&mut self, path: &str, request: &[u8]) -> io::Result<Vec<u8>> {
        let (stream, mut headers) = (self.next_stream, vec![0x83, 0x86]);
        self.next_stream += 2;
        // HPACK: method POST and scheme http, then literals with the index of their name.
        for (name, value) in [(&[4][..], path), (&[1], "etcd"), (&[15, 16], "application/grpc")] {
            headers.extend([name, &short(value.as_bytes())].concat());
        }
        self.frame(HEADERS, END_HEADERS, stream, &headers);
        let length = u32::try_from(request.len()).map_err(io::Error::other)?.to_be_bytes();
        let (message, mut reply) = ([&[0][..], &length, request].concat(), Vec::new());
        let (mut rest, mut window) = (&message[..], WINDOW);
        loop {
            while let size @ 1.. = rest.len().min(MAX_FRAME).min(window).min(self.window) {
                let flags = if size == rest.len() { END_STREAM } else { 0 };
                self.frame(DATA, flags, stream, &rest[..size]);
                (rest, window, self.window) = (&rest[size..], window - size, self.window - size);
            }
            self.socket.write_all(&std::mem::take(&mut self.output)).await?;
            let mut head = [0; 9];
            self.socket.read_exact(&mut head).await?;
            let [_, high, low, kind, flags, id @ ..] = head;
            let mut payload = vec![0; u16::from_be_bytes([high, low]).into()];
            self.socket.read_exact(&mut payload).await?;
            let is_ours = u32::from_be_bytes(id) == stream;
            match kind {
                SETTINGS if flags & ACK == 0 => self.frame(SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => self.frame(PING, ACK, 0, &payload),
                WINDOW_UPDATE => {
                    let step = payload.iter().fold(0, |all, byte| all << 8 | usize::from(*byte));
                    window += if is_ours { step } else { 0 };
                    self.window += if id == [0; 4] { step } else { 0 };
                }
                DATA if is_ours => reply.extend(payload),
                HEADERS if is_ours && flags & END_STREAM != 0 => return Ok(reply),
                _ => {}
            }
        }
    }
}
