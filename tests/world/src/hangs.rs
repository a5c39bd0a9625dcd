//! A `fenced` or `rgmanager` whose process hangs while its host stays a member. The views leave it
//! out. Its agents and services continue. When it resumes, it does not act on its old state.
//!
//! Real views leave a process out only under the conditions in `client::strict`. Here that can
//! happen whenever another member has a state that is as new, which includes all real cases.

use fence::node_agent::Input;

use crate::world::World;

/// Whether managers hang in the world of a seed.
pub(crate) const fn are_used(seed: u64) -> bool {
    matches!(seed % 43, 7 | 8 | 11 | 13 | 17)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Program {
    Fenced,
    Manager,
}

/// A process that hangs.
#[derive(Debug)]
pub(crate) struct Hang {
    host: u32,
    program: Program,
    pid: u32,
    /// When the `rgmanager` of the host notices a `fenced` that hangs.
    noticed_at: u64,
    left_out_at: u64,
    until: u64,
    /// Events that `fenced` has missed.
    missed: Vec<Input>,
}

impl Hang {
    pub(crate) const fn event_times(&self) -> [u64; 3] {
        [self.noticed_at, self.left_out_at, self.until]
    }
}

impl World {
    pub(crate) fn begin_hang(&mut self) {
        let host = *self.rng.choice(self.hosts.keys()).expect("there are some");
        let program = if self.rng.bool() { Program::Fenced } else { Program::Manager };
        let is_possible = self.hang.is_none() && self.stall.is_none() && self.is_new();
        let Some(pid) = self.pid(host, program).filter(|_| is_possible) else { return };
        let left_out_at = self.now + self.rng.u64(1..12_000);
        let until = self.now + self.rng.u64(1000..80_000);
        self.log(format_args!("{program:?} of host {host} hangs until {until}"));
        let noticed_at = self.now + 4000;
        self.hang =
            Some(Hang { host, program, pid, noticed_at, left_out_at, until, missed: Vec::new() });
        if program == Program::Manager {
            let host = self.hosts.get_mut(&host).expect("it exists");
            (host.stalled, host.lost) = (Some(Vec::new()), None);
        }
    }

    fn pid(&self, host: u32, program: Program) -> Option<u32> {
        match program {
            Program::Fenced => self.fences.pid(host),
            Program::Manager => self.services.pid(host),
        }
    }

    pub(crate) fn fenced_hangs(&self, host: u32) -> bool {
        self.hang.as_ref().is_some_and(|hang| {
            (hang.host, hang.program) == (host, Program::Fenced)
                && self.fences.pid(host) == Some(hang.pid)
        })
    }

    /// Whether the `rgmanager` of a host has noticed that its view of the fence domain is outdated.
    pub(crate) fn distrusts_fenced(&self, host: u32) -> bool {
        self.fenced_hangs(host) && self.hang.as_ref().is_some_and(|it| self.now >= it.noticed_at)
    }

    /// Keeps an event for the `fenced` that hangs.
    pub(crate) fn miss(&mut self, input: Input) {
        if let Some(hang) = self.hang.as_mut().filter(|_| !matches!(input, Input::Nothing)) {
            hang.missed.push(input);
        }
    }

    pub(crate) fn continue_hang(&mut self) {
        let Some(&Hang { host, program, pid, left_out_at, until, .. }) = self.hang.as_ref() else {
            return;
        };
        if self.distrusts_fenced(host) && self.hosts[&host].manages(self.now) {
            self.fences_of(host);
        }
        if self.pid(host, program) != Some(pid) {
            self.hang = None;
        } else if self.now >= until && self.hosts[&host].paused <= self.now {
            self.end_hang();
        } else if self.now == left_out_at {
            self.log(format_args!("{program:?} of host {host} is left out"));
            match program {
                Program::Fenced => {
                    self.fences.leave_out(host);
                    self.watchdogs.iter_mut().for_each(|it| it.table.leave_out(host));
                    self.forget_results(host);
                }
                Program::Manager => {
                    self.services.leave_out(host);
                    self.ledger.regroup(self.now);
                }
            }
        }
    }

    pub(crate) fn end_hang(&mut self) {
        let Some(Hang { host, program, pid, missed, .. }) = self.hang.take() else { return };
        if self.pid(host, program) != Some(pid) {
            return;
        }
        self.log(format_args!("{program:?} of host {host} resumes"));
        match program {
            Program::Fenced => {
                self.fences.rejoin(host);
                for input in [Input::Nothing].into_iter().chain(missed) {
                    self.step_fenced(host, input);
                }
                self.watchdogs.iter_mut().for_each(|it| it.table.rejoin(host));
            }
            Program::Manager => {
                self.services.rejoin(host);
                self.resume_manager(host);
            }
        }
    }
}
