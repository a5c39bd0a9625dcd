//! The conversion of a plain server, and the way back. Both can be repeated after an interruption.

mod inspect;

use std::time::{Duration, Instant};

use client::Connection;
use client::register::{Stamp, View};
use postgresql::key::{Key, Named, Names};

pub(crate) use self::inspect::inspect;
use crate::NAME;
use crate::error::{Error, Result, optional};
use crate::record::{Lineage, Record, Role, Store, new_id, random};
use crate::server::psql::Session;
use crate::server::startable::invalid_rule;
use crate::server::{Place, ROLE, Server, call, host, output};

/// Time for the register to make its first record.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(20);

/// A check must not hold up a move away from a server that hangs.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The functions that `pg_rewind` calls.
const REWIND_FUNCTIONS: &str = "pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), \
    pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean)";

/// The register of a daemon that is current.
struct Register {
    daemon: Connection,
    node: u32,
    view: View,
    key: Option<(Stamp, Key)>,
}

impl Register {
    fn open(place: &Place) -> Result<Self> {
        let (mut daemon, name) =
            (Connection::open(&place.paths.socket, NAME)?, place.instance.key());
        daemon.found_register()?;
        let (deadline, mut view) = (Instant::now() + REGISTER_TIMEOUT, daemon.register(&name)?);
        while !view.is_current() {
            if Instant::now() >= deadline {
                return Err(Error::Obstacle("the register waits: cluster status shows why".into()));
            }
            view = daemon.next_register(&name, view.serial)?;
        }
        let key = read_key(&view, place)?;
        Ok(Self { node: daemon.status()?.me.id, daemon, view, key })
    }

    fn without_service(place: &Place) -> Result<Self> {
        let mut register = Self::open(place)?;
        if crate::group::Cluster::read(&mut register.daemon, &place.instance)?.config.is_some() {
            return Err(Error::Obstacle("a service has this database: remove that first".into()));
        }
        Ok(register)
    }
}

fn read_key(view: &View, place: &Place) -> Result<Option<(Stamp, Key)>> {
    let entry = view.entries.get(&place.instance.key());
    entry.map(|it| Ok((it.stamp, serde_json::from_slice(&it.value)?))).transpose()
}

async fn connect(server: &Server) -> Result<Session> {
    let process = server.process().await?;
    let stopped = || Error::Obstacle(format!("{} does not run", server.place.instance));
    Session::open(server, &process.ok_or_else(stopped)?)
}

/// Prints nothing if no error is found.
pub(crate) async fn check(place: &Place) -> Result {
    let started = place.last_started()?.ok_or_else(|| Error::Obstacle("it has not run".into()))?;
    let find = async {
        if let Err(why) = started.check_settings().await {
            return Ok(Some(why.to_string()));
        }
        let mut session = connect(&started).await?;
        match invalid_rule(&mut session).await {
            // The server cannot read the file.
            Err(why) if !session.has_ended() => Ok(Some(why.to_string())),
            found => Ok::<_, Error>(found?.map(|line| format!("{line} has an error"))),
        }
    };
    let late = |_| Error::Obstacle("the server or its disk does not answer".to_owned());
    if let Some(why) = tokio::time::timeout(CHECK_TIMEOUT, find).await.map_err(late)?? {
        println!("{why}");
    }
    Ok(())
}

