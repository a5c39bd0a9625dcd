//! The library together with real daemons, on hosts in network namespaces. Needs root.

#[path = "founding/operator.rs"]
mod founding;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clusterd::{Error, Leader, Node, Safety, Wait};
use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT};
use tokio::time::timeout;

const KEY: &str = "the key of these tests";

fn configuration(nodes: &[&str]) -> String {
    let node = |(name, id): (&&str, u32)| {
        format!(
            "<clusternode name=\"{name}\" nodeid=\"{id}\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"{name}\"/></method></fence></clusternode>"
        )
    };
    format!(
        "<cluster name=\"shop\" config_version=\"2\"><cman transport=\"udpu\"/>\
         <totem token=\"1000\" key=\"{KEY}\"/><fence_daemon post_join_delay=\"30\"/>\
         <clusternodes>{}</clusternodes><fencedevices>\
         <fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices></cluster>",
        nodes.iter().zip(1..).map(node).collect::<String>()
    )
}

/// Repeats a command until its output contains a text.
fn until_printed(lab: &Lab, host: usize, command: &str, text: &str) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let ran = lab.run(host, command);
        if ran.stdout.contains(text) {
            return;
        }
        assert!(Instant::now() < end, "{ran:?}\n{}", lab.log(host));
    }
}

async fn connect(lab: &Lab, host: usize) -> Node {
    Node::connect("shop").run_dir(lab.home(host).dir()).start().await.expect("the daemon runs")
}

#[tokio::test]
#[ignore = "root"]
async fn an_embedded_node_and_a_daemon_form_one_cluster() {
    let hosts = ["iscsi1", "iscsi2"];
    let mut lab = Lab::new(&Setup::new(&configuration(&hosts), 2));
    lab.start(0, &[]);
    let example = std::env::current_exe().unwrap().with_file_name("../examples/leader");
    let mut command = Command::new(example);
    let mut embedded =
        lab.spawn(1, command.arg("2").args(hosts).env("KEY", KEY).stdout(Stdio::piped()));
    until_printed(&lab, 0, "cman_tool status", "Total votes: 2");
    let node = connect(&lab, 0).await;
    // The lease needs the replicas of both nodes.
    let mut lines = BufReader::new(embedded.take_stdout().unwrap()).lines();
    let line = timeout(TIMEOUT, tokio::task::spawn_blocking(move || lines.next())).await;
    assert!(line.unwrap().unwrap().unwrap().unwrap().starts_with("node 2 leads"));
    let view = node.views().next().await.unwrap();
    assert!(view.voters.iter().map(|member| &member.name).eq(hosts), "{view:?}");
    assert!(matches!(node.add_voter(3, "iscsi3").await, Err(Error::Invalid(_))));
}

#[tokio::test]
#[ignore = "root"]
async fn a_first_start_does_not_wait_for_a_daemon_without_the_program() {
    let hosts = ["iscsi1", "iscsi2", "iscsi3"];
    let mut lab = Lab::new(&Setup::new(&configuration(&hosts), 3));
    for host in 0..3 {
        lab.start(host, &[]);
    }
    let (dir, mut started) = (tempfile::tempdir().unwrap(), Vec::new());
    for host in 0..2 {
        until_printed(&lab, host, "cman_tool status", "Total votes: 3");
        let connect = Node::connect("shop").run_dir(lab.home(host).dir());
        let node = connect.state_dir(dir.path().join(host.to_string())).start().await.unwrap();
        started.push((node.map::<u32, u32>("numbers").await.unwrap(), node));
    }
    let (map, node) = &started[0];
    founding::found(&dir.path().join("0"));
    timeout(TIMEOUT, map.ready()).await.unwrap().unwrap();
    timeout(TIMEOUT, node.ready()).await.unwrap().unwrap();
}

#[tokio::test]
#[ignore = "root"]
async fn the_next_leader_waits_for_the_proof_of_fenced() {
    let hosts = ["iscsi1", "iscsi2", "iscsi3"];
    let lab = Lab::new(&Setup::new(&configuration(&hosts), 4));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    for host in [0, 2] {
        until_printed(&lab, host, "cluster-lock free -- echo granted", "granted");
    }
    let (first, third) = (connect(&lab, 0).await, connect(&lab, 2).await);
    let lead = async |node: &Node, limit| -> Option<Leader> {
        timeout(limit, node.lead("job", Safety::Fenced)).await.ok().map(Result::unwrap)
    };
    lead(&first, TIMEOUT).await.unwrap().resign().await;
    let old = lead(&third, TIMEOUT).await.unwrap();
    assert_eq!(lab.run(0, "cluster-lock --nowait job -- true").code, Some(1));
    assert!(first.try_lead("job", Safety::Fenced).await.unwrap().is_none());
    let other = first.try_lead("other", Safety::Fenced).await.unwrap().unwrap();
    assert!(matches!(other.announce("here").await, Err(Error::Invalid(_))));

    rack.set_device(Some("fails=1"));
    let _ = rack.crash(2);
    until_printed(&lab, 0, "cman_tool status", "Total votes: 2");
    assert!(lead(&first, Duration::from_secs(2)).await.is_none());
    let refusal = first.try_lead("job", Safety::Fenced).await.unwrap_err();
    assert_eq!(refusal, Error::Unavailable(Wait::Fencing));
    assert_eq!(lab.run(0, "fence_tool confirm iscsi3").code, Some(0));
    assert!(lead(&first, TIMEOUT).await.unwrap().token() > old.token());
}

