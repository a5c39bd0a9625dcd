//! `fence_tool`: shows the state of the fence domain, and makes this node join or leave it.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use client::Change;
use lexopt::prelude::*;
use runtime::terminal::Printable;
use serde_json::json;

use super::{HostPaths, check};
use crate::domain::{FenceRecord, Proof};
use crate::shell::control::{Answer, Asker, ControlRequest, View};

const NAME: &str = "fence_tool";

const USAGE: &str = "\
Usage: fence_tool <action> [options]

Shows the fence domain, and has this node join or leave it.

Actions:
  ls               List nodes status
  join             Join the default fence domain
  leave            Leave default fence domain
  restart          Announce that clusterd restarts here while services keep
                   running: the node is fenced only if it stays away
  dump             Dump debug buffer from fenced
  check            Ask all fence devices whether they would work
  history          List who was fenced, by whom and why
  confirm <node>   A lost node is off: you have made sure

Options:
  -n               Show all node information in ls
  -t <seconds>     Retry cman connection for <seconds>.
                   Default 0.  0 no retry, -1 indefinite retry.
  -q <seconds>     Delay join up to <seconds> for the cluster to have quorum.
                   Default 0.  0 no delay, -1 indefinite delay.
  -m <seconds>     Delay join up to <seconds> for all nodes in cluster.conf
                   to be cluster members.
                   Default 0.  0 no delay, -1 indefinite delay
  -w <seconds>     Wait up to <seconds> for join or leave result.
                   Default 0.  0 no wait, -1 indefinite wait.
  --json           Print one JSON value (ls, check, history)
  -V               Print program version information, then exit
  -h               Print this help, then exit

";

/// Directory with one entry for each lock space of the kernel.
const LOCKSPACES: &str = "/sys/kernel/dlm";

/// Time for the domain to accept the announcement of a restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Options {
    operation: String,
    node: Option<String>,
    all: bool,
    json: bool,
    retry: i64,
    quorum: i64,
    members: i64,
    wait: i64,
}

/// Why it ends with status 1: text for standard error, which may be none.
struct Failure(String);

impl<E: std::error::Error> From<E> for Failure {
    fn from(why: E) -> Self {
        Self(format!("{NAME}: {why}\n"))
    }
}

/// Runs the program and returns its exit status.
pub async fn run(
    arguments: Vec<std::ffi::OsString>,
    paths: &HostPaths,
    out: &mut impl Write,
    err: &mut impl Write,
) -> u8 {
    let err = &mut Printable(err);
    match execute(arguments, paths, out, err).await {
        Ok(()) => 0,
        Err(Failure(text)) => {
            // Nobody is left to tell when even this cannot be written.
            let _ = err.write_all(text.as_bytes());
            1
        }
    }
}

fn parse(arguments: Vec<std::ffi::OsString>, out: &mut impl Write) -> Result<Options, Failure> {
    let mut options = Options::default();
    let mut parser = lexopt::Parser::from_args(arguments);
    // Like `atoi` in C, text that is not a number counts as 0.
    let seconds = |parser: &mut lexopt::Parser| -> Result<i64, lexopt::Error> {
        Ok(parser.value()?.string()?.trim().parse().unwrap_or(0))
    };
    let done = || Failure(String::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Short('n') => options.all = true,
            Long("json") => options.json = true,
            Short('t') => options.retry = seconds(&mut parser)?,
            Short('q') => options.quorum = seconds(&mut parser)?,
            Short('m') => options.members = seconds(&mut parser)?,
            Short('w') => options.wait = seconds(&mut parser)?,
            Short('h') | Long("help") => {
                out.write_all(USAGE.as_bytes())?;
                options.operation = "help".to_owned();
                return Ok(options);
            }
            Short('V') | Long("version") => {
                writeln!(out, "{NAME} {}", env!("CARGO_PKG_VERSION"))?;
                options.operation = "help".to_owned();
                return Ok(options);
            }
            Value(word) if options.operation.is_empty() => options.operation = word.string()?,
            Value(word) if options.operation == "confirm" && options.node.is_none() => {
                options.node = Some(word.string()?);
            }
            Value(word) => {
                let word = word.string()?;
                return Err(Failure(format!("{NAME}: unknown option {word}\n\n")));
            }
            Short(letter) => {
                writeln!(out, "Please use '-h' for usage.")?;
                let _ = letter;
                return Err(done());
            }
            other @ Long(_) => return Err(other.unexpected().into()),
        }
    }
    if options.operation.is_empty() {
        return Err(Failure(format!("{NAME}: no operation specified\n\n")));
    }
    Ok(options)
}

