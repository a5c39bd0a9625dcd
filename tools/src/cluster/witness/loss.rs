//! `cluster witness accept-loss`: an operator's consent that a node continues although it is not
//! current. It needs no quorum.

use clap::Args;
use client::Connection;
use client::map::{Map, Value};
use confdb::Configuration;
use control::vote::{Health, Request, Standing, VOTE, WitnessView};

use super::record::{self, Lack};
use super::store;
use crate::cluster::backend::RealCluster;
use crate::cluster::command::{Plan, Status, Step};
use crate::cluster::finding::{Finding, list};
use crate::cluster::flags::StepOptions;
use crate::cluster::host_report::{Host, ReportRequest};
use crate::cluster::{NAME, Session, collect, node_names};
use crate::loader::Environment;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(in crate::cluster) struct LossOptions {
    /// Confirm that the other hosts are off, and accept the loss of their changes.
    #[arg(short, long)]
    force: bool,
    /// Print the steps without running them.
    #[arg(long)]
    dry_run: bool,
    /// Time out if the vote takes longer than this many seconds.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 60)]
    seconds: u32,
}

impl Session<'_, '_, '_> {
    pub(super) fn accept_loss(&mut self, options: LossOptions) -> Status {
        let (here, conf) = self.local_host(&[])?;
        let remote = self.remote(&node_names(&conf)).with_addresses(&conf.cluster.nodes);
        let mut plan = Plan {
            result: format!("{} has the vote of the witness", here.name),
            recovery: "to try again, repeat the command".to_owned(),
            ..Plan::default()
        };
        let ahead = hosts_ahead(&here, &conf)?;
        let gives_up_hosts = ahead.is_some();
        if let Some(ahead) = ahead {
            let mut absent = node_names(&conf);
            absent.retain(|it| !here.members().contains(it));
            let (running, _) = collect::reports(&remote, &absent, &ReportRequest::default());
            if let Some(other) = running.iter().find(|it| it.is_quorate()) {
                let what = "it runs with quorum, so both sides would run the services";
                let remedy = "restore the connection between the nodes, or switch that host off";
                return Err(Finding::problem([&other.name], what, remedy).into());
            }
            plan.findings.push(consequence(&here.name, &ahead, options.force));
            let name = here.name.clone();
            plan.steps.push(Step::call(format!("record that {name} is current"), move || {
                let accepted = record::ask(&Request::AcceptLoss { topic: VOTE.to_owned() });
                let failed = |why| {
                    let what = format!("cluster-witness {why}");
                    Finding::problem([name], what, "correct that first").into()
                };
                accepted.map(|_| Vec::new()).map_err(failed)
            }));
        }
        let missing = move || {
            let view = record::ask(&Request::Status);
            let has_vote = view.is_ok_and(|it| it.votes && it.recorded.contains_key(VOTE));
            let is_done = has_vote && (!gives_up_hosts || end_wait().unwrap_or(false));
            (!is_done).then(|| Lack::Undecided.to_string())
        };
        plan.steps.push(Step::Until("the witness votes".to_owned(), Box::new(missing)));
        let LossOptions { dry_run, seconds, .. } = options;
        self.carry_out(&RealCluster::new(remote), StepOptions { dry_run, seconds }, plan)
    }
}

/// Ends the wait of the daemon for the hosts that were given up, which replaces the record of its
/// last quorum. Returns `false` as long as the daemon does not count the vote of the witness.
fn end_wait() -> Result<bool, client::Error> {
    let mut daemon = Connection::open(&Environment::from_env().socket, NAME)?;
    let quorum = daemon.status()?.quorum;
    if !quorum.quorate && quorum.device > 0 {
        daemon.map_set(Map::Keys, "quorum.cancel_wait_for_all", Value::U8(1))?;
    }
    Ok(quorum.quorate || quorum.device > 0)
}

/// The hosts that may have more than this one; `None` if the witness does not refuse this one.
fn hosts_ahead(here: &Host, conf: &Configuration) -> Result<Option<Vec<String>>, Finding> {
    let refuse = |what: String, remedy| Finding::problem([&here.name], what, remedy);
    if store::address(conf).is_none() {
        let what = "the cluster has no witness that remembers who is current";
        return Err(refuse(what.to_owned(), "nothing to do"));
    }
    let members: Option<Vec<u32>> = here.report.daemon.as_ref().map(|daemon| {
        let nodes = conf.cluster.nodes.iter().filter(|it| daemon.members.contains(&it.name));
        nodes.map(|it| it.id.get()).collect()
    });
    let view = record::probe().map_err(Lack::NoReply).and_then(|view| {
        if is_split_from_absent(&view, members.as_deref()) {
            Ok(view)
        } else {
            record::working(view)
        }
    });
    let view = view.map_err(|lack| refuse(lack.to_string(), "no consent helps: correct that"))?;
    let Some(own) = view.claims.get(VOTE) else {
        let what = "it has not asked for the vote of the witness";
        return Err(refuse(what.to_owned(), "start its daemon, and enough other nodes"));
    };
    let name = |id: &u32| {
        let node = conf.cluster.nodes.iter().find(|it| it.id.get() == *id);
        let name = node.map_or_else(|| format!("node {id}"), |it| it.name.clone());
        if own.claim.copies.contains_key(id) { format!("the former host of {name}") } else { name }
    };
    if let Health::Split(peer) = &view.health {
        return Ok(Some(vec![name(peer)]));
    }
    let is_member = |(id, copy): (&u32, &u64)| view.identities.get(id) == Some(copy);
    // A grant outlasts a missing record, but not the next restart.
    let standing = if own.is_missing { &Standing::Missing } else { &own.standing };
    Ok(match standing {
        Standing::Granted | Standing::Pending => None,
        // That member is about to list this node.
        Standing::Outdated(copies) if copies.iter().any(is_member) => None,
        Standing::Outdated(copies) => Some(copies.keys().map(name).collect()),
        Standing::Missing | Standing::Superseded => {
            let mut absent = node_names(conf);
            absent.retain(|it| !here.members().contains(it));
            Some(absent).filter(|it| !it.is_empty())
        }
    })
}

/// Whether the peer that uses another store is known to be absent. A member still reaches that
/// store, even if its cluster-witness does not run now. `members` is `None` without a daemon.
fn is_split_from_absent(view: &WitnessView, members: Option<&[u32]>) -> bool {
    let Health::Split(peer) = &view.health else { return false };
    members.is_some_and(|it| !it.contains(peer)) && !view.identities.contains_key(peer)
}

/// States the loss. Without `force`, that refuses the command.
fn consequence(here: &str, ahead: &[String], force: bool) -> Finding {
    let ahead = list(ahead);
    let what = format!(
        "{ahead} may have continued without it. If {here} continues, the changes of the \
         configuration and the data since then are lost, and if {ahead} still runs, both run the \
         services"
    );
    if force {
        let remedy = "files and promotable clones ask for their own consent";
        return Finding::warning([here], what, remedy);
    }
    let remedy =
        format!("start {ahead}; or make sure that it is off: cluster witness accept-loss --force");
    Finding::problem([here], what, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_is_overridden_only_if_the_other_side_is_known_to_be_absent() {
        let split = WitnessView { health: Health::Split(2), ..WitnessView::default() };
        assert!(is_split_from_absent(&split, Some(&[1])));
        assert!(!is_split_from_absent(&split, Some(&[1, 2])));
        assert!(!is_split_from_absent(&split, None));
        let connected = WitnessView { identities: [(2, 20)].into(), ..split };
        assert!(!is_split_from_absent(&connected, Some(&[1])));
    }
}
