use std::fs;

use clap::Parser;

use super::*;

/// Error message of a startup with this configuration, which runs in a temporary directory.
fn refused(name: &str, conf: &str, more: &[&str]) -> String {
    refused_with(name, conf, None, more)
}

fn refused_with(name: &str, conf: &str, local: Option<&str>, more: &[&str]) -> String {
    let dir = std::env::temp_dir().join(format!("clusterd-start-{name}-{}", std::process::id()));
    fs::create_dir_all(&dir).expect("a temporary directory");
    let path = dir.join("cluster.conf");
    fs::write(&path, conf).expect("writable");
    if let Some(local) = local {
        fs::write(dir.join("local.conf"), local).expect("writable");
    }
    let sub = |name: &str| dir.join(name).display().to_string();
    let words = [
        "clusterd".to_owned(),
        format!("--config={}", path.display()),
        format!("--run-dir={}", sub("run")),
        format!("--lib-dir={}", sub("lib")),
        format!("--log-dir={}", sub("log")),
    ];
    let words = words.into_iter().chain(more.iter().map(|&word| word.to_owned()));
    let options = Options::try_parse_from(words).expect("valid options");
    let result = prepare(&options, &mut None).map(|prepared| prepared.settings);
    fs::remove_dir_all(&dir).expect("the file exists");
    result.expect_err("startup must fail").to_string()
}

const TWO: &str = r#"<cluster name="c" config_version="1"><clusternodes>
    <clusternode name="127.0.0.1" nodeid="1"/>
    <clusternode name="127.0.0.2" nodeid="2"/>
    </clusternodes></cluster>"#;

#[test]
fn broken_xml_is_refused_with_its_line() {
    let text = refused("xml", "<cluster\n", &[]);
    assert!(text.contains("cluster.conf:"), "{text}");
}

#[test]
fn broken_xml_is_refused_without_consequential_errors() {
    let text = refused("end", &TWO.replace("</clusternodes>", ""), &[]);
    assert!(text.contains("cluster.conf:4: ") && text.contains("clusternodes line 1"), "{text}");
    assert_eq!(text.lines().count(), 1, "{text}");
}

#[test]
fn a_host_that_is_not_configured_is_refused_by_name() {
    let text = refused("name", TWO, &["-n", "iscsi9"]);
    assert!(
        text.contains("Overridden node name is not in CCS") && text.contains("iscsi9"),
        "{text}"
    );
}

#[test]
fn a_missing_key_file_is_refused_by_name() {
    let text = refused("key", TWO, &["-n", "127.0.0.1", "--keyfile", "/nowhere/key"]);
    assert!(text.starts_with("cannot read key file /nowhere/key"), "{text}");
}

#[test]
fn a_directory_that_cannot_be_created_is_refused_by_name() {
    let text = refused("dir", TWO, &["-n", "127.0.0.1", "--run-dir", "/proc/nowhere"]);
    assert!(text.starts_with("cannot create directory /proc/nowhere"), "{text}");
}

#[test]
fn a_port_without_a_valid_port_below_it_is_refused() {
    let text = refused("port", TWO, &["-n", "127.0.0.1", "--port", "1"]);
    assert!(text.contains("port 1"), "{text}");
}

#[test]
fn errors_in_shared_and_local_configuration_are_reported_together() {
    let local = "<cluster>\n<totem token=\"1\"/><logging debug=\"maybe\"/>\n</cluster>";
    let conf = TWO.replace("nodeid=\"2\"", "nodeid=\"two\"");
    let text = refused_with("local", &conf, Some(local), &["-n", "127.0.0.1"]);
    let lines: Vec<&str> = text.lines().collect();
    assert!(lines[0].contains("cluster.conf:3: "), "{text}");
    assert!(lines[1].contains("local.conf:2: cluster.totem: this element cannot be"), "{text}");
    let name = "<cluster><cman nodename=\"iscsi9\"/></cluster>";
    let text = refused_with("nodename", TWO, Some(name), &[]);
    assert!(text.contains("Overridden node name is not in CCS: \"iscsi9\""), "{text}");
}

#[test]
fn a_name_in_a_corosync_conf_has_no_port() {
    let text = "totem {\nversion: 2\ncluster_name: c\ntransport: udpu\n}\nnodelist {\nnode {\n\
                name: 127.0.0.1:7001\nring0_addr: 127.0.0.1\nnodeid: 1\n}\n}\n";
    let words = ["clusterd", "--config=/nowhere/corosync.conf", "-n", "127.0.0.1:7001"];
    let options = Options::try_parse_from(words).expect("valid options");
    let key = crate::settings::KeySource::Configured(vec![1; 32]);
    let new = evaluate::understand_with_key(&options, "text", text.as_bytes(), None, Some(&key));
    let Evaluation { addresses, settings, .. } = new.expect("a valid configuration");
    assert_eq!(addresses.data_of(settings.me).map(|it| it.port()), Some(5405));
}
