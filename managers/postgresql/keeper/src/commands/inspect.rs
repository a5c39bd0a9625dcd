//! `cluster-postgresql inspect`: finds why a host could not keep a copy safely. It changes nothing.

use std::fs;
use std::path::PathBuf;

use client::Connection;
use postgresql::view::Inspection;
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};

use super::{connect, read_key};
use crate::NAME;
use crate::error::{Error, Result};
use crate::group::Cluster;
use crate::record::Store;
use crate::server::host::{Obstacles, obstacle, platform, programs, replaceable};
use crate::server::needs::Needs;
use crate::server::repair::RESERVE;
use crate::server::{Place, ROLE, Server, data};

/// Conditions in SQL that refuse a server, each with its text and its remedy.
const REFUSALS: [(&str, &str, &str); 10] = [
    ("current_setting('fsync') = 'off'", "fsync is off", "turn it on"),
    ("current_setting('full_page_writes') = 'off'", "full_page_writes is off", "turn it on"),
    (
        "EXISTS (SELECT FROM pg_file_settings WHERE lower(name) = 'synchronous_commit' AND applied
            AND lower(setting) NOT IN ('on', 'true', 'yes', '1', 'remote_apply'))",
        "synchronous_commit lets commits return before a standby has stored them",
        "set it to on; single sessions can still lower it",
    ),
    (
        "EXISTS (SELECT FROM pg_file_settings
            WHERE lower(name) = 'synchronous_standby_names' AND setting NOT IN ('', 'nobody'))",
        "synchronous_standby_names is set",
        "remove it: the cluster sets it",
    ),
    (
        "current_setting('wal_level') = 'minimal' OR current_setting('max_wal_senders')::int < 5
            OR current_setting('max_replication_slots')::int < 4",
        "its settings leave no room for standbys",
        "restore the defaults of wal_level, max_wal_senders and max_replication_slots",
    ),
    (
        "current_setting('ssl') = 'off'",
        "ssl is off, so the data would cross the network in the clear",
        "turn it on",
    ),
    (
        "current_setting('listen_addresses') <> '*' AND EXISTS (SELECT FROM pg_hba_file_rules
            WHERE auth_method = 'trust' AND type <> 'local'
            AND address NOT IN ('127.0.0.1', '::1', 'localhost', 'samehost'))",
        "pg_hba.conf trusts other hosts, and the server would begin to listen on all addresses",
        "remove those rules, or set listen_addresses = '*' yourself",
    ),
    (
        "EXISTS (SELECT FROM pg_tablespace WHERE oid >= 16384)",
        "it has tablespaces, which a repair cannot replace",
        "move their tables into the data directory, and drop them",
    ),
    (
        "EXISTS (SELECT FROM pg_file_settings WHERE error IS NOT NULL)
            OR EXISTS (SELECT FROM pg_hba_file_rules WHERE error IS NOT NULL)",
        "its files have an error, or a change that needs a restart",
        "correct them, and restart the server",
    ),
    (
        "current_setting('hba_file') <> replace(current_setting('config_file'), 'postgresql.conf',
            'pg_hba.conf')",
        "hba_file is not beside postgresql.conf",
        "move it there",
    ),
];

/// The needs of the server on the first host.
#[derive(Serialize, Deserialize)]
struct Profile {
    #[serde(default)]
    platform: String,
    #[serde(default)]
    system: u64,
    #[serde(default)]
    is_used: bool,
    data: PathBuf,
    size: u64,
    #[serde(default)]
    needs: Needs,
}

/// `profile` is the output of the first host. Without it, this is that host.
pub(crate) async fn inspect(place: &Place, profile: Option<&str>) -> Result {
    let mut inspection = Inspection { obstacles: programs(place).await, profile: None };
    if inspection.obstacles.is_empty() {
        match profile {
            Some(profile) => {
                inspection.obstacles = target(place, &serde_json::from_str(profile)?).await?;
            }
            None => inspection = first_host(place).await?,
        }
    }
    println!("{}", serde_json::to_string(&inspection)?);
    Ok(())
}

pub(super) async fn first_host(place: &Place) -> Result<Inspection> {
    let refusal = |it| Inspection { obstacles: vec![it], profile: None };
    let mut daemon = Connection::open(&place.paths.socket, NAME)?;
    let key = read_key(&daemon.register(&place.instance.key())?, place)?;
    if key.is_some() && Cluster::read(&mut daemon, &place.instance)?.config.is_some() {
        return Ok(Inspection::default());
    }
    let Some(server) = place.server().await? else {
        let what = format!("there is no server {}", place.instance);
        return Ok(refusal(obstacle(what, "pg_lsclusters lists the servers")));
    };
    let Some((_, key)) = key else { return source(&server).await };
    let (primary, own) =
        (key.names.primary, Store::open(place)?.get().zip(server.read_data().await?));
    if !own.is_some_and(|(record, data)| record.id == primary.id && record.describes(&data)) {
        let what = format!("an earlier service has left its primary on node {}", primary.node);
        let remedy = format!(
            "run this there, or use the data of this node: cluster-postgresql forget {}",
            place.instance
        );
        return Ok(refusal(obstacle(what, remedy)));
    }
    // A copy that was not released cannot run without its service.
    let is_plain = server.process().await?.is_some_and(|it| !it.is_managed);
    if is_plain { source(&server).await } else { Ok(Inspection::default()) }
}

