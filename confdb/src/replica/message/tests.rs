use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn edition() -> impl Strategy<Value = Edition> {
    (any::<u64>(), any::<[u8; 32]>())
        .prop_map(|(version, digest)| Edition { version, digest: Digest::from_bytes(digest) })
}

fn size() -> impl Strategy<Value = u32> {
    1..=u32::try_from(MAX_TEXT_LEN).expect("fits into u32")
}

fn message() -> impl Strategy<Value = Message> {
    prop_oneof![
        (any::<u32>(), edition(), edition(), size()).prop_map(|(number, base, edition, size)| {
            Message::Propose { number, base, edition, size }
        }),
        (any::<u32>(), edition(), size()).prop_map(|(number, edition, size)| Message::Offer {
            number,
            edition,
            size
        }),
        (any::<u32>(), any::<u32>(), vec(any::<u8>(), 0..MAX_PART_LEN))
            .prop_map(|(number, offset, bytes)| Message::Part { number, offset, bytes }),
        (any::<u32>(), any::<u32>(), any::<u64>()).prop_map(
            |(proposer, number, key_fingerprint)| Message::Accept {
                proposer,
                number,
                key_fingerprint
            }
        ),
        (any::<u32>(), any::<u32>(), ".{0,100}").prop_map(|(proposer, number, text)| {
            Message::Refuse { proposer, number, reason: Rejection::decode(&text) }
        }),
    ]
}

fn state() -> impl Strategy<Value = ReplicaState> {
    let accepted = vec(edition(), 0..=MAX_ACCEPTED);
    let named = (1..=u128::MAX).prop_map(|it| Origin::Named(Uuid(it)));
    let origin = prop_oneof![Just(Origin::Unknown), Just(Origin::Unnamed), named];
    let consent = prop_oneof![Just(0), any::<u64>()].prop_map(Consent);
    (edition(), any::<(bool, bool)>(), accepted, any::<u64>(), origin, consent).prop_map(
        |(edition, (quorate, defers), mut accepted, key_fingerprint, origin, consent)| {
            let markers = usize::from(defers) + usize::from(origin != Origin::Unknown);
            accepted.truncate(MAX_ACCEPTED - markers - usize::from(consent != Consent::UNKNOWN));
            ReplicaState { edition, quorate, accepted, key_fingerprint, defers, origin, consent }
        },
    )
}

proptest! {
    #[test]
    fn messages_round_trip(message in message()) {
        prop_assert_eq!(Message::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn decoding_a_state_returns_the_remaining_bytes(state in state(), rest: Vec<u8>) {
        let mut bytes = state.encode();
        bytes.extend(&rest);
        prop_assert_eq!(ReplicaState::decode(&bytes), Ok((state, &rest[..])));
    }

    #[test]
    fn only_the_newest_accepted_versions_are_sent(state in state()) {
        let accepted: Vec<Edition> =
            (1..=8).map(|version| Edition { version, digest: Digest::of(b"x") }).collect();
        let (defers, origin, consent) = (true, Origin::Unnamed, Consent::UNKNOWN);
        let all = ReplicaState { accepted: accepted.clone(), defers, origin, consent, ..state };
        let (read, _) = ReplicaState::decode(&all.encode()).expect("it is valid");
        prop_assert_eq!(&read.accepted[..], &accepted[2..]);
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>, kind in 0..7_u8) {
        let _ = Message::decode(&bytes);
        let _ = ReplicaState::decode(&bytes);
        let mut bytes = bytes;
        bytes.insert(0, kind);
        let _ = Message::decode(&bytes);
    }

    #[test]
    fn truncated_and_extended_messages_are_refused(message in message(), cut in 1..40_usize) {
        let bytes = message.encode();
        let whole = matches!(message, Message::Part { .. } | Message::Refuse { .. });
        let short = &bytes[..bytes.len().saturating_sub(cut)];
        prop_assert!(whole || Message::decode(short).is_err());
        let longer = [&bytes[..], &[0]].concat();
        prop_assert!(whole || Message::decode(&longer).is_err());
    }
}

#[test]
fn empty_and_too_long_texts_are_refused() {
    let edition = Edition { version: 1, digest: Digest::of(b"") };
    let too_many = u32::try_from(MAX_TEXT_LEN + 1).expect("fits into u32");
    for size in [0, too_many, u32::MAX] {
        let bytes = Message::Offer { number: 1, edition, size }.encode();
        let error = MessageError::BadField { field: "size", value: size.into() };
        assert_eq!(Message::decode(&bytes), Err(error));
    }
}

#[test]
fn long_reason_is_truncated_between_characters() {
    let reason = Rejection::Unusable("ä".repeat(MAX_REASON_LEN));
    let bytes = Message::Refuse { proposer: 1, number: 1, reason }.encode();
    let Ok(Message::Refuse { reason, .. }) = Message::decode(&bytes) else {
        panic!("not a refusal");
    };
    assert_eq!(reason.to_string().len(), MAX_REASON_LEN);
}
