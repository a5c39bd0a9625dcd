//! `auto_tie_breaker` in a `cluster.conf`, with real daemons.

use lab::{Lab, Setup};

const CONF: &str = r#"<cluster name="ties" config_version="1">
<totem token="1000"/><cman auto_tie_breaker="lowest"/>
<clusternodes>
<clusternode name="iscsi1" nodeid="1"/>
<clusternode name="iscsi2" nodeid="2"/>
<clusternode name="iscsi3" nodeid="3"/>
</clusternodes>
</cluster>
"#;

/// Starts all nodes. The third one lowers the expected votes of the others, and returns.
fn remove_and_return(lab: &mut Lab) {
    lab.start_all();
    assert_eq!(lab.run(2, "cman_tool leave remove -w -t 30").code, Some(0));
    assert!(lab.ended(2).success());
    lab.agree(&[0, 1]);
    let expected = lab.run(0, "cman_tool status | grep '^Expected votes:'").stdout;
    assert_eq!(expected, "Expected votes: 2\n");
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

/// Cuts the tie-breaker node off. Returns whether each node is quorate then.
fn split(lab: &Lab) -> [bool; 3] {
    lab.cut(0);
    lab.agree(&[0]);
    lab.agree(&[1, 2]);
    [0, 1, 2].map(|host| {
        let shown = lab.run(host, "cman_tool status | grep ^Quorum:");
        assert_eq!(shown.code, Some(0), "{shown:?}");
        !shown.stdout.contains("Activity blocked")
    })
}

#[test]
#[ignore = "root"]
fn one_of_three_nodes_wins_no_tie_after_a_removed_node_has_returned() {
    let mut lab = Lab::new(&Setup::new(CONF, 3));
    remove_and_return(&mut lab);
    assert_eq!(split(&lab), [false, true, true]);
}

/// The remedy of the manual.
#[test]
#[ignore = "root"]
fn beside_the_last_release_the_expected_votes_of_an_operator_prevent_that_tie() {
    let mut lab = Lab::new(&Setup::new(CONF, 3));
    let former = lab::old_release::former();
    lab.install(1, &former.programs);
    remove_and_return(&mut lab);
    assert_eq!(lab.run(0, "cman_tool expected -e 3").code, Some(0));
    assert_eq!(split(&lab), [false, true, true]);
}
