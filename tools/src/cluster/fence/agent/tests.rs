use super::*;

/// First part of the metadata that fence_apc_snmp prints.
const METADATA: &str = r#"<?xml version="1.0" ?>
<resource-agent name="fence_apc_snmp" shortdesc="Fence agent for APC" >
<longdesc>fence_apc_snmp is an I/O Fencing agent &lt;x&gt;</longdesc>
<vendor-url>http://www.apc.com</vendor-url>
<parameters>
	<parameter name="action" unique="0" required="1">
		<getopt mixed="-o, --action=[action]" />
		<content type="string" default="reboot"  />
		<shortdesc lang="en">Fencing action</shortdesc>
	</parameter>
	<parameter name="ip" unique="0" required="1" obsoletes="ipaddr"/>
	<parameter name="ipaddr" unique="0" required="1" deprecated="1"/>
	<parameter name="passwd" unique="0" required="0" deprecated="1"/>
	<parameter name="password" unique="0" required="0" obsoletes="passwd"/>
	<parameter name="plug" unique="0" required="1" obsoletes="port"/>
	<parameter name="port" unique="0" required="1" deprecated="1"/>
	<parameter name="snmp-version" unique="0" required="0"/>
</parameters>
<actions>
	<action name="on" automatic="0"/>
	<action name="monitor" />
</actions>
</resource-agent>
"#;

fn agent() -> Agent {
    Agent::parse("fence_apc_snmp", METADATA.as_bytes()).expect("valid metadata")
}

fn pairs(text: &str) -> Vec<(String, String)> {
    let pair = |word: &str| word.split_once('=').map(|(key, value)| (key.into(), value.into()));
    text.split_whitespace().filter_map(pair).collect()
}

#[test]
fn missing_arguments_follow_from_the_metadata() {
    let missing = |text: &str| {
        let agent = agent();
        let nobody = Remote::new("ssh", false, []);
        let (missing, other) = agent.missing(&nobody, "", &pairs(text));
        assert_eq!(other, None);
        missing.into_iter().map(|it| it.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(missing(""), ["ip", "plug"]);
    assert_eq!(missing("ipaddr=10.0.0.9 port=1"), [""; 0]);
    assert_eq!(missing("ip=10.0.0.9"), ["plug"]);
}

#[test]
fn user_name_needs_a_password() {
    let text = METADATA.replace("name=\"snmp-version\"", "name=\"username\" obsoletes=\"login\"");
    let agent = Agent::parse("x", text.as_bytes()).expect("valid metadata");
    let asked = |text: &str, is_interactive: bool| {
        agent.credentials(&pairs(text), is_interactive).map(|it| it.name.as_str())
    };
    assert_eq!(asked("login=me", false), Some("password"));
    assert_eq!(asked("login=me passwd=x", true), None);
    assert_eq!(asked("login=me password=", true), None, "the user wants none");
    assert_eq!(asked("ip=10.0.0.9", true), Some("username"));
    assert_eq!(asked("ip=10.0.0.9", false), None);
}

#[test]
fn messages_of_the_agent_name_the_argument() {
    let agent = agent();
    let meant = |text: &str| agent.meant(text).map(|it| it.name.as_str());
    assert_eq!(meant("You have to enter fence address"), Some("ip"));
    assert_eq!(meant("You have to enter password or password script"), Some("password"));
    assert_eq!(meant("You have to enter plug number or machine identification"), Some("plug"));
    assert_eq!(meant("Identity file x does not exist"), None);
}

#[test]
fn unknown_arguments_are_refused() {
    let agent = agent();
    agent.check_names(&pairs("passwd=x snmp_version=1 action=off")).expect("all exist");
    let Finding { what, remedy, .. } = agent.check_names(&pairs("pasword=x")).expect_err("a typo");
    assert_eq!(what, "fence_apc_snmp has no argument pasword");
    assert_eq!(remedy, "did you mean password?");
    assert!(agent.is_same("passwd", "password") && !agent.is_same("ip", "plug"));
    assert_eq!(agent.port_key(), "port");
    let simple = Agent::parse("x", b"<resource-agent name=\"x\"><parameters/></resource-agent>");
    simple.expect("valid").check_names(&pairs("any=thing")).expect("it has no list");
}
