use std::time::Duration;

use agents::Metadata;

use super::super::Device;
use super::{Agents, MAX_TIMEOUT};

fn agents(parameters: &[(&str, &str)], actions: &str) -> Agents {
    let parameter = |(name, default): &(&str, &str)| {
        format!("<parameter name=\"{name}\"><content default=\"{default}\"/></parameter>")
    };
    let parameters: String = parameters.iter().map(parameter).collect();
    let text = format!(
        "<resource-agent name=\"a\"><parameters>{parameters}</parameters><actions>{actions}\
         </actions></resource-agent>"
    );
    [("a".to_owned(), Metadata::parse(&text).expect("the metadata is valid"))].into_iter().collect()
}

/// Timeout in seconds of a call of agent `a` with these attributes.
fn seconds(agents: &Agents, attributes: &[(&str, &str)]) -> u64 {
    let arguments = attributes.iter().map(|(name, value)| ((*name).into(), (*value).into()));
    let arguments = arguments.collect();
    let device = Device { name: "d".into(), agent: "a".into(), arguments, action: None };
    agents.timeout(&device).as_secs()
}

#[test]
fn timeouts_follow_from_the_metadata_unless_they_are_configured() {
    // Defaults of most agents, then of fence_azure_arm, fence_ilo and fence_ibmz.
    let usual = [("login_timeout", "5"), ("shell_timeout", "3"), ("stonith_status_sleep", "1")];
    let with = |more: &[(&str, &str)]| agents(&[&usual, more].concat(), "");
    assert_eq!(seconds(&with(&[("power_timeout", "20"), ("delay", "0")]), &[]), 60);
    let azure = with(&[("power_timeout", "150"), ("retry_on", "1")]);
    assert_eq!(seconds(&azure, &[]), 318);
    assert_eq!(seconds(&with(&[("power_timeout", "20"), ("retry_on", "3")]), &[]), 116);
    let z =
        with(&[("power_timeout", "300"), ("operation_timeout", "900"), ("read_timeout", "300")]);
    assert_eq!(seconds(&z, &[]), 3018);

    assert_eq!(seconds(&azure, &[("power_timeout", "40"), ("port", "999")]), 98);
    assert_eq!(seconds(&azure, &[("power-timeout", "400")]), 818);
    assert_eq!(seconds(&azure, &[("delay", "10")]), 338, "unlisted parameters count");
    assert_eq!(seconds(&azure, &[("power_timeout", "0")]), 318, "0 is no duration");
    assert_eq!(seconds(&azure, &[("power_timeout", "soon")]), 318);
    assert_eq!(seconds(&Agents::default(), &[]), 60);
    assert_eq!(seconds(&Agents::default(), &[("power_timeout", "100")]), 200);
    let limit = [("power_timeout", "18446744073709551615")];
    assert_eq!(seconds(&azure, &limit), MAX_TIMEOUT.as_secs());
}

#[test]
fn a_declared_timeout_is_used() {
    let slow = agents(&[("power_timeout", "20")], "<action name=\"reboot\" timeout=\"4min\"/>");
    assert_eq!(seconds(&slow, &[]), 240);
    assert_eq!(Duration::from_secs(seconds(&slow, &[("power_timeout", "2min")])).as_secs(), 240);
    assert_eq!(seconds(&slow, &[("power_timeout", "200")]), 400);
}

#[test]
fn actions_are_known_only_where_they_are_declared() {
    let agents = agents(&[], "<action name=\"off\"/>");
    assert_eq!(["off", "reboot"].map(|it| agents.offers("a", it)), [Some(true), Some(false)]);
    assert_eq!(agents.offers("b", "off"), None);
    assert!(!agents.reboots("a") && agents.reboots("b"));
}
