//! `cluster accept-loss`: the operator's consent that this side continues, although other hosts
//! may have more. It needs no quorum.
//!
//! The command finds the [`Loss`], and prints it. With `--force`, it then restores the quorum
//! ([`votes`]), keeps the configuration ([`version`], [`rival`]), begins a new era of the register,
//! and releases the groups of files, the clones and the databases. Each part fails if the side is
//! no longer the one that was shown, and none stays pending. A failure reports the [`progress`].

mod databases;
mod progress;
mod rival;
mod version;
mod votes;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use client::Connection;
use client::faults::FaultKind;
use client::register::{Standing, View, Why};
use confdb::Configuration;
use control::clones::{self, CloneLoss};
use control::register::{self, reason};
use control::{KeptFiles, Managers, Unknown};
use health::picture::{Picture, is_there};
use text::{printable, quote};

use self::databases::DatabaseLoss;
use self::progress::{Part, Progress};
use self::rival::Kept;
use self::votes::Override;
use super::backend::RealCluster;
use super::command::{Checked, Plan, Status, Step};
use super::elements::promotable_clones;
use super::finding::{Finding, list};
use super::flags::StepOptions;
use super::host_report::ReportRequest;
use super::outcome::Outcome;
use super::remote::Remote;
use super::source::connect;
use super::witness::store;
use super::{EXIT_PROBLEM, Session, collect, config, node_names};
use crate::loader::Environment;

/// Time for the register to notice the quorum, and to end its round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(20);

const REPEAT: &str = "repeat the command";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(super) struct LossOptions {
    /// Confirm that the missing hosts are off, and accept the loss.
    #[arg(short, long)]
    force: bool,
    /// Print the steps without running them.
    #[arg(long)]
    dry_run: bool,
    /// Time out if the quorum takes longer than this many seconds.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 60)]
    seconds: u32,
}

type Work = Box<dyn FnOnce(&mut Connection) -> Result<(), String>>;

/// The members that the consent is for.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Side {
    here: String,
    absent: Vec<String>,
}

/// All that waits on this side.
struct Loss {
    side: Side,
    picture: Picture,
    votes: Option<Override>,
    has_witness: bool,
    is_corosync: bool,
    /// `None` if the register needs no consent, whatever the votes are.
    register: Option<View>,
    is_current: bool,
    files: Vec<KeptFiles>,
    /// Whether this node is in a group of files, and `cluster-files` does not run.
    are_files_unknown: bool,
    clones: Vec<CloneLoss>,
    /// The promotable clones that the register does not know.
    unrecorded: Vec<String>,
    databases: Vec<DatabaseLoss>,
    /// The other services with a database. An old register may name an outdated copy of each.
    other_databases: Vec<String>,
}

impl Session<'_, '_, '_> {
    pub(super) fn accept_loss(&mut self, options: LossOptions) -> Status {
        let LossOptions { force, dry_run, seconds } = options;
        let (here, conf) = self.local_host(&[])?;
        let remote = self.remote(&node_names(&conf)).with_addresses(&conf.cluster.nodes);
        let loss = Loss::find(&here.name, &conf)?;
        let mut plan = Plan {
            result: "nothing waits for a consent".to_owned(),
            recovery: progress::COMPLETE.to_owned(),
            ..Plan::default()
        };
        let mut progress = Progress::default();
        // Without a register, nothing shows that a run on another node has not raised the version.
        let is_in_doubt = force && !loss.is_current && !loss.side.absent.is_empty();
        if loss.waits() || progress::is_incomplete(&loss.side) || is_in_doubt {
            loss.require_silence(&remote)?;
            let summary = loss.summary();
            if self.options.json {
                plan.findings.push(Finding::warning([&here.name], summary.join("\n"), ""));
            } else {
                summary
                    .iter()
                    .try_for_each(|it| writeln!(self.streams.out, "{}", printable(it)))?;
            }
            let kept = loss.kept(&conf)?;
            let is_quorate = loss.picture.status.quorum.quorate;
            plan.findings.extend(kept.iter().flat_map(|it| it.findings(is_quorate)));
            plan.findings.extend((!force).then(|| loss.question()));
            plan.findings.extend(loss.unknown_copies().into_iter().chain(loss.other_text()));
            plan.result = format!("the loss is accepted, and {} continues", here.name);
            let side = loss.side.clone();
            let votes = loss.votes.as_ref().map(|it| ("the votes".to_owned(), it.steps(&side)));
            let mut parts = Vec::from_iter(votes);
            if loss.gives_up_hosts() {
                parts.push(("the configuration".to_owned(), version::steps(&side, &here, &conf)));
            }
            parts.extend(
                kept.map(|it| ("the orders of the other history".to_owned(), it.into_steps())),
            );
            parts.extend(loss.into_parts());
            plan.steps = progress.track(&side, parts, dry_run);
        } else if loss.is_current {
            plan.findings.extend(loss.unknown_copies());
        }
        let (cluster, options) = (RealCluster::new(remote), StepOptions { dry_run, seconds });
        let mut outcome =
            self.with_runner(&cluster, options, progress::COMPLETE, |it| it.carry_out(plan));
        if outcome.status == 0 && !dry_run {
            progress::finish();
        } else if let Some(result) = progress.failure().filter(|_| !dry_run) {
            outcome = Outcome { result, changed: true, status: EXIT_PROBLEM, ..outcome };
        }
        Ok(outcome.print(self.options.json, self.streams)?)
    }
}

