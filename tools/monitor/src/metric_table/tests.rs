use std::collections::BTreeSet;
use std::fs;
use std::sync::Mutex;

use health::Code;
use serde_json::json;

use super::*;

mod promtool;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/watching.md");

#[test]
fn metric_names_are_unique_and_valid() {
    let names: BTreeSet<&str> = METRICS.iter().map(|metric| metric.name).collect();
    assert_eq!(names.len(), METRICS.len());
    for Metric { name, kind, help, .. } in METRICS.iter().copied() {
        assert_eq!(name.ends_with("_total"), kind == Kind::Counter, "{name}");
        assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_'), "{name}");
        assert!(!help.is_empty() && !help.contains(['\n', '|']), "{name}");
    }
    assert_eq!(
        ring_metric("rotation_nanos"),
        ("clusterd_ring_rotation_seconds".into(), Kind::Gauge, 1e9)
    );
}

/// `tests/regenerate` updates the table.
#[test]
fn documentation_has_the_metric_table() {
    compare_table(&document());
}

#[test]
fn documentation_has_the_codes() {
    let row =
        |code: Code| format!("| `{code}` | {} | {} |\n", code.severity().word(), code.meaning());
    let names: BTreeSet<&str> = Code::all().map(Code::name).collect();
    assert_eq!(names.len(), Code::all().count());
    let rows: String = Code::all().map(row).collect();
    compare_table(&format!("| code | level | meaning |\n|---|---|---|\n{rows}"));
}

/// Compares a table with the one in the page that has the same first line, or replaces that.
fn compare_table(table: &str) {
    static PAGE_LOCK: Mutex<()> = Mutex::new(());
    let _alone = PAGE_LOCK.lock();
    let page = fs::read_to_string(PAGE).expect("the page is there");
    let begin = page.find(table.lines().next().unwrap()).expect("it has the table");
    let rest = &page[begin..];
    let end = begin + rest.find("\n\n").map_or(rest.len(), |end| end + 1);
    if std::env::var_os("REGENERATE").is_some() {
        let text = [&page[..begin], table, &page[end..]].concat();
        fs::write(PAGE, text).expect("the source tree is writable");
    } else {
        assert!(&page[begin..end] == table, "run tests/regenerate");
    }
}

/// Words of a PromQL expression that begin like a metric of this project.
fn metrics_in(text: &str) -> BTreeSet<String> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let words = text.split(|letter| !is_letter(letter));
    let ours = |word: &&str| word.starts_with("clusterd_") || word.starts_with("ha_cluster_");
    words.filter(ours).map(str::to_owned).collect()
}

/// Labels in `by (...)` and `on (...)`.
fn labels_in(expression: &str) -> BTreeSet<String> {
    let lists = ["by (", "on ("].into_iter().flat_map(|word| expression.split(word).skip(1));
    let names = lists.filter_map(|rest| rest.split_once(')')).flat_map(|(list, _)| list.split(','));
    names.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
}

/// All expressions of the examples for Prometheus and Grafana.
fn examples() -> Vec<String> {
    let alerts = include_str!("../../dist/alerts.yml").lines();
    let alerts = alerts.filter_map(|line| Some(line.trim().strip_prefix("expr: ")?.to_owned()));
    alerts.chain(dashboard()).collect()
}

/// All expressions of the dashboard.
fn dashboard() -> Vec<String> {
    let board: serde_json::Value =
        serde_json::from_str(include_str!("../../dist/grafana.json")).expect("it is JSON");
    let panels = board["panels"].as_array().expect("it has panels");
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().expect("a list"));
    targets.map(|it| it["expr"].as_str().expect("an expression").to_owned()).collect()
}

#[test]
fn alerts_and_dashboard_use_existing_metrics_and_labels() {
    let page = fs::read_to_string(PAGE).expect("the page is there");
    let examples = examples();
    assert!(examples.len() > 15, "{examples:?}");
    for expression in examples {
        let metrics = metrics_in(&expression);
        assert!(!metrics.is_empty(), "{expression}");
        let mut labels: BTreeSet<&str> = ["job", "instance"].into();
        for name in &metrics {
            let known = METRICS.iter().find(|metric| metric.name == name);
            labels.extend(known.iter().flat_map(|metric| metric.labels.split_whitespace()));
            // The daemon defines the counters of the ring, and the page lists them.
            let of_the_ring =
                name.starts_with("clusterd_ring_") && page.contains(&format!("`{name}`"));
            assert!(known.is_some() || of_the_ring, "{name} does not exist: {expression}");
        }
        for label in labels_in(&expression) {
            assert!(labels.contains(label.as_str()), "{label} does not exist: {expression}");
        }
    }
}

/// Grafana accepts a file without these, and then shows nothing or overlapping panels.
#[test]
fn dashboard_has_what_an_import_needs() {
    let board: serde_json::Value =
        serde_json::from_str(include_str!("../../dist/grafana.json")).expect("it is JSON");
    assert!((8..=40).contains(&board["uid"].as_str().expect("a text").len()));
    assert!(board["schemaVersion"].as_u64() >= Some(36) && board["id"].is_null());
    let variables = board["templating"]["list"].as_array().expect("a list");
    let source = variables.iter().find(|it| it["name"] == "datasource").expect("it is chosen");
    assert_eq!((&source["type"], &source["query"]), (&json!("datasource"), &json!("prometheus")));
    let chosen = json!({ "type": "prometheus", "uid": "${datasource}" });
    let (mut ids, mut cells) = (BTreeSet::new(), BTreeSet::new());
    for panel in board["panels"].as_array().expect("a list") {
        let title = &panel["title"];
        assert!(ids.insert(panel["id"].as_u64().expect("a number")), "{title}");
        let targets = panel["targets"].as_array().expect("a list");
        assert!([panel].into_iter().chain(targets).all(|it| it["datasource"] == chosen), "{title}");
        let at = |key: &str| panel["gridPos"][key].as_u64().expect("a number");
        for (x, y) in (0..at("w")).flat_map(|x| (0..at("h")).map(move |y| (x, y))) {
            let cell = (at("x") + x, at("y") + y);
            assert!(cell.0 < 24 && cells.insert(cell), "{title} overlaps another panel");
        }
    }
}