async fn execute(
    arguments: Vec<std::ffi::OsString>,
    paths: &HostPaths,
    out: &mut impl Write,
    err: &mut impl Write,
) -> Result<(), Failure> {
    let options = parse(arguments, out)?;
    let fenced = || {
        Asker::open_until(&paths.run_dir, until(options.retry))
            .map_err(|_| Failure(format!("{NAME}: fenced not running, no lockfile\n")))
    };
    match options.operation.as_str() {
        "help" => Ok(()),
        "ls" => {
            let view = view(&mut Asker::open(&paths.run_dir).map_err(|_| Failure(String::new()))?)?;
            list(&view, options.all, options.json, out)?;
            // Where scripts that read the list do not look.
            let warnings = view.domain.warnings();
            Ok(warnings.iter().try_for_each(|warning| writeln!(err, "{NAME}: {warning}"))?)
        }
        "history" => history(&view(&mut fenced()?)?, &options, out),
        "dump" => {
            let answer = fenced()?.look(&ControlRequest::Dump)?;
            let Answer::Dump(text) = answer else { return Err(unexpected(&answer)) };
            Ok(Printable(out).write_all(text.as_bytes())?)
        }
        "join" => {
            let mut fenced = fenced()?;
            hold(&options, paths, err)?;
            done(&fenced.ask(&ControlRequest::Join)?)?;
            wait(&options, paths, true, out)
        }
        "leave" => {
            let fenced = fenced()?;
            leave(fenced, &options, out)
        }
        "restart" => {
            let mut fenced = fenced()?;
            fenced.set_reply_timeout(Some(RESTART_TIMEOUT))?;
            done(&fenced.ask(&ControlRequest::Restart)?)
        }
        "confirm" => {
            let text = "fenced does not run here: systemctl start fenced";
            let mut fenced = fenced().map_err(|_| Failure(format!("{NAME}: {text}\n")))?;
            confirm(&mut fenced, &options, err)
        }
        "check" => checked(&options, paths, out).await,
        word => Err(Failure(format!("{NAME}: unknown option {word}\n\n"))),
    }
}

fn view(fenced: &mut Asker) -> Result<View, Failure> {
    let answer = fenced.look(&ControlRequest::Domain)?;
    let Answer::Domain(view) = answer else { return Err(unexpected(&answer)) };
    Ok(*view)
}

fn done(answer: &Answer) -> Result<(), Failure> {
    if matches!(answer, Answer::Done) { Ok(()) } else { Err(unexpected(answer)) }
}

fn unexpected(answer: &Answer) -> Failure {
    Failure(if let Answer::Refused(why) = answer {
        format!("{NAME}: {why}\n")
    } else {
        format!("{NAME}: fenced gave another answer than was asked for: {answer:?}\n")
    })
}

/// The fence domain as `fence_tool ls --json` prints it.
#[must_use]
pub fn object(view: &View) -> serde_json::Value {
    let mut object = json!(view);
    object["nodes"] = json!(view.domain.facts());
    object
}

/// Prints the fence domain as `fence_tool ls` does. `all` is its option `-n`.
///
/// # Errors
/// The output cannot be written.
pub fn list(view: &View, all: bool, json: bool, out: &mut dyn Write) -> io::Result<()> {
    if json {
        return writeln!(out, "{}", object(view));
    }
    if !view.joined {
        return Ok(());
    }
    let domain = &view.domain;
    let members: Vec<u32> = domain.members().collect();
    let victims: Vec<u32> = domain.victims().map(|(id, _)| id).collect();
    let shot = |id: &&u32| domain.nodes()[id].work.is_some();
    let state = match () {
        () if !view.acting => "quorum",
        () if !victims.is_empty() => "fencing",
        () => "none",
    };
    let mut shown = [members.clone(), victims.clone()].concat();
    shown.sort_unstable();
    let shown: String = shown.iter().map(|id| format!("{id} ")).collect();
    writeln!(out, "fence domain")?;
    writeln!(out, "member count  {}", members.len())?;
    writeln!(out, "victim count  {}", victims.len())?;
    writeln!(out, "victim now    {}", victims.iter().find(shot).copied().unwrap_or(0))?;
    writeln!(out, "master nodeid {}", members.first().copied().unwrap_or(0))?;
    writeln!(out, "wait state    {state}")?;
    writeln!(out, "members       {shown}")?;
    if all {
        writeln!(out, "all nodes")?;
        for (id, node) in domain.nodes() {
            let (member, victim) = (members.contains(id), victims.contains(id));
            let how = node.how().0;
            let master = node.safe.as_ref().filter(|_| how != "none").map_or(0, |safe| safe.by);
            writeln!(
                out,
                "nodeid {id} member {} victim {} last fence master {master} how {how}",
                u8::from(member),
                u8::from(victim),
            )?;
        }
    }
    writeln!(out)
}

