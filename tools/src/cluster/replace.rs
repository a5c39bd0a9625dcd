//! `cluster replace`: a machine takes the place of a failed node. With `--adopt`, a blank machine
//! also gets the packages, files and units of that node.

mod adoption;
mod host_keys;
mod machine;
mod packages;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use confdb::Configuration;

use super::access::lock_out;
use super::command::{Checked, Status, Step};
use super::fence::probe;
use super::finding::Finding;
use super::flags::ChangeOptions;
use super::host_report::Host;
use super::nodes::NodeChange;
use super::plan;
use super::remote::Remote;
use super::witness::store;
use super::{Session, node_names};

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct ReplaceOptions {
    /// Name of the failed node.
    node: String,
    /// Name of the new machine, if it differs. Not with --adopt.
    by: Option<String>,
    /// With --adopt: package files of the cluster. Default: the repositories of the machine.
    #[arg(value_name = "FILE.deb", requires = "adopt")]
    files: Vec<PathBuf>,
    /// Also give a blank machine the packages, files and units of the node, and reboot it.
    #[arg(long)]
    adopt: bool,
    /// Continue if packages, files, units, disks or network cards of the node are missing.
    #[arg(short, long, requires = "adopt")]
    force: bool,
    /// With --adopt: time out if a step takes longer than this many seconds.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 1800)]
    #[arg(requires = "adopt")]
    seconds: u32,
    #[command(flatten)]
    change_options: ChangeOptions,
}

impl ReplaceOptions {
    /// Plans how the machine joins. `hosts` has its report, if it has replied.
    fn plan(&self, remote: &Remote, here: &Host, hosts: &[Host]) -> Checked<Vec<Step>> {
        let Some(new) = hosts.first() else { return Ok(Vec::new()) };
        let mut steps =
            plan::change::replace(here, &self.node, new, self.change_options.overwrite)?;
        let foreign = probe::inherited(remote, here, &self.node, &new.name);
        if !foreign.is_empty() {
            return Err(foreign);
        }
        // A lost witness can be changed only when all nodes are members, so its failure must not
        // prevent the join. The lock-out then fails when it waits for the record.
        let failure = store::prove_join(remote, here, hosts)?;
        if let Some(problem) = lock_out::objection(remote, here, new, &self.node) {
            return Err(problem.into());
        }
        if new.name != self.node || !lock_out::is_same_host(remote, here, new) {
            lock_out::record(&mut steps, here, &self.node, BTreeSet::new())?;
            if let Some(Finding { nodes, what, .. }) = failure {
                let node = &self.node;
                let remedy = format!("the old host of {node} has to stay off until this succeeds");
                steps.insert(0, Step::Warn(Finding::warning(nodes, what, remedy)));
            }
        } else {
            steps.extend(lock_out::assumption(remote, here, new));
        }
        Ok(steps)
    }
}

impl Session<'_, '_, '_> {
    pub(super) fn replace(&mut self, options: &ReplaceOptions) -> Status {
        if options.adopt {
            return self.replace_and_adopt(options);
        }
        let ReplaceOptions { node, by, change_options, .. } = options;
        let new = by.as_ref().unwrap_or(node);
        if self.options.verbose {
            // No step is printed until the plan is complete, which can take long with a witness.
            self.note(format_args!("inspecting the hosts, and testing any witness"))?;
        }
        let remote = self.remote([new]);
        let (mut change, here) = self.plan_join(std::slice::from_ref(new), |here, hosts| {
            options.plan(&remote, here, hosts)
        })?;
        let is_same = change.hosts.iter().any(|it| lock_out::is_same_host(&remote, &here, it));
        let is_blank = change.hosts.iter().all(|host| host.report.conf.is_none());
        let dropped = Vec::from_iter((!is_same || new != node).then(|| node.clone()));
        let NodeChange { plan, remote, conf, .. } = &mut change;
        plan.steps.splice(0..0, dropped.iter().map(|it| lock_out::evict(remote, &here, it)));
        plan.steps.push(self.replace_keys(remote, conf, [node, new]));
        plan.steps.push(self.lock_out(remote, &here, conf, dropped));
        if is_blank && new == node && copies(node).is_dir() {
            let command = format!("cluster replace {}", text::operand_with(node, "--adopt"));
            self.note(format_args!(
                "to give a new machine the packages and files of {node}: {command}"
            ))?;
        }
        change.plan.result = if new == node {
            format!("{node} is replaced")
        } else {
            format!("{new} has replaced {node}")
        };
        self.change_nodes(change, change_options.dry_run)
    }

    /// The step after which the nodes accept the ssh keys of the new machine, and not the old ones.
    fn replace_keys(&self, remote: &Remote, conf: &Configuration, names: [&String; 2]) -> Step {
        let [old, new] = names;
        let nodes = node_names(conf).into_iter().filter(|it| it != old).chain([new.clone()]);
        self.exchange_keys(remote, &Vec::from_iter(nodes), conf).into()
    }
}

/// Directory with the copies that this host keeps of a node: `files` and `state/inventory`.
fn copies(node: &str) -> PathBuf {
    crate::loader::Environment::from_env().lib_dir().join("files/hosts").join(node)
}
