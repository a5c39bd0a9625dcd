//! Requests of operators (`clusvcadm`): enable, disable, relocate, restart and others.
//!
//! A request that cannot succeed is refused before it changes anything. In particular, a service is
//! not stopped for a relocation to a node that could not run it.

use super::{
    Code, Goal, LocalState, Operation, Phase, REMEMBERED, Reply, Request, Services, Waiter,
};
use crate::placement::Refusal;

impl Services {
    pub(super) fn ask(&mut self, from: u32, request: &Request) {
        if self.knows(request.ticket) {
            return;
        }
        let name = &request.service;
        let owner = self.services.get(name).and_then(|service| service.owner);
        let waits = |runs, leaves| Waiter { ticket: request.ticket, runs, leaves };
        self.consent(request);
        // A consent covers only the start on its node. Its command may have been killed before.
        let start =
            if let Operation::Enable { target, only: true } = request.wish { target } else { None };
        self.expire_consent(name, start);
        let decided = match request.wish {
            Operation::Lock | Operation::Unlock => {
                let node = self.nodes.entry(from).or_default();
                node.locked = request.wish == Operation::Lock;
                Err(Code::Success)
            }
            _ if !self.services.contains_key(name) => Err(Code::NoService),
            Operation::Migrate => Err(Code::Invalid),
            Operation::Clear => Err(self.clear(name)),
            Operation::Freeze | Operation::Thaw => {
                Err(self.freeze(name, request.wish == Operation::Freeze))
            }
            _ if self.is_held(name) => Err(Code::Frozen),
            Operation::Enable { target, only } => {
                self.enable(name, from, target, only).map(|()| waits(true, None))
            }
            Operation::Disable => self.rest(name, Goal::Off).map(|()| waits(false, None)),
            Operation::Stop => self.rest(name, Goal::Rest).map(|()| waits(false, None)),
            Operation::Repair => self.repair(name).map(|()| waits(true, None)),
            Operation::Restart => self.restart(name).map(|()| waits(true, None)),
            Operation::Relocate { target } => self
                .relocate(name, target)
                .map(|()| waits(true, owner.filter(|_| target.is_none()))),
        };
        if !decided.as_ref().is_ok_and(|waiter| waiter.runs) {
            self.expire_consent(name, None);
        }
        if decided.is_ok() && matches!(request.wish, Operation::Enable { .. } | Operation::Restart)
        {
            self.forget_failures(name);
        }
        match decided {
            Ok(waiter) => self.services.entry(name.clone()).or_default().waiters.push(waiter),
            Err(code) => {
                self.replies.push_back(Reply { ticket: request.ticket, code, node: owner });
                let surplus = self.replies.len().saturating_sub(REMEMBERED);
                self.replies.drain(..surplus);
            }
        }
    }

