//! A new configuration forbids the node on which a service runs.

use std::fs;

use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::{answers, conf, httpd, start_managers};

#[test]
#[ignore = "root"]
fn a_service_leaves_a_node_that_a_new_configuration_forbids() {
    let script = Scratch::new("forbidden").expect("the temporary directory is writable");
    let text = conf(&httpd(&script));
    let lab = Lab::new(&Setup::new(&text, 3));
    let (_rack, name) = start_managers(&lab);
    let owner = usize::from(name == "iscsi2");

    let priority = 2 - owner;
    let member = format!("<failoverdomainnode name=\"{name}\" priority=\"{priority}\"/>");
    assert!(text.contains(&member), "{text}");
    let text = text.replace(&member, "").replace("restricted=\"0\"", "restricted=\"1\"");
    let text = text.replace("config_version=\"1\"", "config_version=\"2\"");
    fs::write(lab.home(owner).dir().join("cluster.conf"), text).expect("it is writable");
    let other = ["iscsi2", "iscsi1"][owner];
    let predicted = lab.run(owner, "cman_tool version -r --dry-run").stdout;
    let moves = format!("service:www moves unless it runs on {other}\n");
    assert!(predicted.ends_with(&moves), "{predicted}");
    let changed = lab.run(owner, "cman_tool version -r");
    assert_eq!(changed.code, Some(0), "{changed:?}");
    assert_eq!(answers(&lab, &name).0, other);
    let state = lab.run(owner, "clustat -l -s www").stdout;
    let refusal = format!("Not On          : {name}: not in the service's restricted");
    assert!(state.contains(&refusal), "{state}");
}
