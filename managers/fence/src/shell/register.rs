//! Passes the needs of the register to the node agent, and its proofs to the register.

use client::Error;
use client::register::{Evidence, View};

use super::Fenced;
use crate::node_agent::Input;
use crate::power::trust::Stop;

/// No key has this prefix: `fenced` reads no values.
pub(crate) const NO_KEYS: &str = "fenced/";

impl Fenced {
    pub(super) async fn on_register(&mut self, view: View) -> Result<(), Error> {
        if !view.proofs.is_empty() {
            // A proof from before a join must not be given for a ring after it.
            self.update_members().await?;
        }
        self.ring = view.ring;
        if let Some(part) = &mut self.part {
            part.node_agent.set_needs(view.proofs);
        }
        self.step(Input::Nothing);
        Ok(())
    }

    pub(super) fn give_proofs(&self) {
        for (node, stop) in self.part.iter().flat_map(|part| part.node_agent.proofs()) {
            self.register.give_evidence(match stop {
                Stop::Host => Evidence::Stopped { node, ring: self.ring },
                Stop::Watchdog(watchdog) => Evidence::Expired { node, watchdog },
            });
        }
    }
}
