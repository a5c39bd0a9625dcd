use super::*;
use crate::state::tests::{domain, loss, picture, services, two_links};

fn rendered(state: &ClusterState) -> String {
    text(state, Duration::from_millis(250), [("done", 1), ("failed", 2), ("dropped", 0)])
}

/// The value of the line that starts with this metric and its labels.
#[track_caller]
fn value(text: &str, series: &str) -> f64 {
    let line = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("no {series} in\n{text}")).parse().expect("a number")
}

#[test]
fn metrics_of_ha_cluster_exporter_exist() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(loss), true);
    let text = rendered(&state);
    for (series, expected) in [
        ("ha_cluster_corosync_quorate", 1.0),
        ("ha_cluster_corosync_quorum_votes{type=\"expected_votes\"}", 3.0),
        ("ha_cluster_corosync_quorum_votes{type=\"quorum\"}", 2.0),
        ("ha_cluster_corosync_member_votes{node_id=\"1\",node=\"iscsi1\",local=\"true\"}", 1.0),
        ("ha_cluster_corosync_ring_errors", 0.0),
        ("ha_cluster_scrape_success{collector=\"corosync\"}", 1.0),
        ("ha_cluster_scrape_duration_seconds{collector=\"corosync\"}", 0.25),
    ] {
        assert!((value(&text, series) - expected).abs() < 1e-9, "{series} in\n{text}");
    }
    let ring = "rings{ring_id=\"1.14\",node_id=\"1\",number=\"0\",address=\"192.0.2.1\"} 1";
    assert!(text.contains(ring), "{text}");
    assert!(!text.contains("member_votes{node_id=\"3\""), "it is no member: {text}");
    assert!(value(&text, "clusterd_node_member{node_id=\"3\",node=\"iscsi3\"}") < 0.5);
    // The dashboards take their data from the node with status `dc`.
    let status = |node: &str, status: &str| {
        let labels = format!("{{node=\"{node}\",type=\"member\",status=\"{status}\"}}");
        value(&text, &format!("ha_cluster_pacemaker_nodes{labels}")) > 0.5
    };
    assert!(status("iscsi1", "dc") && status("iscsi1", "online"));
    assert!(!status("iscsi3", "dc") && !status("iscsi3", "online"));
}

#[test]
fn a_standby_without_a_result_is_not_ready() {
    use crate::state::tests::scenes::{healthy, report_readiness};
    let mut state = healthy();
    report_readiness(&mut state, [CheckOutcome::Passes, CheckOutcome::Pending]);
    let text = rendered(&state);
    for (node, ready) in [("iscsi2", 1), ("iscsi3", 0)] {
        let line =
            format!("clusterd_service_ready{{service=\"service:www\",node=\"{node}\"}} {ready}");
        assert!(text.contains(&line), "{line} in\n{text}");
    }
}

#[test]
fn metrics_do_not_contradict_pacemaker() {
    let shown = |state: &ClusterState| rendered(state).contains("\nha_cluster_pacemaker_");
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(loss), true);
    assert!(shown(&state));
    state.see_pacemaker();
    assert!(!shown(&state));
    let _ = state.update(2, picture(loss), true);
    assert!(!shown(&state), "Pacemaker may be restarting");
    let _ = state.update_fencing(3, Some(domain(&[2])));
    assert!(shown(&state), "fenced manages this cluster now");
}

#[test]
fn rings_have_the_numbers_of_their_links() {
    let mut state = ClusterState::default();
    let renumbered = picture(|status, _| {
        two_links(status, true);
        status.links.iter_mut().for_each(|link| link.number = 2 * link.number + 1);
    });
    let _ = state.update(1, renumbered, true);
    let text = rendered(&state);
    assert!(text.contains(",number=\"1\",address=\"192.0.2.1\"} 1"), "{text}");
    assert!(text.contains(",number=\"3\",address=\"192.0.3.1\"} 0"), "{text}");
}

#[test]
fn failed_link_counts_as_ring_error() {
    let state = |dead: bool| {
        let mut state = ClusterState::default();
        let _ = state.update(1, picture(|status, _| two_links(status, dead)), true);
        rendered(&state)
    };
    let (well, broken) = (state(false), state(true));
    let count = |text: &str| value(text, "ha_cluster_corosync_ring_errors");
    assert!(count(&well) < 0.5 && (count(&broken) - 1.0).abs() < 1e-9, "{broken}");
    let ring = |number: u32, well: u32| {
        format!(",number=\"{number}\",address=\"192.0.{}.1\"}} {well}", 2 + number)
    };
    assert!(broken.contains(&ring(0, 1)) && broken.contains(&ring(1, 0)), "{broken}");
    let link = "clusterd_link_up{node_id=\"3\",node=\"iscsi3\",link=\"1\"}";
    assert!(value(&well, link) > 0.5 && value(&broken, link) < 0.5, "{broken}");
}

