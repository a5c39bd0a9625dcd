//! A resource manager whose main loop stalls while another host fails, is fenced, boots, runs a
//! service and is lost again. The manager then acts on the newest state of the services, and still
//! has the fencing proof of the earlier boot. Its heartbeats continue, because they would hide
//! mistakes in the handling of proofs.

use services::machine::{Operation, Phase, Services};
use services::node_agent::Input;

use crate::world::World;

/// Time after which a stall ends although the host did not get that far, in milliseconds.
const MAX_STALL: u64 = 90_000;

/// A stall in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stall {
    /// Host of the stalled manager.
    watcher: u32,
    /// Host that is lost twice.
    victim: u32,
    until: u64,
    stage: Stage,
}

/// The next event that the stall waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The victim is fenced, and the watcher has the proof.
    Fenced,
    /// The manager of the victim has joined in a new boot.
    Returned,
    /// A service runs on the victim.
    Runs,
    /// The victim is lost again.
    Lost,
}

impl World {
    /// Cuts the power of a random host, if all hosts and their managers are there.
    pub(crate) fn begin_stall(&mut self) {
        let all: Vec<u32> = self.hosts.keys().copied().collect();
        if self.stall.is_some() {
            return;
        }
        if !all.iter().all(|id| self.is_steady(*id) && self.known(*id).is_some()) {
            for id in all {
                self.power_on(id);
                self.start_daemons(id);
            }
            return;
        }
        let victim = *self.rng.choice(&all).expect("there are some");
        let others: Vec<u32> = all.into_iter().filter(|id| *id != victim).collect();
        let watcher = *self.rng.choice(&others).expect("there are two hosts");
        let until = self.now + MAX_STALL;
        self.stall = Some(Stall { watcher, victim, until, stage: Stage::Fenced });
        self.power_off(victim);
    }

    /// Moves the stall in progress to its next stage if the awaited event has happened.
    pub(crate) fn continue_stall(&mut self) {
        let Some(stall) = self.stall else { return };
        let Stall { watcher, victim, until, stage } = stall;
        let copy = self.known(watcher).filter(|_| self.now < until);
        let Some(copy) = copy else { return self.end_stall() };
        if !self.has_happened(copy, stall) {
            return;
        }
        let next = match stage {
            Stage::Fenced => {
                self.log(format_args!("the manager of host {watcher} stalls"));
                self.hosts.get_mut(&watcher).expect("it exists").stalled = Some(Vec::new());
                self.power_on(victim);
                Stage::Returned
            }
            Stage::Returned => {
                for name in copy.services().keys().cloned().collect::<Vec<_>>() {
                    self.request(victim, &name, Operation::Relocate { target: Some(victim) });
                }
                Stage::Runs
            }
            Stage::Runs => {
                self.hang(victim, 20_000..30_000);
                Stage::Lost
            }
            Stage::Lost => return self.end_stall(),
        };
        self.stall = Some(Stall { stage: next, ..stall });
    }

    fn has_happened(&self, copy: &Services, stall: Stall) -> bool {
        let (host, node) = (&self.hosts[&stall.victim], copy.nodes().get(&stall.victim));
        let owns = |service: &services::machine::Service| {
            service.phase == Phase::Started && service.owner == Some(stall.victim)
        };
        match stall.stage {
            Stage::Fenced => {
                let proofs = &self.hosts[&stall.watcher].proofs;
                let proven = proofs.iter().any(|proof| proof.node == stall.victim);
                proven && node.is_some_and(|node| node.off.is_some())
            }
            Stage::Returned => {
                node.is_some_and(|node| node.here && node.boot == host.boot.to_string())
            }
            Stage::Runs => copy.services().values().any(owns),
            Stage::Lost => copy.present().all(|id| id != stall.victim),
        }
    }

    pub(crate) fn end_stall(&mut self) {
        if let Some(Stall { watcher, .. }) = self.stall.take() {
            self.resume_manager(watcher);
        }
    }

    /// Resumes a stalled manager. It sees its newest state first, and then what it has missed.
    pub(crate) fn resume_manager(&mut self, id: u32) {
        if let Some(missed) = self.hosts.get_mut(&id).expect("it exists").stalled.take() {
            self.log(format_args!("the manager of host {id} resumes"));
            for input in [Input::Nothing].into_iter().chain(missed) {
                if let Input::Request(request) = &input {
                    self.ledger.requested(&request.service, request.wish, false, self.now);
                }
                self.step_manager(id, input);
            }
        }
    }
}
