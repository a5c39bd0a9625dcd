//! Problems that only one node can observe, from the reports that every node sends to all others.
//!
//! A member with a missing or old report is a problem too, because its state is unknown.
//! The report of a program ends with that program, so the need for a program always follows from
//! the configuration, and never from its own report.

use client::Node;
use client::faults::{FILES, Fault, FaultKind, NodeFaults};
use text::quote;

use crate::code::Code;
use crate::nodes::CHECK;
use crate::picture::{Picture, is_there};
use crate::problem::{Found, List};
use crate::{register, unused};

const UPGRADE: &str =
    "upgrade it to 0.5 first, or stop the cluster and upgrade all nodes (docs/upgrade.md)";

const INSTALL_FILES: &str = "apt install ./cluster-files_*.deb; systemctl start cluster-files";

/// The program whose reports the crate `control` judges, also when they are old.
const WITNESS: &str = "cluster-witness";

/// The problems in the reports of all nodes, except those of the witness and of `cluster-files`.
pub(crate) fn problems(picture: &Picture, reports: &[NodeFaults]) -> List {
    let mut list = List::new();
    for report in reports {
        let Some(node) = picture.node(report.node) else { continue };
        let found = report.all().flat_map(|(program, fault)| judge(picture, node, program, fault));
        for problem in found {
            // Several nodes report the same old node, link or lock.
            if !list.contains(&problem) {
                list.push(problem);
            }
        }
        list.extend(missing_files(node, report));
        // The ring explains a missing report while it forms.
        if picture.is_settled() {
            list.extend(unknown(node, report, reports));
            list.extend(old_report(node, report, picture));
            list.extend(waits(node, report, picture));
        }
    }
    list
}

/// Whether a node reports that it ignores this one for its release.
pub(crate) fn is_too_old(node: &Node, reports: &[NodeFaults]) -> bool {
    reports.iter().flat_map(|it| it.of_kind(FaultKind::OldRelease)).any(|it| it.node == node.id)
}

fn found(code: Code, name: &str, texts: [&str; 3]) -> (Code, Found) {
    let [predicate, why, remedy] = texts.map(str::to_owned);
    (code, Found { name: name.to_owned(), predicate, why, remedy, since: None })
}

fn unknown(node: &Node, report: &NodeFaults, all: &[NodeFaults]) -> Option<(Code, Found)> {
    let [why, remedy] = if all.iter().all(|it| it.able) {
        ["no report of local problems has arrived", CHECK]
    } else {
        ["no local problems are reported while a node runs an older release", "finish the upgrade"]
    };
    let texts = ["is in an unknown state", why, remedy];
    (is_there(node) && !report.is_complete()).then(|| found(Code::NodeUnknown, &node.name, texts))
}

/// A program of another node has stopped repeating its report, so its faults are unknown.
fn old_report(node: &Node, report: &NodeFaults, picture: &Picture) -> Option<(Code, Found)> {
    if node.id == picture.status.me.id || !report.is_complete() {
        return None;
    }
    let mut programs = report.programs.iter();
    let (program, _) = programs.find(|(name, faults)| faults.is_none() && *name != WITNESS)?;
    let why = format!("its report about {program} is old, so a program may hang there");
    let remedy = format!("on {}: cluster status", quote(&node.name));
    Some(found(Code::NodeUnknown, &node.name, ["is in an unknown state", &why, &remedy]))
}

fn missing_files(node: &Node, report: &NodeFaults) -> Option<(Code, Found)> {
    report
        .of_kind(FaultKind::NeedsFiles)
        .next()
        .filter(|_| !report.programs.contains_key(FILES))?;
    let remedy = format!("on {}: {}", quote(&node.name), text::for_this_system(INSTALL_FILES));
    let why = "it is in a group of files, and no cluster-files of this release runs there";
    let texts = ["is without new versions of its files", why, &remedy];
    Some(found(Code::ProgramMissing, &node.name, texts))
}

/// The conditions that another node waits for, and this one does not.
fn waits(node: &Node, report: &NodeFaults, picture: &Picture) -> Option<(Code, Found)> {
    let waits = report.of_kind(FaultKind::Wait).map(|it| &it.detail);
    let waits = waits.filter(|it| !picture.status.waits.contains(it));
    let why = Vec::from_iter(waits.map(|it| format!("for {it}"))).join("; ");
    (node.id != picture.status.me.id && !why.is_empty())
        .then(|| found(Code::NodeWaits, &node.name, ["is waiting", &why, CHECK]))
}

