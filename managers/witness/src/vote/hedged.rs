//! Sends a second request to the store when the first one is slow (a hedged request).
//!
//! The owner of a lease has about two seconds for the vote after the loss of its peer. A request
//! that was lost would take five. The first connection is busy, so the second request gets its own.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;
use witness::register::{Register, StoreError, Version};

/// Time without a reply after which a request is sent again.
const DELAY: Duration = Duration::from_millis(400);

pub(super) struct Hedged<R>(pub(super) R);

impl<R: Register> Register for Hedged<R> {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let mut first = pin!(self.0.read());
        if let Ok(result) = timeout(DELAY, &mut first).await {
            return result;
        }
        tokio::select! {
            biased;
            result = first => result,
            Ok(found) = self.0.read() => Ok(found),
        }
    }

    /// Both writes have the same condition, so at most one succeeds.
    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        let mut first = pin!(self.0.write(content.clone(), replaces.clone()));
        if let Ok(result) = timeout(DELAY, &mut first).await {
            return result;
        }
        let second = async {
            if self.0.write(content, replaces.clone()).await.is_ok() {
                return Some(Ok(()));
            }
            // The first write is still in progress, unless the record has changed. If only its
            // reply is lost, the caller reads and writes again.
            let found = self.0.read().await.ok()?;
            (found.map(|it| it.1) != replaces).then_some(Err(StoreError::Conflict))
        };
        tokio::select! {
            biased;
            result = first => result,
            Some(result) = second => result,
        }
    }

    fn server_key(&self) -> Option<String> {
        self.0.server_key()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Mutex;

    use tokio::time::{Instant, sleep};

    use super::*;

    const LOST: u64 = 60_000;

    /// A store whose requests and replies take these milliseconds, and later ones none.
    struct Store {
        delays: Mutex<VecDeque<(u64, u64)>>,
        content: Mutex<Option<Vec<u8>>>,
    }

    impl Store {
        async fn serve<T>(&self, act: impl FnOnce(&mut Option<Vec<u8>>) -> T) -> T {
            let (there, back) = self.delays.lock().unwrap().pop_front().unwrap_or_default();
            sleep(Duration::from_millis(there)).await;
            let result = act(&mut self.content.lock().unwrap());
            sleep(Duration::from_millis(back)).await;
            result
        }
    }

    impl Register for Store {
        async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
            Ok(self.serve(|it| it.clone().map(|it| (it, Version::default()))).await)
        }

        async fn write(&self, content: Vec<u8>, _: Option<Version>) -> Result<(), StoreError> {
            let is_new = self.serve(|it| it.is_none() && it.replace(content).is_none()).await;
            is_new.then_some(()).ok_or(StoreError::Conflict)
        }
    }

    fn store(delays: &[(u64, u64)]) -> Hedged<Store> {
        Hedged(Store {
            delays: Mutex::new(delays.iter().copied().collect()),
            content: Mutex::default(),
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_request_or_reply_costs_only_the_delay() {
        let began = Instant::now();
        assert_eq!(store(&[(LOST, 0)]).read().await, Ok(None));
        assert_eq!(store(&[(LOST, 0)]).write(vec![1], None).await, Ok(()));
        assert_eq!(store(&[(0, LOST)]).write(vec![1], None).await, Err(StoreError::Conflict));
        assert_eq!(began.elapsed(), 3 * DELAY);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_to_a_slow_store_succeeds() {
        assert_eq!(store(&[(500, 500); 3]).write(vec![1], None).await, Ok(()));
    }
}