fn managers() -> Managers {
    Managers::beside(&Environment::from_env().socket)
}

/// Names of the nodes that are no members.
fn absent(picture: &Picture) -> Vec<String> {
    picture.nodes.iter().filter(|it| !is_there(it)).map(|it| it.name.clone()).collect()
}

/// Whether this node may be in a group of files. A daemon that refuses reports has no register.
fn needs_files(daemon: &mut Connection, picture: &Picture) -> bool {
    let own = match daemon.faults() {
        Ok(all) => all.into_iter().find(|it| it.node == picture.status.me.id),
        Err(why) => return !matches!(why, client::Error::Refused { .. }),
    };
    own.is_some_and(|it| it.of_kind(FaultKind::NeedsFiles).next().is_some())
}

impl Side {
    fn failure(&self, why: &dyn std::fmt::Display) -> Finding {
        Finding::problem([&self.here], why.to_string(), REPEAT)
    }

    fn require_same_members(&self) -> Result<(), Finding> {
        let picture = connect().and_then(|mut daemon| Picture::take(&mut daemon));
        if absent(&picture.map_err(|why| self.failure(&why))?) == self.absent {
            return Ok(());
        }
        Err(self.failure(&"the members have changed since the loss was shown"))
    }

    /// A step with a connection to the daemon.
    fn call(
        &self,
        what: String,
        work: impl FnOnce(&mut Connection) -> Result<(), String> + 'static,
    ) -> Step {
        let side = self.clone();
        Step::call(what, move || {
            let mut daemon = connect().map_err(|why| side.failure(&why))?;
            work(&mut daemon).map_err(|why| side.failure(&why))?;
            Ok(Vec::new())
        })
    }
}

impl Loss {
    fn find(here: &str, conf: &Configuration) -> Checked<Self> {
        let refuse = |what: String, remedy: &str| Finding::problem([here], what, remedy);
        let unknown =
            |why: client::Error| refuse(why.to_string(), "run this as root on a node that runs");
        let mut daemon = connect().map_err(unknown)?;
        // Without permission, the register would seem empty.
        daemon.running().map_err(unknown)?;
        let view = register::read(&mut daemon, "").map_err(unknown)?;
        let picture = Picture::take(&mut daemon).map_err(unknown)?;
        let why = view.as_ref().and_then(reason);
        if !picture.is_settled() || why == Some(Why::Forming) {
            return Err(refuse("its members are changing".to_owned(), REPEAT).into());
        } else if why == Some(Why::Disk) {
            let remedy = "no consent helps: repair its disk, or run this on another member";
            return Err(refuse("it cannot store the register".to_owned(), remedy).into());
        }
        let (files, are_files_unknown) = match managers().kept_files() {
            Ok(files) => (files, false),
            Err(Unknown::NotRunning) => (Vec::new(), needs_files(&mut daemon, &picture)),
            Err(why) => return Err(refuse(format!("cluster-files {why}"), REPEAT).into()),
        };
        // Managers whose state names an earlier register do not ask for a new one.
        let mut unrecorded = promotable_clones(&conf.tree);
        let is_needed = !files.is_empty() || !unrecorded.is_empty();
        let clones = view.as_ref().map(clones::losses).unwrap_or_default();
        unrecorded.retain(|name| clones.iter().all(|it| it.name != *name));
        let waits = |it: Why| it != Why::OldRelease && (it != Why::Unused || is_needed);
        let databases = DatabaseLoss::all();
        let mut other_databases = super::service::database::services(&conf.tree);
        other_databases.retain(|name| databases.iter().all(|it| it.name() != name));
        Ok(Self {
            side: Side { here: here.to_owned(), absent: absent(&picture) },
            votes: Override::of(&picture, conf)?,
            has_witness: store::address(conf).is_some(),
            is_corosync: conf.tree.original().is_some(),
            picture,
            is_current: view.as_ref().is_some_and(View::is_current),
            clones,
            unrecorded,
            databases,
            other_databases,
            register: view.filter(|_| why.is_some_and(waits)),
            files,
            are_files_unknown,
        })
    }

