//! Whether a new version of the configuration leaves the members quorate, and no other part of the
//! cluster beside them.
//!
//! The vote counter applies the version to a copy of itself, so that a dry run, a refusal and the
//! real change use the same arithmetic. Every member checks this when it has the whole text. For
//! [guarded](confdb::replica::ProposalOptions::guarded) proposals the result holds until all
//! members switch.

use confdb::replica::Rejection;
use quorum::{Config, Quorum, Rivals, Tally, Votes};
use totem::NodeSet;

/// The way to accept what a refusal warns of.
const FORCE: &str = "write the change into the configuration itself and force it: cman_tool \
                     version -r -f";

/// Refuses a version under which the members would not be quorate, if they are now or were until a
/// version cost them the quorum. A node that is not quorate for other reasons has nothing to lose.
/// `keeps` versions say the same about votes as the one before. Nodes in `able` that are not
/// members yet join with this version, so their votes count as well.
///
/// Also refuses a version that would make the members quorate while nodes that are not members
/// could be, too. Members that are quorate exclude that under the version in force. Members that
/// have lost their quorum by it do not: others may use it already.
pub(crate) fn check(
    quorum: &Quorum,
    new: &Config,
    keeps: bool,
    able: &NodeSet,
) -> Result<(), Rejection> {
    let now = quorum.verdict();
    if !now.quorate && !quorum.lost_by_reconfiguration() {
        return Ok(());
    }
    let quorum = &quorum.with_members(able);
    let verdict = if keeps { *now } else { quorum.what_if_configured(new) };
    let Tally { quorate, present, needed, expected, .. } = verdict;
    if !quorate {
        return Err(Rejection::CostsQuorum(format!(
            "{needed} of {expected} votes needed, {present} present. Start more \
             nodes first, or leave nodes that are gone for good out of the new version. To accept \
             the loss, {FORCE}"
        )));
    }
    if let Some(Rivals { votes, needed }) = quorum.rivals_with_old_witness(new) {
        return Err(Rejection::SplitsQuorum(format!(
            "absent nodes could return with the old witness. With its vote they have {votes} and \
             need {needed}. Start them first. If they stay off for certain, {FORCE}"
        )));
    }
    check_device(quorum, new)?;
    match rivals(quorum, new).filter(|_| !keeps) {
        Some(rivals) => Err(splits(quorum, new, &verdict, rivals)),
        None => Ok(()),
    }
}

/// Refuses the rules with which a registered quorum device could not register again.
fn check_device(quorum: &Quorum, new: &Config) -> Result<(), Rejection> {
    let is_added = new.rules().excludes_device() && !quorum.rules().excludes_device();
    // A configured device ends with the version that removes it.
    if is_added && quorum.device().is_some() && !quorum.config().has_device() {
        let why = "a program has registered a quorum device, whose votes the new rules would not \
                   expect. Stop that program first";
        return Err(Rejection::SplitsQuorum(why.to_owned()));
    }
    Ok(())
}

/// Refuses a version that would make members quorate that are not, while nodes that are not members
/// could be quorate already. Only a `corosync.conf` can be changed without quorum: administrators
/// repair a cluster that way, for example by removing nodes that are gone for good.
pub(crate) fn check_gain(quorum: &Quorum, new: &Config, keeps: bool) -> Result<(), Rejection> {
    if quorum.verdict().quorate || keeps {
        return Ok(());
    }
    let verdict = quorum.what_if_configured(new);
    match quorum.unseen_rivals().filter(|_| verdict.quorate) {
        Some(rivals) => Err(splits(quorum, quorum.config(), &verdict, rivals)),
        None => Ok(()),
    }
}

/// The reason for a refusal because of nodes that could be quorate under `config`.
fn splits(
    quorum: &Quorum,
    config: &Config,
    Tally { present, needed, .. }: &Tally,
    Rivals { votes, needed: theirs }: Rivals,
) -> Rejection {
    let counts_device = config.has_device() && quorum.verdict().device == Votes::ZERO;
    let device = if counts_device { ", with the votes of the quorum device" } else { "" };
    Rejection::SplitsQuorum(format!(
        "{present} votes are present here and {needed} would be needed, but nodes \
         that are not members have {votes} and need {theirs}{device}. If all of them are off for \
         certain, {FORCE}"
    ))
}

/// Nodes that are not members and could be quorate beside them once this version is in force.
fn rivals(quorum: &Quorum, new: &Config) -> Option<Rivals> {
    // In two-node mode each node may act alone, and fencing decides.
    if new.two_node() {
        return None;
    }
    if let Some(peer) = quorum.rival_in_two_node_mode(new) {
        return Some(peer);
    }
    let (before, after) = (quorum.rivals(quorum.config()), quorum.rivals(new));
    if quorum.verdict().quorate { after.filter(|_| before.is_none()) } else { before.or(after) }
}
