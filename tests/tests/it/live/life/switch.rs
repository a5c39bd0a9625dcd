//! The power switch behind the fence devices. Their agents write requests to the pipe
//! `/shared/switch`, and a file in `/shared/powered` shows that a host has power.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use lab::Plug;
use rustix::fs::{CWD, Mode, mkfifoat};

use super::log::Log;

/// The plugs of the hosts that have power, by name.
struct Outlets {
    shared: PathBuf,
    plugs: Mutex<BTreeMap<String, Plug>>,
}

impl Outlets {
    fn plugs(&self) -> MutexGuard<'_, BTreeMap<String, Plug>> {
        self.plugs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the host had power.
    fn switch_off(&self, name: &str) -> bool {
        let mut plugs = self.plugs();
        let Some(plug) = plugs.remove(name) else { return false };
        plug.pull();
        fs::remove_file(self.shared.join("powered").join(name)).expect("the host had power");
        true
    }

    /// Carries out requests until an empty line arrives.
    fn serve(&self, pipe: File, log: &Log) {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            let Some((name, by)) = line.split_once(' ') else { return };
            if self.switch_off(name) {
                log.write(&format!("{by} has switched {name} off"));
            }
        }
    }
}

pub(super) struct Switch {
    outlets: Arc<Outlets>,
    server: Option<JoinHandle<()>>,
}

impl Switch {
    pub(super) fn new(shared: &Path, log: Log) -> Self {
        let pipe = shared.join("switch");
        mkfifoat(CWD, &pipe, Mode::RUSR | Mode::WUSR).expect("the test owns the directory");
        // As a writer, it gets no end of file between two agents.
        let pipe = File::options().read(true).write(true).open(pipe).expect("it was just made");
        let outlets = Arc::new(Outlets { shared: shared.to_owned(), plugs: Mutex::default() });
        let served = Arc::clone(&outlets);
        Self { outlets, server: Some(thread::spawn(move || served.serve(pipe, &log))) }
    }

    /// Gives a host power. Requests wait until `boot` has returned its plug.
    pub(super) fn switch_on(&self, name: &str, boot: impl FnOnce() -> Plug) {
        let mut plugs = self.outlets.plugs();
        fs::write(self.outlets.shared.join("powered").join(name), "").expect("the test owns it");
        plugs.insert(name.to_owned(), boot());
    }

    pub(super) fn switch_off(&self, name: &str) {
        self.outlets.switch_off(name);
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.outlets.plugs().contains_key(name)
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        // As a reader, it does not block if the server has panicked.
        let pipe = File::options().read(true).write(true).open(self.outlets.shared.join("switch"));
        if pipe.and_then(|mut pipe| std::io::Write::write_all(&mut pipe, b"\n")).is_ok() {
            let _ = self.server.take().map(JoinHandle::join);
        }
    }
}
