//! A `fenced` or `rgmanager` whose process hangs while its host stays a member. Its agents and
//! services continue. The production code decides whether the views wait for it or leave it out,
//! and when it may act again.

use fence::node_agent::Input;

use crate::world::World;

/// Whether managers hang in the world of a seed.
pub(crate) const fn are_used(seed: u64) -> bool {
    matches!(seed % 43, 7 | 8 | 11 | 13 | 17)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Program {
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
    until: u64,
    is_left_out: bool,
    /// Events that `fenced` has missed.
    missed: Vec<Input>,
}

impl Hang {
    pub(crate) const fn event_times(&self) -> [u64; 2] {
        [self.noticed_at, self.until]
    }
}

impl World {
    pub(crate) fn begin_hang(&mut self) {
        let host = *self.rng.choice(self.hosts.keys()).expect("there are some");
        let program = if self.rng.bool() { Program::Fenced } else { Program::Manager };
        if self.hang.is_none() && self.stall.is_none() {
            let until = self.now + self.rng.u64(1000..80_000);
            self.hang_program(host, program, until);
        }
    }

    pub(crate) fn hang_program(&mut self, host: u32, program: Program, until: u64) {
        let Some(pid) = self.pid(host, program) else { return };
        self.log(format_args!("{program:?} of host {host} hangs until {until}"));
        let (noticed_at, is_left_out, missed) = (self.now + 4000, false, Vec::new());
        self.hang = Some(Hang { host, program, pid, noticed_at, until, is_left_out, missed });
        match program {
            Program::Fenced => {
                self.fences.hang(host);
                self.watchdogs.iter_mut().for_each(|it| it.table.hang(host));
            }
            Program::Manager => {
                self.services.hang(host);
                let host = self.hosts.get_mut(&host).expect("it exists");
                (host.stalled, host.lost) = (Some(Vec::new()), None);
            }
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
        let Some(&Hang { host, program, pid, until, is_left_out, .. }) = self.hang.as_ref() else {
            return;
        };
        if self.services.waits() {
            // Reports of failures are delayed until the next view.
            self.ledger.regroup(self.now);
        }
        if !is_left_out {
            self.check_left_out(host, program);
        }
        if self.distrusts_fenced(host) && self.hosts[&host].manages(self.now) {
            self.fences_of(host);
        }
        if self.pid(host, program) != Some(pid) {
            self.hang = None;
        } else if self.now >= until && self.hosts[&host].paused <= self.now {
            self.end_hang();
        }
    }

    /// Discards the expectations that depend on a process, once the others continue without it.
    fn check_left_out(&mut self, host: u32, program: Program) {
        match program {
            Program::Fenced if self.fences.is_left_out(host) => self.forget_results(host),
            Program::Manager if self.services.is_left_out(host) => self.ledger.regroup(self.now),
            Program::Fenced | Program::Manager => return,
        }
        self.log(format_args!("{program:?} of host {host} is left out"));
        self.hang.iter_mut().for_each(|hang| hang.is_left_out = true);
    }

    pub(crate) fn end_hang(&mut self) {
        let Some(Hang { host, program, pid, missed, .. }) = self.hang.take() else { return };
        if self.pid(host, program) != Some(pid) {
            return;
        }
        self.log(format_args!("{program:?} of host {host} resumes"));
        let now = self.now;
        match program {
            Program::Fenced => {
                self.fences.resume(now, host);
                for input in [Input::Nothing].into_iter().chain(missed) {
                    self.step_fenced(host, input);
                }
                self.watchdogs.iter_mut().for_each(|it| it.table.resume(now, host));
            }
            Program::Manager => {
                self.ledger.resumed = Some((host, now));
                self.services.resume(now, host);
                self.resume_manager(host);
            }
        }
    }
}
