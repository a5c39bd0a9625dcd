//! The part of a report that each node collects: `cluster gather` prints it as JSON.
//!
//! Only the text without secrets leaves the node. Every command has a timeout, and every file a
//! maximum size: only the end of a longer file is kept.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde::{Deserialize, Serialize};
use text::password;
use text::secrets::Secrets;

use crate::cluster::{redact, source};
use crate::loader::Environment;

/// Maximum size of one file, and of all files of a node, in bytes.
const MAX_FILE: usize = 2 << 20;
const MAX_NODE: usize = 8 << 20;

/// Timeout of one command, seconds.
const TIMEOUT: &str = "20";

/// Files whose passwords are removed from all texts. They may have been used in the past.
const SECRET_FILES: [&str; 6] = [
    "/etc/cluster/witness.credentials",
    "/etc/default/cman",
    "/etc/sysconfig/cman",
    "/etc/default/cluster-monitor",
    "/etc/sysconfig/cluster-monitor",
    "/etc/corosync/corosync.conf",
];

/// Variable that names a file with a password.
const PASSWORD_FILE: &str = "BINDPWD_FILE=";

/// Commands whose output is part of the report. `FROM` and `TO` are Unix times. The processes of
/// the units are left out, because their arguments can be passwords.
const COMMANDS: [(&str, &str); 9] = [
    ("status.txt", "cluster status"),
    ("status.json", "cman_tool top --json"),
    ("history.txt", "cman_tool history"),
    ("links.txt", "cman_tool links"),
    ("fencing.txt", "fence_tool ls -n; fence_tool history"),
    ("services.txt", "clustat -l"),
    (
        "system.txt",
        "uname -a; uptime; date; ip address; ip route; df -h /etc/cluster /var/log /var/lib; \
         systemctl --no-pager status clusterd fenced rgmanager cluster-monitor cluster-actions \
         cluster-alerts cluster-witness corosync corosync-qdevice pacemaker | \
         sed '/^ *CGroup:/,/^$/d'; \
         dpkg-query -W 'clusterd' 'fenced' 'rgmanager' 'cluster-monitor' 'libcluster1' \
         'cluster-witness' 'corosync*' 'pacemaker*' 'fence-agents*' 'resource-agents*'",
    ),
    (
        "journal.txt",
        "journalctl -q --no-pager -o short-iso --since=@FROM --until=@TO -u clusterd -u fenced \
         -u rgmanager -u cluster-monitor -u cluster-actions -u cluster-alerts -u corosync \
         -u cluster-witness -u corosync-qdevice -u pacemaker",
    ),
    ("kernel.txt", "journalctl -q --no-pager -o short-iso --since=@FROM --until=@TO -k -p warning"),
];

/// Time range of the logs, Unix times.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::cluster) struct TimeRange {
    pub(super) from: i64,
    pub(super) to: i64,
}

/// Names and contents of files.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(in crate::cluster) struct NodeFiles {
    files: BTreeMap<String, String>,
}

impl NodeFiles {
    /// Adds the end of a text without its secrets, as far as there is room.
    fn add(&mut self, name: &str, text: &str, secrets: &Secrets) {
        let used: usize = self.files.values().map(String::len).sum();
        let text = last_part(&secrets.hide(text), MAX_FILE.min(MAX_NODE.saturating_sub(used)));
        self.files.insert(name.to_owned(), text);
    }

    /// Adds configurations as `cluster config show` prints them, and learns their secrets.
    fn add_configurations(&mut self, texts: &BTreeMap<&str, String>, secrets: &mut Secrets) {
        texts.values().for_each(|text| redact::learn(text, secrets));
        for (name, text) in texts {
            self.add(name, &redact::any_text(text), secrets);
        }
    }

    /// Writes the files into a directory. Their names come from another host, and must not lead out
    /// of it.
    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        for (name, text) in &self.files {
            let name = name.replace('/', "-");
            if !name.starts_with('.') {
                fs::write(dir.join(name), text)?;
            }
        }
        Ok(())
    }
}

/// The end of a text. Removed lines are counted in the first line.
fn last_part(text: &str, max: usize) -> String {
    if text.len() <= max {
        return text.to_owned();
    }
    let cut = (text.len() - max..text.len()).find(|at| text.is_char_boundary(*at));
    let (left, kept) = text.split_at(cut.unwrap_or(text.len()));
    let kept = kept.split_once('\n').map_or("", |(_, kept)| kept);
    format!("({} bytes before this are left out)\n{kept}", left.len())
}

/// Adds the password in a file to the secrets, or every line of a file in another format.
fn learn_password(path: &Path, secrets: &mut Secrets) -> io::Result<()> {
    let text = match password::read_file(path).or_else(|_| read_end(path)) {
        Ok(text) => text.replace('\0', ""),
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(why) => {
            let what = format!("cannot read {} to hide its password: {why}", path.display());
            return Err(io::Error::new(why.kind(), what));
        }
    };
    for line in text.split(['\r', '\n', '\u{feff}', char::REPLACEMENT_CHARACTER]) {
        secrets.add(line);
    }
    Ok(())
}

