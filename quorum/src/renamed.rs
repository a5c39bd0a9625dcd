//! Names of release 0.2.0, so that its programs still compile. Each module re-exports its part.
//!
//! Rust cannot alias fields, or variants with data. The changelog lists those.

#[doc(hidden)]
pub(crate) mod root {
    #[deprecated(note = "use `MAX_DEVICE_NAME`")]
    pub const LONGEST_DEVICE_NAME: usize = crate::MAX_DEVICE_NAME;
    #[deprecated(note = "use `RegisteredDevice`")]
    pub type Registered = crate::RegisteredDevice;
    #[deprecated(note = "use `FaultTolerance`")]
    pub type Outlook = crate::FaultTolerance;
    #[deprecated(note = "use `WhatIfStep`")]
    pub type TrialStep = crate::WhatIfStep;
    #[deprecated(note = "use `Departure`")]
    pub type Gone = crate::Departure;
}

#[doc(hidden)]
impl crate::Config {
    #[deprecated(note = "use `without_node_list`")]
    pub const fn unlisted(self) -> Self {
        self.without_node_list()
    }
}

#[doc(hidden)]
impl crate::Quorum {
    #[deprecated(note = "use `poll_witness`")]
    pub fn vouch_device(
        &mut self,
        now: totem::Instant,
        alive: bool,
    ) -> Result<(), crate::DeviceRefused> {
        self.poll_witness(now, alive)
    }
    #[deprecated(note = "use `has_witness`")]
    pub fn has_judges(&self) -> bool {
        self.has_witness()
    }
    #[deprecated(note = "use `uses_witness`")]
    pub fn is_vouched_for(&self) -> bool {
        self.uses_witness()
    }
    #[deprecated(note = "use `await_witness`")]
    pub const fn await_device(&mut self) {
        self.await_witness();
    }
    #[deprecated(note = "use `witness_vote`")]
    pub fn device_word(&self) -> Option<crate::Votes> {
        self.witness_vote()
    }
    #[deprecated(note = "use `is_witness_awaited`")]
    pub fn is_device_awaited(&self) -> bool {
        self.is_witness_awaited()
    }
    #[deprecated(note = "use `expire_witness_votes`")]
    pub fn give_up_devices(&mut self) {
        self.expire_witness_votes();
    }
    #[deprecated(note = "use `set_master_wins`")]
    pub fn let_device_win(&mut self, wins: bool) -> Result<(), crate::DeviceRefused> {
        self.set_master_wins(wins)
    }
    #[deprecated(note = "use `fault_tolerance`")]
    pub fn outlook(&self) -> crate::FaultTolerance {
        self.fault_tolerance()
    }
    #[deprecated(note = "use `discard_runtime_settings`")]
    pub fn undo_settings(&mut self) {
        self.discard_runtime_settings();
    }
    #[deprecated(note = "use `on_join`")]
    pub fn on_admitted(
        &mut self,
        now: totem::Instant,
        states: &alloc::collections::BTreeMap<totem::NodeId, crate::State>,
    ) {
        self.on_join(now, states);
    }
    #[deprecated(note = "use `cancel_wait_for_all`")]
    pub fn cancel_waiting(&mut self) {
        self.cancel_wait_for_all();
    }
    #[deprecated(note = "use `wait_for_all_status`")]
    pub fn waits_for_all(&self) -> Option<bool> {
        self.wait_for_all_status()
    }
}

#[doc(hidden)]
impl crate::Votes {
    #[deprecated(note = "use `to_u64`")]
    pub fn wide(self) -> u64 {
        self.to_u64()
    }
}
