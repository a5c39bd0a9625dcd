//! Deep checks of resource agents, which need additional parameters.

use super::{Lab, Outcome};

const DEEP: &str = "#!/bin/sh\n[ $1 = meta-data ] && echo '<resource-agent name=\"deep\"><actions>\
                    <action name=\"monitor\" depth=\"0\" interval=\"9\"/>\
                    <action name=\"monitor\" depth=\"30\" interval=\"60\"/></actions>\
                    </resource-agent>'\n";

/// For example, `nginx` fails its check of depth 30 unless it gets a pattern to look for.
#[tokio::test]
async fn deep_checks_run_only_if_configured() {
    let lab = Lab::new("depths");
    lab.program("ocf/resource.d/test/deep", DEEP);
    let depths = |action: &str| {
        let element = format!("<ocf type=\"test:deep\">{action}</ocf>");
        let lab = &lab;
        async move {
            let service = lab.service(&element).await;
            let actions = service.root.children[0].actions.iter();
            actions.filter(|it| it.name == "status").map(|it| it.depth).collect::<Vec<_>>()
        }
    };
    assert_eq!(depths("<action name=\"status\" depth=\"*\" interval=\"1\"/>").await, [0]);
    assert_eq!(depths("<action name=\"status\" depth=\"30\" interval=\"5\"/>").await, [0, 30]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_read_check_that_hangs_fails_a_start_only_if_timeouts_are_enforced() {
    let lab = Lab::new("stalled-disk");
    let agent = "#!/bin/sh\n[ \"$OCF_CHECK_LEVEL\" != 10 ] || exec sleep 1000\n";
    lab.program("ocf/resource.d/heartbeat/Filesystem", agent);
    for enforced in [0, 1] {
        let element = format!(
            "<clusterfs name=\"d\" device=\"/dev/d\" mountpoint=\"/d\" \
             __enforce_timeouts=\"{enforced}\">\
             <action name=\"status\" depth=\"10\" timeout=\"1\"/></clusterfs>"
        );
        let outcome = lab.runner.start(&lab.service(&element).await).await;
        assert_eq!(outcome == Outcome::Done, enforced == 0, "{outcome:?}");
    }
}
