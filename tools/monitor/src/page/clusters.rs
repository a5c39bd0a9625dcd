//! Other clusters, one tile each. An unreachable one is shown as such: its state is unknown. Those
//! with a more serious problem than this cluster are also named above the headline.

use health::{Severity, duration};
use hyper::Uri;
use maud::{Markup, html};

use super::labelled;
use crate::clusters::OtherCluster;
use crate::state::ClusterState;

/// Maximum length of a text from another monitor, in characters.
const MAX_TEXT: usize = 300;

/// Maximum number of clusters above the headline.
const MAX_ALARMS: usize = 3;

/// The other clusters, those with the most serious problem first, and known problems before unknown
/// states.
fn sorted(state: &ClusterState) -> Vec<&OtherCluster> {
    let mut others: Vec<&OtherCluster> = state.other_clusters().collect();
    others.sort_by_key(|other| (severity(other), other.summary.is_err()));
    others
}

fn severity(other: &OtherCluster) -> Severity {
    other.summary.as_ref().map_or(Severity::Critical, |it| it.severity)
}

fn short(text: &str) -> String {
    text.chars().take(MAX_TEXT).collect()
}

/// Name of a cluster, or the host of its monitor if the name is unknown.
fn name(other: &OtherCluster) -> String {
    let name = other.summary.as_ref().map(|it| short(&it.cluster)).unwrap_or_default();
    let host = || Some(other.address.parse::<Uri>().ok()?.host()?.to_owned());
    if name.is_empty() { host().unwrap_or_else(|| other.address.clone()) } else { name }
}

fn headline(other: &OtherCluster) -> String {
    let unknown = "no answer, its state is unknown".to_owned();
    other.summary.as_ref().map_or(unknown, |it| short(&it.headline))
}

/// Start of the problem. Another monitor can send any number.
fn since(other: &OtherCluster) -> Option<i64> {
    other.summary.as_ref().ok()?.since.map(|since| since.max(0))
}

/// Clusters whose problem is more serious than `own`, above the headline of this cluster.
pub(super) fn alarms(state: &ClusterState, own: Severity, now: i64) -> Markup {
    let worse = |other: &&OtherCluster| severity(other) < own.min(Severity::Note);
    let others: Vec<&OtherCluster> = sorted(state).into_iter().filter(worse).collect();
    let hidden = others.len().saturating_sub(MAX_ALARMS);
    html! {
        @if !others.is_empty() {
            section #elsewhere aria-label="Problems of other clusters" {
                @for other in others.iter().take(MAX_ALARMS) {
                    a.(severity(other).class()) href=(other.address) {
                        span aria-hidden="true" { (severity(other).sign()) } " "
                        strong { bdi { (name(other)) } } ": " (headline(other))
                        @if let Some(since) = since(other) { ", for " (duration(now - since)) }
                    }
                }
                @if hidden > 0 { p { "and " (hidden) " more clusters" } }
            }
        }
    }
}

/// Beginning of the most serious problem of all clusters, for the title of the page. `None` if it
/// is a problem of this cluster.
pub(super) fn title(state: &ClusterState, own: Severity) -> Option<String> {
    let worst = sorted(state).into_iter().next()?;
    let is_worse = severity(worst) < own.min(Severity::Note);
    let text = || format!("{} {}: {}", severity(worst).sign(), name(worst), headline(worst));
    is_worse.then(text)
}

pub(super) fn section(state: &ClusterState, now: i64) -> Markup {
    let others = sorted(state);
    html! {
        @if !others.is_empty() {
            section #clusters {
                h2 { "Other clusters" }
                ul.tiles { @for other in others { (tile(other, now)) } }
            }
        }
    }
}

fn tile(other: &OtherCluster, now: i64) -> Markup {
    let severity = severity(other);
    html! {
        li.tile.(severity.class()) {
            h3 { a href=(other.address) { bdi { (name(other)) } } }
            p.state { (labelled(severity, &headline(other))) }
            @match &other.summary {
                Ok(summary) => {
                    @if let Some(since) = since(other) { p { "for " (duration(now - since)) } }
                    @if !summary.remedy.is_empty() { p.why { "To do: " (short(&summary.remedy)) } }
                }
                Err(why) => p.why { (short(why)) }
            }
        }
    }
}
