use std::time::Duration;

use super::{Metadata, span};

const SWITCH: &str = r#"<?xml version="1.0" ?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="fence_switch" shortdesc="Cuts a port &amp; gives it back">
<longdesc>Long &lt;text&gt;.</longdesc>
<parameters>
  <parameter name="plug" unique="0" required="1" obsoletes="port">
    <getopt mixed="-n, --plug=[id]" /><content type="string" default="1" />
    <shortdesc lang="en">Which one</shortdesc>
  </parameter>
  <parameter name="power_wait" unique="0" required="0"><content type="second" /></parameter>
</parameters>
<actions>
  <action name="on" on_target="1" automatic="1"/>
  <action name="off" timeout="20s" />
  <action name="monitor" interval="1min" depth="10"/>
</actions>
</resource-agent>"#;

#[test]
fn parameters_and_actions_are_parsed() {
    let agent = Metadata::parse(SWITCH).expect("the metadata is valid");
    assert_eq!(
        (agent.name.as_str(), agent.purpose()),
        ("fence_switch", "Cuts a port & gives it back")
    );
    let [plug, wait] = agent.parameters() else { panic!("{:?}", agent.parameters()) };
    assert!(plug.is_required() && plug.default() == Some("1"));
    assert!(!wait.is_required() && wait.default().is_none());
    assert!(["plug", "port", "power-wait"].iter().all(|name| agent.takes(name)));
    assert!(!agent.takes("ip") && agent.action("reboot").is_none());
    let on = agent.action("on").expect("the action exists");
    assert!(on.is_automatic() && on.is_on_target());
    let off = agent.action("off").expect("the action exists");
    assert_eq!((off.timeout(), off.is_automatic()), (Some(Duration::from_secs(20)), false));
    let monitor = agent.action("monitor").expect("the action exists");
    assert_eq!((monitor.interval(), monitor.depth()), (Some(Duration::from_secs(60)), 10));
}

/// Format of the rgmanager agents, also used by custom agents.
#[test]
fn nesting_rules_of_rgmanager_are_parsed() {
    let agent = Metadata::parse(
        r#"<resource-agent version="rgmanager 2.0" name="shelf"><parameters>
        <parameter name="name" primary="1" unique="1"><content type="string"/></parameter>
        <parameter name="owner" inherit="service%name" reconfig="1"/></parameters>
        <actions><action name="status" depth="0" interval="30s"/>
        <action name="status" depth="10" interval="5m"/></actions>
        <special tag="rgmanager"><attributes root="1" maxinstances="1"/>
        <child type="fs" start="1" stop="3"/><child type="book"/>
        <child type="ip" forbid="1"/></special></resource-agent>"#,
    );
    let agent = agent.expect("the metadata is valid");
    let [name, owner] = agent.parameters() else { panic!("{:?}", agent.parameters()) };
    assert!(name.is_primary() && name.is_unique() && !name.is_reconfigurable());
    assert!(owner.is_reconfigurable() && owner.inherit.as_deref() == Some("service%name"));
    let levels: Vec<_> =
        agent.children().map(|it| (it.start(), it.stop(), it.is_forbidden())).collect();
    assert_eq!(levels, [(Some(1), Some(3), false), (None, None, false), (None, None, true)]);
    assert_eq!(agent.most(), Some(1));
}

#[test]
fn invalid_metadata_is_an_error() {
    for text in ["", "NOTICE: nothing to see", "<resource-agent"] {
        assert!(Metadata::parse(text).is_err(), "{text:?}");
    }
}

#[test]
fn timeouts_of_agents_may_have_units() {
    let millis = |text| span(text).map(|span| span.as_millis());
    assert_eq!(millis("20"), Some(20_000));
    assert_eq!(millis(" 20 S "), Some(20_000));
    assert_eq!(millis("500ms"), Some(500));
    assert_eq!(millis("2 min"), Some(120_000));
    assert_eq!(millis("1d"), Some(86_400_000));
    assert_eq!([millis(""), millis("soon"), millis("2 weeks")], [None; 3]);
}

/// Agents of the Debian package fence-agents and the two of Pacemaker. `fence_ack_manual` is not an
/// agent.
#[tokio::test]
#[ignore = "package fence-agents"]
async fn all_fence_agents_of_debian_have_metadata() {
    let files = std::fs::read_dir("/usr/sbin").into_iter().flatten().flatten();
    let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
    let is_agent = |name: &String| name.starts_with("fence_") && name != "fence_ack_manual";
    // The tools of this project have the same prefix and may be installed too.
    let agents: Vec<String> = names
        .filter(is_agent)
        .filter(|it| !["fence_tool", "fence_node"].contains(&&**it))
        .collect();
    kit::need(agents.iter().any(|agent| agent == "fence_ipmilan"), "apt install fence-agents");
    let mut automatic = Vec::new();
    // Each agent starts a Python interpreter: run only four at a time.
    for few in agents.chunks(4) {
        let queries: Vec<_> = few
            .iter()
            .map(|name| {
                let name = name.clone();
                tokio::spawn(async move { (Metadata::ask(&name).await, name) })
            })
            .collect();
        for task in queries {
            let (metadata, name) = task.await.expect("the task does not panic");
            let metadata = metadata.unwrap_or_else(|why| panic!("{name}: {why}"));
            let stops = ["off", "reboot"].iter().any(|action| metadata.action(action).is_some());
            assert!(stops && !metadata.purpose().is_empty(), "{name}");
            if metadata.action("on").is_some_and(super::Action::is_automatic) {
                automatic.push(name);
            }
        }
    }
    for agent in ["fence_ifmib", "fence_scsi"] {
        assert!(automatic.iter().any(|it| it == agent), "{agent}: {automatic:?}");
    }
}

#[tokio::test]
async fn metadata_above_the_size_limit_is_refused() {
    let [start, end] =
        ["<resource-agent><parameters><parameter name='", "'/></parameters></resource-agent>"];
    let name = super::MAX_METADATA + 1 - start.len() - end.len();
    let script = format!("printf \"{start}\"; yes a | head -c {name}; printf \"{end}\"");
    let call =
        crate::Call { arguments: vec!["-c".into(), script.into()], ..crate::Call::new("sh") };
    assert!(Metadata::answer(call).await.is_err());
}
