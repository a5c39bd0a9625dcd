//! `cluster key rotate`: changes or creates the key of a running cluster.
//!
//! A daemon changes its key in two versions of the configuration, and only together with the name
//! of the file. So the cluster first changes to a key in a temporary file, and then to another one
//! in the usual file. No step writes a file that the configuration in use names, so every node can
//! restart at any time. After an interruption, the command starts again from any of these states.
//!
//! A rotation that another one has overtaken must not replace the key in use. So each key is copied
//! under a name of its own, and renamed only on a host that still has the expected version. Before
//! that, the copies of other rotations are removed: one that has passed its check finds no file.

pub(super) mod agreed;

use std::path::Path;

use clap::Subcommand;
use confdb::Cluster;
use confdb::cluster::ring::Key;
use text::operand;

use super::access::{ring, watch};
use super::command::{Plan, Status, Step};
use super::diagnosis::names_of;
use super::draft::Draft;
use super::edit::{CMAN, Editor};
use super::finding::{Finding, any_problem, list};
use super::flags::StepOptions;
use super::host_report::{Host, ReportRequest};
use super::inspect::daemon::now;
use super::plan::{HostTask, KEY_MODE, STEP_TIMEOUT, shell_quote};
use super::remote::{Remote, in_parallel};
use super::witness::record::Voters;
use super::witness::store;
use super::{KEY, Session, collect, node_names};
use crate::loader::Environment;

/// Follows the name of the usual key file in the name of a temporary one.
const TEMPORARY: &str = ".next-";

