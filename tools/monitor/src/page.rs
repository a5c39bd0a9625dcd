//! Renders the status page, a single HTML page without external resources.
//!
//! Names come from other hosts and are not trusted: `maud` escapes all text, and the content
//! security policy blocks foreign scripts. Colors are always accompanied by a symbol and a text.
//!
//! The headline and the services come first. `?wall` selects a layout with large letters for the
//! wall of an operations room, without details. An operator who has logged in sees buttons for
//! actions, too.

mod clusters;
pub(crate) mod details;
pub(crate) mod forms;
mod nodes;
mod operator;
pub(crate) mod question;
mod services;
mod standbys;

use fence::shell::control::View;
use health::picture::{Kind, Picture};
use health::{Code, Headline, Problem, Severity, duration};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use maud::{DOCTYPE, Markup, html};

pub(crate) use self::operator::{Permission, address};
use crate::fence_events;
use crate::judgement::{Judgement, UNKNOWN};
use crate::state::{Away, ClusterState, Event};

pub(crate) const STYLE: &str = include_str!("page/page.css");

/// The script that refreshes the page.
pub(crate) const SCRIPT: &str = include_str!("page/page.js");

const SHOWN_EVENTS: usize = 50;

/// Number of events that are visible at once. The others are folded.
const OPEN_EVENTS: usize = 8;

const SHOWN_FENCINGS: usize = 10;

/// Layout of the page, from the query of its address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Layout {
    #[default]
    Desk,
    /// `?wall`: large letters, without details.
    Wall,
}

impl Layout {
    #[must_use]
    pub(crate) fn of_query(query: Option<&str>) -> Self {
        let words = query.unwrap_or_default().split('&');
        let is_wall = |word: &str| word == "wall" || word.starts_with("wall=");
        if words.into_iter().any(is_wall) { Self::Wall } else { Self::Desk }
    }
}

/// A symbol with its text.
fn labelled(severity: Severity, words: &str) -> Markup {
    html! { span.(severity.class()) { span aria-hidden="true" { (severity.sign()) } " " (words) } }
}

/// Formats times in the zone of this host.
struct LocalTime<'a>(&'a TimeZone);

impl LocalTime<'_> {
    fn show(&self, seconds: i64) -> Markup {
        let time = Timestamp::from_second(seconds).unwrap_or_default();
        html! { time datetime=(time) { (self.text(seconds)) } }
    }

    fn text(&self, seconds: i64) -> String {
        let time = Timestamp::from_second(seconds).unwrap_or_default();
        time.to_zoned(self.0.clone()).strftime("%Y-%m-%d %H:%M:%S").to_string()
    }
}

/// Renders the page. `now` is the Unix time.
#[must_use]
pub(crate) fn render(
    state: &ClusterState,
    now: i64,
    zone: &TimeZone,
    layout: Layout,
    access: &Permission,
) -> String {
    let clock = LocalTime(zone);
    // Nobody operates a wall.
    let access = if layout == Layout::Wall { &Permission::Off } else { access };
    let judgement = Judgement::of(state, now);
    let acts = access.may_act(&judgement);
    let severity = judgement.headline.severity;
    let content = html! {
        (clusters::alarms(state, severity, now))
        (headline(state, &judgement, now, &operator::access(access, "./", &clock)))
        (operator::section(access, state, &judgement, now, &clock))
        (services::section(state.services(), &judgement, now, &clock, acts))
        (clusters::section(state, now))
        (attention(state, &judgement, now, &clock))
        (notes(&judgement, now))
        (nodes::section(state, &judgement, &clock, acts))
        (witness(state, &judgement))
        @if let Some(picture) = state.picture() { (votes(picture, &judgement)) }
        (events(state, &clock))
        (operator::history(access, now, &clock))
        (fence_history(state.fencing(), &clock))
        @if let Some(picture) = state.picture() { (ring(picture)) }
    };
    let own = || format!("{} {}: {}", severity.sign(), name(state), judgement.headline.text);
    let title = clusters::title(state, severity).unwrap_or_else(own);
    LivePage { title, layout, content }.render(state, now, &clock)
}

fn name(state: &ClusterState) -> &str {
    state.picture().map_or("cluster", |picture| &picture.status.cluster)
}

/// A page that refreshes itself. If that fails, a warning covers it.
struct LivePage {
    title: String,
    layout: Layout,
    content: Markup,
}

