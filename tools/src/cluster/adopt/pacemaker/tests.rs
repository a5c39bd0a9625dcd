//! Tests of the output that is parsed.

use super::*;

#[test]
fn online_members_are_listed() {
    let node = |name: &str, online: bool, pending: bool, kind: &str| {
        format!(
            "    <node name=\"{name}\" id=\"1\" online=\"{online}\" standby=\"false\" \
             pending=\"{pending}\" unclean=\"false\" type=\"{kind}\"/>\n"
        )
    };
    let state = [
        "  <nodes>\n".to_owned(),
        node("node1", true, false, "member"),
        node("node2", true, true, "member"),
        node("node3", false, false, "member"),
        node("guest", true, false, "remote"),
        "  </nodes>\n  <resources>\n      <node name=\"node1\" id=\"1\" cached=\"true\"/>\n"
            .to_owned(),
    ];
    assert_eq!(online(&state.concat()), ["1"]);
}