/// Collects everything on this host. Fails if the logs could contain an unknown password.
pub(in crate::cluster) fn gather(
    range: TimeRange,
    environment: &Environment,
) -> io::Result<NodeFiles> {
    let (mut files, mut secrets) = (NodeFiles::default(), Secrets::default());
    let configuration = configuration(environment);
    let old = files_in(Path::new("/etc/cluster"), |name| name.contains(".conf"));
    let more = SECRET_FILES
        .iter()
        .map(PathBuf::from)
        .chain(old)
        .chain([environment.directory_copy.clone()]);
    for text in more.filter_map(|path| read_end(&path).ok()) {
        redact::learn(&text, &mut secrets);
        let password_files = text.lines().filter_map(|line| line.split_once(PASSWORD_FILE));
        for (_, path) in password_files {
            let path = Path::new(path.trim().trim_matches(['"', '\'']));
            learn_password(path, &mut secrets)?;
        }
    }
    files.add_configurations(&configuration, &mut secrets);
    for (name, line) in COMMANDS {
        let (from, to) = (range.from.to_string(), range.to.to_string());
        files.add(name, &output(&line.replace("FROM", &from).replace("TO", &to)), &secrets);
    }
    let run_dir = environment.socket.parent().unwrap_or(Path::new("/"));
    match control::witness(run_dir) {
        Ok(view) => files.add("witness.txt", &format!("{view:#?}\n"), &secrets),
        Err(control::Unknown::NotRunning) => {}
        Err(why) => files.add("witness.txt", &format!("cluster-witness {why}\n"), &secrets),
    }
    for path in files_in(&log_dir(), |name| name.contains(".log")) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // Compressed logs are no text.
        let Some(text) = read_end(&path).ok().filter(|text| !text.contains('\0')) else { continue };
        let text = lines_between(&text, range, &Zoned::now());
        if !text.is_empty() {
            files.add(&name, &text, &secrets);
        }
    }
    Ok(files)
}

/// The configuration in use, and the files of this host.
fn configuration(environment: &Environment) -> BTreeMap<&'static str, String> {
    let running = source::running();
    let paths = [
        ("cluster.conf", environment.stored_file()),
        ("corosync.conf", Path::new("/etc/corosync/corosync.conf")),
        ("local.conf", Path::new("/etc/cluster/local.conf")),
    ];
    let read = |(name, path): (&'static str, &Path)| Some((name, read_end(path).ok()?));
    let mut texts: BTreeMap<&str, String> = paths.into_iter().filter_map(read).collect();
    if let Ok(running) = running {
        texts.insert("running.conf", String::from_utf8_lossy(&running.text).into_owned());
    }
    texts
}

fn log_dir() -> PathBuf {
    let dir = std::env::var_os("CLUSTER_LOG_DIR").filter(|dir| !dir.is_empty());
    dir.map_or_else(|| PathBuf::from("/var/log/cluster"), PathBuf::from)
}

fn files_in(dir: &Path, wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let wanted = entries.filter(|entry| wanted(&entry.file_name().to_string_lossy()));
    let mut found: Vec<PathBuf> =
        wanted.map(|entry| entry.path()).filter(|it| it.is_file()).collect();
    found.sort();
    found
}

