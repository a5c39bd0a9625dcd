use client::proto::{self, Reason, reply};
use jiff::civil::DateTime;

use self::fake::{FakeCluster, FakeDaemon, node};
use super::*;

pub(crate) mod fake;
mod version;
mod votes;

/// Stdout, stderr and exit status of a command.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Output {
    pub(crate) out: String,
    err: String,
    code: u8,
}

impl Output {
    fn ok(out: &str) -> Self {
        Self { out: out.to_owned(), err: String::new(), code: 0 }
    }

    fn failed(err: &str, code: u8) -> Self {
        Self { out: String::new(), err: err.to_owned(), code }
    }
}

fn run_at(socket: &Path, line: &str) -> Output {
    let environment = Environment {
        socket: Some(socket.to_owned()),
        zone: Some(TimeZone::UTC),
        ..Environment::default()
    };
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = run(&words, &environment, &mut out, &mut err);
    Output { out: String::from_utf8(out).unwrap(), err: String::from_utf8(err).unwrap(), code }
}

/// Runs `cman_tool` with the words of `line` against a fake daemon.
pub(crate) fn run_with(world: FakeCluster, line: &str) -> Output {
    let daemon = FakeDaemon::start(world);
    run_at(daemon.socket(), line)
}

fn seconds(local: &str) -> i64 {
    let local: DateTime = local.parse().unwrap();
    local.to_zoned(TimeZone::UTC).unwrap().timestamp().as_second()
}

/// Two nodes, both members.
fn two_nodes() -> FakeCluster {
    let mut world = FakeCluster::new("iscsi1");
    world.status.generation = 8;
    world.status.members = 2;
    world.status.quorum.as_mut().unwrap().present = 2;
    world.nodes = vec![
        node(1, "iscsi1", Some((4, seconds("2026-11-20 10:34:42")))),
        node(2, "iscsi2", Some((8, seconds("2026-11-20 10:34:49")))),
    ];
    world
}

const STATUS: &str = "\
Version: 6.2.0
Config Version: 5
Cluster Name: iscsicluster
Cluster Id: 46516
Cluster Member: Yes
Cluster Generation: 8
Membership state: Cluster-Member
Nodes: 2
Expected votes: 1
Total votes: 2
Node votes: 1
Quorum: 1  
Active subsystems: 1
Flags: 2node 
Ports Bound: 0  
Node name: iscsi1
Node ID: 1
Multicast addresses: 239.192.181.106 
Node addresses: 192.168.10.11 
";

#[test]
fn status_matches_cman() {
    assert_eq!(run_with(two_nodes(), "status"), Output::ok(STATUS));
}

#[test]
fn status_without_quorum_prints_activity_blocked() {
    let mut world = two_nodes();
    world.status.two_node = false;
    let quorum = world.status.quorum.as_mut().unwrap();
    (quorum.quorate, quorum.needed) = (false, 2);
    let output = run_with(world, "status");
    assert!(output.out.contains("\nQuorum: 2 Activity blocked\n"), "{}", output.out);
    assert!(output.out.contains("\nFlags: \n"), "{}", output.out);
}

#[test]
fn status_prints_fencing_warnings() {
    let mut world = two_nodes();
    world.warning = Some("one\ntwo");
    let output = run_with(world.clone(), "status");
    assert_eq!(output, Output::ok(&format!("{STATUS}Fencing: one\nFencing: two\n")));
    let output = run_with(world, "status --json");
    assert!(output.out.ends_with(",\"fencing\":[\"one\",\"two\"]}\n"), "{}", output.out);
}

#[test]
fn status_prints_standby_and_maintenance() {
    let nodes = "<clusternodes><clusternode name=\"iscsi2\" standby=\"1\"/></clusternodes>";
    let text = format!("<cluster>{nodes}<rm maintenance=\"1\"/></cluster>");
    let world = FakeCluster { text: Some(text), ..two_nodes() };
    let output = run_with(world.clone(), "status");
    assert_eq!(output, Output::ok(&format!("{STATUS}Standby: iscsi2\nMaintenance: on\n")));
    let output = run_with(world, "status --json");
    assert!(output.out.ends_with(",\"standby\":[\"iscsi2\"],\"maintenance\":true}\n"));
}

