use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::thread;

use super::*;

/// The keys of the joining host and of the member.
fn exchange(joining: &Token, member: &Token) -> (Keys, Keys) {
    let (here, there) = UnixStream::pair().expect("the kernel has sockets");
    let joining = joining.clone();
    let joined = thread::spawn(move || connect(&here, &joining).expect("the member replies"));
    let accepted = accept(&there, member).expect("the joining host sends its key");
    (joined.join().expect("no panic"), accepted)
}

#[test]
fn messages_arrive_in_both_directions_and_in_order() {
    let token = Token::random().expect("random numbers");
    let (mut host, mut member) = exchange(&token, &token);
    let mut sent = Vec::new();
    for text in ["first", "second"] {
        host.sending.send(&mut sent, text.as_bytes()).expect("it is short");
    }
    assert!(!sent.windows(5).any(|part| part == b"first"), "it is encrypted");
    let mut stream = &sent[..];
    assert_eq!(member.receiving.receive(&mut stream).expect("intact"), b"first");
    // The second frame again in place of a third one.
    let second = stream.to_vec();
    assert_eq!(member.receiving.receive(&mut stream).expect("intact"), b"second");
    let again = member.receiving.receive(&mut &second[..]);
    assert_eq!(again.expect_err("repeated").kind(), ErrorKind::InvalidData);

    let mut reply = Vec::new();
    member.sending.send(&mut reply, b"").expect("it is short");
    assert_eq!(host.receiving.receive(&mut &reply[..]).expect("intact"), b"");
}

#[test]
fn another_token_and_a_recorded_connection_are_useless() {
    let token = Token::random().expect("random numbers");
    let other = Token::random().expect("random numbers");
    assert_ne!(token, other);
    let (mut host, mut member) = exchange(&other, &token);
    let mut sent = Vec::new();
    host.sending.send(&mut sent, b"hello").expect("it is short");
    let read = member.receiving.receive(&mut &sent[..]);
    assert_eq!(read.expect_err("wrong token").kind(), ErrorKind::InvalidData);
    // Even with the right token, another exchange has other keys.
    let (mut host, _) = exchange(&token, &token);
    let (_, mut member) = exchange(&token, &token);
    sent.clear();
    host.sending.send(&mut sent, b"hello").expect("it is short");
    assert!(member.receiving.receive(&mut &sent[..]).is_err());
}

#[test]
fn length_of_messages_is_limited() {
    let token = Token::random().expect("random numbers");
    let (mut host, mut member) = exchange(&token, &token);
    let mut sent = Vec::new();
    let refused = host.sending.send(&mut sent, &[0; MAX_MESSAGE + 1]);
    assert_eq!(refused.expect_err("too long").kind(), ErrorKind::InvalidInput);
    host.sending.send(&mut sent, &[7; MAX_MESSAGE]).expect("the maximum");
    let refused = member.receiving.receive(&mut &[0xff; 8][..]);
    assert_eq!(refused.expect_err("too long").kind(), ErrorKind::InvalidData);
}

#[test]
fn other_protocols_are_recognized() {
    let token = Token::random().expect("random numbers");
    let mut web =
        io::Cursor::new(b"GET / HTTP/1.1\r\nHost: node1:11111\r\nAccept: */*\r\n\r\n".to_vec());
    let refused = accept(&mut web, &token);
    assert_eq!(refused.expect_err("a browser").kind(), ErrorKind::Unsupported);
}

#[test]
fn token_has_a_text_form_and_is_not_logged() {
    let token = Token::random().expect("random numbers");
    let text = token.to_string();
    assert_eq!(text.len(), 32);
    assert_eq!(format!(" {} ", text.to_uppercase()).parse(), Ok(token.clone()));
    assert!(!format!("{token:?}").contains(&text));
    for wrong in ["", "12", &text[1..], &format!("{text}0"), &"é".repeat(16), &"+1".repeat(16)] {
        assert!(wrong.parse::<Token>().is_err(), "{wrong}");
    }
}
