//! The points at which tests interrupt a change on disk.

/// Called before each change.
#[cfg(not(test))]
pub(crate) const fn step() -> std::io::Result<()> {
    Ok(())
}

#[cfg(test)]
pub(crate) use self::hooks::{call_after, interrupt_after, is_interrupted, step};

#[cfg(test)]
mod hooks {
    use std::cell::{Cell, RefCell};
    use std::io;

    type Hook = Option<(u32, Box<dyn FnOnce()>)>;

    thread_local! {
        static STEPS_LEFT: Cell<Option<u32>> = const { Cell::new(None) };
        static HOOK: RefCell<Hook> = const { RefCell::new(None) };
    }

    /// Lets every change after the next `steps` ones fail, like a crash or a full disk.
    pub(crate) fn interrupt_after(steps: Option<u32>) {
        STEPS_LEFT.set(steps);
    }

    pub(crate) fn is_interrupted() -> bool {
        STEPS_LEFT.get() == Some(0)
    }

    /// Calls a function after a number of changes, as another process could act then.
    pub(crate) fn call_after(hook: Hook) {
        HOOK.set(hook);
    }

    pub(crate) fn step() -> io::Result<()> {
        match HOOK.take() {
            Some((0, hook)) => hook(),
            Some((left, hook)) => HOOK.set(Some((left - 1, hook))),
            None => {}
        }
        match STEPS_LEFT.get() {
            None => Ok(()),
            Some(0) => Err(io::ErrorKind::StorageFull.into()),
            Some(left) => {
                STEPS_LEFT.set(Some(left - 1));
                Ok(())
            }
        }
    }
}
