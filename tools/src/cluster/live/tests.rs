use super::*;

fn status() -> ServiceStatus {
    let text = r#"{"members": [{"name": "a", "rgmanager": true}], "later": 1, "services": [
        {"name": "service:moves", "state": "started", "owner": "a", "nodes": [
            {"name": "a", "refuses": ""}, {"name": "b", "refuses": ""}]},
        {"name": "service:stops", "state": "started", "owner": "a", "nodes": [
            {"name": "a", "refuses": ""}, {"name": "b", "refuses": "it is in standby"}]},
        {"name": "service:follows", "state": "started", "owner": "a", "nodes": [
            {"name": "b", "refuses": "it runs only with service:moves, which is not there"}]},
        {"name": "service:stays", "state": "started", "owner": "a", "frozen": true},
        {"name": "service:elsewhere", "state": "started", "owner": "b", "frozen": true},
        {"name": "service:off", "state": "disabled", "owner": null}]}"#;
    serde_json::from_str(text).expect("clustat prints this")
}

#[test]
fn services_that_cannot_move_are_found_with_the_reason() {
    let found: Vec<String> = status().stranded("a").into_iter().map(|it| it.what).collect();
    assert_eq!(
        found,
        [
            "service:stops would stop, because no other node can run it (b: it is in standby)",
            "service:stays is frozen, and stays",
        ]
    );
    assert!(status().manager("a").is_some_and(|it| it.rgmanager && !it.standby));
}

#[test]
fn a_manager_that_still_checks_its_node_is_waited_for() {
    let mut status = status();
    assert!(!status.is_settling());
    for service in status.services.iter_mut().flatten() {
        service
            .nodes
            .iter_mut()
            .for_each(|candidate| candidate.refuses = STILL_CHECKING.to_owned());
    }
    assert!(status.is_settling());
}

#[test]
fn an_instance_of_a_clone_does_not_keep_its_node_in_service() {
    let text = r#"{"services": [{"name": "clone:web@a", "state": "started", "owner": "a"}]}"#;
    let status: ServiceStatus = serde_json::from_str(text).expect("clustat prints this");
    assert_eq!(status.stranded("a").len(), 0);
}

#[test]
fn a_start_waits_for_services_that_are_on_their_way() {
    let starting = |state: &str, refuses: &str| {
        let nodes = serde_json::json!([{"name": "a", "refuses": refuses}]);
        let status = serde_json::json!({
            "config_version": 1, "members": [{"name": "a", "rgmanager": true}],
            "services": [{"name": "s", "state": state, "nodes": nodes}],
        });
        let status: ServiceStatus = serde_json::from_value(status).expect("clustat prints this");
        status.starting(&[&"a".to_owned()]).is_some()
    };
    assert!(starting("starting", "") && starting("checking", ""));
    assert!(starting("stopped", NO_MANAGER) && starting("stopped", STILL_CHECKING));
    assert!(!starting("started", "") && !starting("stopped", "it is in standby"));
    assert!(ServiceStatus::default().starting(&[&"a".to_owned()]).is_some());
}
