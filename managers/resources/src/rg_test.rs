//! `rg_test`: shows how a configuration is parsed, and starts, stops or checks single resources
//! manually.
//!
//! The output on stdout follows rgmanager. Additional messages go to stderr. Only `test FILE
//! start|stop` changes resources.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | usage error, unreadable file, or unknown resource |
//! | 255 | a resource failed to start or stop, could not start (`noop`), or is not running |

mod moves;
mod print;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use confdb::tree::Tree;
use runtime::terminal::Printable;

use crate::delta::Delta;
use crate::order::Layout;
use crate::plan::{Plan, Resource, Service};
use crate::runner::{Failure, Host, Outcome, Preview, Runner};
use crate::types::Types;

const USAGE: &str = "usage: rg_test [agent_path] <args..>

\ttest <configfile> [args..]
\t\tstart <type> <resource>
\t\tstatus <type> <resource>
\t\tstop <type> <resource>

\tnoop <configfile> [args..]
\t\tstart <type> <resource>
\t\tstop <type> <resource>

\tdelta <configfile1> <configfile2>

\tchanges <configfile1> <configfile2>

\trules
";

/// Exit statuses.
mod code {
    pub(super) const DONE: u8 = 0;
    pub(super) const WRONG: u8 = 1;
    pub(super) const FAILED: u8 = 255;
}

/// An operation on a resource.
struct Action<'a> {
    /// `start`, `stop` or `status`.
    word: &'a str,
    kind: &'a str,
    name: &'a str,
    /// Only prints the steps.
    dry: bool,
}

/// Output streams of the tool.
struct Terminal<'t> {
    out: &'t mut dyn Write,
    err: &'t mut dyn Write,
}

/// Runs the tool and returns its exit status.
pub async fn run(
    arguments: &[String],
    mut host: Host,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let mut terminal = Terminal { out: &mut Printable(out), err: &mut Printable(err) };
    let mut rest = arguments.iter().map(String::as_str).collect::<Vec<_>>();
    while rest.first().is_some_and(|first| Path::new(first).is_dir()) {
        host.folders.own = PathBuf::from(rest.remove(0));
        let path = host.folders.own.display().to_string();
        terminal.note(&format!("Using {path} as resource agent path"));
    }
    let done = match rest.as_slice() {
        ["test", file] => terminal.show(&host, file).await,
        ["test", file, word, kind, name] => {
            terminal.note("Running in test mode.");
            terminal.act(&host, file, &Action { word, kind, name, dry: false }).await
        }
        ["noop", file] => terminal.show(&host, file).await,
        ["noop", file, word, kind, name] => {
            terminal.note("Running in test mode.");
            terminal.act(&host, file, &Action { word, kind, name, dry: true }).await
        }
        ["delta", old, new] => terminal.compare(&host, old, new).await,
        ["changes", old, new] => {
            let Terminal { out, err } = terminal;
            changed(&host, old, new, out, err).await
        }
        ["delta", ..] => {
            let usage = "Operation requires two arguments\n\tdelta <configfile1> <configfile2>\n\n";
            terminal.out.write_all(usage.as_bytes()).map(|()| code::FAILED)
        }
        ["rules"] => terminal.rules(&host).await,
        _ => terminal.out.write_all(USAGE.as_bytes()).map(|()| code::WRONG),
    };
    // Failed output counts as a failure.
    done.unwrap_or(code::FAILED)
}

