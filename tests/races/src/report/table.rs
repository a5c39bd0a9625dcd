//! The table of messages in `docs/speed.md`, with the idle ring and the silent host.
//!
//! The speed of a virtual machine drifts. So each run of `clusterd` is divided by the run of
//! another daemon in the same round, and the table shows the median of these ratios.

use super::rows::Rows;
use super::{BASE, FORMER, MICRO};
use crate::engine::Engine;
use crate::race::faults::Fault;
use crate::race::table::{self, Case, Row};

const OURS: &str = Engine::ClusterdCpg.name();

const HEAD: &str = "\
| | `clusterd` | Corosync | to Corosync | to the last release | to `bypass=\"0\"` |
|---|---|---|---|---|---|
";

/// The records and the field of one row.
struct Figure {
    title: String,
    bench: &'static str,
    key: Vec<(&'static str, String)>,
    field: &'static str,
    unit: f64,
}

/// Formats the table. Rows without a run are left out.
pub(super) fn table(rows: &Rows) -> String {
    let mut figures: Vec<Figure> = table::rows().into_iter().map(Figure::of_messages).collect();
    for nodes in rows.values("idle", "nodes") {
        let fields = [("cpu_millionths", "processor, %", 1e4), ("resident_mib", "MiB", 1.0)];
        figures.extend(fields.map(|(field, name, unit)| {
            let title = format!("{nodes} idle hosts, each daemon: {name}");
            Figure { title, bench: "idle", key: vec![("nodes", nodes.clone())], field, unit }
        }));
    }
    for nodes in rows.values("faults", "nodes") {
        figures.extend(Fault::ALL.map(|fault| Figure {
            title: format!("{nodes} hosts, {}: no write, s", fault.title()),
            bench: "faults",
            key: vec![("nodes", nodes.clone()), ("fault", fault.name().to_owned())],
            field: "seconds",
            unit: 1.0,
        }));
    }
    let measured = figures.iter().filter(|figure| rows.any(figure.bench, &figure.key));
    measured.fold(HEAD.to_owned(), |text, figure| text + &figure.line(rows))
}

impl Figure {
    fn of_messages(row: Row) -> Self {
        let Row { case, nodes, senders, size, rate } = row;
        let (field, name, unit) = match (rate, case) {
            (0, _) => ("megabytes_per_second", "MB/s", 1.0),
            (_, Case::Rates) => ("own_p99", "p99, µs", MICRO),
            (_, _) => ("own_p50", "p50, µs", MICRO),
        };
        let who = if senders == 1 { "one sends" } else { "all send" };
        let bytes = if size < 1024 { format!("{size} B") } else { format!("{} KiB", size >> 10) };
        let pace = if rate == 0 { String::new() } else { format!(" {rate} times a second") };
        let manner = match case {
            Case::Throughput | Case::Quiet | Case::Rates => "",
            Case::Turns => " in turns",
            Case::Safe => ", safe",
            Case::Waiting => " and waits for it",
            Case::Window => ", 16 at a time",
            Case::Loss => ", 1 % loss",
            Case::Unicast => ", unicast",
        };
        let key = vec![
            ("case", case.name().to_owned()),
            ("nodes", nodes.to_string()),
            ("senders", senders.to_string()),
            ("size", size.to_string()),
            ("rate", rate.to_string()),
        ];
        let title = format!("{nodes} hosts, {who} {bytes}{pace}{manner}: {name}");
        Self { title, bench: "table", key, field, unit }
    }

    fn line(&self, rows: &Rows) -> String {
        let [ours, theirs] = [OURS, BASE].map(|engine| cell(&self.series(rows, engine)));
        let [base, former, plain] = [BASE, FORMER, Engine::ClusterdNoBypass.name()].map(|engine| {
            let pairs = self.series(rows, OURS).into_iter().zip(self.series(rows, engine));
            let ratios =
                sorted(pairs.map(|(ours, other)| Some(ours? / other.filter(|it| *it > 0.0)?)));
            median(&ratios).map(number).unwrap_or_default()
        });
        format!("| {} | {ours} | {theirs} | {base} | {former} | {plain} |\n", self.title)
    }

    /// The result of each round; `None` if the run failed.
    fn series(&self, rows: &Rows, engine: &str) -> Vec<Option<f64>> {
        let key = [&self.key[..], &[("engine", engine.to_owned())]].concat();
        let values = rows.series(self.bench, &key, self.field).into_iter();
        values.map(|value| Some(value? / self.unit)).collect()
    }
}

/// Median and span of the successful runs, and the number of failed runs.
fn cell(series: &[Option<f64>]) -> String {
    let values = sorted(series.iter().copied());
    let mut parts = Vec::from_iter(median(&values).map(number));
    if let [min, .., max] = values[..] {
        parts.push(format!("({}–{})", number(min), number(max)));
    }
    if series.len() > values.len() {
        parts.push(format!("{} failed", series.len() - values.len()));
    }
    parts.join(" ")
}

fn sorted(values: impl Iterator<Item = Option<f64>>) -> Vec<f64> {
    let mut values: Vec<f64> = values.flatten().collect();
    values.sort_by(f64::total_cmp);
    values
}

fn median(sorted: &[f64]) -> Option<f64> {
    let lower = sorted.get(sorted.len().checked_sub(1)? / 2)?;
    Some(lower.midpoint(*sorted.get(sorted.len() / 2)?))
}

/// Formats a number with three significant digits, and at most two decimals.
fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_pair_the_runs_of_a_round_and_failed_runs_are_shown() {
        let record = |engine: &str, speed: u32| {
            let run = r#""bench":"table","case":"loss","nodes":3,"senders":3,"size":1024,"rate":0"#;
            let field = if speed == 0 { "failure" } else { "megabytes_per_second" };
            format!("{{{run},\"engine\":\"{engine}\",\"{field}\":{speed}}}\n")
        };
        let rounds = [(60, 10), (500, 0), (200, 25), (140, 20)];
        let rounds = rounds.map(|(ours, theirs)| record(OURS, ours) + &record(BASE, theirs));
        let text = table(&Rows::read(&rounds.concat()).expect("records"));
        let row = "| 3 hosts, all send 1 KiB, 1 % loss: MB/s | 170 (60.0–500) \
                   | 20.0 (10.0–25.0) 1 failed | 7.00 |  |  |\n";
        assert_eq!(text, format!("{HEAD}{row}"));
    }
}