#[test]
fn status_json_has_the_same_order() {
    let expected = concat!(
        r#"{"version":"6.2.0","config_version":5,"cluster_name":"iscsicluster","#,
        r#""cluster_id":46516,"cluster_member":true,"cluster_generation":8,"#,
        r#""membership_state":"Cluster-Member","nodes":2,"expected_votes":1,"#,
        r#""quorum_device_votes":0,"total_votes":2,"#,
        r#""node_votes":1,"quorum":{"needed":1,"quorate":true,"why":"two-node"},"#,
        r#""active_subsystems":1,"flags":["2node"],"ports_bound":[0],"node_name":"iscsi1","#,
        r#""node_id":1,"multicast_addresses":["239.192.181.106"],"#,
        r#""node_addresses":["192.168.10.11"],"disallowed_nodes":[],"#,
        r#""origins":[{"path":"cluster.logging.debug","value":"on","from":"local.conf:2"}],"#,
        r#""foreign_packets":0,"release":"fake"}"#,
        "\n",
    );
    let mut world = two_nodes();
    let [path, value, from] = ["cluster.logging.debug", "on", "local.conf:2"].map(str::to_owned);
    world.status.origins = vec![proto::Origin { path, value, from }];
    assert_eq!(run_with(world, "status --json"), Output::ok(expected));
}

#[test]
fn status_prints_foreign_packets_if_there_are_any() {
    let mut world = two_nodes();
    assert!(!run_with(world.clone(), "status").out.contains("Foreign"));
    let (name, value) = ("foreign_packets".to_owned(), 54);
    world.status.counters = vec![proto::Counter { name, value, ..proto::Counter::default() }];
    let output = run_with(world, "status");
    let line = "\nForeign packets: 54 ignored, see the log\n";
    assert!(output.out.contains(line), "{}", output.out);
}

#[test]
fn status_ring_prints_unknown_counters_too() {
    let mut world = two_nodes();
    let counter = |(name, value): (&str, u64)| {
        let meaning = if name == "new" { "Whatever" } else { "" };
        let [name, meaning] = [name, meaning].map(str::to_owned);
        proto::Counter { name, value, meaning }
    };
    world.status.ring_members = vec![1, 2];
    world.status.counters =
        [("frames_sent", 7), ("rotation_nanos", 1_500_042), ("new", 0)].map(counter).to_vec();
    let text = "\
Phase: operational
Ring sequence: 8
Ring members: 1 2
Synchronized: Yes
Frames sent: 7
Rotation: 1.500 ms
New: 0
";
    assert_eq!(run_with(world.clone(), "status --ring"), Output::ok(text));
    let object = concat!(
        r#"{"phase":"operational","ring_sequence":8,"ring_members":[1,2],"synchronized":true,"#,
        r#""counters":{"frames_sent":7,"rotation_nanos":1500042,"new":0},"#,
        r#""meanings":{"new":"Whatever"}}"#,
        "\n",
    );
    assert_eq!(run_with(world, "status --ring --json"), Output::ok(object));
}

#[test]
fn nodes_prints_a_table_with_local_times() {
    let table = "\
Node  Sts   Inc   Joined               Name
   1   M      4   2026-11-20 10:34:42  iscsi1
   2   M      8   2026-11-20 10:34:49  iscsi2
";
    assert_eq!(run_with(two_nodes(), "nodes"), Output::ok(table));
}

#[test]
fn dead_nodes_have_no_join_time() {
    let mut world = two_nodes();
    world.nodes[1] = node(2, "iscsi2", None);
    world.nodes[1].incarnation = 16;
    world.nodes.push(node(3, "iscsi3", None));
    let table = "\
Node  Sts   Inc   Joined               Name
   1   M      4   2026-11-20 10:34:42  iscsi1
   2   X     16                        iscsi2
   3   X      0                        iscsi3
";
    assert_eq!(run_with(world, "nodes"), Output::ok(table));
}

