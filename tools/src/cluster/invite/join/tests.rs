use std::net::{Ipv4Addr, TcpListener};

use clap::Parser;
use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket};

use super::*;
use crate::cluster::invite::listener::{Event, OpenInvitation};
use crate::cluster::options::Options;
use crate::cluster::remote::guest::Guest;
use crate::terminal::Streams;

/// A member with an open invitation, and the address to join.
fn member() -> (OpenInvitation, String, Token) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("there is a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let token = Token::random().expect("random numbers");
    (OpenInvitation::open(listener, token.clone()), address, token)
}

fn join(address: &str, token: &Token) -> Result<Link, Finding> {
    connect(address).and_then(|stream| handshake(&stream, token, &Hello::default()))
}

#[test]
fn commands_of_the_member_run_here_with_input_and_output() {
    let (invitation, address, token) = member();
    let link = Arc::new(join(&address, &token).expect("the token is right"));
    let end = Instant::now() + Duration::from_secs(60);
    let Some(Event::Visitor(visitor)) = invitation.next(end) else { panic!("it has joined") };
    let guest = Guest { name: "node3".to_owned(), link: Arc::new(visitor.link) };
    let host = thread::spawn(move || {
        let options = Options::try_parse_from(["cluster", "status"]).expect("valid");
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut streams = Streams { out: &mut out, err: &mut err };
        let mut session = Session { options: &options.global, streams: &mut streams, guest: None };
        let name = nix::unistd::gethostname().expect("it has one");
        let code = session.serve(&link, &name.to_string_lossy().into_owned());
        (code.expect("the output is a buffer"), out)
    });
    // Larger than a message and than a pipe.
    let long = vec![b'x'; 200_000];
    let ran = guest.run("wc -c; echo no >&2; exit 7", &long, 60).expect("it is connected");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(7), "200000".to_owned()));
    assert_eq!(text(&ran.stderr), "no");

    let mut talk =
        guest.start("read a; echo $a; read b; echo $b; echo rest", 60).expect("connected");
    for line in ["one", "two"] {
        talk.write_line(line).expect("it reads");
        assert_eq!(talk.read_line().expect("it replies").as_deref().map(str::trim), Some(line));
    }
    drop(talk);
    let ran = guest.run("echo next", &[], 60).expect("it is connected");
    assert_eq!(text(&ran.stdout), "next", "the rest was skipped");

    guest.link.send_bytes(Kind::Show, b"red \x1b[31m\n").expect("it is connected");
    guest.link.send(Kind::End, 3, &[]).expect("it is connected");
    assert_eq!(host.join().expect("no panic"), (3, b"red [31m\n".to_vec()));
}

#[test]
fn failed_attempts_have_a_reason_and_a_remedy() {
    let (_door, address, token) = member();
    let wrong = join(&address, &Token::random().expect("random numbers"));
    let Finding { what, remedy, .. } = wrong.expect_err("the token is wrong");
    assert!(what.contains("the token is wrong") && remedy.contains("cluster invite"), "{what}");
    let _first = join(&address, &token).expect("the token is right");
    let Finding { what, .. } = join(&address, &token).expect_err("it is used");
    assert!(what.contains("another host is joining"), "{what}");

    // A socket that has the port and does not listen.
    let closed = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
    bind(&closed, &SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).expect("there is a free port");
    let address = SocketAddr::try_from(getsockname(&closed).expect("it is bound")).expect("IPv4");
    let Finding { what, remedy, .. } =
        join(&address.to_string(), &token).expect_err("nobody waits");
    assert!(what.contains("no invitation is open") && remedy.contains("run cluster invite again"));
}

#[test]
fn port_of_the_address_is_optional() {
    let resolved = |text: &str| resolve(text).expect("valid").first().map(ToString::to_string);
    for (text, address) in [
        ("192.0.2.1", "192.0.2.1:11111"),
        ("192.0.2.1:7", "192.0.2.1:7"),
        ("2001:db8::1", "[2001:db8::1]:11111"),
        ("[2001:db8::1]:7", "[2001:db8::1]:7"),
    ] {
        assert_eq!(resolved(text).as_deref(), Some(address));
    }
    assert!(resolve("192.0.2.1:x").is_err());
}