fn judge(picture: &Picture, node: &Node, program: &str, fault: &Fault) -> List {
    let (name, detail, me) = (node.name.as_str(), fault.detail.as_str(), picture.status.me.id);
    let other = picture.node(fault.node);
    let other_name = other.map_or_else(|| format!("node {}", fault.node), |it| it.name.clone());
    vec![match fault.kind() {
        FaultKind::Unused => return unused_files(name, detail),
        FaultKind::Unstored => unstored(name, detail),
        FaultKind::ExposedFile => exposed_file(name, detail),
        FaultKind::CachedCopy if node.id != me => {
            let predicate = "is using its last good copy of the configuration";
            found(Code::OldConfiguration, name, [predicate, detail, CHECK])
        }
        FaultKind::LinkDown if node.id != me && fault.node != me && other.is_some_and(is_there) => {
            let (first, second) = (name.min(&other_name), name.max(&other_name));
            let predicate = format!("is not reached on link {detail} by {first}");
            let why = "messages take other links, or are relayed";
            found(Code::LinkDown, second, [&predicate, why, crate::nodes::CHECK_LINK])
        }
        FaultKind::OldRelease => old_release(&other_name, detail),
        FaultKind::OtherHost => other_host(&other_name),
        FaultKind::Guest => guest(&other_name, picture),
        FaultKind::OldManager => {
            let predicate = format!("is without a working {program}, and recovers nothing");
            let why = format!("the one on {other_name} is older than release 0.5");
            found(
                Code::OldManager,
                name,
                [&predicate, &why, &format!("on {other_name}: {UPGRADE}")],
            )
        }
        FaultKind::NoDeviceVote => {
            let why =
                "the quorum device votes only on other nodes, so their loss may cost the quorum";
            let remedy = "check the program of the device there, its log, and its disk or server";
            found(Code::VotesMissing, name, ["is without the vote of the device", why, remedy])
        }
        FaultKind::LocksBlocked => {
            found(Code::LocksBlocked, "", ["no lock is granted", detail, ""])
        }
        FaultKind::UnsafeSetting => {
            let texts = ["the configuration has an unsafe setting", detail, "correct it"];
            found(Code::UnsafeSetting, "", texts)
        }
        FaultKind::RegisterDamaged => register::damaged(name, detail),
        FaultKind::RegisterSetAside if program == "rgmanager" => {
            register::services_set_aside(name, detail)
        }
        FaultKind::RegisterSetAside => register::set_aside(name, detail),
        FaultKind::RegisterDisk => register::unwritable(name, detail),
        FaultKind::Unspecified => {
            found(Code::NodeFault, name, ["is reporting a problem", detail, CHECK])
        }
        // This node judges its own copy and links by its status, and the others have own functions.
        FaultKind::CachedCopy
        | FaultKind::LinkDown
        | FaultKind::Wait
        | FaultKind::Witness
        | FaultKind::NeedsFiles
        | FaultKind::Files => return List::new(),
    }]
}

fn other_host(name: &str) -> (Code, Found) {
    let why = "a host has tried to join under its id, and another machine or installation had that";
    let remedy = format!(
        "switch off the host that is not to stay. If that one was the last member, restore the \
         quorum, and where fenced runs: cluster fence confirm {}. Then start the other one",
        quote(name)
    );
    found(Code::OtherHost, name, ["is refused on another host", why, &remedy])
}

fn guest(name: &str, picture: &Picture) -> (Code, Found) {
    let why = "a refused version adds it, so a host at its address gets the key for ten minutes";
    let version = picture.status.config_version;
    let remedy = format!(
        "start it, and repeat the change; or activate a version without it, which for a \
         cluster.conf is: cluster config restore {version}"
    );
    found(Code::KeyExposed, name, ["is awaited, although it is not configured", why, &remedy])
}

fn old_release(name: &str, release: &str) -> (Code, Found) {
    let predicate = format!("is ignored for running release {release}");
    let why = "only nodes of the last release can share a ring with this one";
    found(Code::OldRelease, name, [&predicate, why, UPGRADE])
}

fn unstored(name: &str, error: &str) -> (Code, Found) {
    let why = format!("{error}; after a restart, it would use an older version");
    let remedy = format!(
        "on {}: let the daemon replace that file; it tries again every second",
        quote(name)
    );
    found(Code::ConfigurationUnstored, name, ["could not store the configuration", &why, &remedy])
}

fn exposed_file(name: &str, error: &str) -> (Code, Found) {
    let path = error.rsplit_once(": ").map_or(error, |(path, _)| path);
    let why = format!("the daemon cannot change the mode of {error}");
    let remedy =
        format!("on {}: make the file writable, then: chmod o= {}", quote(name), quote(path));
    found(Code::PasswordsExposed, name, ["is showing secrets to every user", &why, &remedy])
}

fn unused_files(name: &str, value: &str) -> List {
    if let Some(version) = value.strip_prefix("cluster.conf ") {
        let why = "after a restart, it may stay out of the cluster, or not start";
        let remedy = format!(
            "on {}: cluster config restore {version}; or, to activate the file, raise its \
             config_version and run: cman_tool version -r",
            quote(name)
        );
        let texts = ["reported a cluster.conf that is not in use", why, &remedy];
        return vec![found(Code::FileUnused, name, texts)];
    }
    if let Some(path) = value.strip_prefix("keyfile ") {
        let why = "it is missing or has another key, so the node would not join after a restart";
        let remedy = format!(
            "copy {} from another member to {}; or, if all members have a new key there, raise \
             config_version and run: cman_tool version -r",
            quote(path),
            quote(name)
        );
        let texts = ["reported a key file that is not in use", why, &remedy];
        return vec![found(Code::FileUnused, name, texts)];
    }
    if let Some((why, remedy)) = value.strip_prefix("own name ").and_then(|it| it.rsplit_once("; "))
    {
        let remedy = format!("on {}: {remedy}", quote(name));
        let texts = ["reported a name that does not resolve to its address", why, &remedy];
        return vec![found(Code::FileUnused, name, texts)];
    }
    if let Some(version) = value.strip_prefix("directory ") {
        let why = "a node that restarts would read it, and may stay out of the cluster";
        let remedy = format!("with rhcsConfig-version above {version}, run: cman_tool version -r");
        let texts = ["reported a configuration in LDAP that is not in use", why, &remedy];
        return vec![found(Code::FileUnused, name, texts)];
    }
    let why = "a setting was changed at run time, or a reload or restart is missing, was refused, \
               or waits for another node";
    let problem = |(what, remedy): (String, &str)| {
        found(Code::FileUnused, name, [&format!("reported that {what}"), why, remedy])
    };
    unused::differences(value).into_iter().map(problem).collect()
}
