//! Event dispatch in the four modes of Corosync's libraries.
//!
//! Only the blocking modes wait. Waiting and callbacks are outside of [`guard`], because the thread
//! may be cancelled there and then unwinds through this function.

use std::ffi::c_int;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::callback::CallbackGuard;
use crate::cancel::wait_readable;
use crate::entry::{code, guard};
use crate::error::Cs;
use crate::handles::Handles;
use crate::instance::Instance;

/// Dispatch mode, as in `corotypes.h`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mode {
    /// Wait for one event.
    One,
    /// Dispatch all pending events.
    All,
    /// Dispatch events until the handle is finalized.
    Blocking,
    /// Dispatch one event, if there is one.
    OneNonblocking,
}

impl Mode {
    const fn of(flags: c_int) -> Result<Self, Cs> {
        match flags {
            1 => Ok(Self::One),
            2 => Ok(Self::All),
            3 => Ok(Self::Blocking),
            4 => Ok(Self::OneNonblocking),
            _ => Err(Cs::InvalidParam),
        }
    }
}

/// Implements the dispatch function of a library.
pub(crate) fn dispatch<T: Instance>(handles: &Handles<T>, handle: u64, flags: c_int) -> c_int {
    let begun = guard(|| Ok((Mode::of(flags)?, handles.get(handle)?)));
    code(begun.and_then(|(mode, instance)| run(&instance, handle, mode)))
}

fn run<T: Instance>(instance: &Arc<T>, handle: u64, mode: Mode) -> Result<(), Cs> {
    let over = |result| {
        // Any other result is irrelevant once the program has finalized the handle.
        if instance.base().ended.load(Ordering::Acquire) { Err(Cs::BadHandle) } else { result }
    };
    loop {
        let taken = guard(|| match instance.base().session.take()? {
            None => Ok(None),
            Some(what) => instance.calls(what).map(Some),
        });
        match taken {
            Err(why) => return over(Err(why)),
            Ok(Some(mut calls)) => {
                for call in &mut calls {
                    let inside = CallbackGuard::new();
                    instance.call(handle, call);
                    drop(inside);
                    over(Ok(()))?;
                }
                match mode {
                    Mode::One | Mode::OneNonblocking => return Ok(()),
                    Mode::All | Mode::Blocking => {}
                }
            }
            Ok(None) => match mode {
                Mode::All => return over(Ok(())),
                Mode::OneNonblocking => return over(Err(Cs::TryAgain)),
                Mode::One | Mode::Blocking => {
                    wait_readable(guard(|| instance.base().session.fd())?);
                    over(Ok(()))?;
                }
            },
        }
    }
}

#[cfg(test)]
mod tests;
