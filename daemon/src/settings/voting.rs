//! Converts votes and quorum rules to the configuration of the vote counter.

use confdb::Cluster;
use confdb::cluster::nodes::MAX_VOTES;
use confdb::cluster::voting::{Counting, Rules, TieBreaker};
use confdb::load::corosync::Details;
use quorum::Votes;
use totem::NodeId;

use super::{Overrides, SettingsError, node_id};
use crate::stack::command::NodeEntry;

/// The configuration of the vote counter on node `me`. `details` are those of a `corosync.conf`.
///
/// # Errors
/// The overrides do not fit the nodes.
pub fn config(
    cluster: &Cluster,
    details: Option<&Details>,
    me: NodeId,
    nodes: &[NodeEntry],
    overrides: &Overrides,
) -> Result<quorum::Config, SettingsError> {
    if let Some(votes) = overrides.votes.filter(|votes| *votes > MAX_VOTES) {
        return Err(SettingsError::Votes(votes));
    }
    let config = |Counting { two_node, expected_votes, wait_for_all }| {
        let votes = nodes.iter().map(|node| (node.id, Votes::new(node.votes))).collect();
        let asked = if overrides.two_node { Some(1) } else { overrides.expected_votes };
        let expected = asked.or(expected_votes).map(Votes::new);
        let two_node = two_node || overrides.two_node;
        let own = quorum::Rules { wait_for_all, ..rules(&cluster.voting.rules) };
        let config = match details.map(|details| rules(&details.written_rules)) {
            Some(written) => quorum::Config::new(me, votes, expected, false)?
                .with_corosync_rules(two_node, own, &written),
            None => quorum::Config::new(me, votes, expected, two_node)?.with_rules(own)?,
        };
        let config = config.with_expected_in_file(details.and(expected_votes).map(Votes::new));
        let config = config.with_never_waits(details.is_some_and(|it| it.never_waits));
        let config = if overrides.unlisted { config.without_node_list() } else { config };
        Ok::<_, SettingsError>(with_device(config, cluster))
    };
    let safe = config(cluster.voting.counting())?;
    Ok(match cluster.voting.literal {
        Some(literal) => safe.with_literal(&config(literal)?),
        None => safe,
    })
}

/// Adds the votes and timeouts of the quorum device.
fn with_device(config: quorum::Config, cluster: &Cluster) -> quorum::Config {
    let config = match cluster.voting.device_votes {
        Some(device) => config.with_device(Votes::new(device)),
        None => config,
    };
    let timeout = cluster.voting.device_timeout.unwrap_or(cluster.ring.timers.token);
    let config = config.with_device_timeout(timeout);
    let sync_timeout = cluster.voting.sync_timeout;
    sync_timeout.map_or(config.clone(), |timeout| config.with_sync_timeout(timeout))
}

fn rules(rules: &Rules) -> quorum::Rules {
    let Rules { wait_for_all, tie_breaker, last_man_standing, allow_downscale } = rules;
    let tie_breaker = tie_breaker.as_ref().map(|tie_breaker| match tie_breaker {
        TieBreaker::Lowest => quorum::TieBreaker::Lowest,
        TieBreaker::Highest => quorum::TieBreaker::Highest,
        TieBreaker::List(list) => {
            quorum::TieBreaker::List(list.iter().copied().map(node_id).collect())
        }
    });
    quorum::Rules {
        wait_for_all: *wait_for_all,
        tie_breaker,
        last_man_standing: *last_man_standing,
        allow_downscale: *allow_downscale,
    }
}