#[test]
fn links_combines_the_reports_of_all_nodes_and_lists_faults_first() {
    let link = |number, node, answers, [here, there]: [&str; 2]| proto::Link {
        number,
        way: Some(proto::Way { node, answers, hears: true, fits: 1500, ..proto::Way::default() }),
        here: here.into(),
        there: there.into(),
        carries: number == 0,
        lost: 12,
        trip: 123_456,
        since: seconds("2026-11-20 10:34:49"),
        outages: number,
        dead: false,
        via: 0,
    };
    let report = |node, links: Vec<proto::Link>| proto::NodeLinks {
        node,
        release: "0.2.0".to_owned(),
        able: true,
        told: true,
        links,
    };
    let (one, two, san) = ("10.0.0.1", "10.0.0.2", "10.1.0.1");
    let mut world = two_nodes();
    world.links = vec![
        report(1, vec![link(0, 2, true, [one, two]), link(1, 2, false, [san, ""])]),
        report(2, vec![link(0, 1, true, [two, one])]),
    ];
    let table = concat!(
        "Link  Nodes            State           Messages  Lost  Round trip  Packet  Outages  ",
        "Since                Addresses\n",
        "1     iscsi1 - iscsi2  only to iscsi1  no        1.2%    0.123 ms    1500        1  ",
        "2026-11-20 10:34:49  10.1.0.1 - ?\n",
        "0     iscsi1 - iscsi2  up              yes       1.2%    0.123 ms    1500        0  ",
        "2026-11-20 10:34:49  10.0.0.1 - 10.0.0.2\n",
    );
    assert_eq!(run_with(world.clone(), "links"), Output::ok(table));
    assert_eq!(run_with(world.clone(), "links --watch -t 1"), Output::ok(table));
    world.link_warnings = vec!["both use eth1".to_owned()];
    let warned = format!("{table}Warning: both use eth1\n");
    assert_eq!(run_with(world.clone(), "links"), Output::ok(&warned));
    world.links[0].links.truncate(1);
    let object = concat!(
        r#"{"links":[{"link":0,"nodes":["iscsi1","iscsi2"],"state":"up","only_to":null,"#,
        r#""via":null,"carries":true,"lost":12,"trip_ns":123456,"packet":1500,"outages":0,"#,
        r#""since":1795170889,"addresses":["10.0.0.1","10.0.0.2"]}],"#,
        r#""untold":[],"absent":[],"too_old":[],"warnings":["both use eth1"]}"#,
        "\n",
    );
    assert_eq!(run_with(world, "links --json"), Output::ok(object));
}

#[test]
fn links_names_nodes_without_a_report() {
    let mut world = two_nodes();
    let node = |node| proto::NodeLinks { node, able: true, ..proto::NodeLinks::default() };
    world.links = vec![node(2), node(3)];
    let table = "\
Link  Nodes            State      Messages  Lost  Round trip  Packet  Outages  Since  Addresses
?     iscsi2 - node 3  no report
";
    assert_eq!(run_with(world, "links"), Output::ok(table));
}

#[test]
fn history_prints_membership_changes_with_reasons() {
    let event = |time: &str, members: &[u32], joined: &[u32], left, quorate| proto::HistoryEvent {
        at: seconds(time),
        members: members.to_vec(),
        joined: joined.to_vec(),
        left,
        quorate,
    };
    let silent = proto::Departure::Silent.into();
    let mut world = two_nodes();
    world.history = vec![
        event("2026-11-20 10:34:49", &[1, 2], &[1, 2], vec![], true),
        event(
            "2026-11-21 03:00:00",
            &[1],
            &[],
            vec![proto::HistoryDeparture { node: 2, departure: Some(silent) }],
            false,
        ),
        event("2026-11-21 03:00:07", &[1], &[], vec![], true),
    ];
    let link = |time, up| proto::LinkEvent { at: seconds(time), link: 1, node: 2, up, via: 0 };
    world.link_history =
        vec![link("2026-11-20 12:00:00", false), link("2026-11-21 04:00:00", true)];
    let table = "\
Since                Quorate  Members  What happened
2026-11-20 10:34:49  yes            2  iscsi1 joined, iscsi2 joined
2026-11-20 12:00:00  yes            2  link 1 to iscsi2 failed
2026-11-21 03:00:00  no             1  iscsi2 left (not heard)
2026-11-21 03:00:07  yes            1  quorum gained
2026-11-21 04:00:00  yes            1  link 1 to iscsi2 works again
";
    assert_eq!(run_with(world.clone(), "history"), Output::ok(table));
    world.history.drain(..1);
    world.history.truncate(1);
    world.link_history.truncate(1);
    let object = concat!(
        r#"{"events":[{"at":1795230000,"members":["iscsi1"],"joined":[],"#,
        r#""left":[{"name":"iscsi2","reason":"not heard"}],"quorate":false}],"#,
        r#""links":[{"at":1795176000,"link":1,"node":"iscsi2","up":false,"via":null}]}"#,
        "\n",
    );
    assert_eq!(run_with(world, "history --json"), Output::ok(object));
}

