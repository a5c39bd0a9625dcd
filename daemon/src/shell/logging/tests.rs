use std::fs;
use std::io::Read;
use std::os::unix::net::{UnixDatagram, UnixListener};
use std::path::Path;

use confdb::cluster::logging::Facility;
use testbed::scratch::Scratch;

use super::*;

fn settings() -> LogSettings {
    LogSettings {
        to_syslog: false,
        to_logfile: true,
        to_stderr: Some(false),
        logfile: None,
        syslog_facility: Facility::LOCAL4,
        syslog_priority: Priority::Info,
        logfile_priority: Priority::Info,
        debug: false,
        timestamp: true,
    }
}

fn record(level: Level, subsystem: &str, text: &str) -> QueuedLine {
    QueuedLine {
        at: Duration::from_secs(1),
        level,
        subsystem: subsystem.to_owned(),
        text: text.to_owned(),
    }
}

fn plan(dir: &Path) -> Plan {
    Plan {
        common: settings(),
        subsystems: Vec::new(),
        file: dir.join("clusterd.log"),
        level: LevelFilter::INFO,
        syslog: dir.join("syslog"),
    }
}

fn scratch() -> Scratch {
    Scratch::new("clusterd-log").expect("a temporary directory")
}

/// A log without a writer thread. The test executes the commands itself.
fn log(plan: Plan) -> (Logging, Receiver<LogCommand>, Writer) {
    let (logging, queue, _) = Logging::new(plan, 16);
    let writer = Writer::new(Arc::clone(&logging.shared));
    (logging, queue, writer)
}

/// Executes all queued commands.
fn write(writer: &mut Writer, queue: &Receiver<LogCommand>) {
    let (orders, waiting) = sync_channel(16);
    queue.try_iter().for_each(|order| orders.send(order).expect("writable"));
    drop(orders);
    writer.run(&waiting);
}

fn texts(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).expect("written");
    text.lines().filter_map(|line| line.split("] ").nth(1)).map(str::to_owned).collect()
}

/// The lines that a writer with this configuration writes to its log file.
fn written(change: impl FnOnce(&mut Plan), records: &[QueuedLine]) -> Vec<String> {
    let dir = scratch();
    let mut plan = plan(dir.path());
    change(&mut plan);
    let (logging, queue, mut writer) = log(plan);
    records.iter().for_each(|record| logging.send(LogCommand::Write(record.clone())));
    write(&mut writer, &queue);
    let text = fs::read_to_string(dir.path().join("clusterd.log")).expect("written");
    text.lines().map(str::to_owned).collect()
}

#[test]
fn log_lines_have_the_format_of_corosync() {
    let lines = written(|_| {}, &[record(Level::INFO, "TOTEM", "A processor joined.")]);
    let [line] = &lines[..] else { panic!("one line, not {lines:?}") };
    let (time, rest) = line.split_at("Nov 20 10:35:51".len());
    assert_eq!(rest, " clusterd [TOTEM ] A processor joined.");
    assert!(time.starts_with("Jan 01") || time.starts_with("Dec 31"), "{time}");
    assert_eq!(time.as_bytes()[9], b':');
}

#[test]
fn priorities_apply_to_each_destination_and_subsystem() {
    let records = [
        record(Level::INFO, "TOTEM", "one"),
        record(Level::WARN, "TOTEM", "two"),
        record(Level::DEBUG, "CMAN", "three"),
        record(Level::DEBUG, "MAIN", "four"),
    ];
    let lines = written(
        |plan| {
            plan.common.logfile_priority = Priority::Warning;
            plan.subsystems = vec![("CMAN".to_owned(), LogSettings { debug: true, ..settings() })];
        },
        &records,
    );
    let texts: Vec<_> = lines.iter().filter_map(|line| line.split("] ").nth(1)).collect();
    assert_eq!(texts, ["two", "three"]);
}

#[test]
fn control_characters_in_an_event_are_replaced() {
    let scratch = scratch();
    let (logging, queue, _) = log(plan(scratch.path()));
    let subscriber = tracing_subscriber::registry().with(Collector(logging));
    tracing::subscriber::with_default(subscriber, || tracing::error!("a\nb\x1b[2J\u{202e}"));
    let Ok(LogCommand::Write(record)) = queue.try_recv() else { panic!("nothing was logged") };
    assert_eq!(record.text, r"a\nb\x1b[2J\u{202e}");
}

