//! `cluster alert`: adds, removes and lists the programs and web addresses that receive each event
//! of the cluster.
//!
//! They are part of `cluster.conf`, so that all nodes have them. `cluster-alerts.service` of the
//! package `cluster-monitor` calls them on each node. Before a change, the nodes are checked for
//! both the package and the program.

use std::collections::BTreeMap;

use clap::Subcommand;
use confdb::cluster::alerts::{self, Alert, is_web_address};
use confdb::load::Configuration;
use confdb::{Handle, Tree};
use health::Program;
use serde_json::json;
use text::quote;

use super::Session;
use super::command::{Checked, Plan, Status, Step};
use super::draft::Draft;
use super::edit::Editor;
use super::elements::{self, value};
use super::finding::{Finding, list};
use super::flags::EditOptions;
use super::gate::{self, config::Words};
use super::host_report::Host;
use super::plan::shell_quote;
use super::remote::{Remote, RemoteError, Testers, in_parallel};

const ALERTS: &str = "cluster.alerts";

/// Seconds for a command on a node.
const TIMEOUT: u32 = 60;

/// Starts the service, now and after each boot. A host without systemd starts it in its own way.
const START: &str = "[ ! -d /run/systemd/system ] || systemctl enable --now cluster-alerts.service";

/// Exit statuses of the check on a node.
const NOT_INSTALLED: i32 = 8;
const NO_USER: i32 = 9;
const NO_PROGRAM: i32 = 10;
const NOT_EXECUTABLE: i32 = 11;

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum AlertCommand {
    /// Call a program or a web address for each event, on all nodes.
    ///
    /// The program gets the event as JSON on its standard input, and its kind and text in the
    /// variables CLUSTER_EVENT and CLUSTER_EVENT_TEXT. A web address gets the JSON as a POST
    /// request.
    Add {
        /// Full path of the program, which all nodes must have; or an http:// or https:// address.
        #[arg(value_name = "PROGRAM|URL")]
        receiver: String,
        /// User that runs the program.
        #[arg(long, default_value = "nobody")]
        user: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Stop calling a program or a web address.
    Remove {
        /// The path or address, as cluster alert list prints it.
        #[arg(value_name = "PROGRAM|URL")]
        receiver: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// List all programs and web addresses that receive events.
    List,
}

impl Session<'_, '_, '_> {
    pub(super) fn alert(&mut self, command: &AlertCommand) -> Status {
        match command {
            AlertCommand::Add { receiver, user, options } => {
                self.edit(*options, |draft| add(draft, receiver, user))
            }
            AlertCommand::Remove { receiver, options } => self.edit(*options, |draft| {
                let remedy = "cluster alert list shows the programs and addresses";
                let unknown = || Finding::new(format!("{receiver} receives no events"), remedy);
                draft.editor.delete(find(draft.editor.tree(), receiver).ok_or_else(unknown)?)?;
                let plan = gate::config::check(draft, Words::Known)?;
                Ok(plan.with_result(format!("{receiver} receives no more events")))
            }),
            AlertCommand::List => self.list_alerts(),
        }
    }

    fn list_alerts(&mut self) -> Status {
        let (_, conf) = self.readable_host(&[])?;
        let entry = |alert: Alert| match alert {
            Alert::Program { path, user } => {
                (json!({ "path": path, "user": user }), format!("{path} (as {user})"))
            }
            Alert::Web(url) => (json!({ "url": url }), url),
        };
        let (objects, lines): (Vec<_>, _) = alerts::read(&conf.tree).into_iter().map(entry).unzip();
        self.show(&json!({ "alerts": objects }), lines)
    }
}

fn add(draft: &mut Draft, receiver: &str, user: &str) -> Checked<Plan> {
    let alert = parse(receiver, user)?;
    put(&mut draft.editor, &alert)?;
    let mut plan = gate::config::check(draft, Words::New)?;
    let members = draft.here.members();
    if !draft.editor.is_changed() {
        plan.findings.extend(check(&draft.cluster.remote, &draft.here.name, &members, &alert));
    }
    // Adding it again starts the service where it does not run.
    plan.steps.push(start(&members));
    let name = Program::Alerts.name();
    plan.recovery = format!("these nodes send no events; on each: systemctl enable --now {name}");
    Ok(plan.with_result(format!("{receiver} receives the events of {}", list(&members))))
}

pub(super) fn start(nodes: &[String]) -> Step {
    Step::ensure(nodes, START)
}

/// Checks the alerts that `old` does not have. If there are any, also returns the nodes that can
/// send them.
pub(super) fn check_new(
    testers: Testers<'_>,
    old: &Tree,
    new: &Tree,
) -> (Vec<Finding>, Vec<String>) {
    let (known, mut added) = (alerts::read(old), alerts::read(new));
    added.retain(|it| !known.contains(it));
    let Testers { remote, here, members } = testers;
    let findings: Vec<Finding> =
        added.iter().flat_map(|it| check(remote, here, members, it)).collect();
    let is_able =
        |node: &&String| !added.is_empty() && !findings.iter().any(|it| it.is_about(node));
    let able = members.iter().filter(is_able).cloned().collect();
    (findings, able)
}

fn parse(receiver: &str, user: &str) -> Result<Alert, Finding> {
    if is_web_address(receiver) {
        return Ok(Alert::Web(receiver.to_owned()));
    }
    if !receiver.starts_with('/') {
        let what = format!("{receiver} is neither a full path nor a web address");
        let remedy = "use a path such as /usr/local/bin/notify, or an address that begins with \
                      http:// or https://";
        return Err(Finding::new(what, remedy));
    }
    Ok(Alert::Program { path: receiver.to_owned(), user: user.to_owned() })
}

/// Adds an alert, or changes the user of a known program.
fn put(editor: &mut Editor, alert: &Alert) -> Result<(), Finding> {
    let (key, receiver, user) = match alert {
        Alert::Program { path, user } => ("path", path, if user == "nobody" { "" } else { user }),
        Alert::Web(url) => ("url", url, ""),
    };
    match find(editor.tree(), receiver) {
        Some(known) => editor.set_at(known, "user", user),
        None => editor.add(ALERTS, "alert", &[(key, &**receiver), ("user", user)]).map(drop),
    }
}

/// The element with this path or web address.
fn find(tree: &Tree, receiver: &str) -> Option<Handle> {
    let mut elements = elements::find(tree, &format!("{ALERTS}.alert")).into_iter();
    elements.find(|it| ["path", "url"].iter().any(|key| value(tree, *it, key) == receiver))
}

/// Programs of the alerts that new nodes do not have. The nodes can join without them.
pub(super) fn missing_programs(
    remote: &Remote,
    here: &String,
    new: &[Host],
    conf: &Configuration,
) -> Vec<Finding> {
    // Without the package, only that is reported.
    let new = new.iter().filter(|host| host.report.alerts_installed);
    let new: Vec<String> = new.map(|host| host.name.clone()).collect();
    let programs = alerts::read(&conf.tree).into_iter();
    let programs = programs.filter(|it| matches!(it, Alert::Program { .. }));
    let missing = programs.flat_map(|alert| check(remote, here, &new, &alert));
    missing.map(Finding::into_warning).collect()
}

/// Checks whether the nodes can call the receiver. A problem of several nodes is one finding.
fn check(remote: &Remote, here: &String, nodes: &[String], alert: &Alert) -> Vec<Finding> {
    let mut line = format!(
        "command -v cluster-monitor >/dev/null || exit {NOT_INSTALLED}; \
         [ ! -d /run/systemd/system ] || systemctl -q cat cluster-alerts.service >/dev/null 2>&1 \
         || exit {NOT_INSTALLED}"
    );
    if let Alert::Program { path, user } = alert {
        let [path, user] = [path, user].map(|text| shell_quote(text));
        line.push_str(&format!(
            "; group=$(id -g {user} 2>/dev/null) || exit {NO_USER}; \
             test -f {path} || exit {NO_PROGRAM}; \
             setpriv --reuid={user} --regid=$group --clear-groups test -x {path} \
             || exit {NOT_EXECUTABLE}"
        ));
    }
    let results = in_parallel(nodes, |node| remote.run(node, &line, &[], TIMEOUT).err());
    let (mut failed, mut unchecked) = (BTreeMap::<i32, Vec<&String>>::new(), Vec::new());
    for (node, why) in nodes.iter().zip(results) {
        match why {
            None => {}
            Some(RemoteError::Failed(status @ NOT_INSTALLED..=NOT_EXECUTABLE, _)) => {
                failed.entry(status).or_default().push(node);
            }
            Some(why) => {
                let what = "not checked whether events can be sent from here";
                unchecked.push(why.finding(node, what).into_warning());
            }
        }
    }
    let mut all: Vec<Finding> =
        failed.into_iter().map(|(status, nodes)| problem(status, &nodes, here, alert)).collect();
    all.extend(unchecked);
    all
}

/// The problem that an exit status of the check stands for.
fn problem(status: i32, nodes: &[&String], here: &String, alert: &Alert) -> Finding {
    let (path, user) = match alert {
        Alert::Program { path, user } if status != NOT_INSTALLED => (path, user),
        Alert::Program { .. } | Alert::Web(_) => {
            let what = "cluster-monitor, which sends the events, is not installed, or too old";
            return Finding::problem(nodes, what, "apt install ./cluster-monitor_*.deb");
        }
    };
    let (what, remedy) = match status {
        NO_USER => (format!("there is no user {user}"), "choose another one with --user".into()),
        NO_PROGRAM if nodes.contains(&here) => {
            (format!("there is no program {path}"), "install it on all nodes first".to_owned())
        }
        NO_PROGRAM => {
            let copy = |node: &&String| format!("scp -p {0} {1}:{0}", quote(path), quote(node));
            let copies: Vec<String> = nodes.iter().map(copy).collect();
            (format!("there is no program {path}"), format!("on {here}: {}", copies.join("; ")))
        }
        _ => (
            format!("user {user} may not execute {path}"),
            format!("chmod 755 {}, or choose another user with --user", quote(path)),
        ),
    };
    Finding::problem(nodes, what, remedy)
}

#[cfg(test)]
mod tests;
