//! A watch channel that wakes its receivers in the order in which they began to wait.
//!
//! That of tokio chooses a random order, so a seed of a simulation would not repeat its run. The
//! methods are those of [`tokio::sync::watch`].

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::sync::watch::error::RecvError;
use tokio::sync::watch::{self, Ref};

/// Wakes the receivers when it is dropped, too.
#[derive(Debug, Default)]
struct Bell(Arc<Notify>);

impl Drop for Bell {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

#[derive(Debug, Default)]
pub struct Sender<T> {
    /// Dropped first, so that the receivers wake up to a closed channel.
    value: watch::Sender<T>,
    bell: Bell,
}

impl<T> Sender<T> {
    pub fn new(value: T) -> Self {
        Self { value: watch::Sender::new(value), bell: Bell::default() }
    }

    #[must_use]
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver { value: self.value.subscribe(), bell: Arc::clone(&self.bell.0) }
    }

    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    pub fn send_replace(&self, value: T) {
        self.send_modify(|old| *old = value);
    }

    pub fn send_modify(&self, modify: impl FnOnce(&mut T)) {
        self.value.send_modify(modify);
        self.bell.0.notify_waiters();
    }

    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.bell.0.notify_waiters();
        }
        is_modified
    }

    /// Waits until there is no receiver.
    pub async fn closed(&self) {
        self.value.closed().await;
    }
}

#[derive(Clone, Debug)]
pub struct Receiver<T> {
    value: watch::Receiver<T>,
    bell: Arc<Notify>,
}

impl<T> Receiver<T> {
    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.value.borrow_and_update()
    }

    pub fn mark_changed(&mut self) {
        self.value.mark_changed();
    }

    /// # Errors
    /// There is no sender.
    pub fn has_changed(&self) -> Result<bool, RecvError> {
        self.value.has_changed()
    }

    /// Waits for a value that this receiver has not seen. Cancel safe.
    ///
    /// # Errors
    /// There is no such value, and no sender.
    pub async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            let (rung, open) = (self.bell.notified(), self.value.has_changed());
            if self.value.borrow_and_update().has_changed() {
                return Ok(());
            }
            open?;
            rung.await;
        }
    }

    /// Waits until the value has a property. Cancel safe.
    ///
    /// # Errors
    /// The last value lacks it, and there is no sender.
    pub async fn wait_for(&mut self, mut holds: impl FnMut(&T) -> bool) -> Result<(), RecvError> {
        while !holds(&self.borrow_and_update()) {
            self.changed().await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::{JoinSet, yield_now};

    use super::*;

    #[tokio::test]
    async fn receivers_wake_in_order_and_see_the_last_value_before_the_end() {
        let (sender, mut tasks) = (Sender::new(0), JoinSet::new());
        let (mut late, mut waiting) = (sender.subscribe(), sender.subscribe());
        for number in 0..20 {
            let mut receiver = sender.subscribe();
            tasks.spawn(async move { receiver.changed().await.map(|()| number).unwrap() });
        }
        let never = tokio::spawn(async move { waiting.wait_for(|it| *it == 2).await });
        yield_now().await;
        sender.send_replace(1);
        assert_eq!(tasks.join_all().await, (0..20).collect::<Vec<_>>());
        drop(sender);
        assert!(never.await.unwrap().is_err());
        assert_eq!([late.changed().await.is_ok(), late.changed().await.is_ok()], [true, false]);
    }
}
