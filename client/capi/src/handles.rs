//! Handles: random-looking numbers that programs use to refer to objects of this library.
//!
//! A handle consists of a slot number and a random secret. Both must match, so released handles,
//! and handles of another library, are recognized as invalid. 0 is never a handle. The table is
//! locked only briefly.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::rand::{GetRandomFlags, getrandom};

use crate::error::Cs;

/// Maximum number of handles of one kind in a process.
const MAX_HANDLES: usize = 1 << 16;

/// The secret and the object of each used slot.
type Slots<T> = Vec<Option<(u32, Arc<T>)>>;

/// The handles of one library.
#[derive(Debug)]
pub(crate) struct Handles<T> {
    slots: Mutex<Slots<T>>,
}

impl<T> Handles<T> {
    pub(crate) const fn new() -> Self {
        Self { slots: Mutex::new(Vec::new()) }
    }

    /// Stores an object and returns its handle.
    pub(crate) fn insert(&self, value: Arc<T>) -> Result<u64, Cs> {
        let secret = random_secret()?;
        let mut slots = self.lock();
        let slot = slots.iter().position(Option::is_none);
        let slot = match slot {
            Some(slot) => slot,
            None if slots.len() < MAX_HANDLES => {
                slots.push(None);
                slots.len() - 1
            }
            None => return Err(Cs::NoResources),
        };
        let low = u32::try_from(slot).map_err(|_| Cs::NoResources)?;
        if let Some(free) = slots.get_mut(slot) {
            *free = Some((secret, value));
        }
        Ok(u64::from(secret) << 32 | u64::from(low))
    }

    /// Looks up a handle.
    pub(crate) fn get(&self, handle: u64) -> Result<Arc<T>, Cs> {
        let (secret, slot) = parts(handle)?;
        match self.lock().get(slot) {
            Some(Some((expected, value))) if *expected == secret => Ok(Arc::clone(value)),
            Some(_) | None => Err(Cs::BadHandle),
        }
    }

    /// Releases a handle.
    pub(crate) fn remove(&self, handle: u64) -> Result<Arc<T>, Cs> {
        let (secret, slot) = parts(handle)?;
        let mut slots = self.lock();
        let taken = slots
            .get_mut(slot)
            .and_then(|entry| entry.take_if(|(expected, _)| *expected == secret));
        taken.map(|(_, value)| value).ok_or(Cs::BadHandle)
    }

    fn lock(&self) -> MutexGuard<'_, Slots<T>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates a random id, never 0, that is not a handle of any table. The daemon uses it to identify
/// subscriptions.
pub(crate) fn random_id() -> Result<u64, Cs> {
    let (high, low) = (random_secret()?, random_secret()?);
    Ok(u64::from(high) << 32 | u64::from(low))
}

fn parts(handle: u64) -> Result<(u32, usize), Cs> {
    let secret = u32::try_from(handle >> 32).map_err(|_| Cs::BadHandle)?;
    let slot = usize::try_from(handle & u64::from(u32::MAX)).map_err(|_| Cs::BadHandle)?;
    Ok((secret, slot))
}

/// Creates a random number other than 0. Its highest bit is clear, because some programs print
/// handles as signed numbers.
fn random_secret() -> Result<u32, Cs> {
    let mut bytes = [0; 4];
    getrandom(&mut bytes, GetRandomFlags::empty()).map_err(|_| Cs::NoResources)?;
    Ok((u32::from_ne_bytes(bytes) >> 1) | 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_and_invented_handles_are_invalid() {
        let handles = Handles::new();
        let first = handles.insert(Arc::new(1)).unwrap();
        let second = handles.insert(Arc::new(2)).unwrap();
        assert_ne!(first, 0);
        assert_eq!(*handles.get(second).unwrap(), 2);
        assert_eq!(*handles.remove(first).unwrap(), 1);
        assert_eq!(handles.get(first), Err(Cs::BadHandle));
        assert_eq!(handles.remove(first), Err(Cs::BadHandle));
        let third = handles.insert(Arc::new(3)).unwrap();
        assert_eq!(third & 0xffff_ffff, first & 0xffff_ffff, "the slot is reused");
        assert_eq!(handles.get(first), Err(Cs::BadHandle), "the old handle stays invalid");
        for made_up in [0, 1, u64::MAX, second ^ 1 << 40] {
            assert_eq!(handles.get(made_up), Err(Cs::BadHandle));
        }
    }
}
