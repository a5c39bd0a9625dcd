//! Start of the daemon, and the settings of the running configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as StdError;
use std::fs::DirBuilder;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use client::tasks::Daemon;
use client::{Connection, Error};
use confdb::cluster::Cluster;
use confdb::cluster::files::{Files, Group, Policies};
use runtime::faults::FaultReporter;
use runtime::host_paths::HostPaths;
use runtime::outbox::Outbox;
use runtime::register::Link;
use runtime::replica::{ReplicaHandle, Standing, State};
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};

use super::peers::Peers;
use super::register::{Layout, PREFIX};
use super::save::Save;
use super::summary::Delayed;
use super::upkeep::Upkeep;
use super::watch::Watch;
use super::worker::{self, Handle, Job, Settings};
use super::{AGREED, DIRECTORY, GROUP, Manager, OWNER, SCAN_INTERVAL};
use crate::accounts::{Accounts, Class};
use crate::backup::Backups;
use crate::control::Reply;
use crate::hosts;
use crate::member::Roles;
use crate::ownership::Owner;
use crate::place::Tree;
use crate::protected::Protected;
use crate::rules::Rules;
use crate::store::Options;
use crate::transfer::secrets::Secrets;
use crate::transfer::server;

impl Manager {
    pub(super) async fn start(paths: HostPaths) -> Result<Self, Box<dyn StdError>> {
        let daemon = Daemon::open(&paths.socket, "cluster-files").await?;
        daemon.ask(|connection| connection.watch(true)).await?;
        let me = daemon.ask(|connection| connection.status()).await?.me;
        let directory = paths.lib_dir.join(DIRECTORY);
        // The copies of other hosts contain secrets.
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        // A damaged file names no owner.
        let owner = crate::place::optional(std::fs::read(directory.join(OWNER)))?;
        let owner = owner.and_then(|text| serde_json::from_slice(&text).ok());
        let upkeep = Upkeep::new(owner, directory.join(AGREED).exists());
        let (peers, secrets) = (Peers::new(&paths.lib_dir), Secrets::new()?);
        let states = watch::Sender::new(State::default());
        let (worker, done) = worker::start(directory, me.id, me.name.clone(), states.subscribe());
        let mut manager = Self {
            replica: ReplicaHandle::join(&paths.socket, GROUP, "cluster-files")?,
            daemon,
            me: me.id,
            name: me.name,
            names: Arc::new(BTreeMap::new()),
            worker_names: Arc::default(),
            settings: None,
            policies: Policies::default(),
            server: Server { secrets, worker: worker.clone(), port: None, ports: BTreeSet::new() },
            layout: Arc::default(),
            cluster: Owner::default(),
            addresses: Vec::new(),
            link: Link::start(&paths.socket, "cluster-files", PREFIX),
            registers: watch::Sender::default(),
            layouts: watch::Sender::default(),
            register_wait: Delayed::default(),
            upkeep,
            peers,
            states,
            summaries: watch::Sender::new(Reply::Summary(BTreeMap::new())),
            faults: FaultReporter::start(&paths.socket, client::faults::FILES),
            outbox: Outbox::default(),
            worker,
            done,
            damaged: BTreeMap::new(),
            groups: BTreeMap::new(),
            watch: Watch::default(),
            proposed: BTreeMap::new(),
            proposals: mpsc::unbounded_channel(),
            push_lock: Arc::default(),
            events: mpsc::unbounded_channel(),
            save: Save::default(),
            scan_at: SCAN_INTERVAL,
            began: Instant::now(),
            paths,
        };
        // The report shows that this program runs, also before it has quorum.
        manager.faults.set(Some(Vec::new()));
        manager.configure().await?;
        Ok(manager)
    }

    /// Reads names and addresses of the nodes.
    pub(super) async fn look(&mut self) -> Result<(), Error> {
        let nodes = self.daemon.ask(|connection| connection.nodes()).await?;
        if let Some(me) = nodes.iter().find(|node| node.id == self.me) {
            let port = self.server.port.unwrap_or_default();
            let addresses = me.addresses.iter().map(|ip| SocketAddr::new(*ip, port).to_string());
            self.addresses = addresses.collect();
        }
        self.names = Arc::new(nodes.into_iter().map(|node| (node.id, node.name)).collect());
        Ok(())
    }

    /// Uses the running configuration.
    pub(super) async fn configure(&mut self) -> Result<(), Error> {
        self.look().await?;
        let running = self.daemon.ask(Connection::running).await?;
        let tree = confdb::load::parse("cluster.conf", &running.text).tree;
        let settings = match Cluster::read(&tree) {
            Ok(reading) => {
                let Cluster { name, uuid, files, .. } = reading.cluster;
                self.cluster =
                    Owner { name, uuid: uuid.map(|it| it.to_string()), ..Owner::default() };
                files
            }
            // The daemon has accepted it, so this program is older.
            Err(problems) => {
                let why = problems.first().map_or_else(String::new, ToString::to_string);
                warn!(
                    error = why,
                    "the configuration cannot be used, the previous one stays: {why}"
                );
                self.find_orphans(false);
                return Ok(());
            }
        };
        self.layout = Arc::new(settings.as_ref().map(|it| self.layout_of(it)).unwrap_or_default());
        self.layouts.send_replace(Arc::clone(&self.layout));
        self.find_orphans(true);
        let policies = Policies::read(&tree);
        if settings == self.settings && policies == self.policies && self.names == self.worker_names
        {
            return Ok(());
        }
        self.policies = policies;
        self.worker_names = Arc::clone(&self.names);
        let may_lag = self.may_lag();
        self.worker.give(Job::Configure { groups: self.groups_of(settings.as_ref()), may_lag });
        match &settings {
            None => info!("cluster.conf has no element files: nothing to do"),
            Some(files) => {
                if let Err(why) = self.server.listen(files.port) {
                    let port = files.port;
                    warn!(
                        port,
                        error = %why,
                        "other nodes get no files from this one: TCP port {port}: {why}"
                    );
                }
                self.watch.set_enabled(files.monitor);
            }
        }
        self.settings = settings;
        self.look().await
    }

