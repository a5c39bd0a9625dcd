use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use confdb::cluster::fencing::off::{self, AGENTS, OPTIONS, Off};

use super::Trust;
use crate::plan::{Device, Method, NodePlan};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/fencing.md");
const VIRSH: &str = "/usr/sbin/fence_virsh";

fn need_agents() {
    kit::need(Path::new(VIRSH).exists(), "apt-get install fence-agents");
}

/// The reason why `trust_status` is ignored for a node with one method for each agent.
async fn refusal(agents: &[&Path]) -> Option<String> {
    let method = |agent: &&Path| {
        let arguments = vec![("trust_status".to_owned(), "1".to_owned())];
        let agent = agent.display().to_string();
        let device = Device { name: "d".to_owned(), agent, arguments, action: None };
        Method { name: "m".to_owned(), devices: vec![device] }
    };
    let methods = agents.iter().map(method).collect();
    let node = NodePlan { id: 1, name: "a".to_owned(), methods, unfence: Vec::new() };
    let Trust { methods, ignored } = Trust::ask(&node, false).await;
    assert_ne!(methods.is_empty(), ignored.is_empty());
    ignored.into_iter().next().map(|(_, why)| why)
}

#[test]
#[ignore = "package fence-agents"]
fn every_installed_agent_has_a_row() {
    need_agents();
    let files = fs::read_dir("/usr/sbin").unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<String> = files.map(|name| name.to_string_lossy().into_owned()).collect();
    names.retain(|name| {
        name.starts_with("fence_") && !["fence_node", "fence_tool"].contains(&&**name)
    });
    for name in names {
        let row = AGENTS.iter().find(|(known, ..)| *known == name);
        let (_, off, words) = row.unwrap_or_else(|| panic!("read {name}, and add its row"));
        let source = fs::read(Path::new("/usr/sbin").join(&name)).unwrap();
        let source = String::from_utf8_lossy(&source);
        assert!(source.contains(words), "{name} has another description");
        // These words declare to the library of the agents that they do not report power.
        let is_declared =
            ["\"fabric_fencing\"", "\"no_status\""].iter().any(|it| source.contains(it));
        assert!(!(off.is_proof() && is_declared), "{name}");
        let described = source.lines().filter(|line| line.contains("docs[\"shortdesc\"]"));
        let mistaken = described.filter_map(off::of_description).next();
        assert!(!off.is_proof() || mistaken.is_none(), "{name} is taken for another agent");
    }
}

#[tokio::test]
#[ignore = "package fence-agents"]
async fn an_agent_is_recognized_under_another_name() {
    need_agents();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let script = |name: &str, text: &str| {
        fs::write(path("text"), format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(path("text"), fs::Permissions::from_mode(0o755)).unwrap();
        copy(&path("text"), &path(name));
    };
    copy(Path::new(VIRSH), &path("copy"));
    script("wrapper", &format!("exec {VIRSH} \"$@\""));
    script("fence_vbox", "exit 1");
    symlink("fence_vbox", path("link")).unwrap();
    symlink("link", path("fence_apc")).unwrap();
    for agent in [VIRSH.into(), path("copy"), path("wrapper"), path("fence_apc")] {
        let why = refusal(&[&agent]).await.unwrap_or_default();
        assert!(why.contains("has migrated"), "{}: {why}", agent.display());
    }

    let actions = "<actions><action name='on' on_target='1'/></actions>";
    script("fabric", &format!("echo \"<resource-agent name='x'>{actions}</resource-agent>\""));
    assert!(refusal(&[&path("fabric")]).await.unwrap().contains("no key"));
    script("own", "exit 1");
    assert_eq!(refusal(&[&path("own")]).await, None);
    symlink("/usr/sbin/fence_sbd", path("disk")).unwrap();
    assert!(refusal(&[&path("own"), &path("disk")]).await.unwrap().contains("a watchdog also"));
}

/// Copies in another process. A file that this one writes is busy while other tests fork.
fn copy(from: &Path, to: &Path) {
    assert!(std::process::Command::new("cp").args([from, to]).status().unwrap().success());
}

#[test]
fn documentation_has_the_table_of_agents() {
    let mut kinds: Vec<Off> = AGENTS.iter().map(|(_, off, _)| *off).collect();
    kinds.sort_by_key(|off| (!off.is_proof(), off.meaning()));
    kinds.dedup();
    let head = "| \"off\" … | `trust_status` | agents, without `fence_` |\n";
    let mut table = format!("{head}|---|---|---|\n");
    for kind in kinds {
        let agents = AGENTS.iter().filter(|(_, off, _)| *off == kind);
        let agents = agents.map(|(name, ..)| format!("`{}`", name.trim_start_matches("fence_")));
        let options = OPTIONS.iter().filter(|(_, off)| *off == kind);
        let options = options.map(|(name, _)| format!("any agent with `{name}`"));
        let names = agents.chain(options).collect::<Vec<_>>().join(", ");
        let effect = if kind.is_proof() { "works" } else { "ignored" };
        table.extend(["| ", kind.meaning(), " | ", effect, " | ", &names, " |\n"]);
    }
    let page = fs::read_to_string(PAGE).unwrap();
    let begin = page.find(head).expect("the page has the table");
    let end = begin + page[begin..].find("\n\n").unwrap() + 1;
    if std::env::var_os("REGENERATE").is_some() {
        fs::write(PAGE, [&page[..begin], &table, &page[end..]].concat()).unwrap();
    } else {
        assert!(page[begin..end] == table, "run tests/regenerate");
    }
}
