//! Creates a report of benchmarks as Markdown, with tables and plots of the medians.
//!
//! Every value is shown next to the value that it is compared with. Missing measurements are empty
//! cells, sections without any are left out, and failed runs are counted.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use self::plot::{Line, Plot};
use self::rows::Rows;

mod faults;
mod large;
mod plot;
mod releases;
mod rows;
mod summary;
mod table;

/// The daemon that all results are compared with.
const BASE: &str = "corosync-aes256";

/// The last release of `clusterd`.
const FORMER: &str = "clusterd-former";

/// Order of the daemons in tables.
const ENGINES: [&str; 6] =
    ["clusterd-cpg", "clusterd", FORMER, BASE, "corosync-plain", "corosync-udpu"];

/// Formats the table of faults in `docs/speed.md`.
///
/// # Errors
/// A file cannot be read, or contains an invalid record.
pub fn faults(records: &[PathBuf]) -> Result<String, String> {
    Ok(faults::table(&read(records)?))
}

/// Formats the table of large clusters in `docs/speed.md`.
///
/// # Errors
/// The same as for [`faults`].
pub fn large(records: &[PathBuf]) -> Result<String, String> {
    Ok(large::table(&read(records)?))
}

/// Formats the table of messages in `docs/speed.md`.
///
/// # Errors
/// The same as for [`faults`].
pub fn table(records: &[PathBuf]) -> Result<String, String> {
    Ok(table::table(&read(records)?))
}

fn read(records: &[PathBuf]) -> Result<Rows, String> {
    let mut text = String::new();
    for path in records {
        let failed = |error| format!("{}: {error}", path.display());
        text += &fs::read_to_string(path).map_err(failed)?;
    }
    Rows::read(&text)
}

/// Writes `README.md` and its plots to a directory.
///
/// # Errors
/// A file cannot be read or written, or contains an invalid record.
pub fn write(records: &[PathBuf], into: &Path) -> Result<(), String> {
    let rows = read(records)?;
    fs::create_dir_all(into).map_err(|error| format!("{}: {error}", into.display()))?;
    let mut report = Report { rows, into, text: String::new() };
    report.head();
    report.text += &summary::table(&report.rows);
    report.ordinary();
    report.text += &releases::table(&report.rows);
    report.speed()?;
    report.limit();
    report.latency();
    report.loss();
    report.links();
    report.failures()?;
    report.idle();
    let path = into.join("README.md");
    fs::write(&path, report.text).map_err(|error| format!("{}: {error}", path.display()))
}

/// Name of a table row, and the fields that select its runs.
type Row = (String, Vec<(&'static str, String)>);

/// Values of a table: a field of the records of one benchmark, divided by `unit`.
struct Figure<'a> {
    bench: &'a str,
    field: &'a str,
    unit: f64,
}

impl<'a> Figure<'a> {
    const fn new(bench: &'a str, field: &'a str, unit: f64) -> Self {
        Self { bench, field, unit }
    }
}

/// Nanoseconds per microsecond and per millisecond.
const MICRO: f64 = 1e3;
const MILLI: f64 = 1e6;

struct Report<'a> {
    rows: Rows,
    into: &'a Path,
    text: String,
}

