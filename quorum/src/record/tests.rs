use super::*;

/// The record is stored data, so every later release has to read these bytes.
#[test]
fn the_stored_form_is_stable() {
    let votes = [(NodeId::new(2).expect("not zero"), Votes::new(3))].into();
    let record = Record { generation: 7, votes, device: Votes::ONE, needed: 4, file: 9 };
    let numbers = [7_u64, 4, 9].map(u64::to_be_bytes).concat();
    let bytes = [&[3][..], &numbers, &[0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3]].concat();
    let stored = Stored::Intact(record);
    assert_eq!(stored.encode(), bytes);
    assert_eq!(Stored::decode(&bytes), Ok(stored));
    assert!(Stored::decode(&bytes[..bytes.len() - 1]).is_err());
}

#[test]
fn a_missing_record_differs_from_a_damaged_one() {
    for stored in [Stored::Absent, Stored::Damaged] {
        assert_eq!(Stored::decode(&stored.encode()), Ok(stored));
    }
    assert_eq!(Stored::decode(&[ABSENT, 0]), Err(MessageError::Trailing { extra: 1 }));
}