#[tokio::test]
#[ignore = "root"]
async fn cman_tool_shows_an_embedded_node() {
    let programs = lab::programs();
    let (dir, pid) = (tempfile::tempdir().unwrap(), std::process::id());
    let host = format!("127.{}.{}.1", 1 + pid / 256 % 250, pid % 256);
    let node = Node::builder("shop", KEY).voters([(1, &host)]).run_dir(dir.path()).start(1).await;
    let mut views = node.as_ref().unwrap().views();
    while !views.next().await.unwrap().quorate {}
    let mut command = tokio::process::Command::new(programs.join("cman_tool"));
    let output = command.arg("status").env_clear().env("CLUSTER_RUN_DIR", dir.path()).output();
    let text = String::from_utf8(output.await.unwrap().stdout).unwrap();
    assert!(text.contains("Cluster Name: shop") && text.contains(&host), "{text}");
}

#[tokio::test]
#[ignore = "root"]
async fn embedded_nodes_wait_for_a_name_that_appears_late() {
    let hosts = ["iscsi1", "late"];
    let lab = Lab::new(&Setup::new(&configuration(&hosts), 2));
    let example = std::env::current_exe().unwrap().with_file_name("../examples/leader");
    let (output, input) = std::io::pipe().unwrap();
    let _nodes = [1, 0].map(|host: usize| {
        let mut command = Command::new(&example);
        command.arg((host + 1).to_string()).args(hosts).env("KEY", KEY);
        lab.spawn(host, command.stdout(input.try_clone().unwrap()))
    });
    drop(input);
    // Port 5405 is open.
    until_printed(&lab, 0, "cat /proc/net/udp", ":151D ");
    let file = lab.scratch().join("hosts");
    let names = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, names.replace("iscsi2", "iscsi2 late")).unwrap();
    let line = tokio::task::spawn_blocking(|| BufReader::new(output).lines().next());
    assert!(timeout(TIMEOUT, line).await.unwrap().unwrap().unwrap().unwrap().contains("leads"));
}

#[tokio::test]
#[ignore = "root"]
async fn an_embedded_node_returns_with_another_address_behind_its_name() {
    return_with_another_address(["iscsi1", "moving"]).await;
}

mod long {
    #[tokio::test]
    #[ignore = "root"]
    async fn a_node_with_a_port_returns_with_another_address_behind_its_name() {
        super::return_with_another_address(["iscsi1:7001", "moving:7003"]).await;
    }
}

#[cfg(test)]
async fn return_with_another_address(hosts: [&str; 2]) {
    let lab = Lab::new(&Setup::new(&configuration(&hosts), 3));
    let example = std::env::current_exe().unwrap().with_file_name("../examples/leader");
    let (output, input) = std::io::pipe().unwrap();
    let start = |host, id: &str| {
        let mut command = Command::new(&example);
        lab.spawn(
            host,
            command.arg(id).args(hosts).env("KEY", KEY).stdout(input.try_clone().unwrap()),
        )
    };
    let (sender, mut tokens) = tokio::sync::mpsc::unbounded_channel();
    std::thread::spawn(move || {
        let token = |line: String| line.rsplit(' ').next().unwrap().parse::<u128>().unwrap();
        BufReader::new(output).lines().try_for_each(|line| sender.send(token(line.unwrap())))
    });
    let file = lab.scratch().join("hosts");
    let names = std::fs::read_to_string(&file).unwrap();
    let mut first = None;
    for (host, name) in [(1, "iscsi2"), (2, "iscsi3")] {
        if first.is_some() {
            // The example prints a line only for a new lease, and nothing when the old one expires.
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
        std::fs::write(&file, names.replace(name, &format!("{name} moving"))).unwrap();
        let since = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros();
        first.get_or_insert_with(|| start(0, "1"));
        let second = start(host, "2");
        // A lease needs both nodes. After the loss of one state, tokens begin at the current time.
        let is_led = async { while tokens.recv().await.unwrap() < since {} };
        timeout(TIMEOUT, is_led).await.expect(name);
        drop(second);
    }
}
