//! `clusvcadm`: command line tool that enables, disables, relocates and freezes services.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use fence::tools::HostPaths;
use lexopt::prelude::*;
use runtime::terminal::Printable;

use super::waits::{await_probes, await_secondaries};
use super::{clones, full_name};
use crate::forecast::{Change, forecast};
use crate::machine::caveats::Caveat;
use crate::machine::{Code, Operation};
use crate::shell::control::{Answer, Asker, ControlRequest, ServiceView};

/// Interval between checks of a pending request. The reason for the delay is printed whenever it
/// has changed.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

const USAGE: &str = "\
usage: clusvcadm [command]

Resource Group Control Commands:
  -v                     Display version and exit
  -d <group>             Disable <group>.  This stops a group
                         until an administrator enables it again,
                         the cluster loses and regains quorum, or
                         an administrator-defined event script
                         explicitly enables it again.
  -e <group>             Enable <group>
  -e <group> -F          Enable <group> according to failover
                         domain rules (deprecated; always the
                         case when using central processing)
  -e <group> -m <member> Enable <group> on <member>
  -r <group> -m <member> Relocate <group> [to <member>]
                         Stops a group and starts it on another
                         cluster member.
  -M <group> -m <member> Migrate <group> to <member>
                         (e.g. for live migration of VMs)
  -n <member>            The same as -m <member>
  -c <group>             Repair <group>: start what has failed of it
  -q                     Quiet operation
  -R <group>             Restart a group in place.
  -s <group>             Stop <group>.  This temporarily stops
                         a group.  After the next group or
                         or cluster member transition, the group
                         will be restarted (if possible).
  -Z <group>             Freeze resource group.  This prevents
                         transitions and status checks, and is 
                         useful if an administrator needs to 
                         administer part of a service without 
                         stopping the whole service.
  -U <group>             Unfreeze (thaw) resource group.  Restores
                         a group to normal operation.
Resource Group Locking (for cluster Shutdown / Debugging):
  -l                     Lock local resource group managers.
                         This prevents resource groups from
                         starting.
  -S                     Show lock state
  -u                     Unlock resource group managers.
                         This allows resource groups to start.
";

/// Requested operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Enable,
    Disable,
    Stop,
    Restart,
    Relocate,
    Migrate,
    Repair,
    Freeze,
    Thaw,
    Lock,
    Unlock,
    Show,
}

#[derive(Debug, Default)]
struct Options {
    word: Option<(Action, String)>,
    member: Option<String>,
    /// Whether the failover domain selects the node (`-F`), instead of the local node being used.
    by_domain: bool,
    quiet: bool,
}

/// Early exit: the exit status, and the texts for standard output and standard error.
struct Early(u8, String, String);

/// Runs the program and returns its exit status.
pub fn run(
    arguments: Vec<OsString>,
    paths: &HostPaths,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let (mut quiet, out, err) = (io::sink(), &mut Printable(out), &mut Printable(err));
    let done = parse(arguments).and_then(|options| {
        let out: &mut dyn Write = if options.quiet { &mut quiet } else { &mut *out };
        Ok(execute(&options, paths, out, err)?)
    });
    done.unwrap_or_else(|Early(code, text, complained)| {
        // A write error cannot be reported anywhere.
        let _ = out.write_all(text.as_bytes()).and_then(|()| err.write_all(complained.as_bytes()));
        code
    })
}

impl From<io::Error> for Early {
    fn from(why: io::Error) -> Self {
        Self(1, String::new(), format!("clusvcadm: {why}\n"))
    }
}

