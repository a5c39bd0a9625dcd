//! Prometheus evaluates the alert rules and the dashboard with the metrics of a monitor.
//!
//! Skipped with a message if `promtool` is missing.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::metrics;
use crate::state::tests::scenes::scenes;

/// Alerts that must fire in each scene after 15 minutes, and the counts in the first row of the
/// dashboard: services down, quorum, missing nodes, nodes that could not be fenced.
const EXPECTED: [(&str, &[&str], [u8; 4]); 4] = [
    ("healthy", &[], [0, 1, 0, 0]),
    ("dead-service", &["ClusterServiceDown"], [1, 1, 0, 0]),
    ("dead-node", &["ClusterNodeMissing"], [0, 1, 1, 0]),
    (
        "failed-fencing",
        &["ClusterFencingFailed", "ClusterNodeMissing", "ClusterServiceDown"],
        [2, 1, 1, 1],
    ),
];

/// Prometheus adds these labels.
const LABELS: &str = "job=\"cluster-alpha\",instance=\"iscsi1:9664\"";

/// A sample as a series that keeps its value for 20 minutes.
fn series(line: &str) -> Value {
    let (name, value) = line.rsplit_once(' ').expect("a sample has a value");
    let name = match name.strip_suffix('}') {
        Some(name) => format!("{name},{LABELS}}}"),
        None => format!("{name}{{{LABELS}}}"),
    };
    json!({ "series": name, "values": format!("{value}x20") })
}

fn test(metrics: &str, alerts: &[&str], counts: [u8; 4]) -> Value {
    let samples = metrics.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let expect = |expression: String, samples: Value| {
        let time = "15m";
        json!({ "expr": expression, "eval_time": time, "exp_samples": samples })
    };
    let fire = |name: &&str| json!({ "labels": format!("{{alertname=\"{name}\"}}"), "value": 1 });
    let firing = "group by (alertname) (ALERTS{alertstate=\"firing\"})".to_owned();
    let mut tests = vec![expect(firing, alerts.iter().map(fire).collect())];
    let panels = dashboard().into_iter().map(|it| it.replace("$job", "cluster-alpha"));
    for (place, expression) in panels.enumerate() {
        tests.push(match counts.get(place) {
            Some(count) => expect(expression, json!([{ "labels": "{}", "value": count }])),
            // The other panels show series, and none may be empty.
            None => expect(
                format!("count({expression}) > bool 0"),
                json!([{ "labels": "{}", "value": 1 }]),
            ),
        });
    }
    json!({
        "interval": "1m",
        "input_series": samples.map(series).collect::<Vec<_>>(),
        "promql_expr_test": tests,
    })
}

#[test]
#[ignore = "package prometheus"]
fn alerts_fire_and_panels_have_data() {
    let version = Command::new("promtool").arg("--version").output();
    kit::need(version.is_ok(), "apt install prometheus");
    let scenes = scenes();
    let tests = EXPECTED.iter().map(|(name, alerts, counts)| {
        let state = &scenes.iter().find(|it| it.name == *name).expect("it is a scene").state;
        let hooks = [("done", 0), ("failed", 0), ("dropped", 0)];
        let metrics = metrics::text(state, Duration::from_millis(1), hooks);
        test(&metrics, alerts, *counts)
    });
    let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/dist/alerts.yml");
    let tests: Vec<Value> = tests.collect();
    let file = json!({ "rule_files": [rules], "evaluation_interval": "1m", "tests": tests });
    let dir = tempfile::tempdir().expect("the temporary directory is writable");
    let path = dir.path().join("alerts.json");
    fs::write(&path, file.to_string()).expect("the temporary directory is writable");
    let ran = Command::new("promtool").args(["test", "rules"]).arg(&path).output();
    let ran = ran.expect("it is a program");
    let text = [ran.stdout, ran.stderr].concat();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&text));
}
