//! The three ioctls of `linux/watchdog.h` that `fenced` needs.
//!
//! This is the only unsafe code outside the C libraries. No maintained crate offers these calls on
//! a descriptor of the caller, and another program such as `wdctl` would stop the watchdog.

#![expect(unsafe_code, reason = "there is no safe interface for these ioctls")]

use std::fs::File;

use rustix::io::Result;
use rustix::ioctl::{Opcode, Updater, ioctl, opcode};

/// `struct watchdog_info`: options, firmware version, and a name of 32 bytes.
type Info = [u32; 10];

const GET_SUPPORT: Opcode = opcode::read::<Info>(b'W', 0);
const SET_OPTIONS: Opcode = opcode::read::<u32>(b'W', 4);
const SET_TIMEOUT: Opcode = opcode::read_write::<u32>(b'W', 6);

/// `WDIOF_MAGICCLOSE`.
const MAGIC_CLOSE: u32 = 0x100;

/// `WDIOS_DISABLECARD`.
const DISABLE_CARD: u32 = 1;

/// Whether the watchdog keeps running if it is closed without the letter `V`, and the name of its
/// driver.
pub(super) fn support(device: &File) -> Result<(bool, Vec<u8>)> {
    let mut info = Info::default();
    // SAFETY: the kernel writes one `watchdog_info`, which has the size and alignment of `Info`.
    unsafe { ioctl(device, Updater::<GET_SUPPORT, Info>::new(&mut info)) }?;
    let identity = info[2..].iter().flat_map(|word| word.to_ne_bytes());
    Ok((info[0] & MAGIC_CLOSE != 0, identity.take_while(|byte| *byte != 0).collect()))
}

/// Sets the timeout and restarts it. Returns the seconds that the driver has chosen.
pub(super) fn set_timeout(device: &File, mut seconds: u32) -> Result<u32> {
    // SAFETY: the kernel reads and writes one `int`.
    unsafe { ioctl(device, Updater::<SET_TIMEOUT, u32>::new(&mut seconds)) }?;
    Ok(seconds)
}

/// Stops the watchdog. Fails with `EBUSY` if the driver has the option `nowayout`.
pub(super) fn disable(device: &File) -> Result<()> {
    let mut options = DISABLE_CARD;
    // SAFETY: the kernel reads one `int`.
    unsafe { ioctl(device, Updater::<SET_OPTIONS, u32>::new(&mut options)) }
}
