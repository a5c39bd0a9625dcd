//! Maintains the replication slots and the settings, and reads the facts that change slowly.
//!
//! Each copy has a slot for each other one, so that a new primary still has the WAL that they need.

use std::collections::BTreeMap;

use postgresql::timeline::{Lsn, Timeline};
use rustix::process::Signal;
use serde::Deserialize;

use super::Orders;
use super::sample::{self, Sample};
use crate::error::Result;
use crate::server::Server;
use crate::server::launch::LIMITS;
use crate::server::psql::Session;
use crate::server::settings::slot;
use crate::server::startable::invalid_rule;
use crate::server::unit::Process;

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub(crate) struct Details {
    /// Of a primary.
    #[serde(skip)]
    pub(crate) timelines: Vec<Timeline>,
    /// The beginning of its oldest WAL segment.
    pub(crate) oldest: Lsn,
    pub(crate) slots: BTreeMap<u32, Lsn>,
    pub(crate) limits: Vec<u32>,
    /// Digests of the settings in the files, of the rules for clients, and of the extensions.
    #[serde(skip)]
    pub(crate) settings: BTreeMap<String, String>,
    /// The place of an error because of which it uses its last valid settings or rules.
    #[serde(skip)]
    pub(crate) ignored_line: Option<String>,
    /// Whether an upgrade has replaced the program, and the new one accepts the settings.
    #[serde(skip)]
    pub(crate) has_new_program: bool,
}

/// The own slots.
const SLOTS: &str = "pg_replication_slots WHERE slot_name ~ '^cluster_[0-9]{1,9}$'";

/// Settings that differ by design.
const LOCAL: &str = "'synchronous_standby_names', 'primary_conninfo', 'primary_slot_name', \
    'wal_retrieve_retry_interval', 'max_slot_wal_keep_size', 'wal_keep_size'";

/// A server that has just answered.
pub(super) struct Running<'a> {
    pub(super) server: &'a Server,
    pub(super) process: &'a Process,
    pub(super) sample: &'a Sample,
}

/// Each part runs even if another one fails. Returns the first error.
pub(super) async fn run(
    session: &mut Session,
    Running { server, process, sample }: Running<'_>,
    orders: &Orders,
    details: &mut Details,
) -> Result {
    // A tool for configuration management may have replaced a file. A start reports a failure.
    let was_replaced = server.install_settings().await.unwrap_or(false);
    // A primary first has to drop its partner, which may have missed commits.
    if sample.is_standby && server.remove_overrides().await.unwrap_or(false) || was_replaced {
        process.signal(Signal::HUP);
    }
    let reloads = server.keep_reloads(session, process).await;
    let slots = if orders.slots.is_empty() {
        Ok(())
    } else {
        session.run(&maintain_slots(&orders.slots)).await
    };
    let log = read_log(session, sample).await.map(|it| *details = it);
    let settings = read_settings(session).await.map(|it| details.settings = it);
    // The query fails for an unreadable file, which the one for the settings has reported.
    let invalid_rule = invalid_rule(session).await.unwrap_or_default();
    details.ignored_line = server.place.ignored_line().or(invalid_rule);
    // The libraries of the new program may not be unpacked yet.
    let is_replaced = process.is_outdated && settings.is_ok() && details.ignored_line.is_none();
    let program = if is_replaced { server.check_settings().await } else { Ok(()) };
    details.has_new_program = is_replaced && program.is_ok();
    log.and(reloads).and(slots).and(settings).and(program)
}

async fn read_log(session: &mut Session, sample: &Sample) -> Result<Details> {
    let limits = LIMITS.map(|(name, _)| format!("current_setting('{name}')::int")).join(", ");
    let query = format!(
        "jsonb_build_object('limits', ARRAY[{limits}],
            'oldest', (SELECT coalesce(min((('x' || substr(name, 9, 8))::bit(32)::bigint << 32)
                    + ('x' || substr(name, 17, 8))::bit(32)::bigint * size), 0)
                FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{{24}}$'),
            'slots', (SELECT coalesce(jsonb_object_agg(substr(slot_name, 9), restart_lsn - '0/0'),
                '{{}}') FROM {SLOTS} AND restart_lsn IS NOT NULL))"
    );
    let mut details: Details = session.get(&query).await?;
    if let Some(flushed) = sample.flushed.filter(|_| !sample.is_standby) {
        details.timelines = sample::timelines(session, flushed.timeline).await?;
    }
    Ok(details)
}

async fn read_settings(session: &mut Session) -> Result<BTreeMap<String, String>> {
    let query = format!(
        "SELECT jsonb_object_agg(name, left(encode(sha256(
            convert_to(coalesce(setting, ''), getdatabaseencoding())), 'hex'), 4) ORDER BY seqno)
        FROM (SELECT lower(name) AS name, setting, seqno FROM pg_file_settings
                WHERE lower(name) NOT IN ({LOCAL})
            UNION ALL SELECT 'pg_hba.conf', string_agg(concat(type, database, user_name,
                address, netmask, auth_method), ' '), 0 FROM pg_hba_file_rules
            UNION ALL SELECT 'the installed extensions',
                string_agg(name, ' ' ORDER BY name), 0 FROM pg_available_extensions) settings"
    );
    session.get(&query).await
}

/// A slot that is lost or has no node is dropped, and a missing one is made if there is room.
fn maintain_slots(wanted: &BTreeMap<u32, Lsn>) -> String {
    let rows = wanted.iter().map(|(node, lsn)| format!("('{}', pg_lsn({lsn}))", slot(*node)));
    let wanted = format!("(VALUES {}) wanted (name, lsn)", Vec::from_iter(rows).join(", "));
    format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM {SLOTS} AND NOT active
            AND (restart_lsn IS NULL OR slot_name NOT IN (SELECT name FROM {wanted}));
        SELECT pg_create_physical_replication_slot(name, true) FROM (SELECT name FROM {wanted}
            WHERE name NOT IN (SELECT slot_name FROM pg_replication_slots)
            LIMIT current_setting('max_replication_slots')::int
                - (SELECT count(*) FROM pg_replication_slots)) missing;
        SELECT pg_replication_slot_advance(slot_name, least(lsn, pg_last_wal_replay_lsn()))
            FROM {wanted}, {SLOTS} AND slot_name = name AND pg_is_in_recovery() AND NOT active
            AND restart_lsn < least(lsn, pg_last_wal_replay_lsn())"
    )
}
