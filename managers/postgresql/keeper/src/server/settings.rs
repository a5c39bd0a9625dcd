//! The configuration files of the server.
//!
//! The values that change are in memory, and `conf.d` has their safe defaults. So a server that
//! starts after a reboot, or with restored files, awaits nobody and follows no primary.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path};

use postgresql::key::{CopyId, Setting};
use serde::{Deserialize, Serialize};

use super::data::names;
use super::{Place, ROLE, Server, as_user, default_owner};
use crate::error::{Error, Result, at, optional};
use crate::report::Primary;

const OWN_FILE: &str = "conf.d/zz-cluster.conf";
pub(super) const AUTO_FILE: &str = "postgresql.auto.conf";
const COMMITS: &str = "commits.conf";
const SOURCE: &str = "source.conf";
const PASSWORD: &str = "pgpass";

/// Ends the line in `pg_hba.conf`.
const HBA_MARK: &str = "# cluster-postgresql";

/// The settings that only the keeper may set.
pub(crate) const OWN_SETTINGS: [&str; 3] =
    ["synchronous_standby_names", "primary_conninfo", "primary_slot_name"];

pub(crate) const OVERRIDDEN: &str =
    "synchronous_standby_names is overridden, or postgresql.conf lacks include_dir = 'conf.d'";

/// Maximum size of the files that a new copy gets, bytes.
const MAX_FILES: usize = 1 << 20;

/// The files of `/etc/postgresql/VERSION/NAME` by their relative paths, each with its mode.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Files(BTreeMap<String, (u32, Vec<u8>)>);

/// The name of the replication slot for the copy on a node.
pub(crate) fn slot(node: u32) -> String {
    format!("cluster_{node}")
}

impl Place {
    pub(super) fn write(&self, name: &str, text: &str) -> Result {
        let path = self.volatile(name);
        os::file::replace(&path, os::file::PUBLIC, text.as_bytes()).map_err(at(&path))
    }

    /// Creates the files in memory after a boot. The server would log that they are missing.
    pub(crate) fn create_settings(&self) -> Result {
        if !self.volatile(SOURCE).exists() {
            self.disconnect(false)?;
        }
        self.set_commits(self.commits())
    }

    /// The lines that include the values in memory.
    pub(super) fn own_includes(&self) -> String {
        let line = |name| format!("include_if_exists '{}'\n", self.volatile(name).display());
        [COMMITS, SOURCE].map(line).concat()
    }

    /// `synchronous_standby_names` as it was last written.
    pub(crate) fn commits(&self) -> Setting {
        let text = fs::read_to_string(self.volatile(COMMITS)).unwrap_or_default();
        text.split('\'').nth(1).and_then(Setting::parse).unwrap_or(Setting::Nobody)
    }

    pub(crate) fn set_commits(&self, setting: Setting) -> Result {
        self.write(COMMITS, &format!("synchronous_standby_names = '{setting}'\n"))
    }

    /// The primary to which the standby may connect.
    pub(crate) fn source(&self) -> Option<CopyId> {
        let text = fs::read_to_string(self.volatile(SOURCE)).ok()?;
        text.lines().next()?.strip_prefix("# ")?.parse().ok().map(CopyId)
    }

    pub(crate) fn follow(&self, source: CopyId, connection: &str, node: u32) -> Result {
        let text = format!(
            "# {}\nprimary_conninfo = '{}'\nprimary_slot_name = '{}'\n\
             wal_retrieve_retry_interval = '200ms'\n",
            source.0,
            connection.replace('\'', "''"),
            slot(node)
        );
        self.write(SOURCE, &text)
    }

    /// A standby without a primary keeps all its WAL, which `pg_rewind` may need.
    pub(crate) fn disconnect(&self, is_standby: bool) -> Result {
        self.write(SOURCE, if is_standby { "wal_keep_size = '1TB'\n" } else { "" })
    }

    /// The parameters of a connection to the primary. Only a server that has the password passes
    /// the channel binding. Without `tcp_user_timeout`, a walsender that a checkpoint terminates
    /// waits for a lost standby to read that error, and the checkpoint waits for the walsender.
    pub(crate) fn connection(&self, primary: &Primary, name: &str) -> String {
        let hosts = Vec::from_iter(primary.addresses.iter().map(ToString::to_string)).join(",");
        format!(
            "host={hosts} port={} user={ROLE} dbname=postgres passfile='{}' \
             application_name={name} \
             sslmode=require channel_binding=require connect_timeout=30 tcp_user_timeout=5000 \
             keepalives_idle=2 keepalives_interval=1 \
             options='-c wal_sender_timeout=10s -c tcp_user_timeout=30s'",
            primary.port,
            self.volatile(PASSWORD).display(),
        )
    }

    /// Writes the files of the primary. A different file stays beside each, with another name.
    pub(crate) async fn install_files(&self, Files(files): Files) -> Result {
        let etc = self.etc();
        let install = move || {
            fs::create_dir_all(etc.join("conf.d")).map_err(at(&etc))?;
            let is_inside =
                |it: &str| Path::new(it).components().all(|it| matches!(it, Component::Normal(_)));
            // The main file is the sign of a complete configuration.
            let mut files = Vec::from_iter(files.into_iter().filter(|it| is_inside(&it.0)));
            files.sort_by_key(|(name, _)| name == "postgresql.conf");
            for (name, (mode, content)) in files {
                let path = etc.join(name);
                let former = os::file::with_suffix(&path, ".before-cluster");
                let old = optional(&path, fs::read(&path))?;
                if old.is_some_and(|it| it != content) && !former.exists() {
                    fs::copy(&path, &former).map_err(at(&former))?;
                }
                os::file::replace(&path, mode & 0o666, &content).map_err(at(&path))?;
            }
            Ok(())
        };
        as_user(default_owner()?, install).await
    }
}

