//! `cluster-witness test`: proves from this host that a store has compare-and-swap.
//!
//! Some stores and proxies ignore the condition of a write, or check it without a lock. With such
//! a witness, both halves of a cluster could win. The proof never writes the record. It counts
//! only explicit refusals: every other error fails it.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ring::rand::{SystemRandom, generate};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use witness::credentials::Credentials;
use witness::register::{Register, StoreError, Version};
use witness::session::in_time;
use witness::store::{Object, Store};
use witness::{Address, AddressError, Kind};

/// Number of writers in a race. Each has a connection of its own.
const WRITERS: usize = 8;

const RACES: usize = 5;

/// Time for a race. A store may serve its writers one by one, with a pause between them. In
/// `SeaweedFS` the pauses grow to several seconds, and the losers all try again at the same time.
const RACE_TIMEOUT: Duration = Duration::from_secs(60);

/// Pause after a throttled write. Google Cloud Storage and R2 allow one per second to an object.
const THROTTLE_DELAY: Duration = Duration::from_millis(1100);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The address of the witness, as in the configuration
    url: String,
    /// Reach the bucket at this server instead of the cloud
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Use this region of S3
    #[arg(long)]
    region: Option<String>,
    /// Read the credentials of the bucket from this file; - is standard input
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    /// First check that the store has this token, which a test on another host has printed
    #[arg(long, value_name = "TOKEN")]
    expect: Option<String>,
    /// First check that no cluster has a record at this address
    #[arg(long)]
    unused: bool,
}

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("{0}; {remedy}", remedy = remedy(.0))]
    Store(#[from] StoreError),
    #[error("it does not have the token of the other host; check that both reach the same store")]
    OtherStore,
    #[error("it accepted {0}; use a store with conditional writes, and no proxy that drops them")]
    Accepted(&'static str),
    #[error(
        "it refused all writes of a race, as Ceph does if it misreads a quoted ETag; \
         run one test at a time, or use another store"
    )]
    NoWinner,
    #[error(
        "it accepted the replacement of a missing object, as MinIO does before October 2025; \
         upgrade the store, or use another one"
    )]
    ReplacesMissing,
    #[error("a read did not return the last write; run one test at a time, and use no cache")]
    StaleRead,
    #[error(
        "its record belongs to another cluster; \
         delete the record if its cluster is gone, or choose another address"
    )]
    Used,
}

const fn remedy(error: &StoreError) -> &'static str {
    match error {
        StoreError::Conflict => "run one test at a time",
        StoreError::Denied(_) => "check the file of --credentials, and its rights in the bucket",
        StoreError::Foreign | StoreError::TooLarge => "check that the address is that of a witness",
        StoreError::NoConditions | StoreError::Unsynced(_) => {
            "use another store, or cluster-witness serve"
        }
        StoreError::Throttled => "repeat the test later",
        StoreError::Split(_) | StoreError::Unavailable(_) => {
            "check the address, the network and the store"
        }
    }
}

/// Why `cluster-witness test` printed no token.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProofError {
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error("cannot read the credentials in {}: {source}", path.display())]
    Credentials { path: PathBuf, source: io::Error },
    /// Only the caller knows the file that these credentials come from.
    #[error("{0}")]
    CredentialsOnInput(io::Error),
    #[error("cannot start: {0}")]
    Start(io::Error),
    #[error("{address} failed the test: {fault}")]
    Failed { address: String, fault: Fault },
    #[error("cannot print the token: {0}")]
    Print(io::Error),
}