impl Terminal<'_> {
    fn note(&mut self, line: &str) {
        // A failure to write to stderr cannot be reported.
        let _ = writeln!(self.err, "{line}");
    }

    /// Loads the resource types, with the metadata of the agents that the configuration uses.
    async fn learn(&mut self, host: &Host, tree: &Tree) -> io::Result<Types> {
        let mut types = Types::new();
        for fault in types.learn(tree, &host.folders).await {
            self.note(&fault);
        }
        for program in types.all().filter_map(|known| known.program.as_ref()) {
            writeln!(self.out, "Loading resource rule from {}", program.display())?;
        }
        Ok(types)
    }

    async fn read(&mut self, host: &Host, file: &str) -> io::Result<Option<(Plan, Types)>> {
        let text = match text::read_file(file.as_ref(), confdb::load::text::MAX_TEXT_LEN) {
            Ok(text) => text,
            Err(why) => {
                writeln!(self.out, "Error parsing {file}")?;
                self.note(&format!("{file}: {why}"));
                return Ok(None);
            }
        };
        let loaded = confdb::load::xml::load(file, &text);
        if !loaded.well_formed {
            writeln!(self.out, "Error parsing {file}")?;
            loaded.problems.iter().for_each(|problem| self.note(&problem.to_string()));
            return Ok(None);
        }
        let types = self.learn(host, &loaded.tree).await?;
        let plan = Plan::read(&loaded.tree, &types);
        plan.warnings.iter().for_each(|warning| self.note(&format!("{file}: {warning}")));
        Ok(Some((plan, types)))
    }

    async fn show(&mut self, host: &Host, file: &str) -> io::Result<u8> {
        self.note("Running in test mode.");
        let Some((plan, types)) = self.read(host, file).await? else { return Ok(code::WRONG) };
        self.note(&format!("Loaded {} resource rules", types.all().count()));
        print::list(self.out, "Resources List", &plan, &types)?;
        print::tree(self.out, "Resource Tree", &plan)?;
        print::domains(self.out, &plan.domains)?;
        Ok(code::DONE)
    }

    async fn rules(&mut self, host: &Host) -> io::Result<u8> {
        self.note("Running in rules mode.");
        let types = self.learn(host, &Tree::new("rules")).await?;
        self.note(&format!("Loaded {} resource rules", types.all().count()));
        print::rules(self.out, &types)?;
        Ok(code::DONE)
    }

    async fn act(&mut self, host: &Host, file: &str, action: &Action<'_>) -> io::Result<u8> {
        let &Action { word, kind, name, dry } = action;
        let Some((plan, _)) = self.read(host, file).await? else { return Ok(code::WRONG) };
        let all = plan.services.iter().flat_map(|service| {
            service.root.all().into_iter().map(move |resource| (service, resource))
        });
        let found = all.into_iter().find(|(_, it)| it.kind == kind && it.name == name);
        let Some((service, resource)) = found else {
            writeln!(self.out, "No resource {name} of type {kind} found")?;
            return Ok(code::WRONG);
        };
        let part = Service { root: resource.clone(), ..service.clone() };
        let (begins, good) = match word {
            "start" => ("Starting", format!("Start of {name} complete")),
            "stop" => ("Stopping", format!("Stop of {name} complete")),
            "status" => ("Checking status of", format!("Status of {name} is good")),
            _ => return self.out.write_all(USAGE.as_bytes()).map(|()| code::WRONG),
        };
        writeln!(self.out, "{begins} {name}...")?;
        let failed = if dry {
            self.order(word, resource)?;
            if word == "start" { self.preview(host, &part).await } else { None }
        } else {
            tried(host, word, &part).await
        };
        let Some(reason) = failed else {
            writeln!(self.out, "{good}")?;
            return Ok(code::DONE);
        };
        match word {
            "start" => writeln!(self.out, "Failed to start {name}")?,
            "status" => writeln!(self.out, "Status check of {name} failed")?,
            _ => {}
        }
        self.note(&reason);
        Ok(code::FAILED)
    }

    /// Prints the steps of a start or stop in their order.
    fn order(&mut self, word: &str, resource: &Resource) -> io::Result<()> {
        let layout = Layout::new(resource);
        let all = layout.subtree(0);
        let order = if word == "stop" { layout.stops(&all) } else { all.into_iter().collect() };
        for place in order {
            let resource = layout.resource(place);
            let word = if word == "status" { word } else { resource.step(word == "start") };
            writeln!(self.out, "[{word}] {}", resource.id())?;
        }
        Ok(())
    }

    /// Returns the reasons why the service could not start here, if there are any.
    async fn preview(&mut self, host: &Host, service: &Service) -> Option<String> {
        let Preview { obstacles, spared } =
            Runner::new(host.clone(), Arc::new(|_| {})).preview(service).await;
        for Failure { resource, reason } in spared {
            self.note(&format!("{resource}: {reason} ({} starts without it)", service.name));
        }
        let lines = obstacles.iter().map(|it| format!("{}: {}", it.resource, it.reason));
        let lines = lines.collect::<Vec<_>>().join("\n");
        (!lines.is_empty()).then_some(lines)
    }

    async fn compare(&mut self, host: &Host, old: &str, new: &str) -> io::Result<u8> {
        self.note("Running in resource tree delta test mode.");
        let Some((old, types)) = self.read(host, old).await? else { return Ok(code::WRONG) };
        let Some((new, _)) = self.read(host, new).await? else { return Ok(code::WRONG) };
        print::list(self.out, "Old Resource List", &old, &types)?;
        print::list(self.out, "New Resource List", &new, &types)?;
        print::tree(self.out, "Old Resource Tree", &old)?;
        print::tree(self.out, "New Resource Tree", &new)?;
        self.operations(&old, &new)?;
        Ok(code::DONE)
    }

    fn operations(&mut self, old: &Plan, new: &Plan) -> io::Result<()> {
        let (mut down, mut up, mut notes) = (String::new(), String::new(), Vec::new());
        let (olds, news) = (old.services_by_name(), new.services_by_name());
        for service in &old.services {
            let before = Layout::new(&service.root);
            let Some(next) = news.get(service.name.as_str()) else {
                down.push_str("[kill] ");
                lines(&mut down, "stop", &before, &before.stops(&before.subtree(0)));
                notes.push(format!("{} is gone: it stops", service.name));
                continue;
            };
            let after = Layout::new(&next.root);
            let delta = Delta::between(&before, &after);
            lines(&mut down, "stop", &before, &before.stops(&delta.stop));
            let starts: Vec<usize> = delta.start.iter().copied().collect();
            lines(&mut up, "start", &after, &starts);
            notes.push(format!("{}: {delta}", service.name));
        }
        for service in new.services.iter().filter(|it| !olds.contains_key(it.name.as_str())) {
            let layout = Layout::new(&service.root);
            up.push_str("[init] ");
            let starts: Vec<usize> = layout.subtree(0).into_iter().collect();
            lines(&mut up, "start", &layout, &starts);
            notes.push(format!("{} is new", service.name));
        }
        write!(self.out, "=== Operations (down-phase) ===\n{down}")?;
        write!(self.out, "=== Operations (up-phase) ===\n{up}")?;
        notes.iter().for_each(|line| self.note(line));
        Ok(())
    }
}

