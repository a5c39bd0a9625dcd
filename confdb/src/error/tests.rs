use super::*;

fn problem(severity: Severity, line: Option<u32>) -> Problem {
    Problem {
        severity,
        source: "cluster.conf".to_owned(),
        line,
        column: line.map(|_| 5),
        path: "cluster.clusternodes.clusternode[2].votes".to_owned(),
        what: Fault::value("abc", "a number from 0 to 255").what,
        expected: None,
        misspelled: false,
        hazard: None,
    }
}

#[test]
fn problem_shows_file_line_path_and_value() {
    assert_eq!(
        problem(Severity::Error, Some(12)).to_string(),
        "cluster.conf:12: cluster.clusternodes.clusternode[2].votes: \
         \"abc\" is not a number from 0 to 255"
    );
}

#[test]
fn warning_without_a_line_is_formatted() {
    assert_eq!(
        problem(Severity::Warning, None).to_string(),
        "cluster.conf: warning: cluster.clusternodes.clusternode[2].votes: \
         \"abc\" is not a number from 0 to 255"
    );
}

#[test]
fn hostile_value_is_escaped_and_truncated() {
    assert_eq!(quoted("a\n\u{1b}[31m"), "\"a\\n\\u{1b}[31m\"");
    let long = "x".repeat(1000);
    assert_eq!(quoted(&long).len(), MAX_QUOTE_LEN + 5);
}

#[test]
fn warnings_beyond_the_limit_do_not_hide_an_error() {
    let mut problems = Problems::new("f");
    for _ in 0..MAX_PROBLEMS + 7 {
        problems.add(Severity::Warning, Location::default(), Fault::new("w"));
    }
    assert!(!problems.has_errors());
    problems.add(
        Severity::Error,
        Location::at(Position { line: 3, column: 1 }),
        Fault::new("the one that matters"),
    );
    assert!(problems.has_errors());
    let list = problems.finish();
    assert_eq!(list.len(), MAX_PROBLEMS + 2);
    assert_eq!(list[0].what, "the one that matters");
    assert_eq!(list.last().unwrap().what, "7 more warnings are not shown");
}