/// Makes the role for the standbys, and records this server as the primary. The server does not
/// change otherwise until its service starts.
pub(crate) async fn convert(place: &Place) -> Result {
    let mut register = Register::open(place)?;
    host::refuse(&inspect::first_host(place).await?.obstacles)?;
    if register.key.is_some() {
        return Ok(());
    }
    let server = place.require_server().await?;
    let (password, mut session) = (const_hex::encode(random::<32>()?), connect(&server).await?);
    if session.get::<bool>(&format!("to_regrole('{ROLE}') IS NULL")).await? {
        session.run(&format!("CREATE ROLE {ROLE}")).await?;
    }
    let statements = format!(
        "SET password_encryption = 'scram-sha-256';
        ALTER ROLE {ROLE} LOGIN REPLICATION PASSWORD '{password}';
        GRANT pg_checkpoint, pg_read_all_stats TO {ROLE};
        GRANT CONNECT ON DATABASE postgres TO {ROLE};
        GRANT EXECUTE ON FUNCTION {REWIND_FUNCTIONS} TO {ROLE}"
    );
    session.run(&statements).await?;
    for timeout in server.timeouts() {
        session.run(&format!("ALTER ROLE {ROLE} SET {timeout} = 0")).await?;
    }
    let known = server.read_data().await?.zip(register.view.era.as_ref());
    let known = known.zip(register.view.copies.get(&register.node));
    let ((data, era), copy) = known.ok_or(client::register::Failure::Waiting)?;
    let (id, identity, epoch) = (new_id()?, data.identity, u64::from_ne_bytes(random()?));
    let (lineage, role) = (Lineage { era: era.id, epoch }, Role::Primary);
    let record =
        Record { id, identity, checkpoint: 0, register: *copy, lineage, role, is_alien: false };
    Store::open(place)?.set(record).await?;
    let names = Names::alone(Named { node: register.node, id });
    let value = serde_json::to_vec(&Key { system: identity.system, epoch, names, password })?;
    register.daemon.swap(&place.instance.key(), None, Some(value.into()))??;
    Ok(())
}

/// Leaves a plain server if the key names this copy as the primary. Any other copy keeps its data,
/// and is disabled, so that no client can write to it.
pub(crate) async fn release(place: &Place) -> Result {
    Register::without_service(place)?;
    output(&call("systemctl", ["stop", "--", &place.instance.keeper_unit()])).await?;
    let (mut register, store) = (Register::without_service(place)?, Store::open(place)?);
    // Without a record, this repeats an interrupted release.
    let is_own = |it: Named| store.get().map_or(it.node == register.node, |own| own.id == it.id);
    let mut stamp = None;
    if let Some((old, key)) = register.key.as_ref().filter(|it| is_own(it.1.names.primary)) {
        // This is a claim, so no other copy can have become the primary.
        let value = Some(serde_json::to_vec(key)?.into());
        stamp = Some(register.daemon.swap(&place.instance.key(), Some(*old), value)??);
    }
    if let Some((record, server)) = store.get().zip(place.server().await?) {
        let data = server.read_data().await?.filter(|it| record.describes(it));
        if let Some(data) = data {
            make_plain(&server, stamp.is_some(), data.is_standby).await?;
        } else {
            server.remove_settings().await?;
            place.guard_unit(false).await?;
        }
    }
    for file in ["wal", "data"].map(|it| place.durable(it)) {
        optional(&file, std::fs::remove_file(&file))?;
    }
    store.remove().await?;
    let directory = place.instance.directory(&place.paths.run_dir);
    optional(&directory, std::fs::remove_dir_all(&directory))?;
    if stamp.is_some() {
        register.daemon.swap(&place.instance.key(), stamp, None)??;
    }
    Ok(())
}

/// Removes the key of a database that has no service. The copies keep their data.
pub(crate) fn forget(place: &Place) -> Result {
    let mut register = Register::without_service(place)?;
    if let Some((stamp, _)) = register.key {
        register.daemon.swap(&place.instance.key(), Some(stamp), None)??;
    }
    Ok(())
}

async fn make_plain(server: &Server, is_primary: bool, is_standby: bool) -> Result {
    let process = server.process().await?.filter(|it| it.is_managed || !is_primary);
    if process.is_some() {
        server.stop(process.as_ref()).await?;
    }
    if !is_primary {
        server.make_standby().await?;
    }
    server.disable(!is_primary).await?;
    server.remove_settings().await?;
    server.place.guard_unit(false).await?;
    if !is_primary {
        return Ok(());
    }
    server.place.systemctl(&["start"]).await?;
    if is_standby {
        output(
            &server.call("pg_ctl", ["promote".as_ref(), "-D".as_ref(), server.data.as_os_str()]),
        )
        .await?;
    }
    // The slots would keep all WAL from now on.
    let statements = format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
            WHERE slot_name ~ '^cluster_[0-9]+$';
        ALTER ROLE {ROLE} NOLOGIN NOREPLICATION PASSWORD NULL"
    );
    connect(server).await?.run(&statements).await
}
