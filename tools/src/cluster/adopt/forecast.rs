//! Asks Pacemaker's scheduler what it would do if the maintenance mode ended now.
//!
//! The status after a restart comes from probes, and may differ from the one before. The resources
//! have not been touched yet, so the administrator can still prevent a needless stop.

use std::collections::BTreeSet;

use text::printable;

use super::hosts::{Failure, Hosts};
use super::prediction::{attribute, summary, without_maintenance};
use super::step::Step;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Forecast {
    Idle,
    /// A resource or a node has failed. A longer maintenance would prolong the outage.
    Recovery(String),
    /// These actions would interrupt resources that work.
    Disruption(String),
}

impl Forecast {
    pub(super) fn query(hosts: &mut dyn Hosts, node: &str) -> Result<Self, Failure> {
        let cib = hosts.on(node, Step::QueryCib)?;
        let output = hosts.on(node, Step::Simulate(without_maintenance(&cib).join("\n")))?;
        Ok(Self::of(&cib, summary(&output).map_err(|why| format!("{node}: {why}"))?))
    }

    fn of(cib: &str, mut actions: Vec<String>) -> Self {
        // A fence device ends with its Pacemaker, and nothing is lost when it starts or moves.
        let devices = cib.lines().filter(|line| attribute(line, "class") == Some("stonith"));
        let devices: Vec<&str> = devices.filter_map(|line| attribute(line, "id")).collect();
        actions.retain(|action| {
            let object = object(action);
            let is_unfencing = verb(action) == "Fence" && object == "(on)";
            !(devices.contains(&object) || is_unfencing || action.ends_with("(blocked)"))
        });
        let text = printable(&actions.join(", ")).to_string();
        let has = |wanted: &str, name: &str| {
            actions.iter().any(|it| verb(it) == wanted && object(it) == name)
        };
        // Pacemaker prints no start for a stopped instance that it promotes, and no demotion for a
        // primary that it stops.
        let has_failed = |name: &&str| {
            let ends = |it: &&String| {
                ["Demote", "Stop", "Move"].contains(&verb(it)) && object(it) == *name
            };
            if has("Promote", name) {
                actions.iter().filter(ends).all(|it| has_error(cib, it))
            } else {
                has("Start", name) || has("Recover", name)
            }
        };
        let affected =
            tied_to(cib, actions.iter().map(|it| object(it)).filter(has_failed).collect());
        if actions.is_empty() {
            Self::Idle
        } else if actions.iter().any(|it| verb(it) == "Fence")
            || actions.iter().all(|it| affected.contains(object(it)))
        {
            Self::Recovery(text)
        } else {
            Self::Disruption(text)
        }
    }
}

fn verb(action: &str) -> &str {
    action.split(' ').next().unwrap_or_default()
}

fn object(action: &str) -> &str {
    action.split([' ', ':']).nth(1).unwrap_or_default()
}

/// Whether the last operation of a resource has failed on the node where this action ends it. The
/// results 0, 7 and 8 mean that it runs, is stopped, or is promoted.
fn has_error(cib: &str, action: &str) -> bool {
    let end = if verb(action) == "Move" { '>' } else { ')' };
    let place = action.split_once('(').and_then(|it| it.1.split(end).next());
    let is_there = |name| place.is_some_and(|it| it.split(' ').any(|word| word == name));
    let (mut node, mut resource, mut last) = (None, None, None);
    for line in cib.lines().map(str::trim) {
        if line.starts_with("<node_state ") {
            node = attribute(line, "uname");
        } else if line.starts_with("<lrm_resource ") {
            resource = attribute(line, "id");
        } else if node.is_some_and(is_there) && resource == Some(object(action)) {
            let call = attribute(line, "call-id").and_then(|it| it.parse::<u32>().ok());
            last = last.max(call.zip(attribute(line, "rc-code")));
        }
    }
    last.is_some_and(|(_, result)| !["0", "7", "8"].contains(&result))
}

/// These resources, and all that groups, clones, colocations and orders connect with them.
fn tied_to<'t>(cib: &'t str, mut resources: BTreeSet<&'t str>) -> BTreeSet<&'t str> {
    let mut sets = elements(cib, &["group", "clone", "master", "rsc_colocation", "rsc_order"]);
    // A tag or a template stands for its resources only in a constraint.
    let constrained = BTreeSet::from_iter(sets.iter().flat_map(|it| it.iter().copied()));
    let instance = |line| Some(vec![attribute(line, "template")?, attribute(line, "id")?]);
    let aliases = elements(cib, &["tag"]).into_iter().chain(cib.lines().filter_map(instance));
    sets.extend(aliases.filter(|it| it.first().is_some_and(|id| constrained.contains(id))));
    let is_tied = |set: &Vec<&str>, all: &BTreeSet<&str>| set.iter().any(|it| all.contains(it));
    while let Some(at) = sets.iter().position(|it| is_tied(it, &resources)) {
        resources.extend(sets.swap_remove(at));
    }
    resources
}

