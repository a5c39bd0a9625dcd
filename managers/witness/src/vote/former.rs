//! Empties the record of a witness that the configuration no longer names.
//!
//! That record would list its nodes forever, and give the vote to a host that is restored or was
//! absent. Each node empties it, and repeats that until it has succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};
use witness::register::{Register, StoreError};
use witness::rule::Record;
use witness::seal::{self, Key};
use witness::session::in_time;

use super::settings::{Client, Loaded, Settings};
use super::voter::random;

/// Delay after the first failure. It doubles up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(200);

const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The URLs of the records that are not empty yet, by a random number.
pub(super) type Pending = BTreeMap<u64, String>;

/// Starts to empty the record of these former settings.
pub(super) fn start(
    settings: Settings,
    client: Client,
    loaded: watch::Receiver<Loaded>,
    pending: watch::Sender<Pending>,
) {
    let Ok((key, mut keys)) = settings.keys else { return };
    keys.push(key);
    let (number, address) = (random(), settings.address);
    pending.send_modify(|it| drop(it.insert(number, address.url.clone())));
    tokio::spawn(async move {
        let mut backoff = MIN_BACKOFF;
        loop {
            let present = loaded.borrow().as_ref().map(|it| it.1.clone());
            if present.as_ref().is_some_and(|it| it.address == address) {
                break;
            }
            let attempt = async {
                let present = present.map(|it| it.store).transpose()?;
                empty(&*client.best()?, present.as_deref(), &keys).await
            };
            match attempt.await {
                Ok(()) | Err(StoreError::Foreign) => {
                    info!("the former witness {address} has no valid record of this cluster");
                    break;
                }
                Err(why) if backoff == MIN_BACKOFF && why != StoreError::Conflict => {
                    warn!("cannot empty the former witness {address} yet: {why}");
                }
                Err(_) => {}
            }
            sleep(backoff).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
        pending.send_modify(|it| drop(it.remove(&number)));
    });
}

/// Takes all topics out of the record in `former`, unless `present` is another address for it.
async fn empty<R: Register>(
    former: &R,
    present: Option<&R>,
    keys: &[Key],
) -> Result<(), StoreError> {
    let Some((text, version)) = in_time(former.read()).await? else { return Ok(()) };
    let (record, key) = seal::open(&text, keys)?;
    if record.topics.is_empty() && record.list.is_none() {
        return Ok(());
    }
    // If the same store returns another text, it has been written, and the swap below fails.
    if let Some(present) = present
        && in_time(present.read()).await?.is_some_and(|it| it.0 == text)
    {
        return Ok(());
    }
    let (generation, nonce) = (record.generation.saturating_add(1), random());
    let empty = Record { generation, nonce, topics: BTreeMap::new(), list: None, ..record };
    let empty = seal::seal(empty, Some(seal::hash(&text)), key, None)?;
    in_time(former.write(empty, Some(version))).await
}
