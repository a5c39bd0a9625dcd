use std::time::Duration;

use super::*;

fn view(ring: u64, members: &[u32], quorate: bool) -> NodeView {
    let at = Instant::now();
    NodeView { ring, members: members.to_vec(), quorate, present: 0, needed: 0, expected: 0, at }
}

#[test]
fn a_view_is_agreed_when_all_its_members_have_it() {
    let mut views = Views::default();
    assert_eq!(views.note(1, view(8, &[1, 2], true)), None);
    assert!(!views.all_agree_on(&[1, 2]));
    assert_eq!(views.note(2, view(8, &[1, 2], true)).map(|v| v.ring), Some(8));
    assert!(views.all_agree_on(&[1, 2]));
    assert!(!views.all_agree_on(&[1]) && !views.all_agree_on(&[1, 2, 3]));
}

#[test]
fn views_with_other_rings_members_or_quorum_do_not_match() {
    for other in [view(12, &[1, 2], true), view(8, &[1, 2], false), view(8, &[1, 2, 3], true)] {
        let mut views = Views::default();
        views.note(1, view(8, &[1, 2], true));
        assert_eq!(views.note(2, other), None);
    }
}

#[test]
fn an_agreed_view_is_reported_once() {
    let mut views = Views::default();
    assert!(views.note(1, view(4, &[1], false)).is_some());
    assert!(views.note(1, view(4, &[1], false)).is_none());
    assert!(views.note(1, view(4, &[1], true)).is_some());
}

#[test]
fn a_later_quorum_verdict_keeps_the_time_of_the_membership() {
    let mut views = Views::default();
    let first = view(4, &[1], false);
    let at = first.at;
    views.note(1, first);
    views.note(1, NodeView { at: at + Duration::from_secs(1), ..view(4, &[1], true) });
    assert_eq!(views.view(1).map(|v| (v.at, v.quorate)), Some((at, true)));
}

#[test]
fn a_removed_node_has_no_view() {
    let mut views = Views::default();
    views.note(1, view(4, &[1], true));
    views.forget(1);
    assert!(views.view(1).is_none() && !views.all_agree_on(&[1]));
}
