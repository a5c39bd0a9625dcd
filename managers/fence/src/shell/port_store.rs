//! Stores the [`WrongPorts`] in the state directory, in a thread of its own: a disk that hangs must
//! not delay a fencing.

use std::path::PathBuf;
use std::sync::mpsc;
use std::{io, thread};

use tracing::warn;

use crate::plan::Plan;
use crate::wrong_ports::WrongPorts;

pub(super) struct PortStore {
    newest: WrongPorts,
    writes: mpsc::Sender<WrongPorts>,
}

impl PortStore {
    pub(super) fn open(dir: PathBuf, plan: &Plan) -> io::Result<Self> {
        let newest = WrongPorts::load(&dir, plan);
        let (writes, queue) = mpsc::channel::<WrongPorts>();
        thread::Builder::new().name("ports".to_owned()).spawn(move || {
            for why in queue.iter().filter_map(|ports| ports.store(&dir).err()) {
                warn!(error = %why, "cannot store the wrong fence ports: {why}");
            }
        })?;
        Ok(Self { newest, writes })
    }

    pub(super) const fn get(&self) -> &WrongPorts {
        &self.newest
    }

    pub(super) fn set(&mut self, ports: &WrongPorts) {
        if self.newest != *ports {
            self.newest = ports.clone();
            // The thread ends only with this value.
            let _ = self.writes.send(ports.clone());
        }
    }
}
