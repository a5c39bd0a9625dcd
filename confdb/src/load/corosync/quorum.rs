//! Converts `quorum`. Votes are counted as documented in votequorum(5), and options that exclude
//! each other are turned off as by Corosync. Options that allow a split brain get a safe meaning.

use super::keys::{DEVICE, QUORUM, WITNESS};
use super::translation::Translation;
use crate::error::{Fault, quoted};
use crate::hazard::Hazard;
use crate::tree::Handle;
use crate::witness::MODEL;

/// Default of `device.timeout`, milliseconds.
const DEVICE_TIMEOUT: &str = "10000";

/// The only quorum provider of Corosync 2 and later.
const PROVIDER: &str = "corosync_votequorum";

/// Options of the section.
#[derive(Clone)]
struct Rules {
    two_node: bool,
    /// `lowest`, `highest`, or node ids.
    tie_breaker: Option<String>,
    last_man_standing: bool,
    allow_downscale: bool,
    /// `None` if the key is missing.
    wait_for_all: Option<bool>,
}

pub(super) fn translate(it: &mut Translation<'_>) {
    let quorum = it.section("quorum");
    it.check_keys(quorum, &[&QUORUM]);
    let is_on = |it: &mut Translation<'_>, key| it.is_on(quorum, key) == Some(true);
    let node = it.text(quorum, "auto_tie_breaker_node").map(|(node, _)| node);
    let written = Rules {
        two_node: is_on(it, "two_node"),
        tie_breaker: is_on(it, "auto_tie_breaker").then(|| node.unwrap_or("lowest".to_owned())),
        last_man_standing: is_on(it, "last_man_standing"),
        allow_downscale: is_on(it, "allow_downscale"),
        wait_for_all: it.is_on(quorum, "wait_for_all"),
    };
    if is_on(it, "expected_votes_tracking") {
        let what = "no effect: the expected votes follow this file, which all members share";
        it.warning(quorum, Some("expected_votes_tracking"), what);
    }
    let votes = votes(it);
    let has_provider = provider(it, quorum, &votes);
    store_written(it, &written, has_provider && votes == [1, 1]);
    let written_wait = written.wait_for_all;
    let mut rules = in_force(it, quorum, written, &votes);
    // Without a provider, Corosync treats every partition as quorate, as with two_node.
    rules.two_node |= !has_provider && votes == [1, 1] && rules.tie_breaker.is_none();
    if !has_provider {
        rules.wait_for_all = it.is_on(quorum, "wait_for_all");
        rules.two_node &= votes == [1, 1];
    }
    device(it, quorum, &rules, votes.len());
    make_safe(it, quorum, &mut rules, written_wait, votes.len());
    for (key, on) in [
        ("two_node", rules.two_node),
        ("last_man_standing", rules.last_man_standing),
        ("allow_downscale", rules.allow_downscale),
        ("wait_for_all", rules.wait_for_all == Some(true)),
    ] {
        if on {
            it.put(it.cman, key, "1", it.position(quorum, key));
        }
    }
    if let Some(node) = rules.tie_breaker {
        it.put(it.cman, "auto_tie_breaker", node, it.position(quorum, "auto_tie_breaker"));
    }
    let key = "last_man_standing_window";
    if let Some(window) = it.number(quorum, key, 0..=u32::MAX).filter(|_| rules.last_man_standing) {
        let window = window.clamp(1, i32::MAX.unsigned_abs());
        it.put(it.cman, key, window.to_string(), it.position(quorum, key));
    }
    if let Some(expected) = it.positive(quorum, "expected_votes") {
        let position = it.position(quorum, "expected_votes");
        it.put(it.cman, "expected_votes", expected.to_string(), position);
    }
}

/// Votes of each node. Invalid numbers are reported with the nodes.
fn votes(it: &Translation<'_>) -> Vec<u64> {
    let nodes = it.sections(it.section("nodelist"), "node");
    let votes = |node: &Handle| it.text(Some(*node), "quorum_votes")?.0.parse::<u32>().ok();
    nodes.iter().map(|node| votes(node).unwrap_or(1).into()).collect()
}

/// Stores the rules for [`super::Details::written_rules`].
fn store_written(it: &mut Translation<'_>, written: &Rules, is_pair: bool) {
    let two_node = written.two_node && is_pair && written.tie_breaker.is_none();
    let lowers = written.last_man_standing || written.allow_downscale;
    if lowers || written.wait_for_all.unwrap_or(two_node) {
        it.put(it.cman, "written_wait_for_all", "1", None);
    }
    if let Some(node) = &written.tie_breaker {
        it.put(it.cman, "written_tie_breaker", node.clone(), None);
    }
}

/// Turns off the options that Corosync turns off, and fills in `wait_for_all`.
fn in_force(it: &mut Translation<'_>, quorum: Option<Handle>, all: Rules, votes: &[u64]) -> Rules {
    let mut rules = all;
    let waits = *rules.wait_for_all.get_or_insert(rules.two_node);
    let mut warn = |key, what: &str| it.warning(quorum, Some(key), what);
    if let Some(node) = rules.tie_breaker.take() {
        rules.tie_breaker = tie_breaker(&node);
        if rules.tie_breaker.is_none() {
            let what = "auto_tie_breaker is off: write lowest, highest, or ids with blanks between";
            warn("auto_tie_breaker_node", what);
        }
    }
    if rules.two_node && rules.tie_breaker.is_some() {
        rules.two_node = false;
        warn("two_node", "no effect beside auto_tie_breaker: remove one of the two");
    }
    if votes.iter().sum::<u64>() % 2 == 1 && !waits && rules.tie_breaker.take().is_some() {
        warn("auto_tie_breaker", "no effect with an odd number of votes: write wait_for_all: 1");
    }
    if rules.last_man_standing && votes.iter().any(|votes| *votes > 1) {
        rules.last_man_standing = false;
        warn("last_man_standing", "no effect: a node has more than one vote");
    }
    rules
}

