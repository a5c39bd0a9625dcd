//! Renders the state of the cluster in the text format of Prometheus.
//!
//! Stale values are left out, since they would look current: everything of a daemon that does not
//! reply, and services while the cluster is not quorate.

mod exporter;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{Node, NodeState};
use control::{CheckOutcome, Readiness};
use fence::domain::Proof;
use fence::shell::control::View;
use health::picture::{Picture, is_there};
use prometheus::TextEncoder;
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};
use services::machine::{Goal, Phase};
use services::shell::control::ServiceView;

use crate::metric_table::{self, Kind};
use crate::state::ClusterState;

/// Content-Type of the response.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Samples by metric name: label values and value.
#[derive(Default)]
struct Values(BTreeMap<&'static str, Vec<(Vec<String>, f64)>>);

impl Values {
    /// `labels` are the values in the order of the metric table.
    fn add(&mut self, name: &'static str, labels: &[&str], value: f64) {
        let labels = labels.iter().map(|&label| label.to_owned()).collect();
        self.0.entry(name).or_default().push((labels, value));
    }

    fn flag(&mut self, name: &'static str, labels: &[&str], value: bool) {
        self.add(name, labels, f64::from(u8::from(value)));
    }
}

/// Renders all metrics. `took` is the time that the daemon needed to reply, `hooks` the number of
/// hook calls by result.
#[must_use]
pub(crate) fn text(state: &ClusterState, took: Duration, hooks: [(&str, u64); 3]) -> String {
    let mut values = Values::default();
    let picture = state.picture().filter(|_| state.away().is_none());
    values.flag("clusterd_up", &[], picture.is_some());
    values.flag("ha_cluster_scrape_success", &["corosync"], picture.is_some());
    values.add("ha_cluster_scrape_duration_seconds", &["corosync"], took.as_secs_f64());
    values.add("clusterd_monitor_info", &[env!("CARGO_PKG_VERSION")], 1.0);
    state.counts().iter().for_each(|(kind, count)| {
        values.add("clusterd_events_total", &[kind], float(*count));
    });
    hooks.iter().for_each(|(result, count)| {
        values.add("clusterd_hook_calls_total", &[result], float(*count));
    });
    if let Some(picture) = picture {
        cluster(&mut values, picture);
        if let Some(witness) = state.witness() {
            values.flag("clusterd_witness_up", &[], witness.is_up());
            values.flag("clusterd_witness_current", &[], witness.is_current(picture.status.me.id));
            let votes = witness.view.as_ref().is_ok_and(|view| view.votes);
            values.flag("clusterd_witness_vote", &[], votes);
        }
        exporter::corosync(&mut values, picture);
        if state.has_own_managers() {
            exporter::nodes(&mut values, picture, state);
        }
        picture.nodes.iter().for_each(|known| node(&mut values, picture, known));
    }
    values.flag("clusterd_fence_up", &[], state.fencing().is_some());
    if let Some(view) = state.fencing() {
        fence_values(&mut values, view);
    }
    values.flag("clusterd_services_up", &[], state.services().is_some());
    if let Some(view) = state.services().filter(|view| view.acting) {
        exporter::resources(&mut values, view);
        service_values(&mut values, view);
    }
    values.flag("clusterd_files_up", &[], state.files().is_some());
    for (name, group) in state.files().into_iter().flatten() {
        values.add("clusterd_files_edited", &[name], size(group.edited));
        values.flag("clusterd_files_current", &[name], group.is_current);
    }
    problems(&mut values, state);
    let mut families = families(values);
    families.extend(picture.into_iter().flat_map(ring));
    // Encoding fails only for a metric without samples, and there is none.
    TextEncoder::new().encode_to_string(&families).unwrap_or_default()
}

/// One sample for each problem and each of its services or nodes.
fn problems(values: &mut Values, state: &ClusterState) {
    let assessment = state.assess(jiff::Timestamp::now().as_second());
    let mut samples = BTreeSet::new();
    for problem in &assessment.problems {
        let names = problem.names.iter().map(String::as_str);
        let names = names.chain(problem.names.is_empty().then_some(""));
        samples.extend(names.map(|name| [problem.code.name(), problem.severity.class(), name]));
    }
    samples.iter().for_each(|labels| values.add("clusterd_problem", labels, 1.0));
}

fn cluster(values: &mut Values, picture: &Picture) {
    let status = &picture.status;
    let operational = status.phase == "operational" && status.synchronized;
    let waits = picture.condition().map_or(0, |condition| condition.waits.len());
    let me = &status.me;
    values.add("clusterd_info", &[&status.cluster, &me.name, &me.id.to_string()], 1.0);
    values.add("clusterd_config_version", &[], float(status.config_version));
    values.flag("clusterd_last_good_copy", &[], status.copy.is_some());
    values.add("clusterd_nodes", &[], size(picture.nodes.len()));
    values.add("clusterd_quorum_device_votes", &[], status.quorum.device.into());
    values.add("clusterd_waits", &[], size(waits));
    values.add("clusterd_programs", &[], status.subsystems.into());
    values.flag("clusterd_ring_operational", &[], operational);
    values.add("clusterd_ring_sequence", &[], float(status.generation));
}

fn node(values: &mut Values, picture: &Picture, node: &Node) {
    let id = node.id.to_string();
    let labels = [id.as_str(), node.name.as_str()];
    values.flag("clusterd_node_member", &labels, is_there(node));
    let kept_out = node.state == NodeState::Disallowed;
    values.flag("clusterd_node_kept_out", &labels, kept_out);
    if let Some(release) = picture.status.releases.get(&node.id) {
        values.add("clusterd_node_info", &[&id, &node.name, release], 1.0);
    }
    if let Some(joined) = node.joined {
        let joined = u64::try_from(joined).unwrap_or_default();
        values.add("clusterd_node_joined_timestamp_seconds", &labels, float(joined));
    }
    for link in picture.status.links.iter().filter(|link| link.way.node == node.id) {
        let number = link.number.to_string();
        let labels = [id.as_str(), node.name.as_str(), number.as_str()];
        values.flag("clusterd_link_up", &labels, link.way.answers);
        values.flag("clusterd_link_relayed", &labels, link.via.is_some());
        values.add("clusterd_link_outages_total", &labels, link.outages.into());
    }
    if let Some(path) = picture.way(node.id) {
        values.flag("clusterd_way_answers", &labels, path.answers);
        values.flag("clusterd_way_copies", &labels, path.copies || path.unheard);
        values.add("clusterd_way_largest_packet_bytes", &labels, path.fits.into());
    }
}

fn fence_values(values: &mut Values, view: &View) {
    for (id, node) in view.domain.nodes() {
        let id = id.to_string();
        let labels = [id.as_str(), node.name.as_str()];
        let is_due = !view.exempt.contains(&node.name);
        let victim = node.victim.as_ref().filter(|_| is_due);
        let failures = victim.map_or(0, |victim| victim.attempt);
        values.flag("clusterd_fence_joined", &labels, node.joined);
        values.flag("clusterd_fence_wanted", &labels, victim.is_some());
        values.add("clusterd_fence_failures", &labels, failures.into());
        values.flag("clusterd_fence_trouble", &labels, is_due && !node.trouble.is_empty());
        if let Some(safe) = node.safe.as_ref().filter(|safe| safe.proof != Proof::Left) {
            values.add("clusterd_fence_last_timestamp_seconds", &labels, float(safe.at));
        }
    }
}

fn database_values(values: &mut Values, view: &ServiceView, name: &str) {
    for (id, copy) in view.services.database(name).into_iter().flat_map(|it| &it.copies) {
        let (node, role) = (view.services.policies().name(*id), copy.role.to_string());
        values.add("clusterd_database_copy", &[name, &node, &role], 1.0);
        values.flag("clusterd_database_can_take_over", &[name, &node], copy.can_take_over);
        if let Some(lag) = copy.lag {
            values.add("clusterd_database_lag_bytes", &[name, &node], float(lag));
        }
    }
}

fn service_values(values: &mut Values, view: &ServiceView) {
    values.flag("clusterd_maintenance", &[], view.services.policies().maintenance);
    let now = jiff::Timestamp::now().as_second();
    for (name, service) in view.services.services() {
        let shown = view.condition(name);
        let owner = shown.owner.map(|owner| view.services.policies().name(owner));
        let started = control::ServiceState::of(shown.state) == control::ServiceState::Started;
        let wanted = matches!(service.goal, Goal::Run | Goal::Pause);
        let node = owner.unwrap_or_default();
        values.flag("clusterd_service_wanted", &[name], wanted);
        values.flag("clusterd_service_started", &[name, &node], started);
        values.flag("clusterd_service_failed", &[name], service.phase == Phase::Failed);
        values.flag("clusterd_service_frozen", &[name], service.frozen);
        let restarts = view.services.recent_restarts(name, now).unwrap_or_default();
        values.add("clusterd_service_recent_restarts", &[name], size(restarts.count));
        values.flag("clusterd_service_crash_loop", &[name], restarts.crash_loop.is_some());
        let fails = matches!(view.services.check_verdict(name), Some(CheckOutcome::Fails(_)));
        values.flag("clusterd_service_check_failed", &[name], fails);
        for (node, it) in view.readiness(name) {
            values.flag("clusterd_service_ready", &[name, &node], it == Readiness::Ready);
        }
        database_values(values, view, name);
        let since = float(service.since);
        values.add("clusterd_service_since_timestamp_seconds", &[name], since);
    }
}

/// The metric families in the order of the metric table.
fn families(mut values: Values) -> Vec<MetricFamily> {
    let mut families = Vec::new();
    for metric in metric_table::METRICS {
        let Some(found) = values.0.remove(metric.name) else { continue };
        let sample = |(labels, value): (Vec<String>, f64)| {
            let pairs = metric.labels.split_whitespace().zip(labels);
            sample(metric.kind, pairs.map(|(name, text)| label(name, text)).collect(), value)
        };
        let samples = found.into_iter().map(sample).collect();
        families.push(family(metric.name, metric.kind, metric.help, samples));
    }
    debug_assert!(values.0.is_empty(), "not in the table: {:?}", values.0.keys());
    families
}

/// All counters that the daemon sends, including those of later releases.
fn ring(picture: &Picture) -> impl Iterator<Item = MetricFamily> {
    picture.status.counters.iter().map(|(name, value)| {
        let (metric, kind, unit) = metric_table::ring_metric(name);
        let samples = vec![sample(kind, Vec::new(), float(*value) / unit)];
        family(&metric, kind, picture.meaning(name), samples)
    })
}

fn family(name: &str, kind: Kind, help: &str, samples: Vec<Metric>) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_help(help.to_owned());
    family.set_field_type(match kind {
        Kind::Gauge => MetricType::GAUGE,
        Kind::Counter => MetricType::COUNTER,
    });
    family.set_metric(samples);
    family
}

fn sample(kind: Kind, labels: Vec<LabelPair>, value: f64) -> Metric {
    let mut metric = Metric::from_label(labels);
    match kind {
        Kind::Gauge => {
            let mut gauge = Gauge::default();
            gauge.set_value(value);
            metric.set_gauge(gauge);
        }
        Kind::Counter => {
            let mut counter = Counter::default();
            counter.set_value(value);
            metric.set_counter(counter);
        }
    }
    metric
}

fn label(name: &str, text: String) -> LabelPair {
    let mut pair = LabelPair::default();
    pair.set_name(name.to_owned());
    pair.set_value(text);
    pair
}

/// Prometheus has only floating-point values. Integers above 2⁵³ lose precision.
#[expect(clippy::as_conversions, reason = "the standard library has no other way")]
fn float(number: u64) -> f64 {
    number as f64
}

fn size(number: usize) -> f64 {
    float(u64::try_from(number).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests;
