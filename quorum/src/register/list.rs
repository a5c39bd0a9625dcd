//! The register's list at the witness, which lets exactly half of the voters continue (rule 4).
//!
//! Each [`Claim`] is one atomic step at the witness, and may arrive late. The list may be lost, but
//! must not return to an earlier state.

use super::Copies;

/// The copies that may win a tie.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct List {
    /// Terms are comparable only within an era.
    pub era: u64,
    /// Never repeats, so a list that was lost stays lost.
    pub id: u64,
    /// Term of the last claim.
    pub term: u64,
    /// Each of them has stored a committed record.
    pub copies: Copies,
}

/// An operation on the list.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Purpose {
    /// Find out whether there is any list. That would be a trace of an earlier register.
    Look,
    /// Make a list that no record names yet, in place of any other. Only one node has a claim with
    /// this id, and must not perform it again after a grant.
    Create,
    /// List the copies of a current side.
    Keep,
    /// Remove all other copies. At least one of these must be listed.
    Reduce,
}

/// The result of a claim.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The new list was written.
    Granted,
    /// The list has a later term, or none of the copies.
    Refused,
    /// The witness does not have the list.
    Missing,
}

/// A request to the witness.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Claim {
    /// The operation.
    pub purpose: Purpose,
    /// Id of the era.
    pub era: u64,
    /// Id of the list.
    pub list: u64,
    /// Term of the round.
    pub term: u64,
    /// The copies of the side.
    pub copies: Copies,
}

impl Claim {
    /// The list to write in place of `stored`. The claim is granted when that has succeeded.
    ///
    /// # Errors
    /// The answer, if nothing may be written.
    pub fn apply(&self, stored: Option<&List>) -> Result<List, Answer> {
        let of_era = stored.filter(|it| it.era == self.era);
        let named = of_era.filter(|it| it.id == self.list || bug!(ListIsNotNamed));
        let named = named.ok_or(Answer::Missing);
        // Of the lists that the nodes of a round create, the first one stays.
        let is_ahead =
            |it: &List| it.term > self.term || it.term == self.term && it.id != self.list;
        let mut copies = self.copies.clone();
        match self.purpose {
            Purpose::Look => return Err(stored.map_or(Answer::Missing, |_| Answer::Refused)),
            Purpose::Create if of_era.is_some_and(is_ahead) => {
                return Err(Answer::Refused);
            }
            Purpose::Create => {}
            Purpose::Keep if stored.is_none() && bug!(LostListIsCreatedAgain) => {}
            Purpose::Keep | Purpose::Reduce if named?.term > self.term && !bug!(LateClaimWins) => {
                return Err(Answer::Refused);
            }
            // The nodes of a round learn at different times who has stored.
            Purpose::Keep if named?.term == self.term => copies.extend(&named?.copies),
            Purpose::Keep => {}
            Purpose::Reduce => {
                let listed = &named?.copies;
                copies.retain(|node, copy| listed.get(node) == Some(copy));
            }
        }
        let list = List { era: self.era, id: self.list, term: self.term, copies };
        if list.copies.is_empty() { Err(Answer::Refused) } else { Ok(list) }
    }
}