impl Server {
    pub(crate) fn set_password(&self, password: &str) -> Result {
        self.write_private(PASSWORD, &format!("*:*:*:{ROLE}:{password}\n"))
    }

    /// Writes a file in memory that only the owner of the server can read.
    pub(super) fn write_private(&self, name: &str, text: &str) -> Result {
        let path = self.place.volatile(name);
        let create = |new: &Path| {
            os::file::write_new(new, os::file::PRIVATE, text.as_bytes())?;
            std::os::unix::fs::chown(new, Some(self.owner.uid), Some(self.owner.gid))
        };
        os::file::replace_with(&path, &path.with_extension("new"), create).map_err(at(&path))
    }

    pub(crate) async fn read_files(&self) -> Result<Files> {
        self.as_owner(|server| {
            let (etc, mut files) = (server.place.etc(), BTreeMap::new());
            let included = names(&etc.join("conf.d"))?.into_iter().map(|it| format!("conf.d/{it}"));
            let all = names(&etc)?.into_iter().chain(included);
            for name in all.filter(|it| it.ends_with(".conf") || it == "environment") {
                let path = etc.join(&name);
                let mode = path.metadata().map_err(at(&path))?.permissions().mode();
                files.insert(name, (mode, fs::read(&path).map_err(at(&path))?));
            }
            if files.values().map(|it| it.1.len()).sum::<usize>() > MAX_FILES {
                return Err(Error::Obstacle(format!("{} has more than 1 MB", etc.display())));
            }
            Ok(Files(files))
        })
        .await
    }

    /// Adds the file in `conf.d` and the line in `pg_hba.conf`. Returns whether one was missing.
    pub(crate) async fn install_settings(&self) -> Result<bool> {
        self.as_owner(|server| {
            let (etc, includes) = (server.place.etc(), server.place.own_includes());
            let own = format!(
                "# Written by cluster-postgresql. cluster service remove removes it.\n\
                 listen_addresses = '*'\nrecovery_init_sync_method = syncfs\n\
                 synchronous_standby_names = 'nobody'\n\
                 primary_conninfo = ''\nprimary_slot_name = ''\n{includes}"
            );
            let rule =
                format!("hostssl replication,postgres {ROLE} all scram-sha-256 {HBA_MARK}\n");
            let has_changed = edit(&etc.join(OWN_FILE), |_| own.into_bytes())?;
            let with_rule = |old: &[u8]| [rule.as_bytes(), &without_rule(old)].concat();
            Ok(edit(&etc.join("pg_hba.conf"), with_rule)? || has_changed)
        })
        .await
    }

    pub(crate) async fn remove_settings(&self) -> Result {
        self.as_owner(|server| {
            let (etc, own) = (server.place.etc(), server.place.etc().join(OWN_FILE));
            optional(&own, fs::remove_file(&own))?;
            edit(&etc.join("pg_hba.conf"), without_rule).map(drop)
        })
        .await
    }

    /// Removes the settings of the keeper from the file of `ALTER SYSTEM`, which would override it.
    /// Returns whether it had one.
    pub(crate) async fn remove_overrides(&self) -> Result<bool> {
        let is_kept = |line: &[u8]| {
            let line = line.trim_ascii_start().to_ascii_lowercase();
            !OWN_SETTINGS.iter().any(|it| line.starts_with(it.as_bytes()))
        };
        let remove =
            move |server: &Self| edit(&server.data.join(AUTO_FILE), |old| keep_lines(old, is_kept));
        self.as_owner(remove).await
    }

    /// Sets whether Debian's tools refuse to start the server.
    pub(crate) async fn disable(&self, is_disabled: bool) -> Result {
        let change = move |old: &[u8]| {
            let is_it = |line: &[u8]| line.trim_ascii_start().starts_with(b"disabled");
            match (is_disabled, old.split(|it| *it == b'\n').any(is_it)) {
                (true, false) => b"disabled\n".to_vec(),
                (false, true) => b"auto\n".to_vec(),
                (true, true) | (false, false) => old.to_vec(),
            }
        };
        self.as_owner(move |it| edit(&it.place.etc().join("start.conf"), change).map(drop)).await
    }
}

fn keep_lines(text: &[u8], is_kept: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    text.split_inclusive(|it| *it == b'\n').filter(|it| is_kept(it)).flatten().copied().collect()
}

fn without_rule(text: &[u8]) -> Vec<u8> {
    keep_lines(text, |line| !line.trim_ascii_end().ends_with(HBA_MARK.as_bytes()))
}

/// Changes a file, and keeps its mode and a link to it. Returns whether the content differs.
pub(super) fn edit(path: &Path, change: impl FnOnce(&[u8]) -> Vec<u8>) -> Result<bool> {
    let old = optional(path, fs::read(path))?.unwrap_or_default();
    let new = change(&old);
    if new != old {
        let mode = path.metadata().map_or(os::file::PUBLIC, |it| it.mode() & 0o777);
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        os::file::replace(&path, mode, &new).map_err(at(&path))?;
    }
    Ok(new != old)
}