impl Report<'_> {
    fn line(&mut self, line: &str) {
        self.text += line;
        self.text.push('\n');
    }

    fn head(&mut self) {
        let (runs, failed) = (self.rows.len(), self.rows.failed());
        let (least, most) = self.rows.span("load");
        let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = cpu.lines().find_map(|line| line.strip_prefix("model name"));
        let model = model.unwrap_or("unknown").trim_start_matches(['\t', ':', ' ']);
        let processors = cpu.lines().filter(|line| line.starts_with("processor")).count();
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        self.line("# Speed, beside Corosync's\n");
        self.line(
            "Made by `bench report` from the records of `bench race`; see `docs/speed.md` for \
             how to run both. Hosts are network namespaces on one bridge of one machine. Engines \
             take turns within a run; figures are medians, of the host where they were worst, with \
             the span of several runs in parentheses. `clusterd-former` is the last release. \
             clusterd always encrypts. The generator of `clusterd` is a program of its client \
             library, that of the others one C program over `libcpg.so.4`.\n",
        );
        let (own, last) = (env!("CARGO_PKG_VERSION"), lab::old_release::LAST);
        let mtu = self.rows.values("throughput", "mtu").join(" and ");
        let mtu = if mtu.is_empty() { mtu } else { format!(" and an MTU of {mtu} bytes") };
        self.line(&format!("Measured with release {own}{mtu}. The last release is {last}.\n"));
        let text = format!(
            "Machine: {processors} processors ({model}), Linux {}. {runs} runs, of which {failed} \
             failed. Load average at their starts: {least} to {most}.\n",
            kernel.trim()
        );
        self.line(&text);
    }

    /// Adds a table with a row for each measured key, and a column for each measured daemon.
    fn table(&mut self, head: &str, keys: &[Row], figure: &Figure<'_>) {
        let Figure { bench, field, unit } = *figure;
        let of = |engine: &str, key: &[(&str, String)]| {
            self.rows.median(bench, engine, key, field).map(|figure| figure / unit)
        };
        let engines: Vec<&str> = ENGINES
            .into_iter()
            .filter(|engine| keys.iter().any(|(_, key)| of(engine, key).is_some()))
            .collect();
        if engines.is_empty() {
            return;
        }
        let mut table = format!("| {head} | {} | ratio |\n|---|", engines.join(" | "));
        table += &"---|".repeat(engines.len() + 1);
        table.push('\n');
        for (name, key) in keys {
            if engines.iter().all(|engine| of(engine, key).is_none()) {
                continue;
            }
            let cells: Vec<String> =
                engines.iter().map(|engine| self.spread(engine, key, figure)).collect();
            let ours = ENGINES.into_iter().take(2).find_map(|engine| of(engine, key));
            let ratio = ours.zip(of(BASE, key)).filter(|(_, base)| *base > 0.0);
            let ratio = ratio.map(|(ours, base)| format!("{:.2}", ours / base));
            let (cells, ratio) = (cells.join(" | "), ratio.unwrap_or_default());
            writeln!(table, "| {name} | {cells} | {ratio} |")
                .expect("writing to a string cannot fail");
        }
        self.line(&table);
    }

    fn speed(&mut self) -> Result<(), String> {
        self.line("## Throughput\n");
        self.line(
            "MB/s delivered at each node; the ratio is ours to Corosync's with aes256. \"All\" and \
             \"one\" say who sends.\n",
        );
        let nodes = self.rows.values("throughput", "nodes");
        let sizes = self.rows.values("throughput", "size");
        for n in &nodes {
            let mut keys = Vec::new();
            for size in &sizes {
                for (who, senders) in [("all", n.as_str()), ("one", "1")] {
                    let key = vec![
                        ("nodes", n.clone()),
                        ("size", size.clone()),
                        ("senders", senders.to_owned()),
                    ];
                    keys.push((format!("{n} nodes, {size} B, {who}"), key));
                }
            }
            self.table("MB/s", &keys, &Figure::new("throughput", "megabytes_per_second", 1.0));
            self.table(
                "CPU µs per message",
                &keys,
                &Figure::new("throughput", "cpu_ns_per_message", MICRO),
            );
            self.plot_speed(n, &sizes)?;
        }
        Ok(())
    }

    fn limit(&mut self) {
        if !self.rows.any("limit", &[]) {
            return;
        }
        self.line("The limit: datagrams to all over the same bridge, without a protocol.\n");
        let mut table = "| nodes | path | packets/s | MB/s |\n|---|---|---|---|\n".to_owned();
        for n in self.rows.values("limit", "nodes") {
            for path in ["plain", "segmented"] {
                let key = [("nodes", n.clone()), ("path", path.to_owned())];
                let of = |field| cell(self.rows.median_of("limit", &key, field));
                let (packets, speed) = (of("messages_per_second"), of("megabytes_per_second"));
                writeln!(table, "| {n} | {path} | {packets} | {speed} |")
                    .expect("writing to a string cannot fail");
            }
        }
        self.line(&table);
    }

    fn ordinary(&mut self) {
        if !self.rows.any("ordinary", &[]) {
            return;
        }
        self.line("## Throughput of ordinary programs\n");
        self.line(
            "MB/s delivered at each node to programs at the priority that users' programs have, \
             over the C libraries: median, and the span of all rounds. Each engine's better one of \
             two ways of sending counts: until a message is refused, or with about a megabyte on \
             its way.\n",
        );
        let sizes = self.rows.values("ordinary", "size");
        let figure = Figure::new("ordinary", "megabytes_per_second", 1.0);
        let mut table = "| MB/s | ours | last release | Corosync, aes256 | ratio to the last \
                         release | ratio |\n|---|---|---|---|---|---|\n"
            .to_owned();
        for n in self.rows.values("ordinary", "nodes") {
            for size in &sizes {
                for (who, senders) in [("one", "1"), ("all", n.as_str())] {
                    let key = summary::key(&[("nodes", &n), ("size", size), ("senders", senders)]);
                    let spreads =
                        [ENGINES[0], FORMER, BASE].map(|it| self.spread(it, &key, &figure));
                    let of = |engine| self.rows.median(figure.bench, engine, &key, figure.field);
                    let ratios = [FORMER, BASE].map(|other| {
                        cell(of(ENGINES[0]).zip(of(other)).map(|(ours, theirs)| ours / theirs))
                    });
                    let (spreads, ratios) = (spreads.join(" | "), ratios.join(" | "));
                    writeln!(table, "| {n} nodes, {size} B, {who} | {spreads} | {ratios} |")
                        .expect("writing to a string cannot fail");
                }
            }
        }
        self.line(&table);
    }

    /// Median of the runs of a daemon, with minimum and maximum if they differ.
    fn spread(&self, engine: &str, key: &[(&str, String)], figure: &Figure<'_>) -> String {
        let Figure { bench, field, unit } = *figure;
        let mut key = key.to_vec();
        key.push(("engine", engine.to_owned()));
        let median = cell(self.rows.median_of(bench, &key, field).map(|median| median / unit));
        match self.rows.range(bench, &key, field) {
            Some((min, max)) if min < max => {
                format!("{median} ({}–{})", cell(Some(min / unit)), cell(Some(max / unit)))
            }
            Some(_) | None => median,
        }
    }

    fn plot_speed(&mut self, nodes: &str, sizes: &[String]) -> Result<(), String> {
        let mut plot = Plot::new(format!("MB/s by size, {nodes} nodes, all sending"), "bytes");
        for engine in ENGINES {
            let points = sizes.iter().filter_map(|size| {
                let key = [
                    ("nodes", nodes.to_owned()),
                    ("size", size.clone()),
                    ("senders", nodes.to_owned()),
                ];
                let speed = self.rows.median("throughput", engine, &key, "megabytes_per_second")?;
                Some((size.parse().ok()?, speed))
            });
            plot.add(Line { name: engine, points: points.collect() });
        }
        self.draw(&plot, &format!("throughput-{nodes}.svg"))
    }

    fn draw(&mut self, plot: &Plot, name: &str) -> Result<(), String> {
        let Some(svg) = plot.svg() else { return Ok(()) };
        let path = self.into.join(name);
        fs::write(&path, svg).map_err(|error| format!("{}: {error}", path.display()))?;
        self.line(&format!("![{}]({name})\n", plot.title()));
        Ok(())
    }

    fn latency(&mut self) {
        self.line("## Delays\n");
        self.line(
            "One sender, 1 KiB, 100 messages a second or half of what one sender can: until the \
             message is back at its sender (\"own\"), and at another node (\"peer\").\n",
        );
        let mut keys = Vec::new();
        for n in self.rows.values("latency", "nodes") {
            for (field, pace) in [("rate", "100/s"), ("rate>", "half")] {
                let key = vec![("nodes", n.clone()), (field, "100".to_owned())];
                keys.push((format!("{n} nodes, {pace}"), key));
            }
        }
        for (head, field) in [
            ("own p50, µs", "own_p50"),
            ("own p99, µs", "own_p99"),
            ("peer p50, µs", "peer_p50"),
            ("peer p99, µs", "peer_p99"),
            ("peer p999, µs", "peer_p999"),
        ] {
            self.table(head, &keys, &Figure::new("latency", field, MICRO));
        }
        self.table("processors used", &keys, &Figure::new("latency", "cpus", 1.0));
    }

    fn loss(&mut self) {
        if !self.rows.any("loss", &[]) {
            return;
        }
        self.line("## Loss\n");
        for n in self.rows.values("loss", "nodes") {
            let rates = self.rows.values("loss", "loss_per_cent");
            let keys: Vec<_> = rates
                .iter()
                .map(|rate| {
                    let key = vec![("nodes", n.clone()), ("loss_per_cent", rate.clone())];
                    (format!("{n} nodes, {rate} % lost"), key)
                })
                .collect();
            self.table("MB/s", &keys, &Figure::new("loss", "megabytes_per_second", 1.0));
            self.table("longest silence, ms", &keys, &Figure::new("loss", "silence", MILLI));
            self.line(
                "At full speed the system stops programs at real-time priority, which all of these \
                 are, for 50 ms in every second. So silence is measured at 1000 messages a second \
                 of each as well:\n",
            );
            self.table(
                "longest silence at that pace, ms",
                &keys,
                &Figure::new("silence", "silence", MILLI),
            );
        }
    }

    fn links(&mut self) {
        if !self.rows.any("links", &[]) {
            return;
        }
        self.line("## Two networks, one of them at fault\n");
        self.line(
            "1 KiB from all, 1000 messages a second of each; for throughput, as many as are taken. \
             Cut: one node's plug in the first network is pulled when the daemons are older than \
             14 seconds.\n",
        );
        let key = |fault: &str| vec![("fault", fault.to_owned())];
        let rows = |fault: &str, name: &str| [(name.to_owned(), key(fault))];
        for (head, field, unit) in [
            ("longest silence, ms", "silence", MILLI),
            ("messages missing", "missing", 1.0),
            ("changes of membership", "rings", 1.0),
        ] {
            self.table(head, &rows("cut", "cut"), &Figure::new("links", field, unit));
        }
        let all = [rows("none", "no loss"), rows("loss", "5 % lost in the first")].concat();
        self.table("MB/s", &all, &Figure::new("links", "megabytes_per_second", 1.0));
    }

    fn failures(&mut self) -> Result<(), String> {
        if !self.rows.any("failure", &[]) && !self.rows.any("formation", &[]) {
            return Ok(());
        }
        self.line("## Failure and formation\n");
        self.line(
            "Milliseconds until the last survivor is notified of the new members and of quorum; \
             token 0 is the engine's default. Formation: from the start of all daemons.\n",
        );
        for (bench, blows) in
            [("failure", ["kill", "leave", "cut", "stop"].as_slice()), ("formation", &["start"])]
        {
            for blow in blows {
                for token in self.rows.values(bench, "token") {
                    let key = |n: &String| failure_key(n, blow, &token);
                    let nodes = self.rows.values(bench, "nodes");
                    let nodes: Vec<String> =
                        nodes.into_iter().filter(|n| self.rows.any(bench, &key(n))).collect();
                    if nodes.is_empty() {
                        continue;
                    }
                    let name = |n| format!("{blow}, token {token}, {n} nodes");
                    let keys: Vec<_> = nodes.iter().map(|n| (name(n), key(n))).collect();
                    self.table("ms", &keys, &Figure::new(bench, "ms", 1.0));
                    self.plot_times(bench, blow, &token, &nodes)?;
                }
            }
        }
        let nodes = self.rows.values("formation", "nodes");
        let keys: Vec<_> = nodes
            .iter()
            .map(|n| (format!("rings until formed, {n} nodes"), vec![("nodes", n.clone())]))
            .collect();
        self.table("rings", &keys, &Figure::new("formation", "rings", 1.0));
        Ok(())
    }

    fn plot_times(
        &mut self,
        bench: &str,
        blow: &str,
        token: &str,
        nodes: &[String],
    ) -> Result<(), String> {
        let mut plot = Plot::new(format!("{blow}: ms by nodes, token {token}"), "nodes");
        for engine in ENGINES {
            let points = nodes.iter().filter_map(|n| {
                let took = self.rows.median(bench, engine, &failure_key(n, blow, token), "ms")?;
                Some((n.parse().ok()?, took))
            });
            plot.add(Line { name: engine, points: points.collect() });
        }
        self.draw(&plot, &format!("{blow}-{token}.svg"))
    }

    fn idle(&mut self) {
        if !self.rows.any("idle", &[]) {
            return;
        }
        self.line("## Idle\n");
        let nodes = self.rows.values("idle", "nodes");
        let keys: Vec<_> =
            nodes.iter().map(|n| (format!("{n} nodes"), vec![("nodes", n.clone())])).collect();
        for (head, field) in [
            ("millionths of a processor per daemon", "cpu_millionths"),
            ("MiB per daemon", "resident_mib"),
            ("packets/s per daemon", "packets_per_second"),
        ] {
            self.table(head, &keys, &Figure::new("idle", field, 1.0));
        }
    }
}

/// Fields of the runs with this failure.
fn failure_key(nodes: &str, blow: &str, token: &str) -> Vec<(&'static str, String)> {
    vec![("nodes", nodes.to_owned()), ("blow", blow.to_owned()), ("token", token.to_owned())]
}

fn cell(value: Option<f64>) -> String {
    match value {
        None => String::new(),
        Some(value) if value >= 100.0 => format!("{value:.0}"),
        Some(value) => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests;
