use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agents::Metadata;
use confdb::tree::Tree;

use super::{Folders, Types, actions, usual};

fn agent(file: &Path, name: &str) {
    let text = format!(
        "#!/bin/sh\n[ $1 = meta-data ] && echo '<resource-agent name=\"{name}\"><parameters>\
         <parameter name=\"name\" primary=\"1\"/></parameters></resource-agent>'\n"
    );
    crate::install(file, &text);
}

#[test]
fn actions_have_a_timeout_and_a_normalized_name() {
    let metadata = Metadata::parse(
        "<resource-agent name=\"x\"><actions><action name=\"start\" timeout=\"0\"/>\
         <action name=\"stop\" timeout=\"7\"/>\
         <action name=\"monitor\" depth=\"0\" interval=\"9\"/><action name=\"status\"/>\
         <action name=\"monitor\" depth=\"10\" interval=\"1m\"/>\
         <action name=\"notify\"/></actions></resource-agent>",
    );
    let actions = actions(&metadata.expect("the metadata is valid"));
    let found: Vec<_> =
        actions.iter().map(|it| (it.name.as_str(), it.depth, it.interval.as_secs())).collect();
    assert_eq!(found, [("start", 0, 0), ("stop", 0, 0), ("status", 0, 9), ("status", 10, 60)]);
    assert_eq!((actions[0].limit, actions[1].limit), (usual("start"), Duration::from_secs(7)));
}

#[tokio::test]
async fn a_custom_agent_replaces_a_type_and_is_reloaded() {
    let own = std::env::temp_dir().join(format!("types-{}", std::process::id()));
    fs::create_dir_all(&own).unwrap();
    let folders = Folders { own: own.clone(), ocf: PathBuf::from("/nonexistent") };
    let (file, copy) = (own.join("ip.sh"), own.join("ip.sh~"));
    agent(&file, "ip");
    agent(&copy, "copied");
    let mut types = Types::new();
    assert_eq!(types.get("ip").expect("the type exists").program, None);
    let nothing = Tree::new("f");
    assert_eq!(types.learn(&nothing, &folders).await, Vec::<String>::new());
    assert_eq!(types.get("ip").expect("the type exists").program.as_ref(), Some(&file));
    assert!(types.get("copied").is_none());
    agent(&file, "shelf");
    let later = std::time::SystemTime::now() + Duration::from_secs(9);
    fs::File::open(&file).unwrap().set_modified(later).unwrap();
    types.learn(&nothing, &folders).await;
    assert!(types.get("shelf").is_some());
    fs::remove_dir_all(own).unwrap();
}