fn history(view: &View, options: &Options, out: &mut impl Write) -> Result<(), Failure> {
    let records: Vec<FenceRecord> =
        view.domain.history().iter().map(FenceRecord::with_reason).collect();
    if options.json {
        return Ok(writeln!(out, "{}", json!({ "history": records }))?);
    }
    for record in records {
        let at = i64::try_from(record.at).unwrap_or(i64::MAX);
        let at = jiff::Timestamp::from_second(at).unwrap_or_default();
        let at = at.to_zoned(jiff::tz::TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S");
        let by = view.domain.nodes().get(&record.by).map_or("?", |node| node.name.as_str());
        let result = if record.stopped { "stopped" } else { "NOT stopped" };
        let words = record.words.replace('\n', "; ");
        let how = if record.method.is_empty() {
            String::new()
        } else {
            format!(
                ", method {} in {:.1} s",
                record.method,
                Duration::from_millis(record.millis).as_secs_f64()
            )
        };
        let (name, why) = (&record.name, record.why.text());
        writeln!(Printable(&mut *out), "{at}  {name} {why}: {result} by {by}{how}  {words}")?;
    }
    Ok(())
}

/// Why the domain has no record of the node that an operator has confirmed to be off.
fn unknown(view: &View, name: &str) -> String {
    if !view.joined {
        "this node is not in the fence domain: fence_tool join".to_owned()
    } else if view.acting {
        format!("no node {name} in the configuration")
    } else {
        format!("no record of {name} yet, because the cluster has no quorum: try again when it has")
    }
}

fn confirm(fenced: &mut Asker, options: &Options, err: &mut impl Write) -> Result<(), Failure> {
    let Some(name) = &options.node else {
        return Err(Failure(format!("{NAME}: no node name specified\n\n")));
    };
    let view = view(fenced)?;
    let named = |node: &crate::domain::Node| node.name.eq_ignore_ascii_case(name);
    let node = view.domain.nodes().iter().find(|(_, node)| named(node));
    let with_id = || view.domain.nodes().get_key_value(&name.parse().ok()?);
    match node.or_else(with_id) {
        None => Err(Failure(format!("{NAME}: {}\n", unknown(&view, name)))),
        Some((_, node)) if node.member => Err(Failure(format!(
            "{NAME}: {name} is a member of the cluster and runs; to stop it: fence_node {}\n",
            text::operand(name)
        ))),
        // The confirmation of an operator takes precedence over the recorded state.
        Some((&node, _)) => {
            let how = Proof::Acknowledged;
            done(&fenced.ask(&ControlRequest::Confirm { node, how, incarnation: None })?)?;
            let when = if view.acting { "" } else { " as soon as the cluster has quorum" };
            Ok(writeln!(err, "{name} counts as off{when}: others take over what it ran")?)
        }
    }
}

/// Deadline after this many seconds; `None` if the number is negative, which means no limit.
fn until(seconds: i64) -> Option<Instant> {
    u64::try_from(seconds).ok().map(|seconds| Instant::now() + Duration::from_secs(seconds))
}

/// Waits for quorum and for all members before this node joins, if the options require it.
fn hold(options: &Options, paths: &HostPaths, err: &mut impl Write) -> Result<(), Failure> {
    if options.quorum == 0 && options.members == 0 {
        return Ok(());
    }
    let mut daemon = super::connect(paths, NAME)?;
    daemon.watch(true)?;
    let (quorum, members) = (until(options.quorum), until(options.members));
    while !daemon.status()?.quorum.quorate {
        if daemon.change(quorum)?.is_none() {
            writeln!(err, "{NAME}: continuing without quorum")?;
            break;
        }
    }
    let absent = |daemon: &mut client::Connection| -> Result<bool, client::Error> {
        Ok(daemon.nodes()?.iter().any(|node| node.state != client::NodeState::Member))
    };
    while options.members != 0 && absent(&mut daemon)? {
        let change: Option<Change> = daemon.change(members)?;
        if change.is_none() {
            writeln!(err, "{NAME}: continuing without all members")?;
            break;
        }
    }
    Ok(())
}

/// Waits until the node has joined, as long as asked for.
fn wait(
    options: &Options,
    paths: &HostPaths,
    joined: bool,
    out: &mut impl Write,
) -> Result<(), Failure> {
    if options.wait == 0 {
        return Ok(());
    }
    let mut fenced = Asker::open(&paths.run_dir)?;
    let end = until(options.wait);
    let mut answer = fenced.ask(&ControlRequest::Follow)?;
    loop {
        if let Answer::Domain(view) = &answer {
            let me = view.domain.nodes().get(&view.me);
            if me.is_some_and(|me| me.joined) == joined {
                return Ok(());
            }
        }
        let left = end.map(|end| end.saturating_duration_since(Instant::now()));
        let over = left.is_some_and(|left| left.is_zero());
        let next = if over {
            Err(io::ErrorKind::TimedOut.into())
        } else {
            fenced.set_reply_timeout(left)?;
            fenced.next_answer()
        };
        match next {
            Ok(next) => answer = next,
            Err(why)
                if matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) =>
            {
                return Ok(writeln!(out, "{NAME}: join not complete")?);
            }
            Err(why) => return Err(why.into()),
        }
    }
}