#[test]
fn ring_counters_have_unit_and_type() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let text = rendered(&state);
    assert!((value(&text, "clusterd_ring_rotation_seconds") - 0.0015).abs() < 1e-9);
    assert!(text.contains("# TYPE clusterd_ring_rings_total counter\n"), "{text}");
    assert!(text.contains("# TYPE clusterd_ring_backlog_bytes gauge\n"), "{text}");
    assert!((value(&text, "clusterd_ring_of_a_later_release_total") - 9.0).abs() < 1e-9);
    assert!(text.contains("# HELP clusterd_ring_rings_total what rings means\n"), "{text}");
}

#[test]
fn label_values_are_escaped() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let _ = state.update_fencing(1, Some(domain(&[2])));
    let text = rendered(&state);
    let name = "node=\"<script>alert(1)</script>\\\"'&{}\\n\\\\\u{202e}x\"";
    assert!(text.contains(&format!("clusterd_node_member{{node_id=\"2\",{name}}} 1\n")), "{text}");
    assert!(text.contains(&format!("clusterd_fence_wanted{{node_id=\"2\",{name}}} 1\n")), "{text}");
    let line = |line: &str| {
        line.starts_with("# ")
            || line.split(' ').next_back().is_some_and(|it| it.parse::<f64>().is_ok())
    };
    assert!(text.lines().all(line), "{text}");
}

#[test]
fn services_have_metrics_only_while_quorate() {
    let mut state = ClusterState::default();
    let mut view = services(true);
    let _ = state.update_services(1, Some(view.clone()));
    let text = rendered(&state);
    let line = |start: &str, end: &str| {
        text.lines().any(|line| line.starts_with(start) && line.ends_with(end))
    };
    assert!(line("clusterd_service_started{service=", ",node=\"iscsi3\"} 1"), "{text}");
    assert!(line("clusterd_service_wanted{", "} 1") && line("clusterd_service_failed{", "} 0"));
    let resource = "ha_cluster_pacemaker_resources{node=\"iscsi3\",resource=\"service:";
    let end = ",role=\"started\",managed=\"true\",status=\"active\",agent=\"service\",\
               group=\"\",clone=\"\"} 1";
    assert!(line(resource, end), "{text}");
    view.acting = false;
    let _ = state.update_services(2, Some(view));
    let text = rendered(&state);
    assert!(text.contains("\nclusterd_services_up 1\n") && !text.contains("iscsi3"), "{text}");
}

#[test]
fn service_on_a_lost_node_is_not_started() {
    let mut state = ClusterState::default();
    let mut view = services(true);
    view.services.on_view([]);
    let _ = state.update_services(1, Some(view));
    let _ = state.update(1, picture(loss), true);
    let text = rendered(&state);
    let started: Vec<&str> =
        text.lines().filter(|it| it.starts_with("clusterd_service_started{")).collect();
    assert!(started.len() == 1 && started[0].ends_with(",node=\"\"} 0"), "{started:?}");
    assert!(
        !text.contains("status=\"active\",agent=\"service\",group=\"\",clone=\"\"} 1"),
        "{text}"
    );
}

#[test]
fn without_a_daemon_only_clusterd_up_is_exported() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let _ = state.daemon_lost(2, "it hung up".to_owned());
    let text = rendered(&state);
    assert!(value(&text, "clusterd_up") < 0.5 && !text.contains("corosync_quorate"), "{text}");
    assert!(value(&text, "clusterd_events_total{kind=\"daemon_gone\"}") > 0.5);
    assert!((value(&text, "clusterd_hook_calls_total{result=\"failed\"}") - 2.0).abs() < 1e-9);
}

#[test]
fn edited_files_are_counted_by_group() {
    let mut state = ClusterState::default();
    assert!(value(&rendered(&state), "clusterd_files_up") < 0.5);
    let group = runtime::files::GroupSummary { edited: 2, is_current: true, ..Default::default() };
    state.set_files(Some([("web".to_owned(), group)].into()));
    let text = rendered(&state);
    for line in ["files_up 1", "files_edited{group=\"web\"} 2", "files_current{group=\"web\"} 1"] {
        assert!(text.contains(&format!("\nclusterd_{line}\n")), "{line} in\n{text}");
    }
}

#[test]
fn a_witness_has_metrics_and_is_down_while_its_state_is_unknown() {
    use control::{Witness, vote};
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(loss), true);
    assert!(!rendered(&state).contains("clusterd_witness_"));
    let claim = vote::Claim { term: 1, copies: [(1, 7)].into() };
    let view = vote::WitnessView {
        url: Some("s3://x/y".to_owned()),
        health: vote::Health::Working,
        votes: true,
        identities: claim.copies.clone(),
        recorded: [(vote::VOTE.to_owned(), claim)].into(),
        ..vote::WitnessView::default()
    };
    for (view, is_known) in [(Ok(view), true), (Err(control::Unknown::NoReply), false)] {
        state.set_witness(Some(Witness { view }));
        let text = rendered(&state);
        for name in ["clusterd_witness_up", "clusterd_witness_current", "clusterd_witness_vote"] {
            assert_eq!(value(&text, name) > 0.5, is_known, "{name}");
        }
        assert_eq!(text.contains("code=\"witness_unknown\""), !is_known);
    }
}