#[test]
fn lines_go_to_the_files_of_their_subsystems() {
    let dir = scratch();
    let mut plan = plan(dir.path());
    let totem = dir.path().join("totem.log");
    let own = LogSettings { logfile: Some(totem.display().to_string()), ..settings() };
    let silent = LogSettings { to_logfile: false, ..settings() };
    plan.subsystems = vec![("TOTEM".to_owned(), own), ("CLM".to_owned(), silent)];
    assert_eq!(plan.files(), [plan.file.clone(), totem.clone()]);
    let (logging, queue, mut writer) = log(plan.clone());
    for subsystem in ["CMAN", "TOTEM", "CLM", "MAIN"] {
        logging.send(LogCommand::Write(record(Level::INFO, subsystem, subsystem)));
    }
    write(&mut writer, &queue);
    assert_eq!(texts(&plan.file), ["CMAN", "MAIN"]);
    assert_eq!(texts(&totem), ["TOTEM"]);
}

#[test]
fn a_line_without_timestamp_starts_with_the_program_name() {
    let lines =
        written(|plan| plan.common.timestamp = false, &[record(Level::INFO, "CMAN", "text")]);
    assert_eq!(lines, ["clusterd [CMAN  ] text"]);
}

#[test]
fn changed_log_settings_apply_from_the_next_line() {
    let dir = scratch();
    let plan = plan(dir.path());
    let (logging, queue, mut writer) = log(plan.clone());
    let send_record = |text| logging.send(LogCommand::Write(record(Level::DEBUG, "CMAN", text)));
    send_record("not wanted");
    write(&mut writer, &queue);
    let other = dir.path().join("other.log");
    let debug =
        LogSettings { debug: true, logfile: Some(other.display().to_string()), ..settings() };
    logging.apply(settings(), vec![("CMAN".to_owned(), debug)]);
    assert_eq!(logging.shared.level(), LevelFilter::DEBUG);
    send_record("wanted");
    write(&mut writer, &queue);
    logging.apply(settings(), Vec::new());
    assert_eq!(logging.shared.level(), LevelFilter::INFO);
    logging.set_debug(true);
    assert_eq!(logging.shared.level(), LevelFilter::DEBUG);
    send_record("here again");
    write(&mut writer, &queue);
    logging.set_debug(false);
    send_record("no more");
    write(&mut writer, &queue);
    assert_eq!(texts(&other), ["wanted"]);
    assert_eq!(texts(&plan.file), ["here again"]);
}

#[test]
fn syslog_gets_facility_and_severity_also_after_its_restart() {
    let dir = scratch();
    let mut plan = plan(dir.path());
    plan.common.to_syslog = true;
    plan.common.syslog_priority = Priority::Warning;
    plan.subsystems = vec![("CMAN".to_owned(), LogSettings { debug: true, ..plan.common.clone() })];
    let path = plan.syslog.clone();
    let (logging, queue, mut writer) = log(plan);
    let mut send_record = |level, subsystem, text: &str| {
        logging.send(LogCommand::Write(record(level, subsystem, text)));
        write(&mut writer, &queue);
    };
    send_record(Level::ERROR, "CMAN", "nobody listens");
    let listen = || {
        let socket = UnixDatagram::bind(&path).expect("writable");
        socket.set_nonblocking(true).expect("a socket");
        socket
    };
    let heard = |socket: &UnixDatagram| {
        let mut buffer = [0; 4096];
        let length = socket.recv(&mut buffer).ok()?;
        Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
    };
    let first = listen();
    send_record(Level::ERROR, "TOTEM", "one");
    send_record(Level::INFO, "TOTEM", "too unimportant");
    send_record(Level::DEBUG, "CMAN", "two");
    let text = heard(&first).expect("a message");
    // The facility local4 has the code 20, and 20 * 8 + 3 = 163.
    let end = format!(" clusterd[{}]: [TOTEM ] one", std::process::id());
    assert!(text.starts_with("<163>") && text.ends_with(&end), "{text}");
    let text = heard(&first).expect("a message");
    assert!(text.starts_with("<167>") && text.ends_with("two"), "{text}");
    assert_eq!(heard(&first), None);
    drop(first);
    fs::remove_file(&path).expect("the file exists");
    let second = listen();
    send_record(Level::WARN, "TOTEM", &"y".repeat(9999));
    let text = heard(&second).expect("a message");
    assert_eq!((&text[..5], text.len()), ("<164>", 2048));
}

