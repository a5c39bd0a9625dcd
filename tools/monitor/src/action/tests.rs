use services::machine::{Command, Done, Outcome};

use super::*;
use crate::state::tests::{
    HOSTILE, domain, failed_fencing, failed_service, loss, picture, services,
};

/// The labels of the actions for the only service and for node 3.
fn offered(state: &ClusterState) -> [Vec<&'static str>; 2] {
    let view = state.services().expect("there are services");
    let service = &view.facts()[0];
    let node = &state.picture().expect("there is a picture").nodes[2];
    let of_service = Action::for_service(view, service);
    let of_node: Vec<Action> = Action::for_node(state, node).into_iter().collect();
    let all = [of_service, of_node];
    assert!(all.iter().flatten().all(|action| action.is_offered(state)), "{all:?}");
    all.map(|actions| actions.iter().map(Action::label).collect())
}

#[test]
fn only_actions_that_make_sense_are_offered() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let _ = state.update_fencing(1, Some(domain(&[])));
    let _ = state.update_services(1, Some(services(false)));
    assert_eq!(offered(&state), [vec!["Move", "Restart", "Stop"], vec!["Standby"]]);

    let _ = state.update_services(2, Some(ServiceView { acting: false, ..services(false) }));
    assert_eq!(offered(&state).concat(), [""; 0], "without quorum, nothing can be done");
    let _ = state.update_services(2, Some(failed_service()));
    assert_eq!(offered(&state), [vec!["Start", "Stop"], vec!["Standby"]]);

    // While a device may still stop the node, nobody has to confirm anything.
    let _ = state.update_services(3, Some(services(false)));
    let _ = state.update(3, picture(loss), false);
    let _ = state.update_fencing(3, Some(domain(&[3])));
    assert_eq!(offered(&state)[1], [""; 0]);
    let _ = state.update_fencing(4, Some(failed_fencing()));
    assert_eq!(offered(&state)[1], ["Confirm that it is off"]);
    let earlier = Action::Confirm { node: "iscsi3".to_owned(), incarnation: 99 };
    assert!(!earlier.is_offered(&state), "it was about another loss");
}

#[test]
fn forms_keep_names_as_they_are() {
    let name = || HOSTILE.to_owned();
    for action in [
        Action::Move { service: name(), to: None },
        Action::Move { service: name(), to: Some(name()) },
        Action::Restart { service: name() },
        Action::Start { service: name() },
        Action::Stop { service: name() },
        Action::Standby { node: name() },
        Action::Unstandby { node: name() },
        Action::Maintenance { on: true },
        Action::Confirm { node: name(), incarnation: 7 },
    ] {
        let fields = action.fields().into_iter().map(|(name, value)| (name.to_owned(), value));
        assert_eq!(Action::from_fields(&fields.collect()), Some(action));
    }
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let fields = |all: &[(&str, &str)]| all.iter().map(owned).collect::<Fields>();
    let moved = fields(&[("do", "move"), ("service", "x"), ("to", "iscsi2")]);
    let to = Some("iscsi2".to_owned());
    assert_eq!(Action::from_fields(&moved), Some(Action::Move { service: "x".to_owned(), to }));
    for invalid in [&[("do", "erase"), ("service", "x")][..], &[("do", "move")], &[]] {
        assert_eq!(Action::from_fields(&fields(invalid)), None, "{invalid:?}");
    }
}

#[test]
fn a_name_that_begins_with_a_hyphen_is_no_option() {
    let node = || "--force".to_owned();
    let standby = Action::Standby { node: node() };
    assert_eq!(standby.command(), ("cluster", vec!["standby", "--", "--force"]));
    let confirm = Action::Confirm { node: node(), incarnation: 1 };
    assert_eq!(confirm.command(), ("cluster", vec!["fence", "confirm", "--", "--force"]));
    assert_eq!(confirm.sentence(), "Confirm that --force is off");
}

#[test]
fn a_clone_with_an_instance_that_did_not_stop_has_no_stop_button() {
    let offers_stop = |view: &ServiceView| {
        let actions = Action::for_clone(view, "clone:web", &Vec::from_iter(&view.facts()));
        actions.iter().any(|it| matches!(it, Action::Stop { .. }))
    };
    let mut view = services(false);
    let name = view.facts().remove(0).name;
    let mut policies = view.services.policies().clone();
    policies.version += 1;
    policies.services.insert("service:second".to_owned(), policies.services[&name].clone());
    policies.nodes.values_mut().for_each(|it| it.fenced = false);
    view.services.on_command(1, Command::Configure(Box::new(policies), 2));
    assert!(offers_stop(&view));

    for result in [Outcome::Broken(String::new()), Outcome::NotStopped(String::new())] {
        let generation = view.services.services()[&name].generation;
        let done = Done { service: name.clone(), generation, result, at: 3 };
        view.services.on_command(1, Command::Done(done));
    }
    assert_eq!(view.services.services()[&name].phase, Phase::Failed);
    assert!(!offers_stop(&view));
}
