//! `cman_tool links`: state of each network between each pair of nodes, combined from the reports
//! of all nodes.
//!
//! Faults come first. Warnings below the table name links of this node that would fail together.
//! On a host that runs Corosync, the table has the links of this node, without loss and times.
//! `--json` prints an object with these keys:
//!
//! | key | value |
//! |---|---|
//! | `links` | a list of `link`, `nodes` (two names), `state`, `only_to` and `via` (a name or null), `carries`, `lost` (packets of 1000), `trip_ns` (round trip), `packet` (bytes), `outages`, `since` (Unix time), `addresses` |
//! | `untold` | pairs of nodes without a report |
//! | `absent` | nodes that no link reaches |
//! | `too_old` | always empty |
//! | `warnings` | a list of texts |

mod pairs;

use std::io::{self, IsTerminal, Write};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use client::{Connection, Node};
use health::corosync::CorosyncState;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use self::pairs::{Links, Pair, State};
use super::Context;
use super::failure::Failure;
use super::line::Line;
use super::nodes::local_time;
use super::options::Options;
use crate::columns::align;

/// Interval between queries with `--watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Changed round trips and loss rates are printed only after this many queries.
const POLLS_PER_REFRESH: u32 = 5;

/// Escape sequences that clear the terminal and move the cursor to its top left corner.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Titles of the columns, and whether they are right-aligned.
const COLUMNS: [(&str, bool); 10] = [
    ("Link", false),
    ("Nodes", false),
    ("State", false),
    ("Messages", false),
    ("Lost", true),
    ("Round trip", true),
    ("Packet", true),
    ("Outages", true),
    ("Since", false),
    ("Addresses", false),
];

/// Warning on a host that runs Corosync.
const OWN_LINKS_ONLY: &str = "Corosync reports only the links of this node, and only with the \
                              transport knet: run this command on the other nodes too";

type Row = [String; COLUMNS.len()];

/// The daemon that reports the links.
enum Source {
    Clusterd(Box<Connection>),
    Corosync,
}

impl Source {
    fn open(context: &Context) -> Result<Self, Failure> {
        match context.connect() {
            Ok(daemon) => Ok(Self::Clusterd(Box::new(daemon))),
            Err(why) => CorosyncState::take().map(|_| Self::Corosync).map_err(|_| why),
        }
    }

    /// Waits until `end`. A change of membership ends the wait early, except with Corosync.
    fn wait(&mut self, end: Instant) -> Result<(), Failure> {
        match self {
            Self::Clusterd(daemon) => drop(daemon.change(Some(end))?),
            Self::Corosync => {
                std::thread::park_timeout(end.saturating_duration_since(Instant::now()));
            }
        }
        Ok(())
    }
}

/// The reports of all nodes at one moment.
struct Snapshot {
    links: Links,
    nodes: Vec<Node>,
    warnings: Vec<String>,
    /// Whether loss rates and times are available. Corosync does not report them.
    has_history: bool,
}

pub(super) fn run(
    options: &Options,
    context: &Context,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let (source, zone) = (&mut Source::open(context)?, &context.zone);
    let mut snapshot = Snapshot::take(source)?;
    if !options.watch {
        return Ok(out.write_all(snapshot.text(options, zone).as_bytes())?);
    }
    if let Source::Clusterd(daemon) = source {
        daemon.watch(true)?;
    }
    let prefix = if !options.json && io::stdout().is_terminal() { CLEAR_SCREEN } else { "" };
    let (mut shown, mut polls) = (String::new(), 0);
    loop {
        let text = snapshot.text(options, zone);
        if text != shown {
            write!(out, "{prefix}{text}")?;
            out.flush()?;
            shown = text;
        }
        let states = snapshot.links.states();
        loop {
            let next = Instant::now() + POLL_INTERVAL;
            if context.deadline.is_some_and(|end| end < next) {
                return Ok(());
            }
            source.wait(next)?;
            snapshot = Snapshot::take(source)?;
            polls += 1;
            if polls % POLLS_PER_REFRESH == 0 || snapshot.links.states() != states {
                break;
            }
        }
    }
}

impl Snapshot {
    fn take(source: &mut Source) -> Result<Self, Failure> {
        let (reports, nodes, warnings, has_history) = match source {
            Source::Clusterd(daemon) => {
                let ((reports, warnings), nodes) = (daemon.links_and_warnings()?, daemon.nodes()?);
                (reports, nodes, warnings, true)
            }
            Source::Corosync => {
                let state =
                    CorosyncState::take().map_err(|why| Failure::Message(why.to_string()))?;
                (vec![state.links], state.picture.nodes, vec![OWN_LINKS_ONLY.to_owned()], false)
            }
        };
        Ok(Self { links: Links::of(&reports), nodes, warnings, has_history })
    }

