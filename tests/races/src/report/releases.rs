//! Compares the throughput of each message size with that of the last release.
//!
//! The speed of a virtual machine drifts. So each run is divided by the run of the other release in
//! the same round, and the table shows the quartiles of these ratios.

use super::rows::Rows;
use super::{ENGINES, FORMER, cell, summary};

const HEAD: &str = "\
Throughput divided by that of the last release in the same round, for all cases of a size:

| size | median | quartiles | pairs in which ours was faster |
|---|---|---|---|
";

/// Formats the table; empty if the last release did not run.
pub(super) fn table(rows: &Rows) -> String {
    let row = |size: String| {
        let ratios = sorted_ratios(rows, &size);
        let pairs = Some(ratios.len()).filter(|pairs| *pairs > 0)?;
        let [low, median, high] = [1, 2, 3].map(|quarter| {
            let position = (pairs - 1) * quarter;
            cell(Some(ratios[position / 4].midpoint(ratios[position.div_ceil(4)])))
        });
        let faster = ratios.iter().filter(|ratio| **ratio > 1.0).count();
        Some(format!("| {size} B | {median} | {low}–{high} | {faster} of {pairs} |\n"))
    };
    let body: String = rows.values("ordinary", "size").into_iter().filter_map(row).collect();
    if body.is_empty() { body } else { format!("{HEAD}{body}\n") }
}

fn sorted_ratios(rows: &Rows, size: &str) -> Vec<f64> {
    let mut ratios = Vec::new();
    for nodes in &rows.values("ordinary", "nodes") {
        for senders in ["1", nodes] {
            let [ours, former] = [ENGINES[0], FORMER].map(|engine| {
                let key =
                    [("engine", engine), ("nodes", nodes), ("size", size), ("senders", senders)];
                rows.series("ordinary", &summary::key(&key), "megabytes_per_second")
            });
            let ratio = |(ours, former): (Option<f64>, Option<f64>)| Some(ours? / former?);
            ratios.extend(ours.into_iter().zip(former).filter_map(ratio));
        }
    }
    ratios.sort_by(f64::total_cmp);
    ratios
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_compared_within_their_round_even_after_a_failure() {
        let record = |engine: &str, speed: u32| {
            let run = r#""bench":"ordinary","nodes":3,"size":64,"senders":1"#;
            let field = if speed == 0 { "failure" } else { "megabytes_per_second" };
            format!("{{{run},\"engine\":\"{engine}\",\"{field}\":{speed}}}\n")
        };
        let rounds = [(12, 10), (0, 20), (150, 100), (45, 50)];
        let rounds =
            rounds.map(|(ours, former)| record(ENGINES[0], ours) + &record(FORMER, former));
        let text = table(&Rows::read(&rounds.concat()).expect("records"));
        assert!(text.contains("| 64 B | 1.20 | 1.05–1.35 | 2 of 3 |"), "{text}");
        assert_eq!(table(&Rows::read(&record(ENGINES[0], 1)).expect("records")), "");
    }
}