    fn waits(&self) -> bool {
        self.votes.is_some()
            || self.register.is_some()
            || !self.databases.is_empty()
            || self.files.iter().any(|it| it.needs_consent)
            || self.clones.iter().any(|it| it.needs_consent && it.keeps.is_some())
    }

    /// Whether this node only sets its own record aside, and gets that of the others.
    fn is_repair(&self) -> bool {
        let alone = Standing::Waiting { why: Why::Damaged, needs: [].into() };
        self.register.as_ref().is_some_and(|it| it.standing == alone) && self.votes.is_none()
    }

    fn gives_up_hosts(&self) -> bool {
        !self.side.absent.is_empty() && !self.is_repair()
    }

    /// Refuses the consent while a host that it would give up is known to run.
    fn require_silence(&self, remote: &Remote) -> Result<(), Finding> {
        if !self.gives_up_hosts() {
            return Ok(());
        }
        let ring = &self.picture.status.ring_members;
        let mut others = self.picture.nodes.iter().filter(|it| !is_there(it));
        if let Some(other) = others.find(|it| ring.contains(&it.id)) {
            let remedy = "cluster check finds out why it is not admitted; or switch that host off";
            return Err(Finding::problem([&other.name], "it runs, and is no member", remedy));
        }
        let (running, _) = collect::reports(remote, &self.side.absent, &ReportRequest::default());
        running.iter().find(|it| it.is_quorate()).map_or(Ok(()), |other| {
            let what = "it runs with quorum, so both sides would run the services";
            let remedy = "restore the connection between the nodes, or switch that host off";
            Err(Finding::problem([&other.name], what, remedy))
        })
    }

    /// The members whose history the consent gives up.
    fn others(&self) -> Option<&BTreeSet<u32>> {
        let view = self.register.as_ref().filter(|it| it.has_diverged)?;
        let Standing::Waiting { needs, .. } = &view.standing else { return None };
        Some(needs)
    }

    /// The version of this history that the configuration of the other one has replaced.
    fn replaced_version(&self) -> Option<u64> {
        let is_own_file = !self.is_corosync && !Environment::from_env().uses_directory();
        self.register.as_ref().and_then(|it| it.replaced_version).filter(|_| is_own_file)
    }

    /// The history that stays, if two have met.
    fn kept(&self, conf: &Configuration) -> Checked<Option<Kept>> {
        let Some(others) = self.others() else { return Ok(None) };
        let members = others.iter().filter(|id| self.picture.node(**id).is_some_and(is_there));
        let rivals = members.map(|id| (*id, self.name(*id))).collect();
        Kept::find(&self.side, rivals, self.replaced_version(), conf).map(Some)
    }

    /// The warning that two sides have taken the same `corosync.conf` when they met.
    fn other_text(&self) -> Option<Finding> {
        let what = "the configuration in use may be that of the other history";
        let remedy = "compare it with your own, and reload it if you change it";
        let warning = || Finding::warning([&self.side.here], what, remedy);
        (self.others().is_some() && self.is_corosync).then(warning)
    }

    fn name(&self, id: u32) -> String {
        self.picture.node(id).map_or_else(|| format!("node {id}"), |it| it.name.clone())
    }

