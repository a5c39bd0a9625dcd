//! A replicated key-value table: every quorate node that runs this program has the same table, and
//! the data survives as long as one replica does.
//!
//! The table changes only by commands from the group, which all replicas receive in the same order.
//!
//! ```text
//! replicated_kv /run/cluster/clusterd.sock
//! ```
//!
//! Commands on standard input: `set KEY VALUE`, `del KEY`, `sum` (number of commands and a checksum
//! of the table), `dump`, and `discard`, which gives up the table after a `conflict`. Events are
//! printed on standard output.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, stdin};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Instant;

use client::strict::{Event, Machine, Replica, Strict};
use client::{Connection, Error, Member};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

// -- the state machine ----------------------------------------------------------------------------

/// The table, and the number of commands applied to it.
#[derive(Default)]
struct Table {
    rows: BTreeMap<String, String>,
    commands: u64,
}

impl Machine for Table {
    fn apply(&mut self, _from: Member, command: &[u8]) {
        let text = String::from_utf8_lossy(command);
        let mut words = text.splitn(3, ' ');
        match (words.next(), words.next(), words.next()) {
            (Some("set"), Some(key), Some(value)) => {
                self.rows.insert(key.to_owned(), value.to_owned());
            }
            (Some("del"), Some(key), None) => drop(self.rows.remove(key)),
            _ => return,
        }
        self.commands += 1;
    }

    fn snapshot(&self) -> Vec<u8> {
        let rows = self.rows.iter().map(|(key, value)| format!("{key} {value}\n"));
        format!("{}\n{}", self.commands, rows.collect::<String>()).into_bytes()
    }

    fn restore(&mut self, state: &[u8]) -> bool {
        let text = String::from_utf8_lossy(state);
        let mut lines = text.lines();
        let Some(commands) = lines.next().and_then(|line| line.parse().ok()) else { return false };
        let row = |line: &str| line.split_once(' ').map(|(k, v)| (k.to_owned(), v.to_owned()));
        let Some(rows) = lines.map(row).collect() else { return false };
        *self = Self { rows, commands };
        true
    }
}

// -- around it ------------------------------------------------------------------------------------

fn main() -> Result<(), Error> {
    let path = std::env::args().nth(1).unwrap_or("/run/cluster/clusterd.sock".to_owned());
    let connection = Connection::open(Path::new(&path), "replicated_kv")?;
    let strict = Strict::join(connection, b"replicated_kv", std::process::id())?;
    let mut replica = Replica { strict, machine: Table::default() };
    // Unbuffered, because poll does not report bytes that are already in a buffer.
    let mut input = BufReader::with_capacity(1, File::from(stdin().as_fd().try_clone_to_owned()?));
    let mut waiting: Option<String> = None;
    let mut had_conflict = false;
    loop {
        while let Some(event) = replica.step(Some(Instant::now()))? {
            print_event(&replica, &event);
        }
        let has_conflict = replica.strict.has_conflict();
        if !std::mem::replace(&mut had_conflict, has_conflict) && has_conflict {
            println!("conflict: the others have begun a new table; dump this one, then discard it");
        }
        if let Some(line) = waiting.take_if(|_| replica.strict.is_open()) {
            match replica.strict.send(line.trim().as_bytes()) {
                Err(error) if error.is_harmless() => waiting = Some(line),
                sent => sent?,
            }
            continue;
        }
        if let Some(line) = waiting.take_if(|_| has_conflict) {
            println!("refused {}", line.trim());
        }
        // While a line waits for the next view, no further line is read.
        let reads = if waiting.is_some() { PollFlags::empty() } else { PollFlags::IN };
        let stdin = stdin();
        let mut fds = [PollFd::new(&replica.strict, PollFlags::IN), PollFd::new(&stdin, reads)];
        let timeout = replica.strict.retry_interval().and_then(|it| Timespec::try_from(it).ok());
        poll(&mut fds, timeout.as_ref()).map_err(std::io::Error::from)?;
        if waiting.is_none() && !fds[1].revents().is_empty() {
            let mut line = String::new();
            if input.read_line(&mut line)? == 0 {
                return Ok(());
            }
            match line.trim() {
                "sum" => {
                    let table = &replica.machine;
                    println!("sum {} {:016x}", table.commands, sum(table));
                }
                "dump" => print!("{}", String::from_utf8_lossy(&replica.machine.snapshot())),
                "discard" => replica.strict.discard_state()?,
                _ => waiting = Some(line),
            }
        }
    }
}

fn print_event(replica: &Replica<Table>, event: &Event) {
    match event {
        Event::View(view) => {
            let nodes: Vec<String> = view.members.iter().map(|it| it.node.to_string()).collect();
            println!("view {} ({} new)", nodes.join(" "), view.newcomers.len());
        }
        Event::State(_) => println!("state {}", replica.machine.commands),
        Event::Suspended => println!("suspended"),
        Event::Message(from, _) => println!("done {} {}", replica.machine.commands, from.node),
        Event::Wanted => {}
    }
}

/// FNV-1a checksum of the table.
fn sum(table: &Table) -> u64 {
    let bytes = table.snapshot();
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| {
        (sum ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}