#[test]
fn nodes_a_prints_addresses_below_each_node() {
    let table = "\
Node  Sts   Inc   Joined               Name
   1   M      4   2026-11-20 10:34:42  iscsi1
       Addresses: 192.168.10.11 
   2   M      8   2026-11-20 10:34:49  iscsi2
       Addresses: 192.168.10.12 
";
    assert_eq!(run_with(two_nodes(), "nodes -a"), Output::ok(table));
}

#[test]
fn nodes_n_selects_by_name() {
    let header = "Node  Sts   Inc   Joined               Name\n";
    let row = "   2   M      8   2026-11-20 10:34:49  iscsi2\n";
    let expected = format!("{header}{row}");
    assert_eq!(run_with(two_nodes(), "nodes -n iscsi2"), Output::ok(&expected));
    assert_eq!(run_with(two_nodes(), "nodes -n nosuch"), Output::ok(header));
}

#[test]
fn nodes_f_prints_the_fields_and_skips_unknown_ones() {
    let fields = |line, expected| assert_eq!(run_with(two_nodes(), line), Output::ok(expected));
    fields("nodes -F id,type,name", "1 M iscsi1 \n2 M iscsi2 \n");
    fields("nodes -F id,type,name,addr", "1 M iscsi1 192.168.10.11 \n2 M iscsi2 192.168.10.12 \n");
    fields("-F id,bogus,name nodes", "1 iscsi1 \n2 iscsi2 \n");
    fields("nodes -F addr -n iscsi2", "192.168.10.12 \n");
    fields("nodes -F votes,exp,state -n iscsi1", "1 1 Member \n");
}

#[test]
fn nodes_json_has_every_field() {
    let output = run_with(two_nodes(), "nodes -n iscsi2 --json");
    let expected = concat!(
        r#"{"nodes":[{"id":2,"name":"iscsi2","type":"M","state":"Member","incarnation":8,"#,
        r#""joined":1795170889,"votes":1,"expected_votes":1,"addresses":["192.168.10.12"]}]}"#,
        "\n",
    );
    assert_eq!(output, Output::ok(expected));
}

#[test]
fn version_and_services_print_one_line_or_nothing() {
    assert_eq!(run_with(two_nodes(), "version"), Output::ok("6.2.0 config 5\n"));
    let json = "{\"version\":\"6.2.0\",\"config_version\":5,\"release\":\"fake\"}\n";
    assert_eq!(run_with(two_nodes(), "version --json"), Output::ok(json));
    assert_eq!(run_with(two_nodes(), "services"), Output::ok(""));
    assert_eq!(run_with(two_nodes(), "services --json"), Output::ok("{\"services\":[]}\n"));
}

#[test]
fn wait_returns_immediately_if_quorate() {
    for line in ["wait -q", "wait -q -t 3", "wait", "wait -n iscsi9 -t 2", "wait -n iscsi2"] {
        assert_eq!(run_with(two_nodes(), line), Output::ok(""), "{line}");
    }
    assert_eq!(run_with(two_nodes(), "wait --json"), Output::ok("{\"quorate\":true}\n"));
}

#[test]
fn wait_q_returns_on_the_quorum_notice() {
    let mut world = two_nodes();
    world.changes.push_back(world.status.clone());
    world.status.quorum.as_mut().unwrap().quorate = false;
    world.changes.push_front(world.status.clone());
    assert_eq!(run_with(world, "wait -q -t 60"), Output::ok(""));
}

