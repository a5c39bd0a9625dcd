use super::*;

fn changed(number: u32, content: u8) -> Summary {
    let digest = Some(Digest::from_bytes([content; 32]));
    Summary { number, digest, is_changed: true, has_new_key: false }
}

fn of_old_release(number: u32) -> Summary {
    Summary { number, digest: None, is_changed: number > 0, has_new_key: false }
}

#[test]
fn a_reload_selects_a_file_or_names_the_objection() {
    let id = |id| NodeId::new(id).expect("positive");
    let used = Summary { is_changed: false, ..changed(6, 0) };
    let outdated = Summary { is_changed: false, ..changed(6, 9) };
    let (edit, other, lower, higher) = (changed(6, 1), changed(6, 2), changed(5, 3), changed(7, 4));
    for (files, expected) in [
        ([used, used, used], Ok(1)),
        ([edit, used, outdated], Ok(1)),
        ([used, outdated, outdated], Ok(1)),
        ([lower, lower, lower], Ok(1)),
        ([outdated, outdated, outdated], Ok(1)),
        ([edit, higher, higher], Ok(2)),
        ([higher, higher, edit], Ok(1)),
        ([lower, used, of_old_release(7)], Ok(3)),
        ([lower, lower, used], Err(Objection::Older)),
        ([lower, lower, of_old_release(0)], Err(Objection::Older)),
        ([outdated, used, used], Err(Objection::Older)),
        ([used, edit, edit], Err(Objection::Conflict(id(2)))),
        ([used, lower, lower], Err(Objection::Conflict(id(2)))),
        ([edit, used, lower], Err(Objection::Conflict(id(3)))),
        ([higher, changed(0, 8), used], Err(Objection::Conflict(id(2)))),
        ([edit, edit, other], Err(Objection::Conflict(id(3)))),
        ([used, higher, changed(7, 5)], Err(Objection::Conflict(id(3)))),
    ] {
        let files = (1..).map(id).zip(files).collect();
        assert_eq!(select(id(1), &files, &used), expected.map(id), "{files:?}");
    }
}

#[test]
fn the_first_config_version_does_not_supersede_an_unusable_file() {
    let id = |id| NodeId::new(id).expect("positive");
    let used = Summary { is_changed: false, ..changed(0, 0) };
    for (other, expected) in
        [(changed(0, 2), Ok(id(1))), (Summary::unusable(), Err(Objection::Conflict(id(2))))]
    {
        let files = [(id(1), changed(1, 1)), (id(2), other)].into();
        assert_eq!(select(id(1), &files, &used), expected);
    }
}

#[test]
fn decoding_returns_the_encoded_message() {
    let node = NodeId::new(7).expect("positive");
    let new_key = Summary { is_changed: false, has_new_key: true, ..changed(9, 1) };
    let messages = [
        FileMessage::Answer { survey: 2, asker: node, file: new_key },
        FileMessage::Query { survey: 1 },
        FileMessage::Answer { survey: 2, asker: node, file: changed(9, 1) },
        FileMessage::Answer { survey: 2, asker: node, file: of_old_release(9) },
        FileMessage::Remember(Digest::from_bytes([3; 32])),
        FileMessage::Unchanged,
        FileMessage::Expect(quorum::Votes::new(3)),
        FileMessage::Withdraw(Digest::from_bytes([4; 32])),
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
