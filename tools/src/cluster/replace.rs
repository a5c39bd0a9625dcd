//! `cluster replace`: a machine takes the place of a failed node. With `--adopt`, a blank machine
//! also gets the packages, files and units of that node.

mod adoption;
mod host_keys;
mod machine;
mod packages;

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;

use super::host_report::Host;
use super::options::ChangeOptions;
use super::plan::{self, PlanResult, Stages};
use super::{NAME, Session};

/// Directory in which `cluster-files` keeps the files of the other hosts.
const COPIES: &str = "/var/lib/cluster/files/hosts";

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
    fn plan(&self, here: &Host, hosts: &[Host]) -> PlanResult {
        let overwrite = self.change_options.overwrite;
        match hosts {
            [new, ..] => plan::change::replace(here, &self.node, new, overwrite),
            [] => Ok(Stages::new()),
        }
    }
}

impl Session<'_, '_, '_> {
    pub(super) fn replace(&mut self, options: &ReplaceOptions) -> io::Result<u8> {
        if options.adopt {
            return self.replace_and_adopt(options);
        }
        let ReplaceOptions { node, by, change_options, .. } = options;
        let new = by.as_ref().unwrap_or(node);
        let (is_blank, is_other_host) = (Cell::new(false), Cell::new(false));
        let lock_out = self.local_host(&[]).ok().and_then(|(here, _)| self.lock_out(&here));
        let status = self.change(std::slice::from_ref(new), change_options, |here, hosts| {
            is_blank.set(hosts.iter().all(|host| host.report.conf.is_none()));
            is_other_host.set(is_blank.get() || new != node);
            let mut stages = options.plan(here, hosts)?;
            stages.extend(lock_out.clone().filter(|_| is_other_host.get()).map(|task| vec![task]));
            Ok(stages)
        })?;
        if is_other_host.get() {
            self.warn_of_old_host(node, status)?;
        }
        if is_blank.get() && new == node && copies(node).is_dir() && !self.options.json {
            let command = format!("cluster replace {} --adopt", text::quote(node));
            let text = format!("to give a new machine the packages and files of {node}");
            writeln!(self.streams.err, "{NAME}: {text}: {command}")?;
        }
        Ok(status)
    }
}

/// Directory with the copies that this host keeps of a node: `files` and `state/inventory`.
fn copies(node: &str) -> PathBuf {
    Path::new(COPIES).join(node)
}