/// Whether the lock manager of the kernel is in use, for example by a mounted cluster file system.
pub(crate) fn has_lockspaces() -> bool {
    has_entries(Path::new(LOCKSPACES))
}

fn has_entries(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Leaves the fence domain. `fenced` replies when the node has left.
fn leave(mut fenced: Asker, options: &Options, out: &mut impl Write) -> Result<(), Failure> {
    if has_lockspaces() {
        // The other nodes would count this one as stopped. CMAN refuses it with the same text.
        return Err(Failure(format!("{NAME}: cannot leave due to active systems\n")));
    }
    let timeout = match options.wait {
        0 => Some(Duration::from_secs(5)),
        seconds => u64::try_from(seconds).ok().map(Duration::from_secs),
    };
    fenced.set_reply_timeout(timeout)?;
    match fenced.ask(&ControlRequest::Leave) {
        Ok(answer) => done(&answer),
        Err(why) if matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            Ok(writeln!(out, "{NAME}: leave not complete")?)
        }
        Err(why) => Err(why.into()),
    }
}

async fn checked(
    options: &Options,
    paths: &HostPaths,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let found = check::check_all(paths, NAME).await?;
    let works = found.iter().all(|found| found.works);
    if options.json {
        writeln!(out, "{}", json!({ "works": works, "devices": found }))?;
    } else {
        found.iter().try_for_each(|it| writeln!(Printable(&mut *out), "{it}"))?;
    }
    if works { Ok(()) } else { Err(Failure(String::new())) }
}

#[cfg(test)]
mod tests {
    use super::{View, has_entries, unknown};

    #[test]
    fn lock_spaces_of_the_kernel_are_detected() {
        let dir = std::env::temp_dir().join(format!("lockspaces-{}", std::process::id()));
        assert!(!has_entries(&dir), "without the kernel module");
        std::fs::create_dir_all(dir.join("gfs")).unwrap();
        assert!(has_entries(&dir));
        std::fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn a_node_without_a_record_is_only_unconfigured_if_the_domain_has_quorum() {
        let text = |joined, acting| unknown(&View { joined, acting, ..View::default() }, "iscsi2");
        assert!(text(true, true).contains("no node iscsi2 in the configuration"));
        assert!(text(true, false).contains("no quorum: try again"));
        assert!(text(false, false).contains("fence_tool join"));
    }
}