fn parse(arguments: Vec<OsString>) -> Result<Options, Early> {
    let mut options = Options::default();
    let mut parser = lexopt::Parser::from_args(arguments);
    let usage = |complaint: String| Early(1, USAGE.to_owned(), complaint);
    let misused = |why: lexopt::Error| usage(format!("clusvcadm: {why}\n"));
    while let Some(argument) = parser.next().map_err(misused)? {
        let word = match argument {
            Short('e') => Action::Enable,
            Short('d') => Action::Disable,
            Short('s') => Action::Stop,
            Short('R') => Action::Restart,
            Short('r') => Action::Relocate,
            Short('M') => Action::Migrate,
            Short('c') => Action::Repair,
            Short('Z') => Action::Freeze,
            Short('U') => Action::Thaw,
            Short(letter @ ('l' | 'u' | 'S')) => {
                let word = match letter {
                    'l' => Action::Lock,
                    'u' => Action::Unlock,
                    _ => Action::Show,
                };
                options.word = Some((word, String::new()));
                continue;
            }
            Short('m' | 'n') => {
                options.member = Some(value(&mut parser).map_err(misused)?);
                continue;
            }
            Short('F') => {
                options.by_domain = true;
                continue;
            }
            Short('q') => {
                options.quiet = true;
                continue;
            }
            Short('v') => {
                return Err(Early(0, format!("{}\n", env!("CARGO_PKG_VERSION")), String::new()));
            }
            Short('h' | '?') | Long("help") => {
                return Err(Early(0, USAGE.to_owned(), String::new()));
            }
            Short(letter) => {
                return Err(usage(format!("clusvcadm: invalid option -- '{letter}'\n")));
            }
            other @ (Long(_) | Value(_)) => return Err(misused(other.unexpected())),
        };
        options.word = Some((word, full_name(&value(&mut parser).map_err(misused)?)));
    }
    if options.by_domain && options.member.is_some() {
        let text = "Cannot use '-F' with '-n' or '-m'\n";
        return Err(Early(1, text.to_owned(), String::new()));
    }
    if options.word.is_none() {
        return Err(usage(String::new()));
    }
    Ok(options)
}

fn value(parser: &mut lexopt::Parser) -> Result<String, lexopt::Error> {
    parser.value()?.string()
}

