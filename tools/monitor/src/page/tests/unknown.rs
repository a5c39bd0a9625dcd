//! A state that is not known now is never shown as good.

use runtime::witness::Health;

use super::*;
use crate::state::tests::scenes::{
    add_witness, cut_third_from_witness, healthy, lose_quorum, silence, with_clone,
};

fn overview(state: &ClusterState) -> String {
    render(state, NOW, &TimeZone::UTC, Layout::Desk, &operator())
}

fn details(state: &ClusterState, name: &str) -> String {
    details::render(state, name, None, &operator(), NOW).unwrap()
}

/// The first element that begins with `tag` and has this name as its title.
fn element<'p>(page: &'p str, tag: &str, name: &str) -> &'p str {
    let title = |it: &&str| it.split("<bdi>").nth(1).is_some_and(|it| it.starts_with(name));
    let element = page.split(tag).skip(1).find(title).expect("the page has it");
    element.split("</section>").next().unwrap()
}

#[test]
fn a_silent_node_is_marked_everywhere_and_no_action_is_offered() {
    let mut state = healthy();
    assert!(overview(&state).contains("act?do=move"));
    silence(&mut state);
    let page = overview(&state);
    for (tag, name) in [("<tr>", "iscsi3"), ("<li class=\"tile ", "print")] {
        let element = element(&page, tag, name);
        assert!(element.contains("does not respond") && !element.contains("good"), "{element}");
    }
    assert!(element(&page, "<li class=\"tile ", "www").starts_with("good"), "{page}");
    assert!(page.contains("No action is possible while iscsi3 does not respond"), "{page}");
    let (www, print) = (details(&state, "service:www"), details(&state, "service:print"));
    assert!(www.contains("iscsi3</bdi>: unknown: iscsi3 does not respond"), "{www}");
    assert!(print.contains(" unknown</span>") && !print.contains("has it now"), "{print}");
    assert!([page, www, print].iter().all(|it| !it.contains("act?do=")));
}

#[test]
fn an_instance_on_a_silent_node_does_not_count_as_running() {
    let mut state = with_clone();
    crate::state::tests::scenes::apply(&mut state, control::forecast::Change::Standby(3, false));
    assert!(overview(&state).contains("3 of 3 run"));
    silence(&mut state);
    let page = overview(&state);
    let tile = element(&page, "<li class=\"tile ", "clone:cache");
    assert!(tile.starts_with("warning") && tile.contains("2 of 3 run"), "{tile}");
}

#[test]
fn nothing_is_good_without_the_daemon() {
    let mut state = healthy();
    add_witness(&mut state, Health::Working);
    let _ = state.daemon_lost(NOW, "no reply".to_owned());
    for page in [overview(&state), details(&state, "service:www")] {
        for good in ["good\"", "can run it", "act?do="] {
            assert!(!page.contains(good), "{good}: {page}");
        }
    }
}

#[test]
fn no_node_can_run_a_service_without_quorum() {
    let mut state = healthy();
    assert!(details(&state, "service:www").contains("can run it"));
    lose_quorum(&mut state);
    let page = details(&state, "service:www");
    assert!(!page.contains("can run it") && page.contains("iscsi2</bdi>: missing"), "{page}");
    let page = overview(&state);
    assert!(!element(&page, "<tr>", "iscsi2").contains("good"), "{page}");
}

#[test]
fn the_witness_is_named_whether_it_works_or_not() {
    let gone = Health::Unavailable("no route to host".to_owned());
    for (health, text, is_good) in
        [(Health::Working, "votes; current: iscsi1", true), (gone, "is unavailable", false)]
    {
        let mut state = healthy();
        add_witness(&mut state, health);
        let page = overview(&state);
        let (_, section) = page.split_once("id=\"witness\"").unwrap();
        let (section, _) = section.split_once("</section>").unwrap();
        assert!(section.contains(&format!("s3://vault/alpha {text}")), "{section}");
        assert_eq!(section.contains("good"), is_good, "{section}");
    }
}

#[test]
fn the_witness_is_not_good_while_another_node_cannot_reach_it() {
    let mut state = healthy();
    add_witness(&mut state, Health::Working);
    cut_third_from_witness(&mut state);
    let page = overview(&state);
    assert!(page.contains("on iscsi3, the witness s3://vault/alpha is unavailable"), "{page}");
    let (_, section) = page.split_once("id=\"witness\"").unwrap();
    let (section, _) = section.split_once("</section>").unwrap();
    assert!(section.contains("warning") && !section.contains("good"), "{section}");
}
