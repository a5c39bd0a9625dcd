//! Old configuration files: other encodings, document types and entities, as the original programs
//! accepted them.

use std::fs;

use lab::{Lab, Setup};

use super::THREE;

/// A file with ISO-8859-1 encoding, a document type and an entity.
fn saved(version: u32) -> Vec<u8> {
    let text = THREE.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    let text = text.split_once("?>").map_or(text.as_str(), |(_, rest)| rest);
    let head = "<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?>\n<!DOCTYPE cluster SYSTEM \
                \"/opt/cluster.dtd\" [<!ENTITY one \"1\">]>\n<!-- f\u{fc}r das B\u{fc}ro -->";
    let text = format!("{head}{}", text.replace("nodeid=\"1\"", "nodeid=\"&one;\""));
    text.chars().map(|c| u8::try_from(u32::from(c)).expect("one byte")).collect()
}

#[test]
#[ignore = "root"]
fn a_new_version_in_another_encoding_is_distributed_as_utf8() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let conf = |host: usize| lab.home(host).dir().join("cluster.conf");
    fs::write(conf(0), saved(6)).expect("the directory is writable");
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
    let text = lab.written(1, &conf(1), |text| text.contains("config_version=\"6\""));
    assert!(
        text.contains("f\u{fc}r das B\u{fc}ro") && text.contains("encoding=\"UTF-8\""),
        "{text}"
    );
    assert!(!text.contains("<!DOCTYPE") && text.contains("nodeid=\"1\""), "{text}");
}

#[test]
#[ignore = "root"]
fn a_dry_run_refuses_the_same_changes_as_a_real_run() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let text = THREE.replace("config_version=\"5\"", "config_version=\"6\"");
    let other = text.replace("nodeid=\"3\"", "nodeid=\"9\"");
    fs::write(lab.home(0).dir().join("cluster.conf"), other).expect("the directory is writable");
    for words in ["version -r --dry-run", "version -r"] {
        let ran = lab.run(0, &format!("cman_tool {words}"));
        assert_eq!(ran.code, Some(1), "{words}: {}", ran.stdout);
        assert!(ran.stderr.contains("needs a restart"), "{words}: {}", ran.stderr);
    }
}