/// The last bytes of a file as text.
fn read_end(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let max = u64::try_from(MAX_FILE).unwrap_or(u64::MAX);
    let start = file.metadata()?.len().saturating_sub(max);
    file.seek(SeekFrom::Start(start))?;
    let mut text = Vec::new();
    file.take(max).read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Output and errors of a shell command. Programs of this project are searched beside this one.
fn output(line: &str) -> String {
    let own = std::env::current_exe().ok();
    let dir = own.as_deref().and_then(Path::parent).unwrap_or(Path::new("/usr/sbin"));
    let path = std::env::var("PATH").unwrap_or_default();
    // `head` ends a command that prints without end.
    let script = format!("exec 2>&1; {{ {line}; }} | head -c {}", 2 * MAX_FILE);
    let ran = Command::new("timeout")
        .args([TIMEOUT, "sh", "-c", &script])
        .env("PATH", format!("{}:{path}", dir.display()))
        .env("SYSTEMD_COLORS", "0")
        .stdin(Stdio::null())
        .output();
    match ran {
        Ok(ran) => {
            let mut text = String::from_utf8_lossy(&ran.stdout).into_owned();
            if ran.status.code() == Some(124) {
                text.push_str(&format!("(timed out after {TIMEOUT} s)\n"));
            }
            text
        }
        Err(why) => format!("{why}\n"),
    }
}

/// Lines of a log file whose time is in the range. Lines without a time belong to the one before.
fn lines_between(text: &str, range: TimeRange, now: &Zoned) -> String {
    let mut is_wanted = false;
    let keep = |line: &&str| {
        if let Some(at) = time_of(line, now) {
            is_wanted = (range.from..=range.to).contains(&at.as_second());
        }
        is_wanted
    };
    text.split_inclusive('\n').filter(keep).collect()
}

/// Time of a line that begins like "Nov 20 10:40:00". The year is the latest one that puts this
/// time in the past.
fn time_of(line: &str, now: &Zoned) -> Option<Timestamp> {
    let stamp = line.get(..15)?;
    let time = |year: i16| {
        let local = DateTime::strptime("%Y %b %d %H:%M:%S", format!("{year} {stamp}")).ok()?;
        Some(local.to_zoned(TimeZone::system()).ok()?.timestamp())
    };
    let this_year = time(now.year());
    let tomorrow = now.timestamp() + jiff::SignedDuration::from_hours(24);
    this_year.filter(|at| *at < tomorrow).or_else(|| time(now.year() - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_are_selected_by_time() {
        let now: Zoned = "2026-01-02T12:00:00[UTC]".parse().expect("a time");
        let at = |text: &str| time_of(text, &now).map(|it| it.to_zoned(TimeZone::system()).year());
        assert_eq!(at("Jan 02 11:00:00 fenced a"), Some(2026));
        assert_eq!(at("Dec 31 11:00:00 fenced b"), Some(2025), "not in the future");
        assert_eq!(at("  continued, with more text"), None);
        let from = time_of("Jan 02 10:00:00", &now).expect("a time").as_second();
        let range = TimeRange { from, to: from + 60 };
        let log = "x\nJan 02 09:59:59 a\n more\nJan 02 10:00:00 b\n more\nJan 02 10:01:01 c\n";
        assert_eq!(lines_between(log, range, &now), "Jan 02 10:00:00 b\n more\n");
    }

    #[test]
    fn an_invalid_password_file_is_hidden_and_an_unreadable_one_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        learn_password(&file, &mut Secrets::default()).expect("a missing file has no password");
        for content in [&b"S3cret\n"[..], b"\nS3cret\r\n", b"\xff\xfeS\x003\0c\0r\0e\0t\0"] {
            fs::write(&file, content).unwrap();
            let mut secrets = Secrets::default();
            learn_password(&file, &mut secrets).unwrap();
            assert_eq!(secrets.hide("bind with S3cret"), "bind with (hidden)", "{content:?}");
        }
        let why = learn_password(dir.path(), &mut Secrets::default()).unwrap_err();
        assert!(why.to_string().starts_with("cannot read "), "{why}");
    }

    #[test]
    fn the_secrets_of_parsed_attributes_are_hidden_in_all_files() {
        let text = r#"<!DOCTYPE cluster [<!ENTITY pw "S3cretA">]><cluster name="c">
            <fencedevice passwd="&pw;"/><run command="curl -u me:'S3cretB' host"/>
            <run command="curl -d '{&#34;password&#34;:&#34;S3cretC&#34;}' host"/></cluster>"#;
        let (mut files, mut secrets) = (NodeFiles::default(), Secrets::default());
        files.add_configurations(&[("cluster.conf", text.to_owned())].into(), &mut secrets);
        files.add("a.log", "S3cretA curl -u me:'S3cretB' host S3cretC", &secrets);
        let shown = &files.files["cluster.conf"];
        assert!(!shown.contains("S3cret") && shown.contains("command=\"(hidden)\""), "{shown}");
        assert_eq!(files.files["a.log"], "(hidden) (hidden) (hidden)");
    }

    #[test]
    #[ignore = "slow"]
    fn size_is_limited_and_the_end_kept() {
        let mut files = NodeFiles::default();
        let long = "some line of a log\n".repeat(MAX_FILE / 10);
        for name in 0..10 {
            files.add(&name.to_string(), &long, &Secrets::default());
        }
        let sizes: Vec<usize> = files.files.values().map(String::len).collect();
        assert!(sizes.iter().sum::<usize>() < MAX_NODE + 1000, "{sizes:?}");
        assert!(files.files["0"].starts_with('(') && files.files["0"].ends_with("of a log\n"));
    }

    #[test]
    fn files_of_other_hosts_stay_in_their_directory() {
        let scratch = crate::scratch::Scratch::with("");
        let dir = scratch.path().join("node");
        fs::create_dir(&dir).expect("the directory is ours");
        let names = ["../out", "/etc/x", "..", "a.txt"];
        let files = names.iter().map(|name| ((*name).to_owned(), "x".to_owned())).collect();
        NodeFiles { files }.write(&dir).expect("the directory is writable");
        assert!(!scratch.path().join("out").exists());
        let mut found: Vec<_> =
            fs::read_dir(&dir).expect("it exists").flatten().map(|it| it.file_name()).collect();
        found.sort();
        assert_eq!(found, ["-etc-x", "a.txt"]);
    }
}