#[test]
fn syslog_over_a_stream_socket_is_supported() {
    let dir = scratch();
    let mut plan = plan(dir.path());
    plan.common.to_syslog = true;
    let listener = UnixListener::bind(&plan.syslog).expect("writable");
    let (logging, queue, mut writer) = log(plan);
    for text in ["one", "two"] {
        logging.send(LogCommand::Write(record(Level::WARN, "MAIN", text)));
    }
    write(&mut writer, &queue);
    drop(writer);
    let (mut stream, _) = listener.accept().expect("a connection");
    let mut received = String::new();
    stream.read_to_string(&mut received).expect("valid UTF-8");
    let messages: Vec<&str> = received.split_terminator('\0').collect();
    assert_eq!(messages.len(), 2, "{received:?}");
    assert!(
        messages[0].starts_with("<164>") && messages[1].ends_with("[MAIN  ] two"),
        "{received:?}"
    );
}

#[test]
fn a_hanging_syslog_does_not_block_the_log_file() {
    let dir = scratch();
    let mut plan = plan(dir.path());
    plan.common.to_syslog = true;
    let _deaf = UnixDatagram::bind(&plan.syslog).expect("writable");
    let (logging, queue, mut writer) = log(plan.clone());
    for _ in 0..64 {
        for _ in 0..16 {
            logging.send(LogCommand::Write(record(Level::INFO, "CMAN", &"x".repeat(1000))));
        }
        write(&mut writer, &queue);
    }
    assert_eq!(texts(&plan.file).len(), 1024);
}

#[test]
fn lost_lines_are_counted_in_the_log_after_recovery() {
    let dir = scratch();
    let plan = plan(dir.path());
    fs::create_dir(&plan.file).expect("writable");
    let (logging, queue, mut writer) = log(plan.clone());
    for text in ["one", "two"] {
        logging.send(LogCommand::Write(record(Level::INFO, "CMAN", text)));
    }
    write(&mut writer, &queue);
    fs::remove_dir(&plan.file).expect("an empty directory");
    logging.reopen();
    logging.send(LogCommand::Write(record(Level::INFO, "CMAN", "three")));
    write(&mut writer, &queue);
    assert_eq!(texts(&plan.file), ["three", "2 lines before this one could not be written"]);
}

#[test]
fn a_full_log_queue_drops_and_counts_lines_instead_of_blocking() {
    let dir = scratch();
    let (logging, queue, _filter) = Logging::new(plan(dir.path()), 1);
    for _ in 0..3 {
        logging.send(LogCommand::Reopen);
    }
    assert_eq!(logging.shared.lost.load(Ordering::Relaxed), 2);
    drop(queue);
    logging.finish();
}

#[test]
fn events_carry_message_fields_and_subsystem() {
    let dir = scratch();
    let (logging, queue, _filter) = Logging::new(plan(dir.path()), 4);
    let subscriber = tracing_subscriber::registry().with(Collector(logging));
    tracing::subscriber::with_default(subscriber, || {
        tracing::info!(target: "TOTEM", node = 3, "lost {}", 1);
        tracing::info!(subsystem = "TOTEM", node = 3, link = 1, ring = "1.8", size = 7, "node 3");
        tracing::warn!(subsystem = "CLM", "{}", "\tr(0) ip(10.0.0.1) ");
    });
    let texts: Vec<_> = queue
        .try_iter()
        .map(|order| match order {
            LogCommand::Write(record) => writer::body(&record),
            LogCommand::Reopen | LogCommand::Started | LogCommand::Flush(_) => {
                panic!("only lines were logged")
            }
        })
        .collect();
    assert_eq!(
        texts,
        ["[TOTEM ] lost 1 node=3", "[TOTEM ] node 3 size=7", "[CLM   ] \tr(0) ip(10.0.0.1) "]
    );
}

#[test]
fn debug_events_are_logged_only_while_debugging_is_on() {
    let dir = scratch();
    let (logging, queue, filter) = Logging::new(plan(dir.path()), 9);
    let collector = Collector(logging.clone()).with_filter(filter);
    tracing::subscriber::with_default(tracing_subscriber::registry().with(collector), || {
        for on in [false, true, false] {
            logging.set_debug(on);
            tracing::debug!("detail");
        }
    });
    assert_eq!(queue.try_iter().count(), 1);
}
