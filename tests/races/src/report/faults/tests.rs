use super::*;

const RECORDS: &str = r#"
{"bench":"faults","engine":"corosync-aes256","nodes":3,"fault":"pair","seconds":30.21}
{"bench":"faults","engine":"clusterd-adopted","nodes":3,"fault":"pair","seconds":3.32}
{"bench":"faults","engine":"clusterd-adopted","nodes":3,"fault":"loss","seconds":0.07}
{"bench":"faults","engine":"corosync-aes256","nodes":8,"fault":"pair","failure":1}
"#;

const PAGE: &str = include_str!("../../../../../docs/speed.md");

#[test]
fn cells_without_a_run_are_empty() {
    let table = table(&Rows::read(RECORDS).expect("records"));
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(
        lines.get(..3),
        Some(
            &[
                "| fault | 3 hosts: Corosync | `clusterd` | 8 hosts: Corosync | `clusterd` |",
                "|---|---|---|---|---|",
                "| two hosts cannot reach each other for 30 s | 30 s | 3.3 s | failed |  |",
            ][..]
        )
    );
    assert!(table.contains("| 10 % packet loss for 15 s |  | 0.07 s |  |  |"), "{table}");
}

#[test]
fn the_page_has_a_row_for_each_fault() {
    let rows: Vec<&str> = PAGE.lines().filter_map(|line| line.strip_prefix("| ")).collect();
    let row = |title: &str| rows.iter().position(|row| row.starts_with(&format!("{title} |")));
    let first = row("fault").expect("the table is in docs/speed.md");
    for (place, fault) in Fault::ALL.into_iter().enumerate() {
        assert_eq!(row(fault.title()), Some(first + 1 + place), "{}", fault.title());
    }
}
