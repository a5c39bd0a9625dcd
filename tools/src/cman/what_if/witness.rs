//! Corrects a simulation for members that the witness would refuse. The daemon assumes that a
//! member with the vote gets it again after a failure.

use client::{Step, Trial, Verdict};

/// `unable` are those of the `members` that would not get the vote.
pub(super) fn correct(trial: &mut Trial, steps: &[Step], members: &[u32], unable: &[u32]) {
    if unable.is_empty() {
        return;
    }
    let mut able: Vec<u32> = members.iter().copied().filter(|id| !unable.contains(id)).collect();
    for (failed, verdict) in &mut trial.each {
        if able.iter().all(|id| *id == *failed) {
            withdraw(verdict);
        }
    }
    // In the worst case, the unable members remain.
    let any = usize::try_from(trial.any).unwrap_or(usize::MAX);
    let remaining = members.len().saturating_sub(any);
    let lack_majority = u32::try_from(remaining).is_ok_and(|it| it < trial.now.needed);
    if trial.each.iter().any(|(_, it)| !it.quorate) {
        trial.any = 0;
    } else if lack_majority && remaining <= unable.len() {
        trial.any = trial.any.saturating_sub(1);
    }
    let mut has_shrunk = false;
    for (step, verdict) in steps.iter().zip(&mut trial.steps) {
        match step {
            Step::Fail(ids) | Step::Leave(ids) => {
                able.retain(|id| !ids.contains(id));
                has_shrunk = true;
            }
            // A current member lists those that join it.
            Step::Join(ids) if !able.is_empty() => able.extend(ids),
            Step::Join(ids) => able.extend(ids.iter().filter(|id| !unable.contains(id))),
            Step::Votes { .. } | Step::Expected(_) => {}
        }
        if has_shrunk && able.is_empty() {
            withdraw(verdict);
        }
    }
}

fn withdraw(verdict: &mut Verdict) {
    verdict.present = verdict.present.saturating_sub(std::mem::take(&mut verdict.device));
    if verdict.present < verdict.needed {
        verdict.quorate = false;
        "the witness would not vote".clone_into(&mut verdict.why);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_member_continues_alone() {
        let verdict = |present| {
            let why = "majority".to_owned();
            Verdict { quorate: true, present, needed: 2, expected: 3, device: 1, why }
        };
        let each = vec![(1, verdict(2)), (2, verdict(2))];
        let before = Trial { now: verdict(3), each, any: 1, steps: vec![verdict(3), verdict(2)] };
        let corrected = |unable: &[u32]| {
            let mut trial = before.clone();
            correct(&mut trial, &[Step::Expected(3), Step::Fail(vec![1])], &[1, 2], unable);
            let each = trial.each.iter().map(|(_, it)| it).chain(&trial.steps);
            (trial.any, each.map(|it| it.quorate).collect::<Vec<_>>())
        };
        assert_eq!(corrected(&[]), (1, vec![true, true, true, true]));
        assert_eq!(corrected(&[1]), (0, vec![true, false, true, true]));
        assert_eq!(corrected(&[2]), (0, vec![false, true, true, false]));
        assert_eq!(corrected(&[1, 2]), (0, vec![false, false, true, false]));
    }
}
