//! Random numbers from the kernel.

use rustix::rand::{GetRandomFlags, getrandom};

use crate::Error;

pub(crate) fn random() -> Result<u64, Error> {
    let mut bytes = [0; 8];
    let filled = getrandom(&mut bytes, GetRandomFlags::empty());
    filled.map_err(|why| Error::Io(format!("cannot get random bytes: {why}")))?;
    Ok(u64::from_ne_bytes(bytes))
}
