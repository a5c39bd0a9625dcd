//! A register that waits is one problem with its remedy.

use client::faults::{DAEMON, Fault, FaultKind};
use client::register::{Standing, View, Why};

use super::*;

fn judged(picture: &Picture, why: Why, needs: &[u32]) -> Vec<Problem> {
    let standing = Standing::Waiting { why, needs: needs.iter().copied().collect() };
    let view = View { standing, ..View::default() };
    let facts = Facts { picture: Some(picture), register: Some(&view), ..Facts::default() };
    problems(&facts).into_iter().filter(|it| it.code == Code::RegisterWaits).collect()
}

#[test]
fn each_wait_that_a_consent_ends_names_its_nodes_and_the_command() {
    let quorate = picture(|_, nodes| lose(&mut nodes[2..]));
    for why in [Why::Unfounded, Why::Lost, Why::Voters, Why::Proof, Why::Witness, Why::Diverged] {
        let found = judged(&quorate, why, &[3]);
        let [only] = &found[..] else { panic!("{why:?}: {found:?}") };
        assert!(only.what.contains("iscsi3"), "{only:?}");
        assert!(only.remedy.ends_with(": cluster accept-loss"), "{only:?}");
    }
    assert_eq!(judged(&quorate, Why::Lost, &[]).len(), 1);
    let [restored, mixed] = [&[1, 2][..], &[2, 3]].map(|it| judged(&quorate, Why::Voters, it));
    assert!(restored[0].what.ends_with("have lost their state"), "{restored:?}");
    assert!(mixed[0].what.ends_with("waits for iscsi3"), "{mixed:?}");
    assert_eq!(judged(&quorate, Why::Forming, &[]).len(), 1);
}

#[test]
fn an_unused_register_and_one_without_quorum_add_no_problem() {
    assert_eq!(judged(&picture(|_, _| {}), Why::Unused, &[]), []);
    let inquorate = picture(|status, _| status.quorum.as_mut().unwrap().quorate = false);
    assert_eq!(judged(&inquorate, Why::Voters, &[3]), []);
}

#[test]
fn a_register_that_nothing_needs_gives_only_a_note() {
    let healthy = picture(|_, _| {});
    let waiting = Standing::Waiting { why: Why::Lost, needs: [].into() };
    let waiting = View { standing: waiting, ..View::default() };
    let report = |kind| faults::reports(2, DAEMON, &[Fault::new(kind, "x")]);
    for (register, faults, when_idle) in [
        (Some(&waiting), Vec::new(), Severity::Note),
        (None, report(FaultKind::RegisterDamaged), Severity::Note),
        (None, report(FaultKind::RegisterDisk), Severity::Warning),
    ] {
        let facts =
            Facts { picture: Some(&healthy), register, faults: &faults, ..Facts::default() };
        let severities = [false, true].map(|is_register_idle| {
            let found = problems(&Facts { is_register_idle, ..facts });
            Vec::from_iter(found.iter().map(|it| it.severity))
        });
        assert_eq!(severities, [[Severity::Warning], [when_idle]]);
    }
}
