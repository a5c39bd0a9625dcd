//! The part of a consent that keeps the configuration of this side. Among nodes that start together
//! the highest version number wins, so the consent raises it above that of any absent host. If that
//! of another history has won already, the consent activates the text of this one again.

use std::fmt::Display;
use std::fs;
use std::path::PathBuf;

use client::confdb::Edit;
use confdb::Configuration;
use control::Operation;

use super::{Side, connect};
use crate::cluster::CONF;
use crate::cluster::apply::autostarts;
use crate::cluster::command::Step;
use crate::cluster::config::with_stored_version;
use crate::cluster::doubt::{await_probes, check_caveats};
use crate::cluster::draft::written_file;
use crate::cluster::edit::Editor;
use crate::cluster::finding::Finding;
use crate::cluster::gate::approval::Approval;
use crate::cluster::gate::failed_stops;
use crate::cluster::host_report::Host;
use crate::cluster::live;
use crate::cluster::witness::corosync;
use crate::loader::Environment;
use crate::retry::retry;

/// The Unix time of 2026-01-01.
const EPOCH: i64 = 1_767_225_600;

/// The smallest increase.
const MIN_STEP: u32 = 1000;

/// A clock beyond this would leave too few of the 2³¹ versions.
const MAX_TIME: u32 = 2_100_000_000;

/// Versions from these on look like a Unix time, and like a date such as 2027010801.
const MIN_UNIX_TIME: u32 = 1_000_000_000;
const MIN_DATE: u32 = 2_000_000_000;

/// The version after a consent at the Unix time `now`: the present time in the notation of
/// `version`. A lost host stays below it if it counts its changes, uses the Unix time or a date, or
/// has had a consent and less than one change a second since.
fn raised(version: u32, now: i64) -> u32 {
    let time = match version {
        ..MIN_UNIX_TIME => Some(now.saturating_sub(EPOCH)),
        MIN_UNIX_TIME..MIN_DATE => Some(now),
        // Another time zone may have the next day.
        MIN_DATE.. => jiff::Timestamp::from_second(now.saturating_add(86_400))
            .ok()
            .and_then(|it| it.strftime("%Y%m%d99").to_string().parse().ok()),
    };
    let time = time.and_then(|it| u32::try_from(it).ok());
    let time = time.filter(|it| (MIN_STEP..MAX_TIME).contains(it)).unwrap_or(0);
    // A repeated consent must not get ahead of the clock, or it would outrank a later one.
    let is_repeated = time > 0 && time.abs_diff(version) < MIN_STEP;
    time.max(version.saturating_add(if is_repeated { 1 } else { MIN_STEP }))
}

fn marker() -> PathBuf {
    Environment::from_env().lib_dir().join("incomplete_restore")
}

/// The version that an earlier consent has not restored, and the one that was in use then.
fn marked() -> Option<(u64, u64)> {
    let text = fs::read_to_string(marker()).ok()?;
    let (version, given_up) = text.split_once(' ')?;
    version.parse().ok().zip(given_up.parse().ok())
}

/// The version that is still to be restored, unless that would undo a later change.
pub(super) fn pending(in_use: u64) -> Option<u64> {
    marked().filter(|(_, given_up)| *given_up == in_use).map(|(version, _)| version)
}

/// The refusal to call a consent complete whose restore a later change has overtaken.
pub(super) fn overtaken(here: &str, in_use: u64) -> Option<Finding> {
    let (version, _) = marked().filter(|(_, given_up)| *given_up != in_use)?;
    let what = format!(
        "an earlier consent has not restored version {version} of the configuration, and the other \
         history's text has been changed since"
    );
    let marker = text::quote(&marker().display().to_string()).to_string();
    let remedy = format!(
        "unless you keep that text, run cluster config restore {version}, and disable the services \
         that it disables; then: rm {marker}"
    );
    Some(Finding::problem([here], what, remedy))
}

/// The step that marks `version` as pending, because the register forgets it with its consent.
pub(super) fn mark(side: &Side, version: u64) -> Step {
    side.call(format!("note that version {version} is to be restored"), move |daemon| {
        let in_use = daemon.status().map_err(|why| why.to_string())?.config_version;
        // A full disk must not prevent a consent.
        let _ = fs::write(marker(), format!("{version} {in_use}"));
        Ok(())
    })
}