    /// Whether this node may have missed a version. The key of a removed group may be gone already.
    fn may_lag(&self) -> bool {
        let register = self.register();
        let lags = |(name, group): (&String, &super::Group)| {
            register.hint(name).is_some_and(|it| *it != group.local.installed)
                || group.wait.due_at.is_some()
                || group.note.as_ref().is_none_or(|it| it.failure.is_some())
        };
        let mut groups = self.groups.iter().filter(|(name, _)| hosts::host_of(name).is_none());
        self.states.borrow().standing != Standing::Acting
            || !register.is_current()
            || !self.damaged.is_empty()
            || groups.any(lags)
    }

    /// The configured nodes of each group. All nodes keep the files of a host.
    fn layout_of(&self, files: &Files) -> Layout {
        let nodes = |group: Option<&Group>| {
            let nodes =
                self.names.iter().filter(|it| group.is_none_or(|group| group.has_node(it.1)));
            nodes.map(|(id, _)| *id).collect::<Vec<u32>>()
        };
        let groups = files.groups.iter().map(|group| (group.name.clone(), nodes(Some(group))));
        let hosts = self.names.values().filter(|_| files.host.is_some());
        groups.chain(hosts.map(|host| (hosts::group_of(host), nodes(None)))).collect()
    }

    /// Settings of all groups that this node belongs to.
    fn groups_of(&self, files: Option<&Files>) -> Vec<Settings> {
        let Some(files) = files else { return Vec::new() };
        let backups = |generations| Backups {
            directory: PathBuf::from(&files.backup_directory),
            generations,
        };
        let groups = files.groups.iter().filter(|group| group.has_node(&self.name));
        let all: Arc<[Rules]> =
            groups.clone().map(|it| Rules::new(it, &files.prefixes, &self.name)).collect();
        let groups = groups.zip(all.iter().cloned()).map(|(group, rules)| {
            let roles = self.roles(group);
            let options = Options {
                protected: Protected::new(
                    &Tree::new(&rules),
                    &self.own_paths(files),
                    roles.policy.host_files,
                ),
                groups: Arc::clone(&all),
                account_files: vec![
                    (Class::User, b"/etc/passwd".to_vec()),
                    (Class::Group, b"/etc/group".to_vec()),
                ],
                has_no_actions: group.actions.is_empty(),
                has_no_local_actions: !group.actions.iter().any(|action| action.local),
                history_size: self.policies.history_size,
                ..Options::default()
            };
            Settings {
                name: group.name.clone(),
                rules,
                backups: backups(files.backup_generations),
                options,
                roles,
            }
        });
        let directory = self.paths.lib_dir.join(DIRECTORY);
        let hosts = self.names.values().filter_map(|host| {
            let rules = hosts::rules(files, host, &self.name, &directory)?;
            // Nobody edits the copies of other hosts.
            let generations = if *host == self.name { files.backup_generations } else { 0 };
            let options = Options {
                is_private: *host != self.name,
                is_own_host: *host == self.name,
                accounts: Accounts::new(*host != self.name),
                has_no_actions: true,
                ..Options::default()
            };
            let (name, roles) = (hosts::group_of(host), Roles::default());
            Some(Settings { name, rules, backups: backups(generations), options, roles })
        });
        groups.chain(hosts).collect()
    }

    fn roles(&self, group: &Group) -> Roles {
        let nodes = self.names.iter().filter(|(_, name)| group.has_node(name));
        let mut nodes: Vec<(u32, String)> = nodes.map(|(id, name)| (*id, name.clone())).collect();
        nodes.sort_by_key(|(_, name)| group.nodes.iter().position(|it| it == name));
        let policy = self.policies.groups.get(&group.name).cloned().unwrap_or_default();
        Roles { policy, nodes, actions: group.actions.clone() }
    }

    /// The state of the cluster on this host.
    fn own_paths(&self, files: &Files) -> Vec<PathBuf> {
        let HostPaths { run_dir, log_dir, lib_dir, .. } = self.paths.clone();
        let configured = ["CLUSTER_CONF", "COROSYNC_CLUSTER_CONFIG_FILE"].map(std::env::var_os);
        let paths = [run_dir, log_dir, lib_dir, PathBuf::from(&files.backup_directory)];
        let paths = paths.into_iter().chain(configured.into_iter().flatten().map(PathBuf::from));
        paths.filter(|path| path.is_absolute()).collect()
    }
}

/// The server for other nodes.
pub(super) struct Server {
    pub(super) secrets: Secrets,
    worker: Handle,
    port: Option<u16>,
    /// All ports since the start. Other nodes may still use the previous one.
    ports: BTreeSet<u16>,
}

impl Server {
    /// Whether no configuration has had the element `files` since the start.
    pub(super) const fn is_unused(&self) -> bool {
        self.port.is_none()
    }

    /// Listens on a port, unless the server already does.
    fn listen(&mut self, port: u16) -> io::Result<()> {
        if self.ports.contains(&port) {
            self.port = Some(port);
            return Ok(());
        }
        // One socket for both families, unless IPv6 is turned off.
        let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))
            .or_else(|_| TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)))?;
        server::start(listener, self.secrets.clone(), Box::new(self.worker.clone()));
        self.port = Some(port);
        self.ports.insert(port);
        Ok(())
    }
}
