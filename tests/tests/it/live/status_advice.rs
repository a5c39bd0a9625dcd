//! The advice in `cman_tool status` when the cluster is not quorate.

use lab::{Lab, Setup};

use super::THREE;

#[test]
#[ignore = "root"]
fn status_lists_missing_nodes_and_the_reason_for_waiting() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start(0, &[]);
    lab.agree(&[0]);
    let alone = lab.run(0, "cman_tool status").stdout;
    for line in [
        "\nCondition: not quorate, 1 of 2 needed votes are here",
        "\nMissing nodes: iscsi2 iscsi3\n",
        "\nWaiting for: any other node; none was a member since this one started",
        "\nTo continue without them: cman_tool expected -e 1 (",
    ] {
        assert!(alone.contains(line), "{line}: {alone}");
    }
    let status = lab.run(0, "cluster status").stdout;
    let begin = "To do: start the missing nodes; or, only if no missing node is running: ";
    let (_, command) = status.split_once(begin).unwrap_or_else(|| panic!("{status}"));
    let command = command.lines().next().unwrap_or_default();
    let (asked, command) = (lab.run(0, command), format!("{command} --force"));
    assert!(asked.code == Some(3) && asked.stderr.contains(&command), "{asked:?}");
    let ran = lab.run(0, &format!("{command} && cman_tool wait -q -t 5"));
    assert_eq!(ran.code, Some(0), "{command}: {ran:?}");
    lab.start(1, &[]);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    let well = lab.run(0, "cman_tool status").stdout;
    assert!(!well.contains("Condition: "), "{well}");
}

/// The other members wait for the token timeout before they remove a node.
#[test]
#[ignore = "root"]
fn a_silent_member_is_reported_before_it_is_removed() {
    let conf = THREE.replace("<cman/>", "<cman/><totem token=\"30000\"/>");
    let mut lab = Lab::new(&Setup::new(&conf, 3));
    lab.start_all();
    // The daemon sends no notice when the state of a link changes.
    let works = "all 2 to other members work";
    let _ = lab.run(0, &format!("until cluster status | grep '{works}'; do sleep .2; done"));
    let before = lab.run(0, "cluster status").stdout;
    assert!(before.starts_with("OK      quorate, all 3 nodes are members\n"), "{before}");
    let _ = lab.cut(2);
    let silent =
        lab.run(0, "while shown=$(cluster status); do sleep .2; done; echo \"$shown\"").stdout;
    assert!(silent.starts_with("WARNING iscsi3 does not respond"), "{silent}");
    assert!(silent.contains("  iscsi3  member"), "it has not been removed: {silent}");
}

mod long {
    use std::fs;

    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_node_with_another_key_is_not_advised_to_continue_alone() {
        let mut lab = Lab::new(&Setup::new(THREE, 3));
        for (host, byte) in [1_u8, 2].into_iter().enumerate() {
            let key = lab.home(host).dir().join("key");
            fs::write(&key, [byte; 128]).expect("the directory is writable");
            let key = key.display();
            let cman = format!(r#"<cman keyfile="{key}"><multicast addr="239.1.2.3"/></cman>"#);
            let conf = THREE.replace("<cman/>", &cman);
            fs::write(lab.home(host).config(), conf).expect("the directory is writable");
        }
        (0..2).for_each(|host| lab.start(host, &[]));
        lab.agree(&[0]);
        let ran = lab.run(0, "until cman_tool status | grep '^Foreign packets'; do sleep .2; done");
        assert_eq!(ran.code, Some(0), "{}", lab.log(0));
        let status = lab.run(0, "cluster status --full").stdout;
        let advises = ["cman_tool expected", "accept-loss"].iter().any(|it| status.contains(it));
        assert!(status.contains("no quorum") && !advises, "{status}");
    }
}
