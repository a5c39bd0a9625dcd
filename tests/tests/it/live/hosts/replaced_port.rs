//! `cluster replace` does not give a new machine the outlet of the old one.

use super::Hosts;

/// Installs a power strip whose second outlet is off while `/run/off` exists.
const STRIP: &str = r#"cat >/etc/fence_strip <<'END'
#!/bin/sh
test $# = 0 || exec echo '<resource-agent name="fence_strip"><parameters><parameter name="port"/>
</parameters><actions><action name="off"/><action name="status"/></actions></resource-agent>'
if grep -qx port=2 && test -e /run/off; then exit 2; fi
END
chmod +x /etc/fence_strip"#;

#[test]
#[ignore = "root"]
fn a_replacement_is_refused_while_its_outlet_is_off() {
    let _alone = lab::alone();
    let hosts = Hosts::new();
    (0..3).for_each(|host| drop(hosts.fine(host, STRIP)));
    let _ = hosts.fine(0, "cluster setup san node1 node2");
    let _ =
        hosts.fine(0, "cluster fence add strip --agent /etc/fence_strip --node node1:1,node2:2");
    let _ = hosts.fine(1, "cman_tool -w leave");
    let _ = hosts.fine(0, "cluster wait --gone node2 && touch /run/off");

    let replace = "cluster replace node2 node3";
    let ran = hosts.run(0, replace);
    let remedy = ran.output.lines().find_map(|line| line.split_once("to the new machine: "));
    let (_, remedy) = remedy.filter(|_| ran.code == Some(3)).expect(&ran.output);
    assert!(hosts.fine(0, "cluster fence list").contains("node2:2"), "nothing has changed");
    let _ = hosts.fine(0, &remedy.replace("PORT", "4"));
    // Its check at the end misses `fenced`.
    let ran = hosts.run(0, replace);
    assert!(hosts.fine(2, "cluster fence list").contains("node3:4"), "{}", ran.output);
}