#[test]
fn wait_reconnects_to_a_daemon_that_restarts() {
    for line in ["wait -t 60", "wait -q"] {
        let world = FakeCluster { restarts: 2, ..two_nodes() };
        assert_eq!(run_with(world, line), Output::ok(""), "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn wait_q_times_out() {
    let mut world = two_nodes();
    world.status.quorum.as_mut().unwrap().quorate = false;
    let begin = Instant::now();
    let output = run_with(world, "wait -q -t 1");
    assert_eq!(output, Output::failed("Timed-out waiting for cluster\n", 2));
    let took = begin.elapsed();
    assert!(took >= Duration::from_secs(1), "{took:?}");
}

#[test]
fn leave_passes_its_options_and_waits_for_the_daemon_to_exit() {
    for (line, how) in [
        ("leave", (false, false)),
        ("leave remove", (true, false)),
        ("leave force -w -t 30", (false, true)),
    ] {
        let daemon = FakeDaemon::start(two_nodes());
        assert_eq!(run_at(daemon.socket(), line), Output::ok(""), "{line}");
        assert_eq!(daemon.world().left, Some(how), "{line}");
    }
    let json = "{\"left\":true}\n";
    assert_eq!(run_with(two_nodes(), "leave --json"), Output::ok(json));
}

#[test]
#[ignore = "slow"]
fn leave_fails_if_busy_and_retries_with_w() {
    let mut busy = two_nodes();
    busy.busy = 1;
    let output = run_with(busy.clone(), "leave");
    let text = "cman_tool: Error leaving cluster: Device or resource busy\n";
    assert_eq!(output, Output::failed(text, 1));
    assert_eq!(run_with(busy, "leave -w -t 30"), Output::ok(""));
}

#[test]
fn join_fails_if_the_daemon_runs() {
    let text = "cman_tool: Node is already active\n";
    assert_eq!(run_with(two_nodes(), "-w join -t 30"), Output::failed(text, 1));
}

#[test]
fn commands_fail_with_the_same_message_without_a_daemon() {
    let socket = Path::new("/nonexistent/clusterd.sock");
    let text = "cman_tool: Cannot open connection to cman, is it running ?\n";
    for line in ["status", "nodes", "version", "wait -t 2", "wait -q -t 2", "leave"] {
        assert_eq!(run_at(socket, line), Output::failed(text, 1), "{line}");
    }
    let output = run_at(socket, "status --json");
    let json = "{\"error\":\"Cannot open connection to cman, is it running ?\"}\n";
    assert_eq!((output.out.as_str(), output.err.as_str(), output.code), (json, text, 1));
}

#[test]
fn kill_continues_after_unknown_names() {
    let daemon = FakeDaemon::start(two_nodes());
    let output = run_at(daemon.socket(), "kill -n nosuch -n iscsi2");
    let text = "Can't kill node nosuch : No such file or directory\n";
    assert_eq!(output, Output { err: text.to_owned(), ..Output::ok("") });
    assert_eq!(daemon.world().killed, [2]);
    let mut gone = two_nodes();
    gone.nodes[1] = node(2, "iscsi2", None);
    let output = run_with(gone, "kill -n iscsi2 --json");
    let json =
        concat!(r#"{"killed":[],"spared":[{"name":"iscsi2","error":"Invalid argument"}]}"#, "\n",);
    let text = "Can't kill node iscsi2 : Invalid argument\n";
    assert_eq!(output, Output { err: text.to_owned(), ..Output::ok(json) });
    let text = "cman_tool: No node name specified\n";
    assert_eq!(run_with(two_nodes(), "kill"), Output::failed(text, 1));
}

#[test]
fn debug_sets_the_log_level_silently() {
    for (line, on) in
        [("debug -d", true), ("debug -d5", true), ("debug -d0", false), ("debug", false)]
    {
        let daemon = FakeDaemon::start(two_nodes());
        assert_eq!(run_at(daemon.socket(), line), Output::ok(""), "{line}");
        assert_eq!(daemon.world().debug, Some(on), "{line}");
    }
}

#[test]
fn status_lists_port_0_and_the_ports_of_clients() {
    let mut world = two_nodes();
    world.status.ports = vec![11, 177];
    let daemon = FakeDaemon::start(world);
    let output = run_at(daemon.socket(), "status");
    assert!(output.out.contains("\nPorts Bound: 0 11 177  \n"), "{}", output.out);
    let output = run_at(daemon.socket(), "status --json");
    assert!(output.out.contains("\"ports_bound\":[0,11,177]"), "{}", output.out);
}

#[test]
fn disallowed_nodes_are_marked_and_counted() {
    let mut world = two_nodes();
    world.status.disallowed = true;
    world.status.has_state = true;
    world.status.shutdown = true;
    world.status.disallowed_nodes = vec!["iscsi2".to_owned(), "iscsi3".to_owned()];
    world.nodes[1] = node(2, "iscsi2", None);
    world.nodes[1].state = proto::NodeState::Disallowed.into();
    let table = "\
NOTE: There are 1 disallowed nodes,
      members list may seem inconsistent across the cluster
Node  Sts   Inc   Joined               Name
   1   M      4   2026-11-20 10:34:42  iscsi1
   2   d      0                        iscsi2
";
    assert_eq!(run_with(world.clone(), "nodes"), Output::ok(table));
    let output = run_with(world, "status").out;
    let flags = "\nFlags: 2node Shutdown DisallowedNodes DisallowedEnabled HaveState \n";
    assert!(output.contains(flags), "{output}");
    let last = "Node addresses: 192.168.10.11 \nDisallowed nodes: iscsi2 iscsi3 \nCondition: ";
    assert!(output.contains(last), "{output}");
    assert!(output.ends_with("Waiting for: programs to agree that this node leaves\n"), "{output}");
}

#[test]
fn status_reports_a_last_good_copy() {
    let mut world = two_nodes();
    let plain = run_with(world.clone(), "status").out;
    world.status.copy = "ldap://a: cannot connect".to_owned();
    let output = run_with(world.clone(), "status").out;
    let more = "Configuration: last good copy (ldap://a: cannot connect)\n";
    assert_eq!(output, format!("{plain}{more}"));
    let output = run_with(world, "status --json").out;
    assert!(output.contains(",\"last_good_copy\":\"ldap://a: cannot connect\""), "{output}");
}

#[test]
fn join_reports_why_the_daemon_did_not_start() {
    let mut environment = Environment {
        socket: Some("/nonexistent/clusterd.sock".into()),
        clusterd: Some("/nonexistent/clusterd".into()),
        config: Some("/dev/null".into()),
        ..Environment::default()
    };
    let join = |line: &str, environment: &Environment| {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let code = run(&words, environment, &mut out, &mut err);
        let [out, err] = [out, err].map(|text| String::from_utf8(text).unwrap());
        Output { out, err, code }
    };
    let output = join("join", &environment);
    let start = "cman_tool: cannot start /nonexistent/clusterd: No such file";
    assert!(output.err.starts_with(start), "{output:?}");
    assert_eq!(output.code, 1);
    environment.clusterd = Some("/bin/false".into());
    let died = "corosync died: Error, reason code is 1\n";
    assert_eq!(join("join", &environment), Output::failed(died, 1));
    // The daemon is not started without a configuration file, unless validation is off.
    environment.config = Some("/nonexistent/cluster.conf".into());
    let refused = "I/O warning : failed to load external entity \"/nonexistent/cluster.conf\"\n\
                   Unable to get the configuration\n\
                   cman_tool: Not joining, configuration is not valid\n\n";
    let expected = Output { out: "\n".to_owned(), ..Output::failed(refused, 1) };
    assert_eq!(join("join", &environment), expected);
    for line in ["join -Dnone", "join -X"] {
        assert_eq!(join(line, &environment), Output::failed(died, 1));
    }
}

#[test]
fn socket_option_overrides_run_dir_and_environment() {
    let all = Environment {
        socket: Some("/env/socket".into()),
        run_dir: Some("/env/dir".into()),
        ..Environment::default()
    };
    let dir = Environment { socket: None, ..all.clone() };
    let socket = |line: &str, environment: &Environment| {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        match arguments::parse(&words) {
            Ok(Parsed::Run(_, options)) => Context::new(&options, environment).socket,
            other => panic!("{other:?}"),
        }
    };
    let path = |text: &str| PathBuf::from(text);
    let both = "status --run-dir /typed --socket /s";
    assert_eq!(socket(both, &all), path("/s"));
    assert_eq!(socket("status --run-dir /typed", &all), path("/typed/clusterd.sock"));
    assert_eq!(socket("status", &all), path("/env/socket"));
    assert_eq!(socket("status", &dir), path("/env/dir/clusterd.sock"));
    assert_eq!(socket("status", &Environment::default()), path("/run/cluster/clusterd.sock"));
}

#[test]
fn usage_and_version_go_to_stdout() {
    assert_eq!(run_with(two_nodes(), "-h"), Output::ok(&arguments::usage()));
    let version = format!("cman_tool {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(run_with(two_nodes(), "-V"), Output::ok(&version));
}
