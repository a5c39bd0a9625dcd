//! Limits of requests on the control socket, and its handover to a new process.

use std::path::PathBuf;

use rustix::event::{PollFd, PollFlags, poll};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::watch;

use super::{MAX_REQUEST, listen};

#[derive(Serialize, Deserialize)]
struct Echo(String);

#[derive(PartialEq, Debug, Serialize, Deserialize)]
enum Reply {
    Length(usize),
    Refused(String),
}

impl super::Question for Echo {
    type Answer = Reply;
    const DAEMON: &'static str = "echo";
    const SOCKET: &'static str = "echo.sock";
}

impl super::Answer for Reply {
    type View = ();

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view((): ()) -> Self {
        Self::Length(0)
    }

    fn followed(self) -> Result<watch::Receiver<()>, Self> {
        Err(self)
    }
}

fn socket(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("control-{name}-{}.sock", std::process::id()))
}

#[tokio::test]
async fn a_request_that_is_too_long_gets_one_error_and_the_next_one_its_reply() {
    let path = socket("long");
    let mut asked = listen::<Echo>(path.clone()).await.unwrap();
    tokio::spawn(async move {
        while let Some(it) = asked.recv().await {
            it.answer.send(Reply::Length(it.ask.0.len())).unwrap();
        }
    });
    let mut client = BufReader::new(UnixStream::connect(&path).await.unwrap());
    std::fs::remove_file(&path).unwrap();
    let longest = usize::try_from(MAX_REQUEST).unwrap() - 2;
    let too_long = || Reply::Refused("the request is longer than 65536 bytes".to_owned());
    for (length, expected) in [
        (longest, Reply::Length(longest)),
        (longest + 1, too_long()),
        (5 * longest, too_long()),
        (3, Reply::Length(3)),
    ] {
        let mut line = serde_json::to_vec(&Echo("x".repeat(length))).unwrap();
        line.push(b'\n');
        client.get_mut().write_all(&line).await.unwrap();
        let mut reply = String::new();
        client.read_line(&mut reply).await.unwrap();
        assert_eq!(serde_json::from_str::<Reply>(&reply).unwrap(), expected, "{length}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_killed_manager_is_replaced_and_a_running_one_is_not() {
    let path = socket("killed");
    let killed = std::os::unix::net::UnixListener::bind(&path).unwrap();
    // It disappears after it was asked whether it runs.
    let exit = std::thread::spawn(move || {
        poll(&mut [PollFd::new(&killed, PollFlags::IN)], None).unwrap();
    });
    let running = listen::<Echo>(path.clone()).await.unwrap();
    exit.join().unwrap();
    let refused = listen::<Echo>(path.clone()).await.err().unwrap();
    assert_eq!(refused.to_string(), "echo is already running");
    std::fs::remove_file(&path).unwrap();
    drop(running);
}