impl LivePage {
    fn render(&self, state: &ClusterState, now: i64, clock: &LocalTime<'_>) -> String {
        let time = html! { (clock.show(now)) " (" (zone_name(now, clock.0)) ")" };
        let markup = html! {
            (DOCTYPE)
            html lang="en" class=[(self.layout == Layout::Wall).then_some("wall")] {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) }
                    link rel="stylesheet" href="page.css";
                    script src="page.js" defer {}
                    noscript { meta http-equiv="refresh" content="5"; }
                }
                body {
                    div #outdated role="alert" {
                        p {
                            strong {
                                (Severity::Critical.sign()) " OUTDATED: the state of "
                                bdi { (name(state)) } " is unknown"
                            }
                            "The monitor does not respond. This page is from " (time)
                            ". Try the page of another node."
                        }
                    }
                    main { (self.content) }
                    (footer(state, &time))
                }
            }
        };
        markup.into_string()
    }
}

fn footer(state: &ClusterState, time: &Markup) -> Markup {
    html! {
        footer {
            p #time { "As of " (time) }
            @if let Some(picture) = state.picture() {
                p {
                    "Seen by " bdi { (picture.status.me.name) }
                    ", configuration version " (picture.status.config_version) "."
                }
            }
            p { a href="metrics" { "Metrics for Prometheus" } }
        }
    }
}

fn zone_name(now: i64, zone: &TimeZone) -> String {
    let now = Timestamp::from_second(now).unwrap_or_default();
    now.to_zoned(zone.clone()).strftime("%Z").to_string()
}

/// The most serious problem: what, for how long, why, and what to do.
fn headline(state: &ClusterState, judgement: &Judgement, now: i64, access: &Markup) -> Markup {
    let Headline { severity, text, since } = &judgement.headline;
    let first = judgement.problems.first().filter(|_| *severity < Severity::Note);
    html! {
        header #headline .(severity.class()) role="status" {
            h1 { bdi { (name(state)) } }
            p.what {
                span aria-hidden="true" { (severity.sign()) } " "
                strong { (severity.word()) ":" } " " (text)
                @if let Some(since) = since { span.lasts { ", for " (duration(now - since)) } }
            }
            @if let Some(first) = first { (reason(first)) }
            (access)
        }
    }
}

/// Reason and remedy of a problem.
fn reason(problem: &Problem) -> Markup {
    html! {
        @if !problem.why.is_empty() { p.why { (problem.why) } }
        @if !problem.remedy.is_empty() { p.remedy { "To do: " (problem.remedy) } }
    }
}

/// All problems and warnings except the one in the headline, the most serious first.
fn attention(
    state: &ClusterState,
    judgement: &Judgement,
    now: i64,
    clock: &LocalTime<'_>,
) -> Markup {
    let serious = judgement.problems.iter().filter(|it| it.severity < Severity::Note);
    let problems = Vec::from_iter(serious.skip(1));
    let away = state.away().filter(|_| state.picture().is_some());
    if problems.is_empty() && away.is_none() {
        return Markup::default();
    }
    html! {
        section #attention {
            h2 { "Needs attention" }
            ul {
                @if let Some(Away { since, .. }) = away {
                    li { "Everything about nodes and votes is from before " (clock.show(*since)) }
                }
                @for problem in problems { (item(problem, now)) }
            }
        }
    }
}

/// States that are intended, or without consequences. The tiles have the restarts already.
fn notes(judgement: &Judgement, now: i64) -> Markup {
    let is_note =
        |it: &&Problem| it.severity == Severity::Note && it.code != Code::ServiceRestarted;
    let notes = Vec::from_iter(judgement.problems.iter().filter(is_note));
    html! {
        @if !notes.is_empty() {
            section #notes { h2 { "Notes" } ul { @for note in notes { (item(note, now)) } } }
        }
    }
}

fn item(problem: &Problem, now: i64) -> Markup {
    html! { li { (labelled(problem.severity, &problem.headline(now))) (reason(problem)) } }
}

