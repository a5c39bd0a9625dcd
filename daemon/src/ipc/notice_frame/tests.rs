use client::proto::{GroupPart, notice};
use proptest::prelude::*;
use totem::{Guarantee, NodeId};

use super::*;
use crate::stack::effect::{Address, Part};

fn notice_of(node: u32, pid: u32, payload: Vec<u8>, transitional: bool) -> Notice {
    let from = Address { node: NodeId::new(node).unwrap(), pid };
    let (guarantee, part, payload) = (Guarantee::Safe, Part::Last, Bytes::from(payload));
    Notice::Group(GroupNotice::Message { from, guarantee, part, payload, transitional })
}

#[test]
fn a_message_above_the_limit_is_not_encoded() {
    let notice = notice_of(1, 2, vec![0; 100], false);
    let notice = NoticeFrame::of(&notice);
    let mut frame = BytesMut::new();
    let error = notice.append(50, &mut frame).unwrap_err();
    assert!(matches!(error, FrameError::TooLong { most: 50, size: 100.. }), "{error}");
    assert!(frame.is_empty());
    assert_eq!(notice.size(50), Err(error));
}

#[test]
fn the_parts_of_a_large_message_are_its_frame() {
    let notice = notice_of(u32::MAX, u32::MAX, vec![7; LARGE], true);
    let notice = NoticeFrame::of(&notice);
    let (head, payload) = notice.large_parts(frame::MAX_FRAME).unwrap();
    assert!(head.len() <= MAX_HEAD);
    assert_eq!([head, payload].concat(), notice.frame(frame::MAX_FRAME).unwrap());
}

proptest! {
    #[test]
    fn encoded_notices_are_decoded(
        node in 1..u32::MAX,
        pid in any::<u32>(),
        payload in proptest::collection::vec(any::<u8>(), 0..300),
        transitional in any::<bool>(),
    ) {
        let notice = notice_of(node, pid, payload.clone(), transitional);
        let notice = NoticeFrame::of(&notice);
        let frame = notice.frame(frame::MAX_FRAME).unwrap();
        prop_assert_eq!(Ok(frame.len()), notice.size(frame::MAX_FRAME));
        let read: proto::FromDaemon = frame::decode(frame.slice(frame::PREFIX..)).unwrap();
        let group_message = proto::GroupMessage {
            node,
            pid,
            guarantee: proto::Guarantee::Safe.into(),
            part: GroupPart::Last.into(),
            payload: payload.into(),
            transitional,
        };
        let what = Some(notice::What::GroupMessage(group_message));
        let what = Some(from_daemon::What::Notice(proto::Notice { what }));
        prop_assert_eq!(read, proto::FromDaemon { what });
    }
}
