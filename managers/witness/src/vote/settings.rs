//! Reads the keys and the credentials, and checks that the configuration is stored. A thread does
//! this, so that a hanging disk delays no vote.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::configuration::Running;
use confdb::agreed_key::{self, AgreedKey, KeyRecord};
use confdb::cluster::Cluster;
use confdb::cluster::ring::Key as KeySource;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use witness::credentials::Credentials;
use witness::register::{Register, StoreError, Version};
use witness::seal::Key;
use witness::store::{Object, Store};
use witness::{Address, Kind};

use super::RETRY_DELAY;

/// Number of bytes of a key file that the cluster daemon uses.
const KEY_SIZE: usize = 128;

/// Interval at which the credentials are read.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The parts of a configuration with a witness that the vote needs.
#[derive(Clone)]
pub(super) struct Settings {
    pub(super) running: Running,
    pub(super) address: Address,
    /// The id of the cluster, if it has one.
    pub(super) cluster: Option<u128>,
    /// Name and votes of each node.
    pub(super) nodes: BTreeMap<u32, (String, u32)>,
    /// Time for which the daemon counts a vote.
    pub(super) device_timeout: Duration,
    /// The key that signs, and the next one during a rotation.
    pub(super) keys: Result<(Key, Vec<Key>), KeyError>,
    pub(super) is_stored: bool,
    /// Name of the cluster, if the nodes agree on its key. That changes without a new version.
    agreeing: Option<String>,
}

/// Why this node has no key to sign the record with.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum KeyError {
    #[error("cannot read the key file {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: Arc<io::Error> },
    #[error(
        "the cluster has no secret key, so anybody could write its record: \
         start all nodes, or set a keyfile in the configuration"
    )]
    NoSecret,
}

/// The client of the store, which is replaced when the credentials change.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) address: Address,
    credentials: Result<Credentials, StoreError>,
    pub(super) store: Result<Arc<Store>, StoreError>,
    /// The last client for this address whose read has succeeded. A move of the witness replaces
    /// the credentials before the address.
    proven: Arc<Mutex<Option<Arc<Store>>>>,
}

/// All that was read; `None` without a witness.
pub(super) type Loaded = Option<(Settings, Client)>;

/// Follows the running configuration. Sends only changes.
pub(super) async fn run(
    lib_dir: PathBuf,
    mut running: watch::Receiver<Option<Running>>,
    loaded: watch::Sender<Loaded>,
) {
    let is_complete = |(it, _): &(Settings, Client)| it.is_stored && it.keys.is_ok();
    loop {
        let mut last = loaded.borrow().clone();
        let was_complete = last.as_ref().is_none_or(is_complete);
        let is_agreeing = last.as_ref().is_some_and(|(it, _)| it.agreeing.is_some());
        let delay = if was_complete && !is_agreeing { POLL_INTERVAL } else { RETRY_DELAY };
        let is_new = timeout(delay, running.changed()).await.is_ok();
        let text = running.borrow().clone().filter(|_| is_new || last.is_some());
        let Some(text) = text else { continue };
        let lib_dir = lib_dir.clone();
        let load = move || {
            let (settings, client) = last.take().unzip();
            let settings = settings.filter(|_| !is_new && was_complete);
            let Some(mut settings) = settings.or_else(|| read(&text, &lib_dir)) else {
                return (None, true);
            };
            let (client, is_replaced) = Client::update(client, &settings.address);
            let has_new_keys = settings.follow_agreed_keys(&lib_dir);
            (Some((settings, client)), is_replaced || has_new_keys)
        };
        let (new, is_replaced) = spawn_blocking(load).await.expect("a panic ends the process");
        loaded.send_if_modified(|it| {
            *it = new;
            is_new || is_replaced || !was_complete
        });
    }
}

fn read(running: &Running, lib_dir: &Path) -> Option<Settings> {
    let read = confdb::load::configuration("cluster.conf", &running.text).ok()?;
    let (address, cluster) = (confdb::witness::of(&read.tree)?, read.cluster);
    let nodes = cluster.nodes.iter().map(|it| (it.id.get(), (it.name.clone(), it.votes)));
    let is_agreeing = matches!(cluster.ring.key, KeySource::Name(_))
        && cluster.ring.next_key.is_none()
        && variable("CMAN_KEYFILE").is_none();
    Some(Settings {
        running: running.clone(),
        address,
        cluster: cluster.uuid.map(|it| it.0),
        nodes: nodes.collect(),
        device_timeout: cluster.voting.device_timeout.unwrap_or(cluster.ring.timers.token),
        keys: keys(&cluster, lib_dir),
        agreeing: is_agreeing.then(|| cluster.name.clone()),
        is_stored: is_stored(&cluster, lib_dir),
    })
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from)
}

