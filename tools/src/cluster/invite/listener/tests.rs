use std::net::Shutdown;

use super::*;
use os::channel::Keys;

/// An open invitation on the loopback interface, and its address.
fn open(token: &Token) -> (OpenInvitation, std::net::SocketAddr) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("there is a free port");
    let address = listener.local_addr().expect("it is bound");
    (OpenInvitation::open(listener, token.clone()), address)
}

/// Connects, and sends the first message. Returns the verdict.
fn knock(address: std::net::SocketAddr, token: &Token) -> (TcpStream, Keys, u8) {
    let mut stream = TcpStream::connect(address).expect("it waits");
    let mut keys = channel::connect(&stream, token).expect("it replies");
    let hello = Hello { name: "node3".to_owned(), ..Hello::default() };
    let hello = serde_json::to_vec(&hello).expect("it is text");
    keys.sending.send(&mut stream, &hello).expect("it reads");
    let mut verdict = [0];
    stream.read_exact(&mut verdict).expect("it decides");
    (stream, keys, verdict[0])
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

#[test]
fn one_host_with_the_token_is_let_in_at_a_time() {
    let token = Token::random().expect("random numbers");
    let (invitation, address) = open(&token);
    let (_, _, verdict) = knock(address, &Token::random().expect("random numbers"));
    assert_eq!(verdict, Admission::WrongToken.code());
    assert!(
        matches!(invitation.next(soon()), Some(Event::WrongToken(from)) if from == address.ip())
    );

    let (_first, _, verdict) = knock(address, &token);
    assert_eq!(verdict, Admission::Welcome.code());
    let Some(Event::Visitor(visitor)) = invitation.next(soon()) else { panic!("it has the token") };
    assert_eq!(visitor.hello.name, "node3");
    assert_eq!(knock(address, &token).2, Admission::Busy.code());
    invitation.reopen();
    assert_eq!(knock(address, &token).2, Admission::Welcome.code());
    assert!(matches!(invitation.next(soon()), Some(Event::Visitor(_))));
    assert!(invitation.next(Instant::now()).is_none(), "the time is over");
}

#[test]
fn silent_connections_are_limited_and_do_not_keep_others_out_for_long() {
    let token = Token::random().expect("random numbers");
    let (invitation, address) = open(&token);
    let connect = || TcpStream::connect(address).expect("it waits");
    let silent: Vec<TcpStream> = (0..MAX_CONNECTIONS).map(|_| connect()).collect();
    let mut more = connect();
    let closed = more.read(&mut [0]);
    assert!(matches!(&closed, Ok(0) | Err(_)), "{closed:?}");
    // The first connection would have timed out before it.
    silent[0].set_nonblocking(true).expect("valid");
    let first = silent[0].peek(&mut [0]).expect_err("it is still open");
    assert_eq!(first.kind(), ErrorKind::WouldBlock);
    for stream in &silent {
        stream.shutdown(Shutdown::Both).expect("it is open");
    }
    // The places are free as soon as the threads have noticed.
    let end = soon();
    let is_full = || {
        let mut stream = connect();
        channel::connect(&mut stream, &token).is_err()
    };
    while is_full() {
        assert!(Instant::now() < end, "the places stay taken");
    }
    assert!(invitation.next(Instant::now()).is_none(), "nobody has shown a token");
}
