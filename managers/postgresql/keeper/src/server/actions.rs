//! The actions of [`postgresql::rule`] on a running server.

use std::time::Duration;

use postgresql::rule::Mark;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::psql::Session;
use super::unit::Process;
use super::{ROLE, Server, output};
use crate::NAME;
use crate::error::{Error, Result};
use crate::observer::WRITE;
use crate::record::random;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Time for all processes of the server to read a new setting.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);

impl Server {
    /// The server replays all WAL that it has received before it ends its recovery.
    pub(crate) async fn promote(&self, process: &Process) -> Result {
        self.place.disconnect(false)?;
        process.signal(Signal::HUP);
        let data = format!("--pgdata={}", self.data.display());
        output(&self.call("pg_ctl", ["promote", "--no-wait", &data])).await?;
        while process.is_alive() && self.read_data().await?.is_some_and(|it| it.is_standby) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns when a new commit waits, and no standby can end that wait. The checkpointer decides
    /// the first for all processes, and each walsender the second for itself.
    pub(crate) async fn verify_wait(&self, process: &Process) -> Result {
        let (mut writer, mut reader) =
            (Session::open(self, process)?, Session::open(self, process)?);
        let earlier = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE application_name = '{NAME}' AND usename = user AND wait_event = 'SyncRep'"
        );
        let verify = async {
            // The commit of a pairing that was given up would keep its connection.
            reader.run(&earlier).await?;
            let pid: i32 = writer.get("pg_backend_pid()").await?;
            writer.run("SET synchronous_commit = on").await?;
            let waits = format!(
                "EXISTS (SELECT FROM pg_stat_activity WHERE pid = {pid} AND wait_event = 'SyncRep')
                AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE sync_priority > 0)
                AND current_setting('synchronous_standby_names') = 'nobody'"
            );
            let write = async {
                loop {
                    writer.run(WRITE).await?;
                    sleep(POLL_INTERVAL).await;
                }
            };
            let read = async {
                while !reader.get::<bool>(&waits).await? {
                    sleep(POLL_INTERVAL).await;
                }
                Ok(())
            };
            tokio::select! { result = write => result, result = read => result }
        };
        let late = |_| Error::Obstacle("the server does not apply a new setting".to_owned());
        timeout(VERIFY_TIMEOUT, verify).await.map_err(late)?
    }

    /// Commits a random token, in a place that needs no table.
    pub(crate) async fn probe(&self, process: &Process) -> Result<Mark> {
        let (token, mut session) = (u64::from_ne_bytes(random()?), Session::open(self, process)?);
        session.run(&format!("COMMENT ON ROLE {ROLE} IS '{token}'")).await?;
        Ok(Mark { token, lsn: session.get("pg_current_wal_flush_lsn() - '0/0'").await? })
    }
}
