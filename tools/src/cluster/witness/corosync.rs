//! Changes the witness in a `corosync.conf`. Comments and all other sections stay as they are. This
//! node writes its file, and a reload brings the text to the others.

use std::path::Path;

use confdb::Configuration;
use confdb::load::configuration;
use confdb::witness::Address;
use rustix::fs::{Access, access};

use super::Switch;
use super::store::attributes;
use crate::cluster::command::{Checked, Step};
use crate::cluster::edit::finding_of;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::plan::{Action, CONF_MODE, HostTask, shell_quote};
use crate::loader::Environment;

/// Whether Proxmox VE overwrites the file of each node with one of its own.
pub(in crate::cluster) fn is_of_proxmox() -> bool {
    Path::new("/etc/pve/corosync.conf").exists()
}

pub(super) fn switch(
    here: &Host,
    conf: &Configuration,
    text: &str,
    new: Option<&Address>,
) -> Checked<Switch> {
    let refuse = |what: &str| {
        let remedy = "see /usr/share/doc/clusterd/docs/witness.md for the section to write";
        Err(Finding::problem([&here.name], what, remedy).into())
    };
    // The reload would also activate these differences.
    let unused = here.report.unused.lines().next().unwrap_or_default();
    if is_of_proxmox() {
        return refuse("Proxmox VE writes its corosync.conf, so this command cannot change it");
    } else if !unused.is_empty() {
        let what = format!("its files differ from the settings in use: {unused}");
        return Err(Finding::problem([&here.name], what, "reload them first").into());
    }
    let changed = with_next_version(&with_witness(text, conf, new));
    let read = configuration("corosync.conf", changed.as_bytes()).map_err(|problems| {
        Vec::from_iter(problems.into_iter().map(|it| finding_of(it, &here.name, true)))
    })?;
    if super::store::address(&read).as_ref() != new {
        return refuse("its corosync.conf has no section quorum with a provider");
    }
    let former = with_next_version(&with_next_version(text));
    Ok(Switch { forth: activate(here, changed), back: activate(here, former) })
}

/// The steps that set `config_version`. `None` if the file is read-only, or if the reload would
/// also activate other changes of the files.
pub(in crate::cluster) fn set_version(here: &Host, version: u32) -> Option<Vec<Step>> {
    let (report, environment) = (&here.report, Environment::from_env());
    let text = report.corosync_conf.as_ref().or(report.conf.as_ref())?;
    let mut paths = environment.file_in_use().ancestors().take(2);
    let is_writable = paths.all(|it| access(it, Access::WRITE_OK).is_ok());
    (is_writable && report.unused.trim().is_empty())
        .then(|| activate(here, with_version(text, version)))
}

fn activate(here: &Host, text: String) -> Vec<Step> {
    let path = Environment::from_env().file_in_use().display().to_string();
    // The write keeps the previous file, whose owner and mode the tools of Pacemaker expect.
    let reload = format!(
        "f={}; chmod --reference=\"$f.old\" \"$f\" && chown --reference=\"$f.old\" \"$f\" && \
         cman_tool version -r || {{ mv \"$f.old\" \"$f\"; exit 1; }}",
        shell_quote(&path)
    );
    let action = Action::Write { path, mode: CONF_MODE, text };
    let tasks = [HostTask { host: here.name.clone(), action }, HostTask::run(&here.name, reload)];
    vec![Step::Reload(tasks.into())]
}

fn with_version(text: &str, version: u32) -> String {
    let line = |(path, line): (String, &str)| match path.as_str() {
        "totem.config_version" => String::new(),
        "totem.}" => format!("    config_version: {version}\n{line}\n"),
        _ => format!("{line}\n"),
    };
    paths(text).map(line).collect()
}

/// Each line, with the names of the sections that it opens, closes or is in, and with its key.
fn paths(text: &str) -> impl Iterator<Item = (String, &str)> {
    let mut open: Vec<&str> = Vec::new();
    text.lines().map(move |line| {
        let content = Some(line.trim()).filter(|it| !it.starts_with('#')).unwrap_or_default();
        let mut path = open.clone();
        if let Some(name) = content.strip_suffix('{') {
            open.push(name.trim());
            path.push(name.trim());
        } else if content == "}" {
            open.pop();
            path.push("}");
        } else {
            path.push(content.split(':').next().unwrap_or_default().trim());
        }
        (path.join("."), line)
    })
}

/// Raises `config_version`, if the text has one.
fn with_next_version(text: &str) -> String {
    let line = |(path, line): (String, &str)| {
        let pair = line.split_once(':').filter(|_| path == "totem.config_version");
        let next = |(key, value): (&str, &str)| {
            Some(format!("{key}: {}\n", value.trim().parse::<u64>().ok()?.checked_add(1)?))
        };
        pair.and_then(next).unwrap_or_else(|| format!("{line}\n"))
    };
    paths(text).map(line).collect()
}

/// Replaces the quorum device. As in a `cluster.conf`, two nodes without one get `two_node`.
fn with_witness(text: &str, conf: &Configuration, new: Option<&Address>) -> String {
    let (voting, nodes) = (&conf.cluster.voting, &conf.cluster.nodes);
    let two_node = new.is_none() && nodes.len() == 2;
    let mut added = Vec::new();
    if voting.expected_votes_configured.is_some() {
        let votes = nodes.iter().map(|it| it.votes).fold(new.is_some().into(), u32::saturating_add);
        added.push(format!("expected_votes: {votes}"));
    }
    added.extend(two_node.then(|| "two_node: 1".to_owned()));
    if let Some(address) = new {
        added.extend(["device {", "    model: witness", "    witness {"].map(str::to_owned));
        added.extend(attributes(address).iter().map(|(key, it)| format!("        {key}: {it}")));
        added.extend(["    }", "}"].map(str::to_owned));
    }
    let mut result = String::new();
    for (path, line) in paths(text) {
        if path == "quorum.}" {
            result.extend(added.drain(..).map(|it| format!("    {it}\n")));
        }
        let key = path.strip_prefix("quorum.").and_then(|it| it.split('.').next());
        let is_replaced = matches!(key, Some("device" | "two_node" | "expected_votes"))
            || key == Some("wait_for_all") && (voting.two_node || two_node);
        result.extend((!is_replaced).then(|| format!("{line}\n")));
    }
    result
}

#[cfg(test)]
mod tests;
