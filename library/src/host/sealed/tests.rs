//! Frames between two couriers on the loopback address, and frames that must not be accepted.

use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::sync::mpsc;

use super::super::courier::Courier;
use super::super::pipe::{Outbox, queue};
use super::*;

fn courier() -> Arc<Courier> {
    let courier = Courier::new(0);
    courier.set_address(Some(Ipv4Addr::LOCALHOST.into()));
    Arc::new(courier)
}

/// The ends of a connection to this courier: first its own, then that of the dialer.
fn ends(acceptor: &Courier, may_share: bool) -> [Ends; 2] {
    let (own, peer) = (acceptor.ticket().unwrap(), acceptor.ticket().unwrap());
    let dialer = Ends { own: peer.clone(), peer: own.clone(), dials: true, may_share };
    [Ends { own, peer, dials: false, may_share }, dialer]
}

fn run(pipe: Pipe) -> (Outbox, mpsc::Receiver<(u64, Signal)>) {
    let ((outbox, outgoing), (signals, received)) = (queue(), mpsc::channel(1));
    tokio::spawn(pipe(outgoing, Incoming { number: 0, signals }));
    (outbox, received)
}

#[tokio::test]
async fn only_a_dialer_with_both_keys_is_connected() {
    connect_and_send(false).await;
    connect_and_send(true).await;
}

async fn connect_and_send(may_share: bool) {
    let (acceptor, dialer) = (courier(), courier());
    let [waiting, dialing] = ends(&acceptor, may_share);
    assert!(dialer.open_pipe(&dialing).await.is_err(), "no replica waits");
    let attempts = async {
        let mut wrong = dialing.clone();
        wrong.own.key[0] ^= 1;
        assert!(dialer.open_pipe(&wrong).await.is_err());
        dialer.open_pipe(&dialing).await
    };
    let (first, second) = tokio::join!(biased; acceptor.open_pipe(&waiting), attempts);
    let ((outbox, _signals), (_outbox, mut received)) = (run(first.unwrap()), run(second.unwrap()));
    let frames = [3, 0, 600_000, 1].map(|size| Bytes::from(vec![7; size]));
    assert!(frames.iter().all(|frame| outbox.push(frame.clone())));
    for frame in frames {
        let (mut next, mut parts) = (received.recv().await, 1);
        while matches!(next, Some((_, Signal::Progress))) {
            (next, parts) = (received.recv().await, parts + 1);
        }
        assert!(matches!(next, Some((_, Signal::Frame(it))) if it == frame));
        assert!(parts > 1 || frame.len() < BATCH, "a large frame shows its progress");
    }
    drop(outbox);
    assert!(received.recv().await.is_none());
}

#[tokio::test]
async fn a_frame_is_secret_and_is_accepted_only_in_its_place() {
    let direction = |salt| Direction::new([b"one", b"two"], [[salt; SALT_SIZE]; 2]).unwrap();
    let (mut sending, mut sealed) = (direction(1), [Vec::new(), Vec::new()]);
    sealed.iter_mut().for_each(|buffer| sending.seal(b"secret", buffer).unwrap());
    assert!(!sealed[0].windows(6).any(|it| it == b"secret"));
    let read =
        async |salt, mut bytes: &[u8], max| direction(salt).read(&mut bytes, max, None).await.ok();
    assert_eq!(read(1, &sealed[0], 6).await.unwrap(), "secret");
    assert_eq!(read(1, &sealed[0], 5).await, None, "it is too large");
    assert_eq!(read(1, &sealed[1], 6).await, None, "a frame is missing");
    assert_eq!(read(2, &sealed[0], 6).await, None, "it is from another connection");
    for byte in 0..sealed[0].len() {
        let mut changed = sealed[0].clone();
        changed[byte] ^= 1;
        assert_eq!(read(1, &changed, 6).await, None);
    }
}