/// Prints the effects of a configuration change on the services, and nothing else.
async fn changed(
    host: &Host,
    old: &str,
    new: &str,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> io::Result<u8> {
    let mut quiet = Terminal { out: &mut io::sink(), err };
    let Some((old, _)) = quiet.read(host, old).await? else { return Ok(code::WRONG) };
    let Some((new, _)) = quiet.read(host, new).await? else { return Ok(code::WRONG) };
    changes(&old, &new).iter().try_for_each(|line| writeln!(out, "{line}"))?;
    Ok(code::DONE)
}

/// Describes the effects of a configuration change, one line per effect on a service.
#[must_use]
pub fn changes(old: &Plan, new: &Plan) -> Vec<String> {
    let (olds, news) = (old.services_by_name(), new.services_by_name());
    let one = |service: &Service| {
        let Some(next) = news.get(service.name.as_str()) else {
            return Some(format!("{} is gone: it stops", service.name));
        };
        let delta = Delta::between(&Layout::new(&service.root), &Layout::new(&next.root));
        (!delta.is_quiet()).then(|| format!("{}: {delta}", service.name))
    };
    let fresh = new.services.iter().filter(|it| !olds.contains_key(it.name.as_str()));
    let fresh = fresh.map(|service| format!("{} is new", service.name));
    let describe = |it: &Service| moves::describe(old, new, it, news.get(it.name.as_str())?);
    let moves = old.services.iter().filter_map(describe);
    old.services.iter().filter_map(one).chain(moves).chain(fresh).collect()
}

fn lines(text: &mut String, word: &str, layout: &Layout<'_>, places: &[usize]) {
    for place in places {
        let resource = layout.resource(*place);
        text.push_str(&format!("[{}] {}\n", resource.step(word == "start"), resource.id()));
    }
}

/// Runs an action and returns the reason of a failure.
async fn tried(host: &Host, word: &str, service: &Service) -> Option<String> {
    let runner = Runner::new(host.clone(), Arc::new(|line| eprintln!("{}", text::printable(line))));
    let outcome = match word {
        "start" => runner.start(service).await,
        "stop" => runner.stop(service).await,
        _ => {
            let found = runner.probe(service).await;
            let unsure = found.unsure.iter().chain(&found.unanswered);
            let unsure = unsure.map(|it| format!("{}: {}", it.resource, it.reason));
            let stopped = found.stopped.iter().map(|it| format!("{it} does not run"));
            let lines: Vec<String> = unsure.chain(stopped).collect();
            return (!found.is_up).then(|| lines.join("\n"));
        }
    };
    match outcome {
        Outcome::Done | Outcome::Partial(_) => None,
        Outcome::Failed { resource, reason, .. } => Some(format!("{resource}: {reason}")),
    }
}

#[cfg(test)]
mod tests;
