//! The state of a running server.

use std::collections::BTreeMap;

use postgresql::timeline::{Lsn, Timeline, parse_history};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::server::ROLE;
use crate::server::psql::Session;
use crate::server::wal::Flushed;

/// A standby that is older needs a full copy.
const MAX_TIMELINES: usize = 64;

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub(crate) struct Sample {
    pub(crate) is_standby: bool,
    /// The flushed WAL of a primary, or the replayed WAL of a standby.
    pub(crate) lsn: Lsn,
    /// `None` on a standby that does not stream.
    pub(crate) flushed: Option<Flushed>,
    /// The flushed WAL of a standby that has streamed since its start.
    pub(crate) received: Option<Lsn>,
    /// `synchronous_standby_names` as it is in force.
    pub(crate) setting: String,
    /// The time of the last reload.
    pub(crate) loaded: String,
    pub(crate) is_streaming: bool,
    /// Whether a standby has replayed all its WAL, and waits for a primary.
    pub(crate) is_idle: bool,
    pub(crate) is_paused: bool,
    /// The token of the last probe, if a standby streams.
    pub(crate) token: Option<String>,
    /// By `application_name`.
    pub(crate) senders: BTreeMap<String, Sender>,
}

/// The connection of a standby, or of a full copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sender {
    /// Whether the standby has caught up once.
    pub(crate) is_streaming: bool,
    pub(crate) is_awaited: bool,
    pub(crate) flushed: Option<Lsn>,
    pub(crate) replayed: Option<Lsn>,
    /// The progress of a full copy, in bytes.
    pub(crate) copied: Option<u64>,
    pub(crate) total: Option<u64>,
}

/// It calls the functions behind the views, because those read catalogs that a client can lock.
const SAMPLE: &str = "
    SELECT jsonb_build_object('is_standby', is_standby, 'is_streaming', is_streaming,
        'is_idle', CASE WHEN is_standby AND NOT is_streaming THEN EXISTS (
            SELECT FROM pg_stat_get_activity(NULL)
            WHERE wait_event = 'RecoveryRetrieveRetryInterval') ELSE false END,
        'lsn', CASE WHEN is_standby THEN pg_last_wal_replay_lsn()
            ELSE pg_current_wal_flush_lsn() END - '0/0',
        'flushed', CASE WHEN is_standby THEN (
                SELECT jsonb_build_object('timeline', received_tli, 'lsn', flushed_lsn - '0/0')
                FROM pg_stat_get_wal_receiver() WHERE status = 'streaming' AND flushed_lsn > '0/0')
            ELSE jsonb_build_object('lsn', pg_current_wal_flush_lsn() - '0/0', 'timeline',
                ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int) END,
        'received', CASE WHEN is_standby THEN pg_last_wal_receive_lsn() - '0/0' END,
        'is_paused', CASE WHEN is_standby THEN pg_is_wal_replay_paused() ELSE false END,
        'setting', current_setting('synchronous_standby_names'), 'loaded', pg_conf_load_time(),
        'senders', (SELECT coalesce(jsonb_object_agg(application_name, jsonb_build_object(
                'is_streaming', sender.state = 'streaming', 'is_awaited', sync_state = 'sync',
                'flushed', flush_lsn - '0/0', 'replayed', replay_lsn - '0/0',
                'copied', param3, 'total', nullif(param2, -1)
            ) ORDER BY sender.state = 'backup', backend_start), '{}')
            FROM pg_stat_get_wal_senders() sender JOIN pg_stat_get_activity(NULL) USING (pid)
                LEFT JOIN pg_stat_get_progress_info('BASEBACKUP') USING (pid)
            WHERE application_name ~ '^(copy|repair)_'))
    FROM pg_is_in_recovery() is_standby, (SELECT EXISTS (
        SELECT FROM pg_stat_get_wal_receiver() WHERE status = 'streaming') is_streaming) receiver";

impl Sample {
    pub(super) async fn take(session: &mut Session) -> Result<Self> {
        let mut sample: Self = session.get_prepared("sample", SAMPLE).await?;
        if sample.is_streaming {
            let token = format!("shobj_description(to_regrole('{ROLE}'), 'pg_authid')");
            // A locked catalog only delays a pairing.
            sample.token = session.get_prepared("token", &token).await.unwrap_or_default();
        }
        Ok(sample)
    }
}

/// The timeline with this number and its most recent ancestors, oldest first.
pub(super) async fn timelines(session: &mut Session, number: u32) -> Result<Vec<Timeline>> {
    let file = format!("pg_wal/{number:08X}.history");
    let read = format!("encode(pg_read_binary_file('{file}'), 'escape')");
    let text: String = if number == 1 { String::new() } else { session.get(&read).await? };
    let invalid = || Error::Obstacle(format!("{file} is damaged"));
    let mut timelines = parse_history(number, &text).ok_or_else(invalid)?;
    Ok(timelines.split_off(timelines.len().saturating_sub(MAX_TIMELINES)))
}
