//! Makes a new machine a complete replacement of a host: its packages, its files and those of the
//! cluster, and its enabled units.
//!
//! Lists of users and repositories come first, because packages create users, and would give them
//! other numbers than on the other nodes. Services start at the next boot, not with their package.

mod accounts;
mod hardware;
mod packages;
mod plan;
mod units;

use std::collections::BTreeSet;
use std::io;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;

use self::accounts::Accounts;
use self::hardware::Hardware;
use self::packages::Packages;
use self::plan::Plan;
use super::{EXIT_DIFFERENT, EXIT_REFUSED, Session, unexpected};
use crate::control::{Adopted, Reply, Request};
use crate::disk;
use crate::hosts::{ADOPTION, OWN, uses_dpkg};
use crate::shell::DIRECTORY;

/// Files that the installation of packages uses.
const FIRST: [&str; 7] = [
    "/etc/apt",
    "/etc/passwd",
    "/etc/group",
    "/etc/shadow",
    "/etc/gshadow",
    "/etc/subuid",
    "/etc/subgid",
];

/// Unit of the manager that starts the services of the cluster. It starts again at the next boot.
const MANAGER: &str = "rgmanager.service";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(super) struct AdoptOptions {
    /// Keep the present files of this machine instead of those that its predecessor had.
    #[arg(long)]
    keep: bool,
    /// Only print what would be done.
    #[arg(long, short = 'n')]
    dry_run: bool,
    /// Print only results, and exit with 0 only if the machine is complete and ready to reboot.
    #[arg(long)]
    unattended: bool,
    /// Exit with 0 even if packages, files, units, disks or network cards are missing.
    #[arg(long, short)]
    force: bool,
}

impl Session<'_> {
    pub(super) fn adopt(&mut self, options: AdoptOptions) -> io::Result<u8> {
        let AdoptOptions { keep, dry_run, unattended, force } = options;
        let pending = self.paths.lib_dir.join(DIRECTORY).join(OWN).join(ADOPTION);
        let interrupted = if keep { None } else { Plan::read(&pending)? };
        let is_resumed = interrupted.is_some();
        let plan = match interrupted {
            None if keep => Some(Plan::default()),
            None => self.plan()?,
            plan => plan,
        };
        let Some(plan) = plan else { return Ok(EXIT_REFUSED) };
        let packages = Packages::missing(&plan);
        let enabled = if keep { BTreeSet::new() } else { units::enabled()? };
        // No working host has an empty list, so the predecessor has failed to make it.
        let lacks_packages = !keep && plan.packages.is_empty() && uses_dpkg();
        let lacks_units = plan.units.is_empty() && !enabled.is_empty();
        writeln!(self.out, "Packages: {}", summary(&packages.manual, lacks_packages))?;
        if !packages.automatic.is_empty() {
            let count = packages.automatic.len();
            writeln!(self.out, "Dependencies and recommended packages: {count}")?;
        }
        writeln!(self.out, "Units: {}", summary(&missing(&plan.units, &enabled), lacks_units))?;
        if dry_run {
            return Ok(0);
        }
        if !keep {
            plan.write(&pending)?;
        }
        let mut is_complete = !lacks_packages && !lacks_units;
        // An interrupted run may have left packages unconfigured.
        if !packages.is_empty() || is_resumed {
            // Would start services as soon as their packages are there, without their files.
            units::stop(MANAGER);
            let Some(_) = self.adopt_files(keep, &FIRST)? else { return Ok(EXIT_REFUSED) };
            match packages.install(unattended, self.out)? {
                Some(unavailable) => is_complete &= unavailable.is_empty(),
                None => return Ok(EXIT_DIFFERENT),
            }
        }
        let hardware = Hardware::read();
        let Some(adopted) = self.adopt_files(keep, &[])? else { return Ok(EXIT_REFUSED) };
        let Adopted { files, unavailable } = adopted;
        writeln!(self.out, "Files: {files} installed; backups have the replaced ones")?;
        for file in unavailable.keys() {
            writeln!(self.out, "Not installed: {file}, which was edited on the other nodes")?;
        }
        is_complete &= unavailable.is_empty();
        let installed = Hardware::read();
        let has_hardware = hardware.keep(&self.backups()?, self.out)?;
        if !keep && !lacks_units {
            // A machine that keeps its own settings of disks or networks needs their units.
            let mut spared = plan.enabled_before.clone();
            let has_own = installed != Hardware::read();
            spared.retain(|unit| has_own || !plan.disabled.contains(unit));
            is_complete &= units::set(&plan.units, &spared, self.out)?;
        }
        let succeeds = force || is_complete && (has_hardware || !unattended);
        if succeeds || !unattended {
            disk::remove(&pending)?;
        }
        if !unattended {
            let text = "Reboot this machine to start with its name, network and services.";
            writeln!(self.out, "{text}")?;
        }
        Ok(if succeeds { 0 } else { EXIT_DIFFERENT })
    }

    /// Gets the packages and units of the replaced host. Prints it if no other node has them, and
    /// returns `None`.
    fn plan(&mut self) -> io::Result<Option<Plan>> {
        let answer = self.request(&Request::Inventory)?;
        if let Reply::Refused(why) = &answer {
            writeln!(self.out, "Nothing was changed: {why}")?;
            return Ok(None);
        }
        let Reply::File { content: Some(text), .. } = answer else { return Err(unexpected()) };
        let text = BASE64_STANDARD.decode(text).map_err(io::Error::other)?;
        let inventory = Plan::parse(&String::from_utf8_lossy(&text));
        Ok(Some(Plan { enabled_before: units::enabled()?, ..inventory }))
    }

    /// Replaces files of this host, all without `files`. Returns `None` if this was refused, which
    /// is printed.
    fn adopt_files(&mut self, keep: bool, files: &[&str]) -> io::Result<Option<Adopted>> {
        let accounts = Accounts::read();
        let files = files.iter().map(|file| (*file).to_owned()).collect();
        let answer = self.request(&Request::Adopt { keep, files })?;
        if let Reply::Refused(why) = &answer {
            writeln!(self.out, "The files were not installed: {why}")?;
            return Ok(None);
        }
        let Reply::Adopted(adopted) = answer else { return Err(unexpected()) };
        let changed = accounts.renumber(&Accounts::read())?;
        if changed > 0 {
            writeln!(self.out, "Owners: {changed} files have the new numbers of their owners")?;
        }
        Ok(Some(adopted))
    }
}

fn missing(wanted: &BTreeSet<String>, present: &BTreeSet<String>) -> Vec<String> {
    wanted.difference(present).cloned().collect()
}

/// The missing packages or units, for the operator.
fn summary(names: &[String], is_unknown: bool) -> String {
    match names {
        _ if is_unknown => "unknown, because the replaced host has left no list".to_owned(),
        [] => "none missing".to_owned(),
        _ => names.join(" "),
    }
}

/// The first word of each line that a program prints. Nothing, if the host does not have it.
fn lines(program: &str, arguments: &[&str]) -> BTreeSet<String> {
    let output = Command::new(program).args(arguments).stderr(Stdio::null()).output();
    let text = output.map(|output| output.stdout).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    text.lines().filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
}