    /// A value that Corosync does not report.
    fn known(&self, value: String) -> String {
        if self.has_history { value } else { "-".to_owned() }
    }

    fn text(&self, options: &Options, zone: &TimeZone) -> String {
        if options.json { format!("{}\n", self.object()) } else { self.table(zone) }
    }

    /// The name of a node, or its id if it is not configured.
    fn name(&self, id: u32) -> String {
        let known = self.nodes.iter().find(|node| node.id == id);
        known.map_or_else(|| format!("node {id}"), |node| node.name.clone())
    }

    fn names(&self, ids: [u32; 2]) -> [String; 2] {
        ids.map(|id| self.name(id))
    }

    fn table(&self, zone: &TimeZone) -> String {
        let titles = COLUMNS.map(|(title, _)| title.to_owned());
        let rows = self.links.pairs.iter().map(|pair| self.row(pair, zone));
        let rows: Vec<Row> = [titles].into_iter().chain(rows).chain(self.unreported()).collect();
        let absent = self.links.absent.iter();
        let absent = absent.map(|&id| format!("{} is down: no link reaches it", self.name(id)));
        let warnings = self.warnings.iter().map(|text| format!("Warning: {text}"));
        let lines = align(&rows, COLUMNS.map(|(_, is_right)| is_right))
            .into_iter()
            .chain(absent)
            .chain(warnings);
        lines.map(|line| format!("{}\n", Line::new(&line, false).text)).collect()
    }

    fn row(&self, pair: &Pair, zone: &TimeZone) -> Row {
        let address =
            |at: Option<IpAddr>| at.map_or_else(|| "?".to_owned(), |address| address.to_string());
        let trip = pair.trip.map(|trip| format!("{:.3} ms", trip.as_secs_f64() * 1000.0));
        let state = match pair.state {
            State::OneWay(node) => format!("only to {}", self.name(node)),
            state @ (State::Down | State::Unicast | State::Up) => state_name(state).to_owned(),
        };
        let via = pair.via.map(|via| format!(", via {}", self.name(via)));
        let state = state + &via.unwrap_or_default();
        [
            pair.link.to_string(),
            self.names(pair.nodes).join(" - "),
            state,
            if pair.carries { "yes" } else { "no" }.to_owned(),
            self.known(format!("{}.{}%", pair.lost / 10, pair.lost % 10)),
            trip.unwrap_or_else(|| "-".to_owned()),
            pair.packet.to_string(),
            pair.outages.to_string(),
            self.known(local_time(pair.since, zone)),
            pair.addresses.map(address).join(" - "),
        ]
    }

    /// Rows for pairs of nodes without a report.
    fn unreported(&self) -> impl Iterator<Item = Row> {
        self.links.unreported.iter().map(|&pair| {
            let mut row: Row = Default::default();
            row[0] = "?".to_owned();
            row[1] = self.names(pair).join(" - ");
            row[2] = "no report".to_owned();
            row
        })
    }

    fn object(&self) -> Value {
        let link = |pair: &Pair| {
            let only_to = match pair.state {
                State::OneWay(node) => Some(self.name(node)),
                State::Down | State::Unicast | State::Up => None,
            };
            json!({
                "link": pair.link,
                "nodes": self.names(pair.nodes),
                "state": state_name(pair.state),
                "only_to": only_to,
                "via": pair.via.map(|via| self.name(via)),
                "carries": pair.carries,
                "lost": self.has_history.then_some(pair.lost),
                "trip_ns": pair.trip.map(|trip| trip.as_nanos()),
                "packet": pair.packet,
                "outages": pair.outages,
                "since": self.has_history.then_some(pair.since),
                "addresses": pair.addresses,
            })
        };
        let unreported = self.links.unreported.iter();
        json!({
            "links": self.links.pairs.iter().map(link).collect::<Vec<_>>(),
            "untold": unreported.map(|&pair| self.names(pair)).collect::<Vec<_>>(),
            "absent": self.links.absent.iter().map(|&id| self.name(id)).collect::<Vec<_>>(),
            "too_old": [],
            "warnings": self.warnings,
        })
    }
}

const fn state_name(state: State) -> &'static str {
    match state {
        State::Down => "down",
        State::OneWay(_) => "one way",
        State::Unicast => "unicast",
        State::Up => "up",
    }
}
