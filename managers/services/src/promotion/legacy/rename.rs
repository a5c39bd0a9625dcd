//! Passes the record of a promotable clone to its new name. Without it, the renamed clone would
//! start as a new one, whose first promotion may choose any instance.

use std::collections::BTreeSet;

use super::LastPrimary;
use super::agent::Legacy;
use crate::machine::Services;
use crate::policy::Claim;

impl Legacy {
    /// Updates the claims in the record of a primary, which may be that of a removed clone.
    pub(crate) fn inherit(&mut self, services: &Services, name: &str, claims: &BTreeSet<Claim>) {
        self.take_similar(services, name, claims);
        if !claims.is_empty() {
            self.records.entry(name.to_owned()).or_default().claims.clone_from(claims);
        }
    }

    /// Gives a primary without a record that of the removed clone with the most similar instance.
    fn take_similar(&mut self, services: &Services, name: &str, claims: &BTreeSet<Claim>) {
        if self.records.get(name).is_some_and(|it| !it.is_unused()) {
            return;
        }
        let likeness = |record: &LastPrimary| record.claims.intersection(claims).count();
        let removed =
            self.records.iter().filter(|(old, it)| !services.is_primary(old) && !it.is_unused());
        let Some(best) = removed.clone().map(|(_, it)| likeness(it)).max().filter(|it| *it > 0)
        else {
            return;
        };
        let candidates = Vec::from_iter(removed.filter(|(_, it)| likeness(it) == best));
        let (old, mut record) = (candidates[0].0.clone(), candidates[0].1.clone());
        // The witness knows the clone only by its old name.
        record.is_in_sync = false;
        if candidates.len() == 1 {
            self.records.remove(&old);
        } else {
            // It may be any of them. A tentative record leaves the choice to an operator.
            record.before = Some(Box::new(record.settled().clone()));
            record.mark.iter_mut().for_each(|mark| mark.heir = None);
        }
        // The disk has it by its old name. A blank report would allow any promotion.
        self.stored.insert(name.to_owned(), record.clone());
        self.records.insert(name.to_owned(), record);
    }
}
