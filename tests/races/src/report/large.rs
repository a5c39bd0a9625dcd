//! The table of large clusters in `docs/speed.md`: medians with their spread, by cluster size.

use super::BASE;
use super::rows::Rows;
use crate::engine::Engine;
use crate::race::large::Step;

/// Formats the table.
pub(super) fn table(rows: &Rows) -> String {
    let mut text = "| seconds | hosts | `clusterd` | Corosync |\n|---|---|---|---|\n".to_owned();
    for step in Step::ALL {
        let mut title = step.title();
        for nodes in rows.values("large", "nodes") {
            let [ours, theirs] =
                [Engine::ClusterdAdopted.name(), BASE].map(|it| cell(rows, it, &nodes, step));
            text += &format!("| {title} | {nodes} | {ours} | {theirs} |\n");
            title = "";
        }
    }
    text
}

/// Median, minimum and maximum of the successful runs, and the number of failed runs.
fn cell(rows: &Rows, engine: &str, nodes: &str, step: Step) -> String {
    let key = super::summary::key(&[("engine", engine), ("nodes", nodes), ("step", step.name())]);
    let spread = rows.median_of("large", &key, "nanos").zip(rows.range("large", &key, "nanos"));
    let spread = spread.map(|(median, (min, max))| {
        format!("{} ({}–{})", seconds(median), seconds(min), seconds(max))
    });
    let failed = rows.failed_of("large", &key);
    let failed = (failed > 0).then(|| format!("{failed} failed"));
    spread.into_iter().chain(failed).collect::<Vec<_>>().join(", ")
}

/// Formats nanoseconds as seconds with two significant digits.
fn seconds(nanos: f64) -> String {
    let value = nanos / 1e9;
    let decimals = [10.0, 1.0, 0.1, 0.01].iter().take_while(|&&min| value < min).count();
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORDS: &str = r#"
{"bench":"large","engine":"clusterd-adopted","nodes":8,"step":"loss","nanos":310000000}
{"bench":"large","engine":"clusterd-adopted","nodes":8,"step":"loss","nanos":52000000}
{"bench":"large","engine":"clusterd-adopted","nodes":8,"step":"loss","nanos":1200000000}
{"bench":"large","engine":"corosync-aes256","nodes":8,"step":"loss","nanos":18300000000}
{"bench":"large","engine":"corosync-aes256","nodes":8,"step":"loss","failure":1}
{"bench":"large","engine":"corosync-aes256","nodes":24,"step":"loss","failure":2}
"#;

    #[test]
    fn cells_show_the_spread_and_failed_runs() {
        let table = table(&Rows::read(RECORDS).expect("records"));
        let rows = "no write | 8 | 0.31 (0.052–1.2) | 18 (18–18), 1 failed |\n\
                    |  | 24 |  | 1 failed |\n";
        assert!(table.contains(rows), "{table}");
    }
}