fn execute(
    options: &Options,
    paths: &HostPaths,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> io::Result<u8> {
    let Some((word, service)) = &options.word else { return Ok(1) };
    let member = match options.member.as_ref().map(|name| member(name, paths)).transpose() {
        Ok(found) => found,
        Err(text) => return write!(out, "{text}").map(|()| 1),
    };
    if *word == Action::Migrate && member.is_none() {
        writeln!(out, "Migration requires a target cluster member")?;
        return Ok(1);
    }
    let target = member.as_ref().map(|(id, _)| *id);
    let text = progress(*word, service, member.as_ref().map(|(_, name)| name.as_str()));
    write!(out, "{text}")?;
    out.flush()?;
    let Ok(mut manager) = Asker::open(&paths.run_dir) else {
        writeln!(out, "Could not connect to resource group manager")?;
        return Ok(1);
    };
    let view = look(&mut manager)?;
    let here = (!options.by_domain).then_some(view.me);
    let Some(wish) = wish(*word, target, here) else {
        let locked = view.services.nodes().get(&view.me).is_some_and(|node| node.locked);
        writeln!(out, "Resource groups {}", if locked { "locked" } else { "unlocked" })?;
        return Ok(0);
    };
    let instances = clones::recipients(&view.services, service, wish);
    let names = if instances.is_empty() { std::slice::from_ref(service) } else { &instances[..] };
    if !options.quiet && io::stderr().is_terminal() {
        warn(&view, names, wish, err)?;
    }
    if !instances.is_empty() {
        return request_clone(&instances, wish, paths, out, err);
    }
    let (mut code, node) = request(&mut manager, service, wish, paths, err)?;
    if code == Code::Success {
        code = confirm(&mut manager, names, wish, paths, err)?;
    }
    let (number, text) = code.describe();
    if code == Code::Success && matches!(word, Action::Lock | Action::Unlock) {
        let done = if *word == Action::Lock { "locked" } else { "unlocked" };
        writeln!(out, "Resource groups {done}")?;
        return Ok(0);
    }
    writeln!(out, "{text}")?;
    if code == Code::Success && matches!(word, Action::Enable | Action::Relocate) {
        let elsewhere = member.is_some_and(|(_, name)| name != node);
        let warning = if elsewhere { "Warning: " } else { "" };
        writeln!(out, "{warning}{service} is now running on {node}")?;
    }
    if matches!(code, Code::Success | Code::Runs) {
        return Ok(0);
    }
    // Read the state again, since it has changed with the failure.
    explain(&look(&mut manager)?, service, code, err)?;
    Ok(number.cast_unsigned())
}

/// Warns of services that the request stops although they should run. `cluster` refuses such a
/// request, but scripts expect this command to make it.
fn warn(
    view: &ServiceView,
    names: &[String],
    operation: Operation,
    err: &mut dyn Write,
) -> io::Result<()> {
    let changes = names.iter().map(|name| Change::Operate(name.clone(), operation));
    let predicted = forecast(view, &changes.collect::<Vec<_>>());
    let mut stranded = predicted.stranded().filter(|_| view.acting);
    stranded.try_for_each(|effect| writeln!(err, "\nclusvcadm: warning: {effect}"))
}

/// Prints what a successful request leaves open, and returns its final result.
fn confirm(
    manager: &mut Asker,
    names: &[String],
    operation: Operation,
    paths: &HostPaths,
    err: &mut dyn Write,
) -> io::Result<Code> {
    let view = if matches!(operation, Operation::Disable | Operation::Stop) {
        let Some(view) = await_probes(names, paths, err)? else { return Ok(Code::Again) };
        for (name, copy) in names.iter().filter_map(|it| Some((it, view.services.stray(it)?))) {
            writeln!(err, "\nclusvcadm: warning: a copy of {name} may run on {}", copy.node)?;
        }
        view
    } else {
        look(manager)?
    };
    let caveat = view.services.caveat(names, operation, &view.members);
    let Some(caveat) = caveat else { return Ok(Code::Success) };
    writeln!(err, "\nclusvcadm: {caveat}: {}", caveat.remedy())?;
    Ok(match caveat {
        Caveat::MayRun(_) | Caveat::Apart(_) => Code::Fence,
        Caveat::NotStopped(_) | Caveat::Runs(_) => Code::Fail,
    })
}

/// Sends a request to the instances of a clone, one after the other, and returns the exit status. A
/// failed restart ends the command, so that the remaining instances keep running.
fn request_clone(
    instances: &[String],
    wish: Operation,
    paths: &HostPaths,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> io::Result<u8> {
    if matches!(
        wish,
        Operation::Relocate { .. } | Operation::Migrate | Operation::Enable { only: true, .. }
    ) {
        let (number, text) = Code::Invalid.describe();
        writeln!(out, "{text}")?;
        writeln!(err, "clusvcadm: a clone has one instance for each node, and none of them moves")?;
        return Ok(number.cast_unsigned());
    }
    let enables = matches!(wish, Operation::Enable { .. });
    let wish = if enables { Operation::Enable { target: None, only: false } } else { wish };
    let mut manager = Asker::open(&paths.run_dir)?;
    let mut failures = Vec::new();
    for name in instances {
        let is_ready = wish != Operation::Restart || await_secondaries(paths, err)?;
        let code =
            if is_ready { request(&mut manager, name, wish, paths, err)?.0 } else { Code::Again };
        // The instance of an absent node is enabled now, and starts when the node returns.
        let is_due = enables && look(&mut manager)?.services.is_due_later(name);
        if !matches!(code, Code::Success | Code::Runs) && !is_due {
            failures.push((name, code));
            if wish == Operation::Restart {
                break;
            }
        }
    }
    let code = match failures.first() {
        Some((_, code)) => *code,
        None => confirm(&mut manager, instances, wish, paths, err)?,
    };
    let (number, text) = code.describe();
    writeln!(out, "{text}")?;
    for (name, code) in failures {
        explain(&look(&mut manager)?, name, code, err)?;
    }
    Ok(number.cast_unsigned())
}

/// Reads the state of the services from `rgmanager`.
fn look(manager: &mut Asker) -> io::Result<ServiceView> {
    match manager.look(&ControlRequest::Services)? {
        Answer::Services(view) => Ok(*view),
        Answer::Done { .. } | Answer::Refused(_) | Answer::Follow(_) => {
            Err(io::Error::other("rgmanager gave another answer than was asked for"))
        }
    }
}

/// Sends a request and waits for its result: the code, and the node where the service runs.
/// `rgmanager` limits the time. Until then, the reason for the delay is printed.
fn request(
    manager: &mut Asker,
    service: &str,
    wish: Operation,
    paths: &HostPaths,
    err: &mut dyn Write,
) -> io::Result<(Code, String)> {
    let mut reason = String::new();
    manager.set_reply_timeout(Some(REPORT_INTERVAL))?;
    let mut answer = manager.ask(&ControlRequest::Do { service: service.to_owned(), wish });
    loop {
        match answer {
            Ok(Answer::Done { code, node }) => {
                manager.set_reply_timeout(None)?;
                if (wish, code) == (Operation::Repair, Code::Success)
                    && let Some(missing) = look(manager)?.services.missing_parts(service)
                {
                    writeln!(err, "\nclusvcadm: {missing}")?;
                    return Ok((Code::Fail, node));
                }
                return Ok((code, node));
            }
            Ok(Answer::Refused(why)) => return Err(io::Error::other(why)),
            Ok(Answer::Services(_) | Answer::Follow(_)) => return Ok((Code::Fail, String::new())),
            Err(why)
                if matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {}
            Err(why) => return Err(why),
        }
        // The first connection is busy with the request. A second one fails if `rgmanager` hangs.
        let now = look(&mut Asker::open(&paths.run_dir)?)?.summary(service);
        if now != reason {
            writeln!(err, "\nclusvcadm: {service}: {now}")?;
            reason = now;
        }
        answer = manager.next_answer();
    }
}

/// Progress message that is printed before the result arrives.
fn progress(word: Action, service: &str, member: Option<&str>) -> String {
    let to = member.map_or_else(String::new, |name| format!(" to {name}"));
    let who = member.map_or_else(|| "Local machine".to_owned(), |name| format!("Member {name}"));
    match word {
        Action::Enable => format!("{who} trying to enable {service}..."),
        Action::Disable => format!("Local machine disabling {service}..."),
        Action::Stop => format!("Local machine stopping {service}..."),
        Action::Restart => format!("Local machine trying to restart {service}..."),
        Action::Relocate => format!("Trying to relocate {service}{to}..."),
        Action::Migrate => format!("Trying to migrate {service}{to}..."),
        Action::Repair => format!("Local machine convalescing {service}..."),
        Action::Freeze => format!("Local machine freezing {service}..."),
        Action::Thaw => format!("Local machine unfreezing {service}..."),
        Action::Lock | Action::Unlock | Action::Show => String::new(),
    }
}

/// Converts an operation to a request. `named` is the member from the command line, and `here` the
/// local one. `None` if the operation needs no request.
const fn wish(word: Action, named: Option<u32>, here: Option<u32>) -> Option<Operation> {
    Some(match word {
        Action::Enable if named.is_some() => Operation::Enable { target: named, only: true },
        Action::Enable => Operation::Enable { target: here, only: false },
        Action::Disable => Operation::Disable,
        Action::Stop => Operation::Stop,
        Action::Restart => Operation::Restart,
        Action::Relocate => Operation::Relocate { target: named },
        Action::Migrate => Operation::Migrate,
        Action::Repair => Operation::Repair,
        Action::Freeze => Operation::Freeze,
        Action::Thaw => Operation::Thaw,
        Action::Lock => Operation::Lock,
        Action::Unlock => Operation::Unlock,
        Action::Show => return None,
    })
}

/// Finds a member by name. The error is the text to print if there is none.
fn member(name: &str, paths: &HostPaths) -> Result<(u32, String), String> {
    let nodes = client::Connection::open(&paths.socket, "clusvcadm").and_then(|mut it| it.nodes());
    let Ok(nodes) = nodes else { return Err("Could not connect to cluster service\n".to_owned()) };
    let same = |node: &&client::Node| node.name.eq_ignore_ascii_case(name);
    if let Some(node) = nodes.iter().find(same) {
        return Ok((node.id, node.name.clone()));
    }
    let begins = |node: &&client::Node| {
        node.name.split('.').next().is_some_and(|short| short.eq_ignore_ascii_case(name))
    };
    let text = format!("'{name}' not in membership list\n");
    match nodes.iter().find(begins) {
        Some(node) => Ok((node.id, node.name.clone())),
        None => Err(format!("{text}No matches for '{name}' found\n")),
    }
}

/// Prints why the request failed, and how to proceed.
fn explain(view: &ServiceView, name: &str, code: Code, err: &mut dyn Write) -> io::Result<()> {
    let services = &view.services;
    if !services.services().contains_key(name) {
        let all: Vec<&str> = services.services().keys().map(String::as_str).collect();
        if all.is_empty() {
            return writeln!(err, "clusvcadm: no service is configured, or rgmanager is starting");
        }
        return writeln!(err, "clusvcadm: services are: {}", all.join(", "));
    }
    if code == Code::Permission {
        return writeln!(err, "clusvcadm: only root may change services");
    }
    let (shown, explained) = (view.condition(name), view.explain(name));
    if !shown.why.is_empty() {
        writeln!(err, "clusvcadm: {name} is {}: {}", shown.state, shown.why)?;
    }
    if !explained.waits.is_empty() {
        writeln!(err, "clusvcadm: it waits for {}", explained.waits)?;
    }
    for (node, why) in explained.nodes.iter().filter(|(_, why)| !why.is_empty()) {
        writeln!(err, "clusvcadm: not on {node}: {why}")?;
    }
    if !explained.next.is_empty() {
        writeln!(err, "clusvcadm: to continue: {}", explained.next)?;
    }
    Ok(())
}