    /// The hosts that may have more than this side.
    fn hosts(&self) -> Vec<String> {
        let mut hosts = self.side.absent.clone();
        if let Some(Override::Witness(listed)) = &self.votes {
            hosts.extend(listed.iter().cloned());
        }
        if let Some(Standing::Waiting { needs, .. }) = self.register.as_ref().map(|it| &it.standing)
        {
            // A member that was wiped or restored has nothing more.
            let has_more = |id: &&u32| {
                self.others().is_some() || !self.picture.node(**id).is_some_and(is_there)
            };
            hosts.extend(needs.iter().filter(has_more).map(|id| self.name(*id)));
        }
        hosts.retain(|it| *it != self.side.here);
        hosts.sort();
        hosts.dedup();
        hosts
    }

    /// What is given up, and what is kept.
    fn summary(&self) -> Vec<String> {
        if self.is_repair() {
            let line = "This sets the damaged record of this node aside. It keeps all others.";
            return vec![line.to_owned()];
        }
        let lost = match &self.hosts()[..] {
            [] => "all changes that the members have lost".to_owned(),
            [host] => format!("all that only {host} has"),
            hosts => format!("all that only {} have", list(hosts)),
        };
        let (replaced, in_use) = (self.replaced_version(), self.picture.status.config_version);
        let version = confdb::replica::version::shown(replaced.unwrap_or(in_use));
        let origin = if replaced.is_some() { ", from before the histories met" } else { "" };
        let mut kept = vec![("configuration".to_owned(), format!("version {version}{origin}"))];
        kept.extend(self.files.iter().map(|it| {
            let version = format!("version {} of {}", it.version, it.node);
            let what = if it.version == 0 { "no version".to_owned() } else { version };
            (format!("files {}", it.group), what)
        }));
        let unknown = || ("files".to_owned(), "unknown: cluster-files does not run".to_owned());
        kept.extend(self.are_files_unknown.then(unknown));
        kept.extend(self.clones.iter().map(|it| {
            let copy = it.keeps.map(|id| format!("the copy on {}", self.name(id)));
            (format!("service {}", it.name), copy.unwrap_or_else(|| "no known copy".to_owned()))
        }));
        kept.extend(self.databases.iter().map(|it| {
            (format!("service {}", it.name()), format!("the copy on {}", self.name(it.keeps())))
        }));
        let named =
            |name| (format!("service {name}"), "the last copy that this side knows".to_owned());
        kept.extend(self.other_databases.iter().filter(|_| self.register.is_some()).map(named));
        let any = |name| (format!("service {name}"), "no known copy".to_owned());
        kept.extend(self.unrecorded.iter().map(any));
        let width = kept.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        let mut lines = vec![format!("This gives up {lost}. It keeps:")];
        lines.extend(kept.iter().map(|(name, what)| format!("  {name:<width$}  {what}")));
        let undone = replaced.and_then(config::changes_since).filter(|it| !it.is_empty());
        lines.extend(
            undone.map(|it| format!("These changes of the configuration are undone: {it}.")),
        );
        if let Some(Override::Expected(votes)) = self.votes {
            let witness = if self.has_witness { ", and no witness is asked" } else { "" };
            lines.push(format!("The expected votes become {votes}{witness}."));
        }
        lines
    }

    /// Warnings about clones whose primary the operator has to choose.
    fn unknown_copies(&self) -> Vec<Finding> {
        if self.is_repair() {
            return Vec::new();
        }
        let warning = |name: &str, what: String| {
            let remedy = format!("to choose a node: cluster service promote {} NODE", quote(name));
            Finding::warning([&self.side.here], what, remedy)
        };
        let unknown = self.clones.iter().filter(|it| it.keeps.is_none()).map(|it| {
            let what = format!("no member is known to have data of {}, so it waits", it.name);
            warning(&it.name, what)
        });
        let unrecorded = self
            .unrecorded
            .iter()
            .map(|name| warning(name, format!("no primary of {name} is recorded, so it may wait")));
        unknown.chain(unrecorded).collect()
    }

