use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use super::super::receive::Receiver;
use super::*;

fn loopback() -> Socket {
    Socket::open(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0).into(), false)
        .expect("loopback has free ports")
}

fn address(socket: &Socket) -> SocketAddr {
    let at = socket.inner().local_addr().expect("a bound socket has an address");
    at.as_socket().expect("an IP address")
}

fn burst_of(sizes: &[usize]) -> (Burst, Vec<Vec<u8>>) {
    let mut burst = Burst::default();
    let mut frames = Vec::new();
    for (index, &size) in sizes.iter().enumerate() {
        let frame = vec![u8::try_from(index % 251).expect("below 251"); size];
        burst.push(|out| out.extend_from_slice(&frame));
        frames.push(frame);
    }
    (burst, frames)
}

/// Reads until `count` packets have arrived.
fn read(socket: &Socket, count: usize) -> Vec<Vec<u8>> {
    let mut receiver = Receiver::new();
    let mut arrived = VecDeque::new();
    let end = Instant::now() + Duration::from_secs(5);
    while arrived.len() < count && Instant::now() < end {
        match receiver.read(socket, 32, &mut arrived) {
            Ok(_) => {}
            Err(Errno::EAGAIN) => std::thread::yield_now(),
            Err(errno) => panic!("cannot read: {errno}"),
        }
    }
    arrived.into_iter().map(|packet| packet.bytes.to_vec()).collect()
}

const SIZES: [usize; 9] = [1400, 1400, 1400, 900, 1400, 1400, 30, 31, 1400];

#[test]
fn segmentation_offload_preserves_a_burst_and_its_order() {
    let (from, to) = (loopback(), loopback());
    to.coalesce();
    let (burst, frames) = burst_of(&SIZES);
    let mut transmitter = Transmitter::new();
    transmitter.burst(&from, &burst, &[address(&to)]);
    assert_eq!(read(&to, frames.len()), frames);
    assert_eq!(transmitter.sent().packets, 9);
    assert!(transmitter.sent().calls <= 6, "{:?}", transmitter.sent());
}

#[test]
fn a_burst_arrives_without_segmentation_offload_and_sendmmsg() {
    for several in [true, false] {
        let (from, to) = (loopback(), loopback());
        let (burst, frames) = burst_of(&SIZES);
        let mut transmitter = Transmitter::plain(several);
        transmitter.burst(&from, &burst, &[address(&to)]);
        assert_eq!(read(&to, frames.len()), frames);
        assert_eq!(transmitter.sent().calls, if several { 1 } else { 9 });
    }
}

#[test]
fn a_long_burst_reaches_several_receivers() {
    let (from, first, second) = (loopback(), loopback(), loopback());
    let (burst, frames) = burst_of(&[1200; 150]);
    for mut transmitter in [Transmitter::new(), Transmitter::plain(true)] {
        transmitter.burst(&from, &burst, &[address(&first), address(&second)]);
        assert_eq!(read(&first, frames.len()), frames);
        assert_eq!(read(&second, frames.len()), frames);
        assert_eq!(transmitter.sent().packets, 300);
    }
}

#[test]
fn frames_above_the_device_mtu_are_sent_without_segmentation_offload() {
    let (from, to) = (loopback(), loopback());
    // Two such frames exceed the maximum size of a run. So each one is a run of its own and is sent
    // without segmentation offload.
    let (burst, frames) = burst_of(&[60_000, 60_000]);
    let mut transmitter = Transmitter::new();
    transmitter.burst(&from, &burst, &[address(&to)]);
    assert_eq!(read(&to, frames.len()), frames);
}

#[test]
fn a_refused_port_is_reported_and_does_not_stop_the_next_packet() {
    let from = loopback();
    from.report_refusals();
    let dead = address(&loopback());
    let alive = loopback();
    let mut transmitter = Transmitter::new();
    transmitter.one(&from, b"anybody there?", dead);
    transmitter.one(&from, b"hello", address(&alive));
    assert_eq!(read(&alive, 1), [b"hello".to_vec()]);
    assert!(transmitter.take_refusals(), "the second send returned the error of the first");
    assert_eq!(super::super::errors::refusals(&from, u16::MAX), [dead]);
    assert!(super::super::errors::refusals(&from, u16::MAX).is_empty());
}

#[test]
fn packets_that_cannot_be_sent_are_counted_as_lost() {
    let from = loopback();
    let (burst, _) = burst_of(&[100, 100]);
    let mut transmitter = Transmitter::new();
    // An IPv4 socket cannot send to an IPv6 receiver by any method.
    let nowhere: SocketAddr = "[::1]:9".parse().expect("valid");
    transmitter.burst(&from, &burst, &[nowhere]);
    assert_eq!((transmitter.sent().packets, transmitter.sent().lost), (0, 2));
}