    /// Applies [`Operation::Stop`] to many services for a forecast, and returns the first refusal.
    /// Requests would wait for their replies, and each command would examine all of them.
    pub(crate) fn assume_stops<'n>(
        &mut self,
        names: impl Iterator<Item = &'n String>,
    ) -> Option<(String, Code)> {
        let mut refusal = None;
        for name in names {
            let is_held = self.is_held(name);
            let decided = if is_held { Err(Code::Frozen) } else { self.rest(name, Goal::Rest) };
            let code = decided.err().filter(|code| *code != Code::Success);
            refusal = refusal.or_else(|| Some((name.clone(), code?)));
            self.touch(name);
        }
        self.settle();
        refusal
    }

    /// Reason why a service cannot start on the requested node.
    fn refuses(&self, name: &str, node: u32) -> Option<Code> {
        let judged = self.judge(name);
        let verdict = judged.into_iter().find(|(id, _)| *id == node).map(|(_, verdict)| verdict);
        match verdict {
            Some(Ok(_) | Err(Refusal::Tried(_) | Refusal::Looking)) => None,
            Some(Err(Refusal::Away | Refusal::Leaving | Refusal::Condemned)) | None => {
                Some(Code::Node)
            }
            Some(Err(Refusal::Locked | Refusal::Standby | Refusal::Unfit(_))) => Some(Code::Again),
            Some(Err(Refusal::Outside | Refusal::Apart(_))) => Some(Code::Domain),
            Some(Err(Refusal::Elsewhere(_) | Refusal::NoInstance(_))) => Some(Code::Depend),
            Some(Err(Refusal::Exclusive)) => Some(Code::Exclusive),
        }
    }

    fn enable(
        &mut self,
        name: &str,
        from: u32,
        target: Option<u32>,
        only: bool,
    ) -> Result<(), Code> {
        let locked = self.nodes.get(&from).is_some_and(|node| node.locked);
        let Some(service) = self.services.get(name) else { return Err(Code::NoService) };
        if service.phase == Phase::Started {
            return Err(Code::Runs);
        }
        let refused = target.filter(|_| only).and_then(|target| self.refuses(name, target));
        if let Some(code) = refused.or((locked && !only).then_some(Code::Again)) {
            return Err(code);
        }
        self.cancel_failback(name, target);
        let Some(service) = self.services.get_mut(name) else { return Err(Code::NoService) };
        (service.goal, service.target, service.avoid) = (Goal::Run, target, None);
        service.tried.clear();
        service.restarts.clear();
        service.blamed.clear();
        service.count = 0;
        service.retry_stops();
        let why = "an operator enabled it";
        match service.phase {
            Phase::Idle | Phase::New => {
                self.probe_strays(name);
                self.enter(name, Phase::Idle, why);
            }
            Phase::Failed => self.retry_stop(name, why),
            Phase::Starting | Phase::Started | Phase::Stopping => {}
        }
        Ok(())
    }

    /// Cancels a failback that is still due after a node has joined, if the operator has chosen a
    /// node. Only the next node that joins moves the service again.
    fn cancel_failback(&mut self, name: &str, target: Option<u32>) {
        if target.is_some()
            && let Some(service) = self.services.get_mut(name)
        {
            service.returns = false;
        }
    }

    /// Records why the node of a service is being fenced. The reason would be lost otherwise: the
    /// record of the failed stop is about to be replaced.
    fn blame_for_fencing(&mut self, name: &str) {
        let Some(service) = self.services.get_mut(name) else { return };
        let node = service.owner.and_then(|owner| self.nodes.get(&owner));
        if node.is_some_and(|node| node.fencer.is_some())
            && let Some(LocalState::Stuck(words)) = service.owner_state()
        {
            let reason = super::reason(words);
            service.blamed.insert(reason);
        }
    }

    /// Tries again to stop a service that failed to stop.
    fn retry_stop(&mut self, name: &str, why: &str) {
        let Some(service) = self.services.get_mut(name) else { return };
        if let Some(owner) = service.owner {
            service.local_states.insert(owner, LocalState::Remains);
        }
        self.enter(name, Phase::Stopping, why);
    }

    /// Stops a service until it is enabled, or until the membership changes (`clusvcadm -s`).
    fn rest(&mut self, name: &str, goal: Goal) -> Result<(), Code> {
        let has_claims = self.has_claims();
        let Some(service) = self.services.get_mut(name) else { return Err(Code::NoService) };
        let (phase, before) = (service.phase, std::mem::replace(&mut service.goal, goal));
        (service.target, service.avoid, service.recovers) = (None, None, false);
        let why = match goal {
            Goal::Off => "an operator disabled it",
            Goal::Rest | Goal::Run | Goal::Pause => "an operator stopped it",
        };
        match phase {
            Phase::New | Phase::Idle if before != goal => {
                service.holder = None;
                self.enter(name, Phase::Idle, why);
            }
            // A stop that failed and would have caused a fencing is tried again for the operator.
            Phase::Stopping if matches!(service.owner_state(), Some(LocalState::Stuck(_))) => {
                self.blame_for_fencing(name);
                self.retry_stop(name, why);
            }
            Phase::New | Phase::Idle | Phase::Stopping => {}
            Phase::Starting | Phase::Started => self.enter(name, Phase::Stopping, why),
            Phase::Failed => {
                // As in rgmanager, disabling a failed service confirms that it is not running. This
                // also counts if the stop fails again.
                service.sure = goal == Goal::Off;
                if has_claims && before == Goal::Off {
                    // Another attempt to stop a disabled service must not let it start later.
                    service.goal = before;
                }
                self.retry_stop(name, why);
            }
        }
        self.set_start_reason(name, "the stop by an operator has ended");
        Ok(())
    }

    fn restart(&mut self, name: &str) -> Result<(), Code> {
        let refused = self.refuses_restart(name);
        let Some(service) = self.services.get_mut(name) else { return Err(Code::NoService) };
        if service.phase != Phase::Started {
            return Err(Code::Invalid);
        }
        refused.map_or(Ok(()), Err)?;
        (service.goal, service.target) = (Goal::Run, service.owner);
        self.enter(name, Phase::Stopping, "an operator restarted it");
        Ok(())
    }

    /// Starts the failed non-critical resources of a service again, without a restart of the
    /// others.
    fn repair(&mut self, name: &str) -> Result<(), Code> {
        let refused = self.refuses_restart(name);
        let Some(service) = self.services.get_mut(name) else { return Err(Code::NoService) };
        let Some(owner) = service.owner.filter(|_| service.phase == Phase::Started) else {
            return Err(Code::Invalid);
        };
        refused.map_or(Ok(()), Err)?;
        service.local_states.insert(owner, LocalState::Remains);
        self.enter(name, Phase::Starting, "an operator has it repaired");
        Ok(())
    }

    fn relocate(&mut self, name: &str, target: Option<u32>) -> Result<(), Code> {
        let Some(service) = self.services.get(name) else { return Err(Code::NoService) };
        let (phase, owner) = (service.phase, service.owner);
        match phase {
            Phase::Started => {}
            Phase::Idle if service.goal != Goal::Off => return self.enable(name, 0, target, true),
            Phase::Starting | Phase::Stopping => return Err(Code::Again),
            Phase::New | Phase::Idle | Phase::Failed => return Err(Code::Invalid),
        }
        if target.is_some() && target == owner {
            return Err(Code::Success);
        }
        let goal = match target {
            Some(target) => self.refuses(name, target).map_or(Ok(target), Err)?,
            None => self.best_except(name, owner).ok_or_else(|| self.why_it_stays(name))?,
        };
        if self.holder(name, goal).is_some() {
            return Err(Code::Depend);
        }
        if !self.is_free(name, goal) {
            return Err(Code::Fence);
        }
        // A primary that has stopped can no longer confirm that the target has run beside it.
        if self.is_primary(name) && self.instance_refusal(name, goal) == Some(Refusal::Looking)
            || self.database_refusal(name, goal).is_some()
        {
            return Err(Code::Again);
        }
        self.cancel_failback(name, target);
        let Some(service) = self.services.get_mut(name) else { return Err(Code::NoService) };
        (service.goal, service.target, service.avoid) = (Goal::Run, Some(goal), owner);
        self.enter(name, Phase::Stopping, "an operator relocated it");
        Ok(())
    }

    /// Reply to a relocation if no other node can run the service.
    fn why_it_stays(&self, name: &str) -> Code {
        let follows = self.policies.services.get(name).is_some_and(|policy| policy.with.is_some());
        if follows { Code::Depend } else { Code::Domain }
    }

    pub(super) fn best_except(&self, name: &str, owner: Option<u32>) -> Option<u32> {
        let judged = self.judge(name);
        let others = judged.into_iter().filter(|(id, _)| Some(*id) != owner);
        others.filter_map(|(id, verdict)| Some((verdict.ok()?, id))).min().map(|(_, id)| id)
    }
}
