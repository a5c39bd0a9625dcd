//! The questions before actions.

use control::Operation;
use control::forecast::Change;

use super::*;
use crate::state::tests::scenes::{apply, healthy};

const WWW: &str = "service:www";

fn standby(node: &str) -> Action {
    Action::Standby { node: node.to_owned() }
}

#[test]
fn a_move_names_its_target_and_shows_the_effect_for_it() {
    let state = healthy();
    let to = |node: Option<&str>| Action::Move { service: WWW.into(), to: node.map(Into::into) };
    let best = Question::new(&state, to(None), NOW).action;
    let [two, three] = ["iscsi2", "iscsi3"].map(|node| to(Some(node)));
    assert!(best == two || best == three, "{best}");
    for (action, other, node) in [(&two, &three, "iscsi2"), (&three, &two, "iscsi3")] {
        let page = question(&state, action);
        assert!(page.contains(&format!("{WWW} moves from iscsi1 to {node}")), "{page}");
        assert!(page.contains(&address(other).replace('&', "&amp;")), "{page}");
    }
    for node in ["iscsi1", "nowhere"] {
        assert!(!question(&state, &to(Some(node))).contains("<form"), "{node}");
    }
}

#[test]
fn a_predicted_refusal_has_no_button() {
    let mut frozen = healthy();
    apply(&mut frozen, Change::Operate(WWW.to_owned(), Operation::Freeze));
    let mut alone = healthy();
    apply(&mut alone, Change::Standby(2, true));
    apply(&mut alone, Change::Standby(3, true));
    for (state, why) in [(frozen, "service:www would stay."), (alone, " would stop.")] {
        let page = question(&state, &standby("iscsi1"));
        assert!(page.contains(why) && !page.contains("<form"), "{page}");
    }
    assert!(question(&healthy(), &standby("iscsi1")).contains("<form"));
}

#[test]
fn a_standby_in_maintenance_mode_names_the_services_that_stay() {
    let mut state = healthy();
    apply(&mut state, Change::Maintenance(true));
    let page = question(&state, &standby("iscsi1"));
    assert_eq!(page.matches("stays there until the maintenance mode ends").count(), 2, "{page}");
    assert!(page.contains("<form") && !page.contains("No service starts, stops"), "{page}");
}
