//! Debian's PostgreSQL server on this host: where its files are, and how its programs run.
//!
//! The user `postgres` owns its directories, and could replace any file there by a link. So all
//! work in them has the rights of that user.

mod actions;
pub(crate) mod data;
pub(crate) mod host;
pub(crate) mod launch;
pub(crate) mod needs;
pub(crate) mod psql;
pub(crate) mod reloads;
pub(crate) mod repair;
pub(crate) mod settings;
pub(crate) mod startable;
pub(crate) mod unit;
pub(crate) mod wal;

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agents::{Call, User};
use postgresql::Instance;
use runtime::host_paths::HostPaths;
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use crate::error::{Error, Result, at, optional};

/// The role with which standbys connect.
pub(crate) const ROLE: &str = "cluster_replicator";

/// For programs whose work grows with the database.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// The paths of a database that exist without a server.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) instance: Instance,
    pub(crate) paths: HostPaths,
}

/// A server that has a configuration on this host.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub(crate) place: Place,
    pub(crate) data: PathBuf,
    pub(crate) owner: User,
    pub(crate) log: PathBuf,
}

impl Place {
    pub(crate) fn etc(&self) -> PathBuf {
        Path::new("/etc/postgresql").join(self.instance.to_string())
    }

    pub(crate) fn program(&self, name: &str) -> PathBuf {
        format!("/usr/lib/postgresql/{}/bin/{name}", self.instance.version).into()
    }

    /// A file in memory, which neither a full nor a hung disk affects. A reboot removes it.
    pub(crate) fn volatile(&self, name: &str) -> PathBuf {
        self.instance.directory(&self.paths.run_dir).join(name)
    }

    /// `None` if this host has no configuration of the server.
    pub(crate) async fn server(&self) -> Result<Option<Server>> {
        if !self.etc().join("postgresql.conf").exists() {
            return Ok(None);
        }
        let server = self.server_at(PathBuf::new())?;
        let data = PathBuf::from(server.setting("data_directory").await?);
        Ok(Some(Server { data, ..server }))
    }

    /// A file of this copy that outlasts a reboot.
    pub(crate) fn durable(&self, extension: &str) -> PathBuf {
        self.paths.lib_dir.join(format!("postgresql/{}.{extension}", self.instance.stem()))
    }

    /// The server that was last started. Its files may have an error now.
    pub(crate) fn last_started(&self) -> Result<Option<Server>> {
        let link = self.durable("data");
        optional(&link, link.read_link())?.map(|data| self.server_at(data)).transpose()
    }

    fn server_at(&self, data: PathBuf) -> Result<Server> {
        // No link is followed, because the owner could point it to a file of another user.
        let directory = self.etc().symlink_metadata().map_err(at(&self.etc()))?;
        let user = nix::unistd::User::from_uid(directory.uid().into()).map_err(io::Error::from)?;
        let owner =
            user.filter(|it| !it.uid.is_root()).map_or_else(default_owner, |it| Ok(ids(&it)))?;
        let usual = format!("/var/log/postgresql/postgresql-{}.log", self.instance.stem());
        let log = self.etc().join("log").read_link().unwrap_or_else(|_| usual.into());
        Ok(Server { place: self.clone(), data, owner, log })
    }

    pub(crate) async fn require_server(&self) -> Result<Server> {
        let missing = || Error::Obstacle(format!("there is no {}", self.etc().display()));
        self.server().await?.ok_or_else(missing)
    }
}

impl Server {
    /// Stores the data directory for [`Place::last_started`].
    fn note_start(&self) -> Result {
        let link = self.place.durable("data");
        if optional(&link, link.read_link())?.as_ref() == Some(&self.data) {
            return Ok(());
        }
        optional(&link, std::fs::remove_file(&link))?;
        let made = std::os::unix::fs::symlink(&self.data, &link);
        made.and_then(|()| os::file::sync_directory_of(&link)).map_err(at(&link))
    }

    /// A call of one of its programs, as its owner and with messages in English.
    pub(crate) fn call<A: Into<OsString>>(
        &self,
        program: &str,
        arguments: impl IntoIterator<Item = A>,
    ) -> Call {
        let call = call(self.place.program(program), arguments);
        Call { user: Some(self.owner), bare: true, limit: NO_TIMEOUT, ..call }
    }

    /// The value of a setting in the configuration files.
    pub(crate) async fn setting(&self, name: &str) -> Result<String> {
        let file = format!("--config-file={}/postgresql.conf", self.place.etc().display());
        output(&self.call("postgres", ["-C", name, &file])).await
    }

    pub(crate) async fn as_owner<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let server = self.clone();
        as_user(self.owner, move || work(&server)).await
    }
}

pub(crate) fn default_owner() -> Result<User> {
    let user = nix::unistd::User::from_name("postgres").map_err(io::Error::from)?;
    user.as_ref().map(ids).ok_or_else(|| Error::Obstacle("there is no user postgres".to_owned()))
}

const fn ids(user: &nix::unistd::User) -> User {
    User { uid: user.uid.as_raw(), gid: user.gid.as_raw() }
}

/// Runs `work` in a new thread, which alone has the rights of this user.
pub(crate) async fn as_user<T: Send + 'static>(
    user: User,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (uid, gid) = (Uid::from_raw(user.uid), Gid::from_raw(user.gid));
    let (sender, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let changed = set_thread_groups(&[])
            .and_then(|()| set_thread_res_gid(gid, gid, gid))
            .and_then(|()| set_thread_res_uid(uid, uid, uid));
        // Fails if the caller has given up.
        let _ = sender.send(changed.map_err(|why| Error::Io(why.into())).and_then(|()| work()));
    })?;
    result.await.map_err(io::Error::other)?
}

pub(crate) fn call<A: Into<OsString>>(
    program: impl Into<PathBuf>,
    arguments: impl IntoIterator<Item = A>,
) -> Call {
    Call { arguments: arguments.into_iter().map(Into::into).collect(), ..Call::new(program) }
}

/// Runs a program that has to succeed.
pub(crate) async fn output(call: &Call) -> Result<String> {
    let outcome = agents::run(call).await;
    if outcome.is_success() {
        return Ok(outcome.stdout.text().trim().to_owned());
    }
    let name = call.program.file_name().unwrap_or_default().display().to_string();
    Err(Error::Program(name, outcome.reason()))
}
