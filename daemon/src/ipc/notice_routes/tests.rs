use super::*;

const REQUESTS: SessionId = SessionId(1);
const NOTICES: SessionId = SessionId(2);
const THIRD: SessionId = SessionId(3);

fn key(session: SessionId) -> Key {
    let mut key = [0xee; 16];
    key[8..].copy_from_slice(&session.0.to_be_bytes());
    key
}

fn three() -> NoticeRoutes {
    let mut routes = NoticeRoutes::default();
    for session in [REQUESTS, NOTICES, THIRD] {
        routes.arrived(session, key(session), 0);
    }
    routes
}

#[test]
fn notices_go_to_the_connection_that_presents_the_key() {
    let mut routes = three();
    assert_eq!(routes.listen(NOTICES, &key(REQUESTS)), Ok(()));
    assert_eq!((routes.receiver(REQUESTS), routes.receiver(THIRD)), (NOTICES, THIRD));
    assert_eq!(
        [REQUESTS, NOTICES, THIRD].map(|one| routes.other(one)),
        [Some(NOTICES), Some(REQUESTS), None]
    );
    assert_eq!(routes.remove_session(REQUESTS), Some(NOTICES));
    assert_eq!(routes.remove_session(NOTICES), None, "the end is reported once");
    assert_eq!([REQUESTS, NOTICES, THIRD].map(|one| routes.other(one)), [None; 3]);
}

#[test]
fn wrong_keys_and_keys_of_other_users_get_the_same_error() {
    let mut routes = three();
    routes.arrived(SessionId(4), key(SessionId(4)), 1000);
    for wrong in [&[][..], &[0xee; 15], &[0xee; 16], &[0xee; 64], &key(SessionId(4))] {
        assert_eq!(routes.listen(NOTICES, wrong), Err(PairError::UnknownKey), "{wrong:?}");
    }
    routes.remove_session(REQUESTS);
    assert_eq!(
        routes.listen(NOTICES, &key(REQUESTS)),
        Err(PairError::UnknownKey),
        "the key is deleted with its session"
    );
}

#[test]
fn pairing_with_itself_twice_or_in_a_chain_is_refused() {
    let mut routes = three();
    let itself = "a connection cannot receive its own notices separately";
    assert_eq!(routes.listen(REQUESTS, &key(REQUESTS)).unwrap_err().to_string(), itself);
    routes.listen(NOTICES, &key(REQUESTS)).unwrap();
    let taken = "another connection already receives its notices";
    assert_eq!(routes.listen(THIRD, &key(REQUESTS)).unwrap_err().to_string(), taken);
    assert_eq!(routes.listen(REQUESTS, &key(THIRD)).unwrap_err().to_string(), taken);
    let carries = "it receives the notices of another connection";
    assert_eq!(routes.listen(THIRD, &key(NOTICES)).unwrap_err().to_string(), carries);
    assert_eq!(routes.listen(NOTICES, &key(THIRD)).unwrap_err().to_string(), carries);
}
