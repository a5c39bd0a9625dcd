//! Timeouts in virtual time, and the limit of connections on the loopback interface.

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinHandle;

use super::*;

const GET: &[u8] = b"GET /web/test HTTP/1.1\r\n\r\n";

const SLOW_PUT: &[u8] = b"PUT /web/test HTTP/1.1\r\nIf-None-Match: *\r\nContent-Length: 9\r\n\r\n1";

fn directory() -> (tempfile::TempDir, Arc<Directory>) {
    let place = tempfile::tempdir().unwrap();
    let directory = Directory::open(place.path(), 1).unwrap();
    (place, Arc::new(directory))
}

fn connect(directory: &Arc<Directory>) -> (DuplexStream, JoinHandle<()>) {
    let ((near, far), used) = (duplex(16 << 10), watch::Sender::new(Instant::now()));
    (near, tokio::spawn(serve(far, Arc::clone(directory), Arc::new(Semaphore::new(1)), used)))
}

/// The status of the reply; empty if the connection has ended.
async fn status(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &[u8]) -> String {
    let mut reply = [0; 1024];
    let _ = stream.write_all(request).await;
    let size = stream.read(&mut reply).await.unwrap_or(0);
    String::from_utf8_lossy(reply[..size].get(9..12).unwrap_or_default()).into_owned()
}

#[tokio::test(start_paused = true)]
async fn a_connection_outlasts_the_probes_and_ends_when_idle_or_slow() {
    let (_place, directory) = directory();
    let (mut node, _) = connect(&directory);
    for _ in 0..3 {
        sleep(Duration::from_secs(90)).await;
        assert_eq!(status(&mut node, GET).await, "404");
    }
    assert_eq!(status(&mut node, SLOW_PUT).await, "408");
    // Nothing, half of the headers, and requests whose replies are never read.
    for sent in [Vec::new(), GET[..20].to_vec(), GET.repeat(500)] {
        let ((mut client, task), start) = (connect(&directory), Instant::now());
        client.write_all(&sent).await.unwrap();
        timeout(2 * MAX_IDLE, task).await.unwrap().unwrap();
        assert_eq!(start.elapsed().as_secs(), MAX_IDLE.as_secs());
    }
}

#[tokio::test]
async fn headers_above_the_limit_are_refused() {
    let (_place, directory) = directory();
    for (size, expected) in [(MAX_HEADERS, "404"), (MAX_HEADERS + 1, "431")] {
        let request = format!("{:a<1$}\r\n\r\n", "GET /web/test HTTP/1.1\r\nA: ", size - 4);
        assert_eq!(status(&mut connect(&directory).0, request.as_bytes()).await, expected);
    }
    let (mut client, mut reply) = (connect(&directory).0, String::new());
    client
        .write_all(format!("GET / HTTP/1.1\r\nA: {:a<MAX_HEADERS$}", "").as_bytes())
        .await
        .unwrap();
    client.read_to_string(&mut reply).await.unwrap();
    assert!(reply.ends_with(&format!("with {MAX_HEADERS} bytes\n")), "{reply}");
}

#[tokio::test]
async fn a_client_with_too_many_connections_displaces_only_its_own() {
    let mut files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    files.current = files.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, files).unwrap();
    let (_place, directory) = directory();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(accept(listener, directory));
    let mut node = TcpStream::connect(address).await.unwrap();
    let mut crowd = Vec::new();
    for index in 0..MAX_CONNECTIONS {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        crowd.push(socket.connect(address).await.unwrap());
        assert_eq!(status(&mut crowd[index], b"GET / HTTP/1.1\r\n\r\n").await, "400");
    }
    assert_eq!(status(&mut crowd[0], GET).await, "");
    assert_eq!(status(&mut crowd[1], GET).await, "404");
    for stream in &mut crowd[1..] {
        stream.write_all(SLOW_PUT).await.unwrap();
    }
    let waiting = TcpSocket::new_v4().unwrap();
    waiting.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut waiting = waiting.connect(address).await.unwrap();
    timeout(Duration::from_millis(300), status(&mut waiting, GET)).await.unwrap_err();
    let reply = timeout(Duration::from_secs(4), status(&mut node, GET)).await;
    assert_eq!(reply.unwrap(), "404");
}
