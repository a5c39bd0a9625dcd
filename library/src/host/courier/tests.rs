use std::net::Ipv4Addr;

use super::*;

fn donor() -> Courier {
    let courier = Courier::new(0);
    courier.set_address(Some(Ipv4Addr::LOCALHOST.into()));
    courier
}

#[tokio::test]
async fn a_part_needs_its_id_and_its_key() {
    let (donor, receiver) = (donor(), Courier::new(0));
    let old = donor.deposit("group", 2, b"replaced").unwrap();
    let ticket = donor.deposit("group", 2, b"a secret part").unwrap();
    let error = async |ticket| receiver.collect(&ticket).await.unwrap_err().kind();
    let wrong_key = Ticket { key: old.key.clone(), ..ticket.clone() };
    assert_eq!(error(wrong_key).await, io::ErrorKind::InvalidData);
    assert_eq!(error(Ticket { size: u32::MAX, ..old.clone() }).await, io::ErrorKind::InvalidData);
    assert_eq!(error(old).await, io::ErrorKind::UnexpectedEof);
    assert_eq!(receiver.collect(&ticket).await.unwrap(), "a secret part");
    let is_plain = |(_, part): &(_, Bytes)| part.windows(6).any(|it| it == b"secret");
    assert!(!lock(&donor.parts).values().any(is_plain));
}

#[tokio::test]
async fn idle_connections_do_not_keep_a_receiver_out() {
    let (donor, receiver) = (donor(), Courier::new(0));
    let ticket = donor.deposit("group", 2, b"part").unwrap();
    assert_eq!(receiver.collect(&ticket).await.unwrap(), "part");
    let mut idle = Vec::new();
    for _ in 0..=MAX_CONNECTIONS {
        idle.push(TcpStream::connect(&ticket.address).await.unwrap());
    }
    // The connection of the receiver was the oldest, and this one the next.
    assert_eq!(idle[0].read(&mut [0]).await.unwrap(), 0);
    assert_eq!(receiver.collect(&ticket).await.unwrap(), "part");
}

#[tokio::test]
async fn a_connection_has_the_address_of_its_node() {
    let (courier, own) = (Courier::new(0), IpAddr::from([127, 0, 0, 9]));
    courier.set_address(Some(own));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _stream = courier.connect(listener.local_addr().unwrap()).await.unwrap();
    assert_eq!(listener.accept().await.unwrap().1.ip(), own);
}
