//! Health checks without a result.

use std::fs;

use super::{Lab, OFTEN, failed};
use crate::runner::Outcome;

#[tokio::test]
#[ignore = "slow"]
async fn a_check_without_a_result_is_no_failure() {
    let lab = Lab::new("mute");
    let limit = OFTEN.replace("/>", " timeout=\"1\"/>");
    let service = lab.service(&format!("<thing name=\"vm\">{limit}</thing>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    lab.log();
    let mute = lab.mark("vm.mute");
    let checked = lab.runner.check(&service).await;
    assert_eq!((checked.outcome, checked.repaired), (Outcome::Done, vec![]));
    let [unanswered] = checked.unanswered.as_slice() else { panic!("the check is reported") };
    assert_eq!(unanswered.resource, "ocf:vm");
    assert_eq!(unanswered.reason, "its status took longer than 1 s");
    let found = lab.runner.probe(&service).await;
    assert!(!found.is_up && !found.is_stopped() && found.unanswered.len() == 1, "{found:?}");
    assert_eq!(lab.log(), Vec::<String>::new(), "no agent is called");
    fs::remove_file(mute).unwrap();
    assert_eq!(lab.runner.check(&service).await.unanswered, []);
    fs::remove_file(lab.dir.join("vm")).unwrap();
    let checked = lab.runner.check(&service).await;
    assert_eq!(failed(&checked.outcome), ("ocf:vm", "it does not run any more"));
}

/// The attribute `__enforce_timeouts` of rgmanager prefers a failover.
#[tokio::test]
#[ignore = "slow"]
async fn enforce_timeouts_makes_a_slow_check_a_failure() {
    let lab = Lab::new("strict");
    let limit = OFTEN.replace("/>", " timeout=\"1\"/>");
    let thing = format!("<thing name=\"vm\" __enforce_timeouts=\"1\">{limit}</thing>");
    let service = lab.service(&thing).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    lab.mark("vm.mute");
    let checked = lab.runner.check(&service).await;
    assert_eq!(failed(&checked.outcome), ("ocf:vm", "its status took longer than 1 s"));
}

/// On a host without free processes or disk space, a shell exits with the status that scripts use
/// for a dead program.
#[tokio::test]
async fn a_check_that_could_not_run_a_program_proves_nothing() {
    let lab = Lab::new("full");
    let dir = lab.dir.display().to_string();
    let script = "#!/bin/sh\n[ $1 = status ] || exit 0\n. DIR/answer\n";
    lab.program("db", &script.replace("DIR", &dir));
    let answer = |text: &str| fs::write(lab.dir.join("answer"), text).unwrap();
    answer("exit 0");
    let element = format!("<script name=\"db\" file=\"{dir}/db\">{OFTEN}</script>");
    let service = lab.service(&element).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    for text in ["echo 'sh: 3: Cannot fork' >&2; exit 2", "pidofproc db"] {
        answer(text);
        let checked = lab.runner.check(&service).await;
        assert_eq!((checked.outcome, checked.unanswered.len()), (Outcome::Done, 1), "{text}");
        assert!(!lab.runner.probe(&service).await.is_stopped(), "{text}");
    }
    // As the check of a full file system, which writes a file.
    answer("echo 'dd: error writing /srv/status: No space left on device' >&2; exit 1");
    let checked = lab.runner.check(&service).await;
    assert_eq!((checked.outcome, checked.unanswered.len()), (Outcome::Done, 1));
    answer("exit 2");
    assert_eq!(failed(&lab.runner.check(&service).await.outcome).1, "it does not run any more");
}

/// The package of the agent may be in the middle of an upgrade.
#[tokio::test]
async fn a_missing_agent_is_no_failure() {
    let lab = Lab::new("uninstalled");
    let service = lab.service(&format!("<thing name=\"db\">{OFTEN}</thing>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    fs::remove_file(lab.dir.join("ocf/resource.d/test/thing")).unwrap();
    let checked = lab.runner.check(&service).await;
    assert_eq!((checked.outcome, checked.unanswered.len()), (Outcome::Done, 1));
}