fn config_file() -> PathBuf {
    let named = variable("COROSYNC_CLUSTER_CONFIG_FILE").or_else(|| variable("CLUSTER_CONF"));
    named.unwrap_or_else(|| "/etc/cluster/cluster.conf".into())
}

/// Whether the node would start with this version. The daemon writes `cluster.conf`, or its copy of
/// an LDAP directory. A `corosync.conf` is on the disk before the daemon uses it.
fn is_stored(cluster: &Cluster, lib_dir: &Path) -> bool {
    let version = |path: PathBuf| {
        let stored = confdb::load::configuration("cluster.conf", &fs::read(path).ok()?).ok()?;
        (stored.cluster.name == cluster.name).then_some(stored.cluster.config_version)
    };
    let versions = [config_file(), lib_dir.join("cluster.conf")].into_iter().filter_map(version);
    versions.max().is_none_or(|it| it >= cluster.config_version)
}

fn keys(cluster: &Cluster, lib_dir: &Path) -> Result<(Key, Vec<Key>), KeyError> {
    let from_file = |path: &Path| {
        let mut secret = [0; KEY_SIZE];
        let read = File::open(path).and_then(|mut file| file.read_exact(&mut secret));
        read.map_err(|why| KeyError::Unreadable { path: path.to_owned(), source: Arc::new(why) })?;
        Ok::<Key, KeyError>(Key::derive(&cluster.name, &secret))
    };
    let signing = match (variable("CMAN_KEYFILE"), &cluster.ring.key) {
        (Some(path), _) => from_file(&path)?,
        (None, KeySource::File(path)) => from_file(path.as_ref())?,
        (None, KeySource::Configured(secret)) => Key::derive(&cluster.name, secret),
        (None, KeySource::Name(_)) => agreed_keys(&cluster.name, lib_dir)?.0,
    };
    let next = cluster.ring.next_key.iter().map(|path| from_file(path.as_ref()));
    Ok((signing, next.collect::<Result<_, _>>()?))
}

/// The keys that the cluster daemon has stored.
fn agreed_keys(cluster: &str, lib_dir: &Path) -> Result<(Key, Vec<Key>), KeyError> {
    let content = fs::read(lib_dir.join(agreed_key::FILE)).unwrap_or_default();
    let record = KeyRecord::decode(&content).filter(|it| it.cluster == cluster).unwrap_or_default();
    let derive = |key: AgreedKey| Key::derive(cluster, key.secret.bytes());
    let signing = record.current.map(derive).ok_or(KeyError::NoSecret)?;
    Ok((signing, Vec::from_iter(record.next.map(derive))))
}

impl Settings {
    /// Reads the agreed keys again. Returns whether they have changed.
    fn follow_agreed_keys(&mut self, lib_dir: &Path) -> bool {
        let Some(cluster) = &self.agreeing else { return false };
        let before = std::mem::replace(&mut self.keys, agreed_keys(cluster, lib_dir));
        before.as_ref().ok() != self.keys.as_ref().ok()
    }
}

impl Client {
    /// Reads the credentials. Returns the client for them, and whether it is a new one.
    fn update(last: Option<Self>, address: &Address) -> (Self, bool) {
        let path = config_file().with_file_name("witness.credentials");
        let credentials = match (address.kind, Credentials::read(&path)) {
            (Kind::Server, _) => Ok(Credentials::default()),
            (_, Err(why)) if why.kind() == ErrorKind::NotFound => {
                Err(StoreError::Denied(format!("{} is missing", path.display())))
            }
            (_, read) => {
                read.map_err(|why| StoreError::Denied(format!("{}: {why}", path.display())))
            }
        };
        let proven = match last.filter(|it| it.address == *address) {
            Some(last) if last.credentials == credentials => return (last, false),
            last => last.map(|it| it.proven).unwrap_or_default(),
        };
        let store = credentials.clone().and_then(|it| Store::new(address, Object::Record, &it));
        (Self { address: address.clone(), credentials, store: store.map(Arc::new), proven }, true)
    }

    /// The client that is most likely to work.
    pub(super) fn best(&self) -> Result<Arc<Store>, StoreError> {
        let proven = self.proven.lock().expect("no holder has panicked").clone();
        proven.map_or_else(|| self.store.clone(), Ok)
    }

    pub(super) fn has_credentials_of(&self, other: &Self) -> bool {
        self.credentials == other.credentials
    }
}

/// A register that uses the latest client for one address.
pub(super) struct Latest(pub(super) watch::Receiver<Client>);

impl Register for Latest {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let Client { store, proven, .. } = self.0.borrow().clone();
        let store = store?;
        let found = store.read().await?;
        *proven.lock().expect("no holder has panicked") = Some(store);
        Ok(found)
    }

    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        let store = self.0.borrow().store.clone()?;
        store.write(content, replaces).await
    }

    fn server_key(&self) -> Option<String> {
        self.0.borrow().store.as_ref().ok()?.server_key()
    }
}
