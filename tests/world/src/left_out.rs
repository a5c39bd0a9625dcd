//! Worlds in which a service would run twice if the state of a manager survived its hang. The
//! others leave that manager out, start a service, and end. It resumes as the only manager, and an
//! operator enables the service there. Random faults rarely occur in this order.

use std::collections::BTreeMap;

use services::machine::Operation;
use services::policy::Policy;

use crate::hangs::Program;
use crate::hosts::NEVER;
use crate::world::{START, World};

/// The worlds of this file have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = 3 * crate::databases::FIRST_SEED;

const SERVICE: &str = "service:a";

/// Time for each step, in milliseconds: more than the restart of a manager and a flush timeout.
const STEP: u64 = 25_000;

impl World {
    pub(crate) fn play_left_out(mut self) {
        self.disable_faults();
        let policy = Policy { autostart: false, ..Policy::default() };
        self.policies.services = BTreeMap::from([(SERVICE.to_owned(), policy)]);
        let mut others: Vec<u32> = self.hosts.keys().copied().collect();
        self.rng.shuffle(&mut others);
        let hung = others.pop().expect("there are three hosts");
        let (owner, restarted) = (others[0], others[1]);
        self.run_for(START);

        // Only a new view leaves a manager out.
        self.hang_program(hung, Program::Manager, NEVER);
        let back = self.now + self.rng.u64(200..9000);
        self.end_manager(restarted, back);
        self.run_for(STEP);
        let is_left_out = self.services.is_left_out(hung);
        self.require(is_left_out, format_args!("the managers still wait for {hung}"));

        self.request(owner, SERVICE, Operation::Enable { target: Some(owner), only: true });
        self.run_for(STEP);
        let runs = self.hosts[&owner].running.contains_key(SERVICE);
        self.require(runs, format_args!("{SERVICE} does not start while {hung} hangs"));

        others.iter().for_each(|id| self.end_manager(*id, NEVER));
        self.run_for(STEP);
        self.end_hang();
        self.run_for(STEP);
        self.request(hung, SERVICE, Operation::Enable { target: Some(hung), only: true });
        self.run_for(STEP);

        for _ in 0..2 {
            self.repair();
            self.run_for(STEP);
        }
        self.conclude();
    }

    pub(crate) fn run_for(&mut self, millis: u64) {
        let end = self.now + millis;
        self.process_events();
        while self.now < end {
            self.now = self.next_moment(end);
            self.process_events();
        }
    }
}