    /// The refusal without `--force`.
    fn question(&self) -> Finding {
        let (here, absent) = (&self.side.here, list(&self.side.absent));
        if !self.gives_up_hosts() {
            let remedy = "to accept that: cluster accept-loss --force";
            return Finding::problem([here], "what is given up never returns", remedy);
        }
        let (runs, is) =
            if self.side.absent.len() == 1 { ("runs", "it is") } else { ("run", "they are") };
        let what = format!(
            "{absent} may have continued without it. If {here} continues, the changes of the \
             configuration and the data since then are lost, and if {absent} still {runs}, both \
             run the services"
        );
        let remedy =
            format!("start {absent}; or make sure that {is} off: cluster accept-loss --force");
        Finding::problem([here], what, remedy)
    }

    /// The parts for the register, the clones, the databases and the files.
    fn into_parts(self) -> Vec<Part> {
        let (is_repair, mut parts) = (self.is_repair(), Vec::new());
        let may_lack_clones = !is_repair && self.unrecorded.is_empty();
        let Self {
            side,
            register,
            is_current,
            files,
            are_files_unknown,
            mut clones,
            databases,
            ..
        } = self;
        let is_used = is_current || register.is_some();
        let part = |subject: &str, work: Work| {
            (subject.to_owned(), vec![side.call(format!("let {subject} continue"), work)])
        };
        if let Some(shown) = register {
            let work = move |daemon: &mut Connection| -> Result<(), String> {
                accept_register(daemon, &shown)?;
                if may_lack_clones {
                    // After a failure, the first clone only waits for the choice of its primary.
                    let _ = note_no_clones(daemon);
                }
                Ok(())
            };
            parts.push(part("the register", Box::new(work)));
        }
        if is_repair || !is_used {
            return parts;
        }
        clones.retain(CloneLoss::has_swap);
        for clone in clones {
            let subject = format!("service {}", clone.name);
            parts.push(part(&subject, Box::new(move |daemon| accept_clone(daemon, &clone))));
        }
        for database in databases {
            let subject = format!("service {}", database.name());
            parts.push((subject.clone(), vec![database.accept(&side, &subject)]));
        }
        // A missing cluster-files fails this part, and must not keep the clones waiting.
        if !files.is_empty() || are_files_unknown {
            parts.push(part("the groups of files", Box::new(move |_| accept_files(files))));
        }
        parts
    }
}

/// Lets later clones count as new, if the running configuration has no promotable one.
fn note_no_clones(daemon: &mut Connection) -> Result<(), client::Error> {
    let tree = confdb::load::parse("cluster.conf", &daemon.running()?.text).tree;
    if promotable_clones(&tree).is_empty() { clones::note_none(daemon) } else { Ok(()) }
}

fn accept_clone(daemon: &mut Connection, shown: &CloneLoss) -> Result<(), String> {
    clones::accept(daemon, shown).map_err(|why| why.to_string())?.map_err(|why| why.to_string())
}

fn accept_files(shown: Vec<KeptFiles>) -> Result<(), String> {
    managers().accept_file_loss(shown).map_err(|why| format!("cluster-files {why}"))
}

/// The view once the register is current, or waits for more than a round.
fn await_round(daemon: &mut Connection) -> Result<View, client::Error> {
    let (end, mut view) = (Instant::now() + ROUND_TIMEOUT, daemon.register("")?);
    let is_brief =
        |view: &View| matches!(reason(view), Some(Why::Forming | Why::NoQuorum | Why::Unused));
    while is_brief(&view) && Instant::now() < end {
        view = daemon.next_register("", view.serial)?;
    }
    Ok(view)
}

/// Begins a new era with the record that was `shown`, unless the register is current without that.
fn accept_register(daemon: &mut Connection, shown: &View) -> Result<(), String> {
    let text = |why: client::Error| why.to_string();
    if reason(shown) == Some(Why::Unused) {
        daemon.found_register().map_err(text)?;
    }
    let view = await_round(daemon).map_err(text)?;
    if view.is_current() {
        return Ok(());
    }
    // An unused register has no name for its loss, and keeps nothing.
    let seen = if shown.seen == 0 && view.era.is_none() { view.seen } else { shown.seen };
    let accepted = daemon.accept_loss(seen).map_err(text)?;
    match (await_round(daemon).map_err(text)?.is_current(), accepted) {
        (true, _) => Ok(()),
        (false, Ok(())) => Err("the register waits for more than was shown".to_owned()),
        (false, Err(why)) => Err(why.to_string()),
    }
}
