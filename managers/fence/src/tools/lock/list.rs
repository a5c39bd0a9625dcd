//! `cluster-lock --list`: holders and waiting requests of all nodes.

use std::io::Write;

use jiff::{Timestamp, tz::TimeZone};
use tabwriter::TabWriter;

use super::{Failure, unavailable};
use crate::locks::control::{Answer, Asker, ControlRequest, Line, List};
use crate::tools::HostPaths;

pub(super) fn read(paths: &HostPaths) -> Result<List, Failure> {
    match Asker::open(&paths.run_dir).and_then(|mut fenced| fenced.look(&ControlRequest::List)) {
        Ok(Answer::List(list)) => Ok(*list),
        Ok(Answer::Refused(why)) => Err(unavailable(why)),
        Ok(other) => Err(unavailable(format!("unexpected answer {other:?}"))),
        Err(why) => Err(unavailable(format!("fenced does not answer ({why}): is it running?"))),
    }
}

pub(super) fn print(paths: &HostPaths, json: bool) -> Result<u8, Failure> {
    let list = read(paths)?;
    if json {
        println!("{}", serde_json::json!(list));
    } else {
        print!("{}", table(&list, &TimeZone::system()));
    }
    Ok(0)
}

fn table(list: &List, zone: &TimeZone) -> String {
    let head = ["NAME", "NODE", "MODE", "NUMBER", "SINCE", "COMMAND"].map(ToOwned::to_owned);
    let row = |line: &Line| {
        let since = i64::try_from(line.since).ok().and_then(|at| Timestamp::from_second(at).ok());
        let since = since.unwrap_or_default().to_zoned(zone.clone());
        [
            line.name.clone(),
            line.node.clone(),
            line.mode.clone(),
            line.number.map_or_else(|| "waiting".to_owned(), |number| number.to_string()),
            since.strftime("%Y-%m-%d %H:%M:%S").to_string(),
            line.command.clone(),
        ]
        .map(|cell| text::printable(&cell).into_owned())
    };
    let mut columns = TabWriter::new(Vec::new()).minwidth(0);
    for row in std::iter::once(head).chain(list.locks.iter().map(row)) {
        writeln!(columns, "{}", row.join("\t")).expect("a vector has room");
    }
    let columns = columns.into_inner().expect("a vector has room");
    let mut text = String::from_utf8_lossy(&columns).into_owned();
    for why in &list.obstacles {
        text.push_str(&format!("No lock is granted now: {}\n", text::printable(why)));
    }
    for warning in &list.warnings {
        text.push_str(&format!("Warning: {}\n", text::printable(warning)));
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::{Line, List, table};

    #[test]
    fn holders_and_waiting_requests_are_listed() {
        let line = |node: &str, number| Line {
            name: "backup".to_owned(),
            node: node.to_owned(),
            mode: "exclusive".to_owned(),
            number,
            since: 86_400,
            command: "rsync\x1b[2J\n-a".to_owned(),
        };
        let locks = vec![line("iscsi1", Some(17)), line("iscsi2", None)];
        let list = List { locks, obstacles: vec!["why".to_owned()], ..List::default() };
        let expected = "\
NAME    NODE    MODE       NUMBER   SINCE                COMMAND
backup  iscsi1  exclusive  17       1970-01-02 00:00:00  rsync\\x1b[2J\\n-a
backup  iscsi2  exclusive  waiting  1970-01-02 00:00:00  rsync\\x1b[2J\\n-a
No lock is granted now: why
";
        assert_eq!(table(&list, &TimeZone::UTC), expected);
    }
}
