//! Problems of the register: a side that waits, and records that a node cannot use.

use std::collections::BTreeSet;

use client::register::{Standing, View, Why};
use text::quote;

use crate::code::Code;
use crate::nodes::CHECK;
use crate::picture::{Picture, is_there, several};
use crate::problem::Found;

const CONSEQUENCE: &str = "pushes of files and promotions wait, and other services run";

const IDLE_CONSEQUENCE: &str =
    "no files or clones need it, but a change of the configuration may need --force";

/// The wait of this side. Without a quorum, that is the problem.
pub(crate) fn wait(picture: &Picture, view: &View) -> Option<(Code, Found)> {
    let Standing::Waiting { why, needs } = &view.standing else { return None };
    if !picture.status.quorum.quorate || !picture.is_settled() {
        return None;
    }
    let mut needs = needs.clone();
    if matches!(why, Why::Lost | Why::Voters) {
        // A member is needed if it was wiped or restored, and starting it cannot help.
        needs.retain(|id| !picture.node(*id).is_some_and(is_there));
    }
    let (me, nodes) = (&picture.status.me.name, names(picture, &needs));
    let start_or_accept =
        || format!("start {nodes}; if that is lost for good, run here: cluster accept-loss");
    let (predicate, remedy) = match why {
        // An upgrade has its own warning, and the report of each node has its record and disk.
        Why::Unused | Why::OldRelease | Why::NoQuorum | Why::Damaged | Why::Disk => return None,
        Why::Unfounded if needs.is_empty() => return None,
        Why::Forming => ("the register waits for its members".to_owned(), CHECK.to_owned()),
        Why::Unfounded => (format!("the first register waits for {nodes}"), start_or_accept()),
        Why::Lost | Why::Voters if needs.is_empty() => (
            "the register waits, because its members have lost their state".to_owned(),
            "to continue with the state that is left: cluster accept-loss".to_owned(),
        ),
        Why::Lost | Why::Voters => {
            (format!("{me} may have missed changes, and waits for {nodes}"), start_or_accept())
        }
        Why::Proof => (
            format!("the register waits for a proof that {nodes} is off"),
            format!("start or fence {nodes}; if it is off for good, run here: cluster accept-loss"),
        ),
        Why::Witness => (
            format!("the register waits for the witness, or for {nodes}"),
            format!("repair the witness, or {}", start_or_accept()),
        ),
        Why::Diverged => (
            format!("{me} has another history than {nodes}"),
            "on the node whose history is to stay: cluster accept-loss".to_owned(),
        ),
    };
    let found = Found { predicate, why: CONSEQUENCE.to_owned(), remedy, ..Found::default() };
    Some((Code::RegisterWaits, found))
}

/// Turns a problem of a register that nothing needs into a note. A disk that fails stays a problem.
pub(crate) fn make_note(code: &mut Code, found: &mut Found) {
    if *code == Code::RegisterWaits {
        IDLE_CONSEQUENCE.clone_into(&mut found.why);
    }
    if matches!(code, Code::RegisterWaits | Code::RegisterDamaged) {
        *code = Code::RegisterIdle;
    }
}

fn names(picture: &Picture, ids: &BTreeSet<u32>) -> String {
    let name =
        |id: &u32| picture.node(*id).map_or_else(|| format!("node {id}"), |it| it.name.clone());
    let names = Vec::from_iter(ids.iter().map(name));
    several(&Vec::from_iter(names.iter().map(String::as_str)))
}

fn of_node(code: Code, name: &str, texts: [&str; 3]) -> (Code, Found) {
    let [predicate, why, remedy] = texts.map(str::to_owned);
    let remedy = format!("on {}: {remedy}", quote(name));
    (code, Found { name: name.to_owned(), predicate, why, remedy, since: None })
}

/// `detail` has the path and the reason, also in the next two functions.
pub(crate) fn damaged(node: &str, detail: &str) -> (Code, Found) {
    let predicate = "is without the register, because its record is damaged";
    of_node(Code::RegisterDamaged, node, [predicate, detail, "cluster accept-loss"])
}

pub(crate) fn unwritable(node: &str, detail: &str) -> (Code, Found) {
    let remedy = "repair that disk, or free space on it";
    of_node(Code::RegisterUnstored, node, ["is unable to store the register", detail, remedy])
}

pub(crate) fn services_set_aside(node: &str, detail: &str) -> (Code, Found) {
    let predicate = "is keeping former records of services";
    of_node(Code::RegisterSetAside, node, [predicate, detail, "delete services.foreign"])
}

pub(crate) fn set_aside(node: &str, detail: &str) -> (Code, Found) {
    let predicate = "is keeping a former record of the register";
    of_node(Code::RegisterSetAside, node, [predicate, detail, "delete register.aside"])
}
