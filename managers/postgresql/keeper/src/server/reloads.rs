//! Keeps reloads working while a file of the administrator has an error.
//!
//! PostgreSQL ignores a whole reload for one unknown name or syntax error, and a failover needs
//! reloads. So its main file is in memory, and includes either the files in `/etc` or their last
//! valid settings.

use std::fs;
use std::path::Path;

use rustix::process::Signal;
use serde::Deserialize;
use tracing::info;

use super::psql::Session;
use super::settings::{AUTO_FILE, edit};
use super::unit::Process;
use super::{Place, Server};
use crate::error::{Result, optional};

const MAIN: &str = "postgresql.conf";
const DEFAULTS: &str = "defaults.conf";
const LAST_VALID: &str = "last-valid.conf";

/// The file with the place of the error, while the last valid settings are in use.
const IGNORED: &str = "ignored";

/// The rows of `pg_file_settings`. An invalid value, or a change that needs a restart, only affects
/// its own line. The view does not translate that text.
const ROWS: &str = "pg_file_settings,
    coalesce(error <> 'setting could not be applied', false) stops_reloads";

/// The files as the server would read them now.
#[derive(Deserialize)]
struct Reading {
    /// The place of the worst other error. It may be a change that needs a restart.
    suspect: Option<String>,
    /// The names and values there, in their order.
    settings: Vec<(String, String)>,
    /// The numbers of the lines in the file of `ALTER SYSTEM` that stop reloads.
    invalid_lines: Vec<usize>,
}

impl Place {
    /// Prepares the main file for a start, and returns the argument of the server that names it.
    /// The administrator's settings override the lines in `defaults`.
    pub(super) fn reset_main_file(&self, defaults: &str) -> Result<String> {
        self.write(DEFAULTS, defaults)?;
        self.use_files()?;
        self.remove_volatile(LAST_VALID)?;
        Ok(format!("config_file={}", self.volatile(MAIN).display()))
    }

    fn use_files(&self) -> Result {
        self.write_main(&self.etc().join(MAIN), "")?;
        self.remove_volatile(IGNORED)
    }

    fn use_last_valid(&self, invalid_line: &str) -> Result {
        self.write(IGNORED, invalid_line)?;
        self.write_main(&self.volatile(LAST_VALID), &self.own_includes())
    }

    fn write_main(&self, settings: &Path, more: &str) -> Result {
        let text = format!(
            "# Change the files in {}.\ninclude '{}'\ninclude '{}'\n{more}",
            self.etc().display(),
            self.volatile(DEFAULTS).display(),
            settings.display()
        );
        self.write(MAIN, &text)
    }

    pub(super) fn remove_volatile(&self, name: &str) -> Result {
        let path = self.volatile(name);
        optional(&path, fs::remove_file(&path)).map(drop)
    }

    /// The place of the error because of which the server uses its last valid settings.
    pub(crate) fn ignored_line(&self) -> Option<String> {
        fs::read_to_string(self.volatile(IGNORED)).ok()
    }
}

impl Server {
    /// Switches to the last valid settings if the files have an error, and back.
    pub(crate) async fn keep_reloads(&self, session: &mut Session, process: &Process) -> Result {
        let Reading { suspect, settings, invalid_lines } = self.read_settings(session).await?;
        if !invalid_lines.is_empty() {
            self.comment_out(invalid_lines).await?;
            process.signal(Signal::HUP);
        }
        let is_switched = self.place.ignored_line().is_some();
        let is_valid = !is_switched && suspect.is_none() || self.setting("port").await.is_ok();
        if is_valid && !is_switched || !self.place.volatile(LAST_VALID).exists() {
            let lines = settings.iter().map(|(name, value)| line(name, value));
            self.write_private(LAST_VALID, &lines.collect::<String>())?;
        }
        match suspect {
            _ if is_valid && is_switched => self.place.use_files()?,
            Some(line) if !is_valid && !is_switched => self.place.use_last_valid(&line)?,
            Some(_) | None => return Ok(()),
        }
        process.signal(Signal::HUP);
        Ok(())
    }

    async fn read_settings(&self, session: &mut Session) -> Result<Reading> {
        let query = format!(
            "SELECT jsonb_build_object(
                'suspect', (array_agg(sourcefile || ', line ' || sourceline ORDER BY
                        NOT stops_reloads, 'postmaster' = (SELECT context FROM pg_settings it
                            WHERE it.name = pg_file_settings.name))
                    FILTER (WHERE error IS NOT NULL AND NOT (is_auto AND stops_reloads)))[1],
                'settings', coalesce(jsonb_agg(ARRAY[name, setting] ORDER BY seqno) FILTER (
                    WHERE NOT (stops_reloads OR is_auto OR starts_with(sourcefile, '{}'))), '[]'),
                'invalid_lines',
                    coalesce(jsonb_agg(sourceline) FILTER (WHERE stops_reloads AND is_auto), '[]'))
            FROM {ROWS}, coalesce(sourcefile LIKE '%/{AUTO_FILE}', false) is_auto
            WHERE sourcefile IS NOT NULL",
            self.place.volatile("").display()
        );
        session.get(&query).await
    }

    /// The server always reads the file of `ALTER SYSTEM`, in which only an editor makes errors.
    async fn comment_out(&self, numbers: Vec<usize>) -> Result {
        info!(
            "{}: lines {numbers:?} of {AUTO_FILE} are invalid, and now comments",
            self.place.instance
        );
        let change = move |old: &[u8]| {
            let mark = |number| if numbers.contains(&number) { &b"# invalid: "[..] } else { &[] };
            let lines = (1..).zip(old.split_inclusive(|it| *it == b'\n'));
            lines.flat_map(|(number, line)| [mark(number), line].concat()).collect()
        };
        self.as_owner(move |it| edit(&it.data.join(AUTO_FILE), change).map(drop)).await
    }
}

fn line(name: &str, value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('\'', "''").replace('\n', "\\n");
    format!("{name} = '{value}'\n")
}
