//! Channels between two trunks in memory, in virtual time.

use std::future::ready;
use std::time::Duration;

use tokio::io::{DuplexStream, duplex};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Accepts the channels with the id `known`.
fn acceptor(stream: DuplexStream) -> (mpsc::Receiver<Channel>, JoinHandle<()>) {
    let (waiter, channels) = mpsc::channel(8);
    let accept =
        move |id: &[u8]| waiter.clone().try_reserve_owned().ok().filter(|_| id == b"known");
    (channels, tokio::spawn(Trunk::new().run(ready(Ok(stream)), accept)))
}

struct Pair {
    dialer: Arc<Trunk>,
    accepted: mpsc::Receiver<Channel>,
    acceptor: JoinHandle<()>,
}

impl Pair {
    fn new() -> Self {
        let ((near, far), dialer) = (duplex(4096), Trunk::new());
        tokio::spawn(Arc::clone(&dialer).run(ready(Ok(near)), |_| None));
        let (accepted, acceptor) = acceptor(far);
        Self { dialer, accepted, acceptor }
    }

    async fn open(&mut self) -> (Channel, Channel) {
        (self.dialer.open(b"known").unwrap(), self.accepted.recv().await.unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_is_not_read_blocks_only_its_sender_and_loses_nothing() {
    let mut pair = Pair::new();
    let ((slow, mut slow_end), (mut other, other_end)) = (pair.open().await, pair.open().await);
    let sent = Vec::from_iter(0..=250).repeat(2 * WINDOW / 250);
    let (sender, mut received) = (slow.sender(), vec![0; sent.len()]);
    let mut write = std::pin::pin!(sender.write_all(&sent));
    assert!(timeout(SECOND, &mut write).await.is_err());
    other_end.sender().write_all(&[7]).await.unwrap();
    assert_eq!(other.read_u8().await.unwrap(), 7);
    tokio::try_join!(write, slow_end.read_exact(&mut received)).unwrap();
    assert!(sent == received);
}

#[tokio::test(start_paused = true)]
async fn a_small_write_overtakes_a_large_one() {
    let mut pair = Pair::new();
    let ((large, large_end), (small, mut small_end)) = (pair.open().await, pair.open().await);
    let (senders, bytes) = ([large.sender(), small.sender()], vec![0; WINDOW / 2]);
    let overtake = async {
        senders[1].write_all(&[7]).await.unwrap();
        small_end.read_u8().await.unwrap();
        large_end.payloads.len() * MAX_PAYLOAD
    };
    let (_, before) = tokio::join!(biased; senders[0].write_all(&bytes), overtake);
    assert!(before <= 3 * BATCH, "{before} bytes");
}

#[tokio::test(start_paused = true)]
async fn a_channel_ends_alone_and_the_last_one_ends_the_trunk() {
    let mut pair = Pair::new();
    let mut refused = pair.dialer.open(b"unknown").unwrap();
    let ((closed, mut closed_end), (kept, mut kept_end)) = (pair.open().await, pair.open().await);
    closed.sender().write_all(&[1]).await.unwrap();
    drop(closed);
    assert_eq!(closed_end.read_u8().await.unwrap(), 1);
    assert!(closed_end.read_u8().await.is_err() && refused.read_u8().await.is_err());
    assert!(closed_end.sender().write_all(&[1]).await.is_err());
    kept.sender().write_all(&[2]).await.unwrap();
    assert_eq!(kept_end.read_u8().await.unwrap(), 2);
    drop(kept);
    pair.acceptor.await.unwrap();
    assert!(pair.dialer.open(b"known").is_none());
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_trunk_ends_a_read_and_a_blocked_write() {
    let mut pair = Pair::new();
    let ((near, mut far), bytes) = (pair.open().await, vec![0; 2 * WINDOW]);
    let sender = far.sender();
    let mut write = std::pin::pin!(sender.write_all(&bytes));
    assert!(timeout(SECOND, &mut write).await.is_err());
    pair.acceptor.abort();
    assert!(write.await.is_err() && far.read_u8().await.is_err());
    assert!(near.sender().write_all(&bytes).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn an_invalid_segment_ends_the_trunk() {
    let segment = |kind: u8, size: usize, payload: &[u8]| {
        [&[kind, 0, 0, 0, 1][..], &u32::try_from(size).unwrap().to_be_bytes(), payload].concat()
    };
    let (open, data) = (segment(OPEN, 5, b"known"), segment(DATA, MAX_PAYLOAD, &[0; MAX_PAYLOAD]));
    let cases = [
        (data.clone(), false),
        (data.repeat(WINDOW / MAX_PAYLOAD), true),
        (segment(DATA, MAX_PAYLOAD + 1, &[]), true),
        (segment(CREDIT, 1, &[]), true),
        (segment(9, 0, &[]), true),
        (open.clone(), true),
    ];
    for (bytes, ends) in cases {
        let (mut near, far) = duplex(2 * WINDOW);
        let (_channels, task) = acceptor(far);
        near.write_all(&[&open[..], &bytes].concat()).await.unwrap();
        assert_eq!(timeout(SECOND, task).await.is_ok(), ends, "{:?}", &bytes[..HEADER]);
    }
}
