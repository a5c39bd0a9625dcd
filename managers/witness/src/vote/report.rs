//! The log lines about the vote.

use tracing::{info, warn};

use super::policy::{Refusal, Vote};
use super::settings::Settings;

const ACCEPT: &str = "run here: cluster accept-loss";

pub(super) fn log(vote: &Vote, settings: &Settings) {
    let name = |id: &u32| settings.nodes.get(id).map_or(format!("node {id}"), |it| it.0.clone());
    let names = |nodes: &[u32], word: &str| nodes.iter().map(name).collect::<Vec<_>>().join(word);
    match vote {
        Vote::Yes(copies) => {
            let current = names(&Vec::from_iter(copies.keys().copied()), ", ");
            info!("this node has the vote of the witness; current nodes: {current}");
        }
        Vote::Undecided => {}
        Vote::No(Refusal::TooFew) => {
            info!("not asking the witness: the members would have no quorum even with its vote");
        }
        Vote::No(Refusal::Failing) => {
            warn!("the vote of the witness is withdrawn until it works: the nodes have a quorum");
        }
        Vote::No(Refusal::Creating) => info!("the witness has no record: creating it"),
        Vote::No(Refusal::Unconfirmed) => warn!(
            "no vote: this node finds no record, and not every member confirms that. Check that \
             all of them run cluster-witness and reach the same store"
        ),
        Vote::No(Refusal::Split) => warn!(
            "no vote: the nodes reach different stores at the address of the witness. Correct \
             that while they run. If the other nodes are off for good, {ACCEPT}"
        ),
        Vote::No(Refusal::Missing) => warn!(
            "no vote: the witness has no record, and only a majority of the nodes can create it. \
             If the other nodes are off and have nothing newer, {ACCEPT}"
        ),
        Vote::No(Refusal::Joining(nodes)) => {
            info!("waiting for {} to list this node as current", names(nodes, " or "));
        }
        Vote::No(Refusal::Outdated { absent, replaced }) => {
            let former = replaced.iter().map(|id| format!("the former host of {}", name(id)));
            let hosts: Vec<String> = absent.iter().map(name).chain(former).collect();
            warn!(
                "no vote: this node is outdated, and waits for {}, which the witness lists as \
                 current. If that state is lost for good, {ACCEPT}",
                hosts.join(" or ")
            );
        }
        Vote::No(Refusal::Unstored) => warn!(
            "no vote: this node is not current until it has stored the configuration. Make \
             cluster.conf and its directory writable"
        ),
        Vote::No(Refusal::Superseded) => warn!(
            "no vote: the witness has recorded a later membership. If this lasts and no other \
             node runs, {ACCEPT}"
        ),
    }
}