/// The resources that each element of these kinds names. `cibadmin` prints one tag on each line.
fn elements<'t>(cib: &'t str, kinds: &[&str]) -> Vec<Vec<&'t str>> {
    const WITH_ID: [&str; 7] =
        ["group", "clone", "master", "primitive", "resource_ref", "tag", "obj_ref"];
    let (mut sets, mut names, mut open) = (Vec::new(), Vec::new(), None);
    for line in cib.lines().map(str::trim) {
        let tag = line.split(['<', ' ', '>']).nth(1).unwrap_or_default();
        let begins = open.is_none() && kinds.contains(&tag);
        open = open.or(begins.then_some(tag));
        if open.is_some() {
            let id = WITH_ID.contains(&tag).then_some("id");
            let keys = id.into_iter().chain(["rsc", "with-rsc", "first", "then"]);
            names.extend(keys.filter_map(|it| attribute(line, it)));
            if begins && line.ends_with("/>") || tag.strip_prefix('/') == open {
                sets.push(std::mem::take(&mut names));
                open = None;
            }
        }
    }
    sets
}

#[cfg(test)]
mod tests {
    use super::Forecast;

    /// `address` runs with `db`, and `web` starts after the group of `address`.
    const TIES: &str = r#"
        <clone id="db-clone">
          <primitive id="db" class="ocf" provider="heartbeat" type="pgsqlms"/>
        </clone>
        <group id="front">
          <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/>
        </group>
        <primitive id="ping" class="ocf" provider="pacemaker" type="ping"/>
        <rsc_colocation id="c" rsc="address" with-rsc="db-clone" score="INFINITY"/>
        <rsc_order id="o">
          <resource_set id="s">
            <resource_ref id="front"/>
            <resource_ref id="servers"/>
          </resource_set>
        </rsc_order>
        <tag id="servers">
          <obj_ref id="web"/>
        </tag>
        <tag id="unused">
          <obj_ref id="web"/>
          <obj_ref id="ping"/>
        </tag>
        <node_state id="1" uname="a">
          <lrm_resource id="db">
            <lrm_rsc_op id="db_last_failure_0" call-id="3" rc-code="9"/>
            <lrm_rsc_op id="db_last_0" call-id="12" rc-code="0"/>
          </lrm_resource>
        </node_state>
        <node_state id="3" uname="c">
          <lrm_resource id="db">
            <lrm_rsc_op id="db_last_failure_0" call-id="20" rc-code="9"/>
          </lrm_resource>
        </node_state>"#;

    fn forecast(actions: &str) -> Forecast {
        let cib = [TIES, include_str!("prediction/cib.xml")].join("\n");
        Forecast::of(&cib, actions.split(", ").map(str::to_owned).collect())
    }

    #[test]
    fn fence_devices_and_blocked_actions_do_not_count() {
        let actions = "Start fence ( a ), Move fence:1 ( a -> b ), Fence (on) a 'required', \
                       Start web ( a ) due to unrunnable db start (blocked)";
        assert_eq!(forecast(actions), Forecast::Idle);
    }

    #[test]
    fn only_a_failure_justifies_a_stop() {
        for actions in [
            "Stop web ( a )",
            "Restart web ( a )",
            "Demote db:0 ( a ), Promote db:1 ( b )",
            "Start ping ( a ), Move web ( a -> b )",
            "Start ping ( a ), Restart web ( a )",
            "Stop db:0 ( a ), Promote db:1 ( b )",
            "Recover db:2 ( c ), Stop db:0 ( Promoted a ), Promote db:1 ( b )",
            "New web",
        ] {
            assert_eq!(forecast(actions), Forecast::Disruption(actions.to_owned()));
        }
        for actions in [
            "Start db ( a ), Restart web ( a )",
            "Start db:0 ( a ), Promote db:1 ( b ), Move address ( a -> b )",
            "Promote db:1 ( b ), Restart address ( b )",
            "Stop db:0 ( Promoted c ), Promote db:1 ( b )",
            "Demote db:0 ( Promoted -> Unpromoted c ), Promote db:1 ( b )",
            "Fence (reboot) c",
        ] {
            assert_eq!(forecast(actions), Forecast::Recovery(actions.to_owned()));
        }
    }
}
