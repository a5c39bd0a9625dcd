//! The part of `cluster accept-loss` that concerns files: gives each group that waits the version
//! that the present nodes have.

use std::collections::BTreeSet;

use client::register::Failure;
use runtime::files::{CONSENT_TIMEOUT, Kept};
use tokio::time::Instant;
use tracing::warn;

use super::context::Context;
use super::error::RequestError;
use super::register::Register;
use crate::control::Reply;
use crate::table::Table;
use crate::version::Version;

/// The version of each group that a consent would keep. Without quorum, only that of this node is
/// known, and the nodes report none while their register is unfounded.
fn survey(context: &Context, table: &Table, register: &Register) -> Vec<Kept> {
    let kept = |group: &String| {
        let agreement = register.agreement(table, group, &context.layout);
        // Without a record here, the nodes that report have one that the consent gives up.
        let counts = context.is_quorate() && register.view.era.is_some();
        let reported = agreement.kept(context.me).filter(|_| counts);
        let needs_consent = reported.is_some() && agreement.wait().is_some();
        let own = || {
            let export = (!context.has_foreign_state).then(|| context.export(group));
            let export = export.unwrap_or_default();
            let version = Version { number: export.number, digest: export.installed.0 };
            context.configured.contains(group).then_some((context.me, version))
        };
        let (node, version) = reported.map(|(node, it)| (node, it.clone())).or_else(own)?;
        let (group, node, digest) = (group.clone(), context.name(node), version.digest);
        Some(Kept { group, version: version.number, digest, node, needs_consent })
    };
    context.layout.keys().filter_map(kept).collect()
}

pub(super) fn kept(context: &Context) -> Vec<Kept> {
    survey(context, &context.shared(), &context.register())
}

/// Whether each group with a present node is in the register, or is known to wait.
fn is_decided(context: &Context, table: &Table, register: &Register) -> bool {
    let is_decided = |group: &String| {
        let agreement = register.agreement(table, group, &context.layout);
        let is_empty = table.members(group).next().is_none();
        agreement.is_known()
            && (agreement.agreed.is_some() || agreement.wait().is_some() || is_empty)
    };
    // A node reports its groups only after it has noticed that the register is current.
    let is_late = |node: &u32| {
        table.notes.get(node).is_some_and(|it| it.values().any(|note| note.register.is_some()))
    };
    register.is_current()
        && !register.view.side.iter().any(is_late)
        && table.report(context.me).is_some_and(|it| it.has_owner || context.layout.is_empty())
        && context.layout.keys().all(is_decided)
}

/// Applies the consent to the versions that the user has seen, now or never.
pub(super) async fn accept(context: &mut Context, shown: &[Kept]) -> Result<Reply, RequestError> {
    let (end, reader) = (Instant::now() + CONSENT_TIMEOUT, context.clone());
    let mut given_up: BTreeSet<u32> = BTreeSet::new();
    while !context.layout.is_empty() {
        let decided = |table: &Table| {
            let register = reader.register();
            is_decided(&reader, table, &register)
                .then(|| (survey(&reader, table, &register), register))
        };
        let found = context.wait(end.saturating_duration_since(Instant::now()), decided).await;
        let (mut waiting, register) = found.ok_or(RequestError::Undecided)?;
        waiting.retain(|it| it.needs_consent);
        let is_shown = |now: &&Kept| {
            shown.iter().any(|it| (&it.group, &it.digest) == (&now.group, &now.digest))
        };
        if let Some(Kept { group, version, node, .. }) = waiting.iter().find(|it| !is_shown(it)) {
            let (version, node) = (*version, node.clone());
            return Err(RequestError::OtherLoss { version, node }.in_group(group));
        }
        let table = context.shared();
        given_up.retain(|it| register.founders.contains(it));
        let swap = if let Some(swap) = register.note_consent().filter(|_| !waiting.is_empty()) {
            swap
        } else if let Some(Kept { group, version, digest, .. }) = waiting.pop() {
            warn!(group, "group {group}: a consent keeps version {version}");
            given_up.extend(register.founders.iter().filter(|it| table.report(**it).is_none()));
            register.set(&group, &Version { number: version, digest })
        } else if given_up.is_empty() {
            break;
        } else {
            // Their state is set aside when they return, and later groups do not wait for them.
            register.settle(given_up.iter().copied())
        };
        match context.swap(swap).await {
            Err(why) if why == Failure::TooLarge || Instant::now() > end => return Err(why.into()),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(Reply::Done)
}