/// The witness, as in `cluster status`.
fn witness(state: &ClusterState, judgement: &Judgement) -> Markup {
    let Some((witness, picture)) = state.witness().zip(state.picture()) else {
        return Markup::default();
    };
    let (severity, text) = if judgement.is_blind() {
        (Severity::Warning, UNKNOWN.to_owned())
    } else {
        let of_all = judgement.problems.iter().filter(|it| it.code.name().starts_with("witness_"));
        let own = witness.problems(picture);
        let worst = own.iter().chain(of_all).map(|it| it.severity).min();
        let otherwise = if witness.is_up() { Severity::Good } else { Severity::Warning };
        (worst.unwrap_or(otherwise), witness.summary(picture))
    };
    html! { section #witness { p { strong { "Witness" } " " (labelled(severity, &text)) } } }
}

fn votes(picture: &Picture, judgement: &Judgement) -> Markup {
    let quorum = &picture.status.quorum;
    html! {
        section #votes {
            h2 { "Votes" }
            @if let Some(obstacle) = judgement.obstacle() {
                p { (labelled(Severity::Warning, "These numbers may be old: ")) (obstacle.what) }
            }
            dl {
                div { dt { "here" } dd { (quorum.present) } }
                div { dt { "needed" } dd { (quorum.needed) } }
                div { dt { "expected" } dd { (quorum.expected) } }
                @if quorum.device > 0 {
                    div { dt { "of the quorum device" } dd { (quorum.device) } }
                }
                div { dt { "rule" } dd { (quorum.why) } }
            }
        }
    }
}

fn events(state: &ClusterState, clock: &LocalTime<'_>) -> Markup {
    // Each command makes a version of the configuration. Only the newest one is of interest.
    let is_version = |event: &Event| event.kind == Kind::Configuration.name();
    let newest = state.events().position(is_version);
    let events =
        state.events().enumerate().filter(|(at, it)| !is_version(it) || Some(*at) == newest);
    let events: Vec<&Event> = events.map(|(_, event)| event).take(SHOWN_EVENTS).collect();
    let (open, folded) = events.split_at(events.len().min(OPEN_EVENTS));
    let list = |events: &[&Event]| {
        html! {
            ol {
                @for event in events {
                    li.critical[event.trouble] {
                        (clock.show(event.at)) " "
                        @if event.trouble {
                            span aria-label="trouble" { (Severity::Critical.sign()) } " "
                        }
                        (event.text)
                    }
                }
            }
        }
    };
    let troubles = folded.iter().filter(|event| event.trouble).count();
    html! {
        section #events {
            h2 { "Events" }
            @if events.is_empty() { p { "None since the monitor started." } }
            (list(open))
            @if !folded.is_empty() {
                details #earlier_events {
                    summary { (folded.len()) " earlier events, " (troubles) " of them problems" }
                    (list(folded))
                }
            }
        }
    }
}

/// Recent fencings: node, method and result.
fn fence_history(view: Option<&View>, clock: &LocalTime<'_>) -> Markup {
    let Some(view) = view.filter(|view| !view.domain.history().is_empty()) else {
        return Markup::default();
    };
    html! {
        section #fence_history {
            h2 { "Fencing" }
            ol {
                @for record in view.domain.history().iter().rev().take(SHOWN_FENCINGS) {
                    li {
                        (clock.show(i64::try_from(record.at).unwrap_or_default())) " "
                        (fence_events::done(record, view))
                    }
                }
            }
        }
    }
}

fn ring(picture: &Picture) -> Markup {
    let status = &picture.status;
    html! {
        section #ring {
            h2 { "Network traffic" }
            dl {
                div { dt { "phase" } dd { (status.phase) } }
                div { dt { "generation" } dd { (status.generation) } }
                @if let Some(rotation) = picture.counter("rotation_nanos") {
                    div { dt { "token rotation" } dd { (milliseconds(rotation)) } }
                }
                @if let Some(lost) = picture.counter("tokens_lost") {
                    div { dt { "tokens lost" } dd { (lost) } }
                }
                @if let Some(resent) = picture.counter("frames_resent") {
                    div { dt { "frames retransmitted" } dd { (resent) } }
                }
            }
            details #numbers {
                summary { "All numbers" }
                table {
                    @for (name, value) in &status.counters {
                        tr {
                            th scope="row" { (name.trim_end_matches("_nanos").replace('_', " ")) }
                            td.number {
                                @if name.ends_with("_nanos") { (milliseconds(*value)) }
                                @else { (value) }
                            }
                            td { (picture.meaning(name)) }
                        }
                    }
                }
            }
        }
    }
}

fn milliseconds(nanos: u64) -> String {
    format!("{}.{:03} ms", nanos / 1_000_000, nanos / 1000 % 1000)
}

#[cfg(test)]
mod tests;