/// The same for a key that is not in its place yet.
const STAGED: &str = ".staged-";

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum KeyCommand {
    /// Change the key on all nodes, or create the first key file. All nodes stay members.
    Rotate {
        /// Continue without the witness, and without the nodes that are down. These cannot join
        /// until they get the key.
        #[arg(short, long)]
        force: bool,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Let a reinstalled node get the key that the nodes have agreed on. Run this on a member.
    Admit {
        /// Name of the node.
        node: String,
    },
    /// Let all nodes log in to each other as root: exchange their public ssh keys.
    Ssh(StepOptions),
    /// Lock out all former hosts: change the key and the certificate for the witness, and remove
    /// their ssh keys.
    Revoke {
        /// Continue without the nodes that are down. They cannot join until they get the key.
        #[arg(short, long)]
        force: bool,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Keep the ssh keys of the other nodes up to date here. cluster-access.service runs this.
    Watch,
    /// Print the source addresses of connections to these hosts. Other hosts run this over ssh.
    #[command(hide = true)]
    Addresses { peers: Vec<String> },
}

impl Session<'_, '_, '_> {
    pub(super) fn key(&mut self, command: &KeyCommand) -> Status {
        match command {
            KeyCommand::Rotate { force, options } => self.rotate(*force, *options),
            KeyCommand::Admit { node } => self.admit_host(node),
            KeyCommand::Ssh(options) => self.exchange_all_keys(*options),
            KeyCommand::Revoke { force, options } => self.revoke(*force, *options),
            KeyCommand::Watch => {
                let revocation = self.nested("cluster key revoke");
                Ok(watch::run(&self.remote([]), &revocation, self.streams.err)?)
            }
            KeyCommand::Addresses { peers } => {
                let found = watch::source_addresses(peers);
                self.show(
                    &serde_json::json!(found),
                    found.iter().map(ToString::to_string).collect(),
                )
            }
        }
    }

    fn rotate(&mut self, force: bool, options: StepOptions) -> Status {
        let environment = Environment::from_env();
        if environment.file_in_use() != environment.file() {
            let remedy = "see \"Change the key\" in /usr/share/doc/clusterd/docs/operations.md";
            let place =
                if environment.uses_directory() { "an LDAP directory" } else { "corosync.conf" };
            let what = format!("this cluster is not configured in cluster.conf, but in {place}");
            return Err(Finding::new(what, remedy).into());
        }
        let (draft, (_, conf)) = (self.draft(force)?, self.local_host(&[])?);
        let file = usual_file(&conf.cluster, environment.file());
        let (members, missing): (Vec<String>, Vec<String>) =
            node_names(&conf).into_iter().partition(|node| draft.here.members().contains(node));

        let (obsolete, mut findings) = leftovers(&draft.cluster.remote, &members, &file);
        findings.extend(missing.iter().map(|node| locked_out(node, force)));
        let mut steps = steps(&draft, &members, &file, obsolete)?;
        if let Some(address) = store::address(&conf) {
            let (remote, members) = (draft.cluster.remote.clone(), members.clone());
            let voters = Voters { remote, members, address };
            // A key that a former host knows must change even without the witness.
            let is_checked = !force && !any_problem(&findings);
            findings.extend(is_checked.then(|| without_witness(&voters)).flatten());
            steps.push(voters.await_record());
        }
        // The nodes need these to change the key when another tool drops one of them.
        steps.push(self.exchange_keys(&draft.cluster.remote, &node_names(&conf), &conf).into());
        let result = format!("the new key of {} is in {file}", list(&members));
        let recovery = "the cluster keeps running; to complete the change: cluster key rotate";
        let plan = Plan {
            steps,
            findings,
            result,
            recovery: recovery.into(),
            hides_versions: true,
            ..Plan::default()
        };
        self.carry_out(&draft.cluster, options, plan)
    }
}

/// The refusal of a change that the record of the witness cannot follow.
fn without_witness(voters: &Voters) -> Option<Finding> {
    let (node, why) = voters.failure()?;
    let what = format!("the record of the witness would keep the old key: {why}");
    Some(Finding::problem([&node], what, "repair the witness first, or accept that with --force"))
}

/// The steps that give the `members` a new key in the file `usual`. The draft has no edits yet.
fn steps(
    draft: &Draft,
    members: &[String],
    usual: &str,
    mut obsolete: Vec<String>,
) -> Result<Vec<Step>, Finding> {
    let (current, here, remote) = (&draft.editor, &draft.here.name, &draft.cluster.remote);
    // Two nodes may start at the same version with the same process id.
    let id = format!("{}-{}-{}", current.next_version(), std::process::id(), now());
    let [temporary, staged] = [TEMPORARY, STAGED].map(|infix| format!("{usual}{infix}{id}"));
    let (mut version, mut text) = (current.next_version() - 1, current.original().to_vec());
    let mut steps = Vec::new();
    for file in [&temporary, usual] {
        steps.extend(distribute(here, members, &staged));
        steps.push(Step::run(members, &install(usual, &staged, file, version)));
        for is_switch in [false, true] {
            let mut editor = Editor::new(version, &text)?;
            if is_switch && file == temporary {
                ring::retire(&mut editor, &draft.here)?;
            }
            let edit = if is_switch { activate } else { announce };
            edit(&mut editor, file)?;
            (version, text) = (editor.next_version(), editor.text().into_bytes());
            steps.push(Step::Activate(Box::new(editor)));
        }
        steps.push(await_use(remote.clone(), members.to_vec(), file.to_owned()));
    }
    obsolete.extend([temporary, format!("{usual}.old")]);
    let obsolete: Vec<String> = obsolete.iter().map(|file| shell_quote(file)).collect();
    steps.push(Step::run(members, &format!("rm -f {}", obsolete.join(" "))));
    Ok(steps)
}

/// The key file of a cluster, apart from a rotation.
pub(super) fn usual_file(cluster: &Cluster, conf: &Path) -> String {
    match &cluster.ring.key {
        Key::File(path) => path.rsplit_once(TEMPORARY).map_or(&**path, |(usual, _)| usual).into(),
        Key::Name(_) | Key::Configured(_) => {
            let name = Path::new(KEY).file_name().unwrap_or_default();
            conf.with_file_name(name).display().to_string()
        }
    }
}

/// Temporary key files of interrupted rotations, and a problem for each member that `ssh` does not
/// reach.
fn leftovers(remote: &Remote, members: &[String], usual: &str) -> (Vec<String>, Vec<Finding>) {
    let prefix = format!("{usual}{TEMPORARY}");
    let line = format!("ls -d {}* 2>/dev/null || :", shell_quote(&prefix));
    let listed = in_parallel(members, |member| remote.run(member, &line, &[], STEP_TIMEOUT));
    let (mut files, mut problems) = (Vec::new(), Vec::new());
    for (member, listed) in members.iter().zip(listed) {
        match listed {
            Ok(listed) => {
                let listed = String::from_utf8_lossy(&listed);
                files.extend(listed.lines().filter(|it| it.starts_with(&prefix)).map(String::from));
            }
            Err(why) => problems.push(why.finding(member, "the key cannot be copied to it")),
        }
    }
    files.sort();
    files.dedup();
    (files, problems)
}

/// Generates a key on this host under the name `staged`, and copies it to the other members.
fn distribute(here: &str, members: &[String], staged: &str) -> [Step; 2] {
    let others = members.iter().filter(|member| *member != here);
    let copies = others.map(|member| HostTask::copy(member, here, staged, staged, KEY_MODE));
    let generate = HostTask::run(here, format!("cman_keygen -f {}", shell_quote(staged)));
    [Step::Tasks(vec![generate]), Step::Tasks(copies.collect())]
}

/// A shell command that renames a staged key to `file`, if the host uses this `version`.
fn install(usual: &str, staged: &str, file: &str, version: u64) -> String {
    let [usual, staged, file] = [usual, staged, file].map(shell_quote);
    format!(
        "test \"$(cman_tool version | sed 's/.* //')\" = {version} || \
         {{ rm -f {staged}; echo another command has changed the configuration; exit 1; }}; \
         for f in {usual}{STAGED}*; do test \"$f\" = {staged} || rm -f \"$f\"; done; \
         mv -f {staged} {file}"
    )
}

/// The first version: all nodes accept the key.
fn announce(editor: &mut Editor, file: &str) -> Result<(), Finding> {
    editor.put(CMAN, "next_keyfile", file)
}

/// The second version: all nodes encrypt with the key, and no other one is configured.
fn activate(editor: &mut Editor, file: &str) -> Result<(), Finding> {
    editor.set(CMAN, "keyfile", file)?;
    let others = [(CMAN, "next_keyfile"), ("cluster.totem", "keyfile"), ("cluster.totem", "key")];
    others.into_iter().try_for_each(|(path, key)| editor.set(path, key, ""))
}

/// Waits until all members would start with this key, and refuse the previous one.
fn await_use(remote: Remote, members: Vec<String>, file: String) -> Step {
    let what = format!("the nodes use only {file}");
    let missing = move || {
        let (hosts, unreached) = collect::reports(&remote, &members, &ReportRequest::default());
        let is_late = |host: &Host| {
            host.conf().is_none_or(|conf| conf.cluster.ring.key != Key::File(file.clone()))
                || host.report.daemon.as_ref().is_some_and(|daemon| daemon.has_old_key)
        };
        let mut late = names_of(&hosts, is_late);
        late.extend(unreached.into_iter().flat_map(|it| it.nodes));
        (!late.is_empty()).then(|| list(&late))
    };
    Step::Until(what, Box::new(missing))
}

pub(super) fn locked_out(node: &str, force: bool) -> Finding {
    let what = "it is not a member, and cannot join after a change of the key";
    if force {
        Finding::warning(
            [node],
            what,
            format!("when it is back: cluster replace {}", operand(node)),
        )
    } else {
        Finding::problem([node], what, "start it first, or accept that with --force")
    }
}