/// Runs the proof, and prints the token that it has left in the store.
pub(crate) fn run(options: &Options) -> Result<(), ProofError> {
    let address =
        Address::new(&options.url, options.endpoint.as_deref(), options.region.as_deref())?;
    let credentials = options.credentials.as_deref().map(read_credentials).transpose()?;
    let credentials = credentials.unwrap_or_default();
    let proof = async {
        if options.unused {
            check_unused(&Store::new(&address, Object::Record, &credentials)?).await?;
        }
        let connect = |_| Store::new(&address, Object::Test, &credentials).map(Arc::new);
        let writers = (0..WRITERS).map(connect).collect::<Result<_, _>>()?;
        let proof = Proof { writers };
        let token = proof.run(options.expect.as_deref()).await?;
        if address.kind != Kind::Server {
            let path = format!("{}/missing-{token}", address.path);
            let missing = Address { path, ..address.clone() };
            proof.check_missing(Store::new(&missing, Object::Test, &credentials)?.into()).await?;
        }
        Ok::<_, Fault>(token)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(ProofError::Start)?;
    let result = runtime.block_on(proof);
    // A name lookup may still hang.
    runtime.shutdown_background();
    let token =
        result.map_err(|fault| ProofError::Failed { address: address.to_string(), fault })?;
    writeln!(io::stdout(), "{token}").map_err(ProofError::Print)
}

fn read_credentials(path: &Path) -> Result<Credentials, ProofError> {
    if path.as_os_str() == "-" {
        return Credentials::read_from(io::stdin()).map_err(ProofError::CredentialsOnInput);
    }
    Credentials::read(path)
        .map_err(|source| ProofError::Credentials { path: path.to_owned(), source })
}

/// A new cluster has a new id, so it could use no record that exists.
async fn check_unused<R: Register>(record: &R) -> Result<(), Fault> {
    if in_time(record.read()).await?.is_some() { Err(Fault::Used) } else { Ok(()) }
}

/// A content that never repeats, because the version in a store may be a hash of it.
fn new_token() -> String {
    let random = generate(&SystemRandom::new()).expect("the kernel has random numbers");
    format!("{:032x}", u128::from_le_bytes(random.expose()))
}

/// Writes a new token, and returns it. Repeats a throttled write, which says nothing about its
/// condition.
async fn write_token<R: Register>(
    store: Arc<R>,
    replaces: Option<Version>,
) -> Result<String, StoreError> {
    let token = new_token();
    let attempts = async {
        loop {
            match store.write(token.clone().into(), replaces.clone()).await {
                Err(StoreError::Throttled) => sleep(THROTTLE_DELAY).await,
                result => return result,
            }
        }
    };
    let late = StoreError::Unavailable(format!("no reply within {} s", RACE_TIMEOUT.as_secs()));
    timeout(RACE_TIMEOUT, attempts).await.or(Err(late))??;
    Ok(token)
}

struct Proof<R> {
    writers: Vec<Arc<R>>,
}

impl<R: Register> Proof<R> {
    async fn run(&self, expected: Option<&str>) -> Result<String, Fault> {
        let (content, mut version) = in_time(self.writers[0].read()).await?.unzip();
        if expected.is_some_and(|it| content.as_deref() != Some(it.trim().as_bytes())) {
            return Err(Fault::OtherStore);
        }
        // All connections are open before the first race.
        self.read_back(content.as_deref()).await?;
        let (mut token, mut stale) = (String::new(), None);
        for _ in 0..RACES {
            token = self.race(version.as_ref()).await?;
            stale = std::mem::replace(&mut version, self.read_back(Some(token.as_bytes())).await?);
        }
        for (replaces, what) in
            [(None, "the creation of an existing object"), (stale, "a stale write")]
        {
            match write_token(Arc::clone(&self.writers[0]), replaces).await {
                Ok(_) => return Err(Fault::Accepted(what)),
                Err(StoreError::Conflict) => {}
                Err(other) => return Err(other.into()),
            }
        }
        self.read_back(Some(token.as_bytes())).await?;
        Ok(token)
    }

    /// Checks that a late write cannot fill an emptied store. `missing` has never been written.
    async fn check_missing(&self, missing: Arc<R>) -> Result<(), Fault> {
        let (_, version) = in_time(self.writers[0].read()).await?.ok_or(Fault::StaleRead)?;
        // Stores refuse this with different codes, so the read decides.
        let written = write_token(Arc::clone(&missing), Some(version)).await;
        let found = in_time(missing.read()).await?;
        if written.is_ok() || found.is_some() { Err(Fault::ReplacesMissing) } else { Ok(()) }
    }

    /// Runs a request on all connections at once.
    async fn on_all<T: Send + 'static, F>(
        &self,
        request: impl Fn(Arc<R>) -> F,
    ) -> Vec<Result<T, StoreError>>
    where
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        let requests = self.writers.iter().map(|it| request(Arc::clone(it)));
        requests.collect::<JoinSet<_>>().join_all().await
    }

    /// Checks that each connection reads this content, and returns its version.
    async fn read_back(&self, expected: Option<&[u8]>) -> Result<Option<Version>, Fault> {
        let mut last = None;
        for found in self.on_all(|store| async move { in_time(store.read()).await }).await {
            let (content, version) = found?.unzip();
            if content.as_deref() != expected {
                return Err(Fault::StaleRead);
            }
            last = version;
        }
        Ok(last)
    }

    /// Lets all writers replace one version, and returns the token of the only winner.
    async fn race(&self, version: Option<&Version>) -> Result<String, Fault> {
        let mut results = self.on_all(|store| write_token(store, version.cloned())).await;
        results.retain(|it| *it != Err(StoreError::Conflict));
        if results.iter().flatten().count() > 1 {
            return Err(Fault::Accepted("several writes that replace the same version"));
        }
        let mut winners = results.into_iter().collect::<Result<Vec<_>, _>>()?;
        winners.pop().ok_or(Fault::NoWinner)
    }
}

#[cfg(test)]
mod tests;
