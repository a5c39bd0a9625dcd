use super::*;

#[test]
fn decoding_returns_the_encoded_message() {
    let node = NodeId::new(7).expect("positive");
    let messages = [
        FileMessage::Query { survey: 1 },
        FileMessage::Answer { survey: 2, asker: node, number: 9 },
        FileMessage::Delegate { survey: 3, node },
        FileMessage::Fail { survey: 4, asker: node, why: "it is invalid".to_owned() },
        FileMessage::Postpone { survey: 5, asker: node, why: "node2 has to start".to_owned() },
    ];
    for message in messages {
        assert_eq!(FileMessage::decode(message.encode().into()), Ok(message));
    }
    for wrong in [&[][..], &[1, 0, 0, 0, 1], &[9; 9], &[2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]] {
        assert!(FileMessage::decode(Bytes::from_static(wrong)).is_err(), "{wrong:?}");
    }
}