/// Ignores `two_node` with more than two nodes, and lets rules that lower the expected votes wait
/// for all nodes. Stores the replaced settings for [`crate::cluster::voting::Voting::literal`].
fn make_safe(
    it: &mut Translation<'_>,
    quorum: Option<Handle>,
    rules: &mut Rules,
    written_wait: Option<bool>,
    nodes: usize,
) {
    let (two_node, waits) = (rules.two_node, rules.wait_for_all == Some(true));
    if two_node && nodes > 2 {
        (rules.two_node, rules.wait_for_all) = (false, written_wait);
        let what =
            format!("two_node is ignored: it would let each of the {nodes} nodes be quorate");
        let fault = Fault::new(what).expected("no two_node");
        it.hazard(Hazard::TwoNodeWithMoreNodes, quorum, "two_node", fault);
    }
    if rules.last_man_standing || rules.allow_downscale {
        rules.wait_for_all = written_wait.or(Some(true));
        if written_wait == Some(false) && !rules.two_node {
            let what = "the expected votes can fall, so nodes that were left out can become \
                        quorate beside the others";
            let fault = Fault::new(what).expected("no wait_for_all, or 1");
            it.hazard(Hazard::LoweringWithoutWait, quorum, "wait_for_all", fault);
        }
    }
    if (two_node, waits) != (rules.two_node, rules.wait_for_all == Some(true)) {
        for (key, on) in [("literal_two_node", two_node), ("literal_wait_for_all", waits)] {
            it.put(it.cman, key, if on { "1" } else { "0" }, None);
        }
    }
}

/// Parses `auto_tie_breaker_node`. As in Corosync, a list ends with the first character that is
/// neither a digit nor a blank.
fn tie_breaker(text: &str) -> Option<String> {
    if matches!(text, "lowest" | "highest") {
        return Some(text.to_owned());
    }
    let list = text.split(|c: char| !c.is_ascii_digit() && !c.is_whitespace()).next()?;
    let ids = list.split_whitespace().map_while(|id| id.parse::<u32>().ok().filter(|id| *id > 0));
    let ids: Vec<String> = ids.map(|id| id.to_string()).collect();
    (!ids.is_empty()).then(|| ids.join(" "))
}

/// Converts the quorum device. Like Corosync, ignores a device without a model.
fn device(it: &mut Translation<'_>, quorum: Option<Handle>, rules: &Rules, nodes: usize) {
    let Some(device) = it.sections(quorum, "device").first().copied() else { return };
    let Some((model, _)) = it.text(Some(device), "model") else { return };
    let is_witness = model == MODEL;
    if it.text(quorum, "provider").is_none() {
        if is_witness {
            it.error(quorum, None, format!("a witness needs provider: {PROVIDER}"));
        }
        return;
    }
    if is_witness {
        for witness in it.sections(Some(device), "witness") {
            it.check_keys(Some(witness), &[&WITNESS]);
        }
    }
    it.check_keys(Some(device), &[&DEVICE]);
    for (key, on) in [
        ("two_node", rules.two_node),
        ("auto_tie_breaker", rules.tie_breaker.is_some()),
        ("last_man_standing", rules.last_man_standing),
        ("allow_downscale", rules.allow_downscale),
    ] {
        if on {
            let what =
                format!("{key} cannot be combined with a quorum device: remove one of the two");
            it.error(quorum, Some(key), what);
        }
    }
    let has_votes = is_witness || it.text(Some(device), "votes").is_some();
    if !has_votes && it.positive(quorum, "expected_votes").is_some() {
        let what = "the device has no votes, which it needs beside expected_votes: add votes, or \
                    remove expected_votes";
        it.error(Some(device), None, what);
    }
    let element = it.create(it.cluster, "quorum", quorum);
    let copy = it.create(element, "device", Some(device));
    for key in ["votes", "timeout", "sync_timeout"] {
        // Corosync accepts a sign.
        if let Some((number, position)) = it.text(Some(device), key) {
            it.put(copy, key, number.strip_prefix('+').unwrap_or(&number), position);
        }
    }
    it.copy_all(device, copy);
    if !has_votes && nodes == 1 {
        it.put(copy, "votes", "0", None);
    }
    if it.text(Some(device), "timeout").is_none() {
        it.put(copy, "timeout", DEVICE_TIMEOUT, None);
    }
}

/// Whether a provider is configured, so that Corosync counts votes.
fn provider(it: &mut Translation<'_>, quorum: Option<Handle>, votes: &[u64]) -> bool {
    let Some((name, _)) = it.text(quorum, "provider") else {
        if votes != [1, 1] && votes.len() > 1 {
            let what = format!(
                "there is no provider: votes are counted anyway, so a minority of the nodes has no \
                 quorum; write provider: {PROVIDER}"
            );
            it.warning(quorum, None, what);
        }
        return false;
    };
    if name != PROVIDER {
        let what = format!("{} is not a provider: write {PROVIDER}", quoted(&name));
        it.error(quorum, Some("provider"), what);
    }
    true
}
