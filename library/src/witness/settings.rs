//! The settings of a real witness, and the file `witness.json` in the state directory.

use std::io;
use std::path::{Path, PathBuf};

use os::file::{PRIVATE, replace_with, write_new};
use tokio::task::spawn_blocking;
use witness::Address;
use witness::credentials::Credentials;
use witness::seal::Key;
use witness::session::{Environment, Session};
use witness::store::{Object, Store};

use super::{Access, serve};
use crate::Error;
use crate::host::Host;
use crate::host::system::{blocking, random};

const FILE: &str = "witness.json";

/// The place of a witness, for [`Builder::witness`](crate::Builder::witness).
#[derive(Clone)]
#[must_use]
#[non_exhaustive]
pub struct Witness {
    url: String,
    endpoint: Option<String>,
    region: Option<String>,
    credentials: Option<PathBuf>,
}

impl Witness {
    /// Takes `http://HOST:5406/NAME` for `cluster-witness serve`, or `s3://BUCKET/PATH`,
    /// `az://CONTAINER/PATH` or `gs://BUCKET/PATH`. Each cluster needs its own name or path.
    pub fn new(url: impl Into<String>) -> Self {
        Self { url: url.into(), endpoint: None, region: None, credentials: None }
    }

    /// Sets the URL of the server of a bucket, if it is not the default one of the cloud.
    pub fn endpoint(mut self, url: impl Into<String>) -> Self {
        self.endpoint = Some(url.into());
        self
    }

    /// Sets the region of an S3 bucket.
    pub fn region(mut self, region: impl Into<String>) -> Self {
        self.region = Some(region.into());
        self
    }

    /// Sets the file with the credentials of a bucket, which is read at the start. It has lines
    /// such as `AWS_ACCESS_KEY_ID=…`, or is the JSON key of a Google service account.
    pub fn credentials(mut self, file: impl Into<PathBuf>) -> Self {
        self.credentials = Some(file.into());
        self
    }

    fn address(&self) -> Result<Address, Error> {
        Address::new(&self.url, self.endpoint.as_deref(), self.region.as_deref())
            .map_err(|why| Error::Invalid(why.to_string()))
    }

    /// Checks the settings. This sends no request.
    pub(crate) async fn open(
        self,
        key: Key,
        next: Option<Key>,
        dir: Option<&Path>,
    ) -> Result<Client, Error> {
        let address = self.address()?;
        // Voters in memory start again after a loss, also while another one continues alone.
        let lacks_dir = || Error::Invalid("a witness needs state_dir on all voters".to_owned());
        let file = dir.ok_or_else(lacks_dir)?.join(FILE);
        blocking(move || {
            let read = |path: &Path| Credentials::read(path).map_err(|why| unreadable(path, &why));
            let credentials = self.credentials.as_deref().map(read).transpose()?;
            let store = Store::new(&address, Object::Record, &credentials.unwrap_or_default())
                .map_err(|why| {
                    Error::Invalid(format!("cannot use the witness {address}: {why}"))
                })?;
            let place = format!("{address} {}", address.endpoint.as_deref().unwrap_or_default());
            let address = 1 << 32 | u64::from(crc32fast::hash(place.as_bytes()));
            Ok(Client { store, address, key, next, file })
        })
        .await
    }
}

impl From<&str> for Witness {
    fn from(url: &str) -> Self {
        Self::new(url)
    }
}

impl From<String> for Witness {
    fn from(url: String) -> Self {
        Self::new(url)
    }
}

/// An invalid URL may contain a password.
impl std::fmt::Debug for Witness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Witness").field("address", &self.address().ok()).finish_non_exhaustive()
    }
}

fn unreadable(path: &Path, why: &io::Error) -> Error {
    Error::Io(format!("cannot read {}: {why}", path.display()))
}

pub(crate) struct Client {
    store: Store,
    address: u64,
    key: Key,
    next: Option<Key>,
    file: PathBuf,
}

impl Client {
    /// Starts the session. The host must have locked the state directory.
    pub(crate) async fn start(self, node: u32, host: &dyn Host) -> Result<Access, Error> {
        let Self { store, address, key, next, file } = self;
        let path = file.clone();
        let saved = blocking(move || match std::fs::read(&path) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => Err(unreadable(&path, &why)),
            content => Ok(content.ok()),
        });
        let session = Session::new(node, saved.await?.as_deref(), key.clone(), host.random()?);
        session.set_keys(key, next.into_iter().collect());
        session.follow_key_of_record();
        let run = session.clone().run(store, Disk(file));
        host.spawn(Box::pin(serve(run, host.views().subscribe())));
        Ok(Access { session, address })
    }
}

struct Disk(PathBuf);

impl Environment for Disk {
    fn random(&self) -> u64 {
        random().unwrap_or_else(|_| fastrand::u64(..))
    }

    async fn save(&self, state: Vec<u8>) -> io::Result<()> {
        let path = self.0.clone();
        let new = path.with_extension("new");
        spawn_blocking(move || replace_with(&path, &new, |new| write_new(new, PRIVATE, &state)))
            .await?
    }
}