/// The step that brings back the text of this `version`, unless it is in use. The text comes last,
/// since its new number ends the mark.
pub(super) fn restore(side: &Side, version: u64) -> Step {
    let here = side.here.clone();
    Step::call(format!("restore version {version} of the configuration"), move || {
        let editor = with_stored_version(version, &here)
            .map_err(|why| not_restored(&here, version, &why.what))?;
        if !editor.is_changed() {
            let _ = fs::remove_file(marker());
            return Ok(Vec::new());
        }
        let (starting, disabled) = changed_autostarts(&editor);
        let mut steps = Vec::from_iter(disabled.iter().cloned().map(disable));
        steps.push(Step::later(move |_| {
            let failure = |why: &dyn Display| not_restored(&here, version, why);
            let approval = Approval::of_replaced(editor.tree());
            let mut daemon = connect().map_err(|why| failure(&why))?;
            editor.with_approval(approval).activate(&mut daemon).map_err(|why| failure(&why))?;
            let _ = fs::remove_file(marker());
            let copies = disabled.into_iter().map(|id| check_caveats(id, Operation::Disable));
            Ok(starting.iter().map(|id| stays_disabled(&here, id)).chain(copies).collect())
        }));
        Ok(steps)
    })
}

fn not_restored(here: &str, version: u64, why: &dyn Display) -> Finding {
    let copy = format!("{}.{version}", Environment::from_env().file().display());
    let remedy = format!(
        "the other history's text is still in use; correct {copy}, or copy it from another node, \
         and repeat the command"
    );
    Finding::problem([here], why.to_string(), remedy)
}

/// The services that only the restored text starts, and those that only it disables.
fn changed_autostarts(editor: &Editor) -> (Vec<String>, Vec<String>) {
    let given_up = autostarts(&confdb::load::parse(CONF, editor.original()).tree);
    let mut changed = autostarts(editor.tree());
    changed.retain(|id, starts| given_up.get(id).is_some_and(|it| it != starts));
    changed.keys().cloned().partition(|id| changed[id])
}

/// Disables a service or a clone, without a change of the configuration.
fn disable(id: String) -> Step {
    Step::later(move |cluster| {
        let facts = cluster.facts()?;
        let view = live::services(&facts)?;
        let names = Vec::from_iter(live::parts(view, &id).map(|(name, _)| name.clone()));
        let mut steps = failed_stops::before_disable(view, &names, false);
        steps.push(Step::Operate(names.clone(), Operation::Disable));
        steps.push(await_probes(names));
        Ok(steps)
    })
}

fn stays_disabled(here: &str, id: &str) -> Step {
    let what = format!("{id} stays disabled, although the restored text starts it");
    let remedy = format!("cluster service enable {}", text::quote(id));
    Step::Warn(Finding::warning([here], what, remedy))
}

/// The steps that raise the version. An LDAP directory has only one history, and needs none.
pub(super) fn steps(side: &Side, here: &Host, conf: &Configuration) -> Vec<Step> {
    let now = || jiff::Timestamp::now().as_second();
    if Environment::from_env().uses_directory() {
        return Vec::new();
    }
    if conf.tree.original().is_some() {
        let what = "a host that returns with a later corosync.conf may replace this one";
        let warning = Finding::warning([&here.name], what, "copy the file to it before it starts");
        let steps = corosync::set_version(here, raised(conf.cluster.config_version, now()));
        return steps.unwrap_or_else(|| vec![Step::Warn(warning)]);
    }
    vec![side.call("raise the version of the configuration".to_owned(), move |daemon| {
        let old = daemon.status().map_err(|why| why.to_string())?.config_version;
        let value = raised(u32::try_from(old).unwrap_or(u32::MAX), now()).to_string();
        let edit =
            [Edit::Set { path: "cluster".to_owned(), key: "config_version".to_owned(), value }];
        let version = retry(|| daemon.tree_edit(&edit)).map_err(|why| why.to_string())?.version;
        written_file(Environment::from_env().file(), version);
        Ok(())
    })]
}

#[cfg(test)]
mod tests {
    use super::{EPOCH, raised};

    #[test]
    fn a_later_consent_outranks_an_earlier_one_and_its_changes() {
        let (day, now) = (86_400, EPOCH + 30_000_000);
        assert!(raised(1, now + day) > raised(900, now) + 10_000);
        let repeated = (0..3).fold(5, |version, _| raised(version, now));
        assert!(raised(5, now + 10) > repeated, "{repeated}");
        assert_eq!(raised(2_026_010_101, now), 2_026_121_599, "a date as the version");
        assert!(raised(2_026_121_201, now + 2 * day) > raised(2_026_121_401, now) + 5, "two dates");
        assert_eq!(i64::from(raised(1_700_000_000, now)), now, "the Unix time as the version");
        for now in [0, EPOCH, now, i64::MAX] {
            assert!(raised(2_026_010_101, now) > 2_026_010_199, "{now}");
            assert!((1007..i32::MAX.unsigned_abs()).contains(&raised(7, now)), "{now}");
        }
    }
}