async fn source(server: &Server) -> Result<Inspection> {
    let data = server.read_data().await?;
    if data.is_some_and(|it| it.is_standby) {
        let remedy = "run this on the primary. If that is lost, the manual shows how to promote it";
        return Ok(Inspection {
            obstacles: vec![obstacle("it is a standby", remedy)],
            profile: None,
        });
    }
    let connected = async {
        let mut session = connect(server).await?;
        session.get::<bool>("true").await.map(|_| session)
    };
    let mut session = match connected.await {
        Ok(session) => session,
        Err(why) => {
            let unit = server.place.instance.server_unit();
            let remedy = format!("start {unit}, and let postgres connect by peer authentication");
            return Ok(Inspection {
                obstacles: vec![obstacle(why.to_string(), remedy)],
                profile: None,
            });
        }
    };
    let mut obstacles = server.as_owner(files).await?;
    let is_used = format!("EXISTS (SELECT FROM pg_stat_activity WHERE usename = '{ROLE}')");
    let in_use = (is_used.as_str(), "the role cluster_replicator is in use", "rename that role");
    for (condition, what, remedy) in REFUSALS.into_iter().chain([in_use]) {
        obstacles.extend(session.get::<bool>(condition).await?.then(|| obstacle(what, remedy)));
    }
    let query = "jsonb_build_object('data', current_setting('data_directory'),
        'size', (SELECT sum(pg_database_size(oid)) FROM pg_database))";
    let ended = || Error::Obstacle("the server has ended".to_owned());
    let needs = Needs::read(server, &server.process().await?.ok_or_else(ended)?).await?;
    let (system, is_used) = data.map_or((0, false), |it| (it.identity.system, it.is_used));
    let profile = Profile {
        platform: platform().await?,
        system,
        is_used,
        needs,
        ..session.get(query).await?
    };
    Ok(Inspection { obstacles, profile: Some(serde_json::to_string(&profile)?) })
}

/// The obstacles in the directories of a server, as its owner sees them.
fn files(server: &Server) -> Result<Obstacles> {
    let (etc, mut found) = (server.place.etc(), replaceable(&server.data));
    let text = String::from_utf8_lossy(&fs::read(etc.join("postgresql.conf"))?).into_owned();
    if !text.lines().any(|it| it.trim_start().starts_with("include_dir") && it.contains("conf.d")) {
        let remedy = "add include_dir = 'conf.d' at its end";
        found.push(obstacle("postgresql.conf does not include conf.d", remedy));
    }
    for directory in
        [etc.join("conf.d"), etc].iter().filter(|it| access(*it, Access::WRITE_OK).is_err())
    {
        let what = format!("the owner of the server cannot write to {}", directory.display());
        found.push(obstacle(what, "give it that directory, as pg_createcluster does"));
    }
    Ok(found)
}

async fn target(place: &Place, profile: &Profile) -> Result<Obstacles> {
    let (own, path) = (platform().await?, profile.data.clone());
    let owner = crate::server::default_owner()?;
    let mut found = crate::server::as_user(owner, move || Ok(replaceable(&path))).await?;
    if own != profile.platform {
        let what = format!("it is {own}, and the data needs {}", profile.platform);
        found.push(obstacle(what, "use the same release of Debian on all nodes"));
    }
    found.extend(profile.needs.missing().await);
    if data::space(&profile.data)?.free < profile.size + RESERVE {
        let (path, needed) = (profile.data.display(), (profile.size + RESERVE) >> 20);
        found.push(obstacle(format!("a copy needs {needed} MB at {path}"), "make room there"));
    }
    let own = place.server().await?;
    let future =
        Server { place: place.clone(), data: profile.data.clone(), owner, log: PathBuf::new() };
    for server in own.filter(|it| it.data != future.data).into_iter().chain([future]) {
        if let Some(data) = server.read_data().await?.filter(|it| it.is_used)
            && (data.identity.system != profile.system || server.process().await?.is_some())
        {
            let what = format!("its own server {} has data", place.instance);
            let mut remedy = "to replicate that data, run the command there".to_owned();
            if profile.is_used {
                remedy +=
                    &format!("; or stop that server, and move {} away", server.data.display());
            }
            found.push(obstacle(what, remedy));
        }
    }
    Ok(found)
}
