use std::io::{Read, Write};
use std::time::Instant;

use client::proto::{self, request};
use totem::Destination;

use super::*;
use crate::ipc::tests::{Dir, Program, command, settings};
use crate::net::tests::nodes;
use crate::stack::command::Command;
use crate::stack::effect::Reply;

/// Timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(20);

fn status() -> request::What {
    request::What::Status(proto::GetStatus {})
}

/// Connects a client that has only sent its greeting, and consumes that event.
async fn greet(dir: &Dir, ipc: &mut Ipc) -> Program {
    let program = Program::greet(&dir.socket()).await;
    let wanted = tokio::select! {
        biased;
        incoming = ipc.next() => Some(incoming),
        () = std::future::ready(()) => None,
    };
    assert!(wanted.is_none() && ipc.is_idle(), "{wanted:?}");
    program
}

/// Waits until the kernel reports the thread as sleeping.
fn await_sleep(thread: rustix::thread::Pid) {
    let path = format!("/proc/self/task/{}/stat", thread.as_raw_nonzero());
    // In this file the state follows the name in parentheses.
    while !std::fs::read_to_string(&path).unwrap().contains(") S ") {
        std::thread::yield_now();
    }
}

/// Two nodes, and the IPC socket of the second.
fn all(port: u16, dir: &Dir) -> ([Net; 2], Ipc) {
    let nets = <[Net; 2]>::try_from(nodes(port, 2)).unwrap();
    (nets, Ipc::listen(settings(dir)).unwrap())
}

#[tokio::test]
async fn a_wait_without_packets_or_requests_lasts_its_full_time() {
    let dir = Dir::new();
    let ([_first, second], ipc) = all(21_485, &dir);
    let span = Duration::from_millis(20);
    let began = Instant::now();
    wait_for_packets(&second, span).await;
    assert!(began.elapsed() >= span, "{:?}", began.elapsed());
    assert!(ipc.is_idle());
}

#[tokio::test]
async fn a_reply_is_sent_before_the_wait() {
    let dir = Dir::new();
    let ([mut first, second], mut ipc) = all(21_495, &dir);
    let mut program = greet(&dir, &mut ipc).await;
    program.ask(1, status()).await;
    read_requests(&ipc).await;
    assert!(!ipc.is_idle());
    let (request, _) = command(&mut ipc).await;
    ipc.reply(request, &Reply::Done);
    let (mut stream, began) = (program.into_stream(), Instant::now());
    let others = std::thread::spawn(move || {
        stream.set_nonblocking(false).unwrap();
        stream.read_exact(&mut [0]).unwrap();
        first.send(Destination::Everyone, b"the reply is here");
        first.flush();
        (stream, first)
    });
    wait_for_packets(&second, TIMEOUT).await;
    assert!(began.elapsed() < TIMEOUT / 2, "{:?}", began.elapsed());
    drop(others.join().unwrap());
}

#[tokio::test]
async fn a_request_during_the_wait_is_read_when_a_packet_ends_it() {
    let dir = Dir::new();
    let ([mut first, second], mut ipc) = all(21_505, &dir);
    let mut stream = greet(&dir, &mut ipc).await.into_stream();
    let request = proto::Request { id: 1, what: Some(status()) };
    let frame = client::frame::encode(&request, usize::MAX).unwrap();
    let began = Instant::now();
    let dozer = rustix::thread::gettid();
    let others = std::thread::spawn(move || {
        await_sleep(dozer);
        stream.write_all(&frame).unwrap();
        first.send(Destination::Everyone, b"here");
        first.flush();
        (stream, first)
    });
    wait_for_packets(&second, TIMEOUT).await;
    assert!(began.elapsed() < TIMEOUT / 2, "{:?}", began.elapsed());
    assert!(!ipc.is_idle());
    assert_eq!(command(&mut ipc).await.1, Command::Status);
    drop(others.join().unwrap());
}
