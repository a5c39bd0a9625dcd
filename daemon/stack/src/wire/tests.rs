use super::*;

#[test]
fn each_service_has_a_unique_number() {
    use ServiceId::{Database, Evs, Groups, Nodes, Ports, Sync, Voting};
    for service in [Sync, Nodes, Voting, Evs, Database, Groups, Ports] {
        assert_eq!(ServiceId::from_number(service.number()), Some(service));
    }
    assert_eq!(ServiceId::from_number(0), None);
    assert_eq!(ServiceId::from_number(7), None);
}

#[test]
fn a_message_is_split_into_service_version_and_body() {
    let mut message = ServiceId::Voting.message(3);
    message.extend([7, 8, 9]);
    let (service, version, body) = split(message.into()).expect("well-formed");
    assert_eq!((service, version, &body[..]), (ServiceId::Voting, PROTOCOL, &[7, 8, 9][..]));
}

#[test]
fn malformed_headers_are_refused_by_name() {
    let split = |bytes: &'static [u8]| split(Bytes::from_static(bytes)).map(|_| ());
    assert_eq!(split(&[]), Err(MessageError::Truncated { what: "header", missing: 2 }));
    assert_eq!(split(&[2]), Err(MessageError::Truncated { what: "header", missing: 1 }));
    assert_eq!(split(&[99, 1]), Err(MessageError::UnknownService(99)));
}

#[test]
fn long_names_are_truncated_at_a_character_boundary() {
    let mut bytes = Vec::new();
    put_text(&mut bytes, &"ä".repeat(200));
    let mut reader = Reader::new("name", bytes.into());
    assert_eq!(reader.text("name"), Ok("ä".repeat(127)));
    assert_eq!(reader.end(), Ok(()));
}

#[test]
fn missing_and_trailing_bytes_are_counted_in_the_error() {
    let mut reader = Reader::new("thing", Bytes::from_static(&[5, 1, 2]));
    assert_eq!(reader.short(), Err(MessageError::Truncated { what: "thing", missing: 3 }));
    assert_eq!(reader.end(), Err(MessageError::Trailing { what: "thing", extra: 2 }));
}
