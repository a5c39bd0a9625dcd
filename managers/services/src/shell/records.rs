//! Connects the node agent to the register, the agents of promotable clones, and the records of
//! [`crate::promotion`] in the directory that survives a reboot.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use os::file;
use resources::Primary;
use runtime::register::Update;

use super::journal::Journal;
use super::{Chore, Manager};
use crate::node_agent::Input;
use crate::{Promotions, Records, Swap};

pub(super) const RECORDS: &str = "promotions.json";

/// Delay after a failed write.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Reads the records of node `me`. A damaged file and the file of another node count as none.
fn load(lib_dir: &Path, me: u32, journal: &Journal) -> Records {
    let path = lib_dir.join(RECORDS);
    let parse = |bytes: Vec<u8>| Ok(serde_json::from_slice::<(u32, Records)>(&bytes)?);
    let why = match fs::read(&path).and_then(parse) {
        Ok((node, records)) if me == node => return records,
        Ok((node, _)) => format!("it belongs to node {node}"),
        Err(why) if why.kind() == ErrorKind::NotFound => return Records::new(),
        Err(why) => why.to_string(),
    };
    journal.log(&format!("ignoring {}: {why}", path.display()));
    Records::new()
}

fn store(lib_dir: &Path, me: u32, records: &Records) -> io::Result<()> {
    fs::create_dir_all(lib_dir)?;
    file::replace(&lib_dir.join(RECORDS), file::PUBLIC, &serde_json::to_vec(&(me, records))?)
}

impl Manager {
    pub(super) fn load_records(&mut self) {
        Promotions::attach(&mut self.node_agent, load(&self.paths.lib_dir, self.me, &self.journal));
    }

    /// Passes the primaries to the agents, and their vetoes to the node agent.
    pub(super) fn prepare_promotions(&mut self) {
        let services = &self.state.shared;
        let primary = |(clone, name): (&String, &String)| {
            let owner = services.services().get(name)?.owner;
            let node = owner.map(|id| services.policies().name(id)).unwrap_or_default();
            let is_forced = services.evidence(name).is_some_and(|it| it.consent == Some(self.me));
            let is_elsewhere = services.must_be_secondary(name, self.me);
            Some((clone.clone(), Primary { node, is_forced, is_elsewhere }))
        };
        self.jobs.shared().set_primaries(services.primaries().filter_map(primary).collect());
        let demoted = services.primaries().map(|(_, name)| name).filter(|name| {
            let instance = services.instance_for(name, self.me);
            instance.is_some_and(|(instance, _)| self.jobs.may_be_demoted(name, instance))
        });
        if let Some(promotions) = Promotions::of(&mut self.node_agent) {
            promotions.demoted = demoted.cloned().collect();
            promotions.set_vetoes(self.vetoes.borrow().clone());
            promotions.set_witness(self.witness.view());
            promotions.set_register(self.register.view());
        }
    }

    pub(super) fn on_register(&mut self, update: Update) {
        if let (Update::Swapped { tag, result }, Some(promotions)) =
            (update, Promotions::of(&mut self.node_agent))
        {
            promotions.on_swapped(tag, result);
        }
        self.defer(Input::Nothing);
    }

    /// Sends the reports of the last step, and stores its records in the background.
    pub(super) fn flush_promotions(&mut self) {
        let Some(promotions) = Promotions::of(&mut self.node_agent) else { return };
        promotions.take_messages().into_iter().for_each(|message| self.replica.send(message));
        self.witness.request(promotions.take_requests());
        for Swap { tag, key, expected, value } in promotions.take_swaps() {
            self.register.swap(tag, key, expected, value);
        }
        if promotions.take_founding() {
            self.register.found();
        }
        let Some(records) = promotions.unstored().filter(|_| !self.is_storing).cloned() else {
            return;
        };
        self.is_storing = true;
        let (lib_dir, me) = (self.paths.lib_dir.clone(), self.me);
        let (done, result) = tokio::sync::oneshot::channel();
        // The runtime would wait for a task of its own at the exit, also if the disk hangs.
        let write = move || done.send(store(&lib_dir, me, &records).map(|()| records));
        let thread = std::thread::Builder::new().name("records".to_owned()).spawn(write);
        self.chores.spawn(async move {
            let result = result.await.map_err(|why| thread.err().unwrap_or(io::Error::other(why)));
            let result = result.and_then(|stored| stored);
            if result.is_err() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            Chore::Stored(result)
        });
    }

    pub(super) fn on_stored(&mut self, result: io::Result<Records>) {
        self.is_storing = false;
        match (result, Promotions::of(&mut self.node_agent)) {
            (Ok(records), Some(promotions)) => promotions.set_stored(records),
            (Ok(_), None) => {}
            (Err(why), _) => {
                let path = self.paths.lib_dir.join(RECORDS);
                self.journal.log(&format!("cannot write {}: {why}", path.display()));
            }
        }
        self.step(Input::Nothing);
    }
}
