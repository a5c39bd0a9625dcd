//! Tests of `cman_tool version -r`.

use super::*;

fn answering(what: reply::What) -> FakeCluster {
    FakeCluster { reloaded: Some(what), ..two_nodes() }
}

fn refusing(reason: Reason, text: &str) -> FakeCluster {
    answering(reply::What::Refused(proto::Refused { reason: reason.into(), text: text.to_owned() }))
}

#[test]
fn version_r_prints_nothing_on_success() {
    let reloaded = proto::Reloaded { version: 6, ..proto::Reloaded::default() };
    let world = answering(reply::What::Reloaded(reloaded));
    for line in
        ["version -r", "version -r 6", "version -r6 -S", "version -S -Dnone -r 6", "version -r -f"]
    {
        assert_eq!(run_with(world.clone(), line), Output::ok(""), "{line}");
    }
    let json = "{\"reloaded\":true,\"config_version\":6,\"warnings\":[],\"unwritten\":null,\
                \"difference\":null}\n";
    assert_eq!(run_with(world, "version -r 6 --json"), Output::ok(json));
}

#[test]
fn version_r_passes_the_version_and_dry_run_prints_the_difference() {
    let difference = proto::Difference {
        text: "configuration version 5 -> 6\n".to_owned(),
        json: "{\"from_version\":5}".to_owned(),
    };
    let reloaded =
        proto::Reloaded { version: 6, difference: Some(difference), ..proto::Reloaded::default() };
    let daemon = FakeDaemon::start(answering(reply::What::Reloaded(reloaded)));
    let output = run_at(daemon.socket(), "version --dry-run -r 7");
    assert_eq!(output, Output::ok("configuration version 5 -> 6\n"));
    assert_eq!(daemon.world().asked, Some(proto::Reload { least: 7, dry_run: true, force: false }));
    let output = run_at(daemon.socket(), "version -f --dry-run -r 7");
    assert_eq!(output, Output::ok("configuration version 5 -> 6\n"));
    assert_eq!(daemon.world().asked, Some(proto::Reload { least: 7, dry_run: true, force: true }));
    let output = run_at(daemon.socket(), "version -r --dry-run --json");
    assert!(output.out.contains("\"difference\":{\"from_version\":5}"), "{output:?}");
    assert_eq!(daemon.world().asked, Some(proto::Reload { least: 0, dry_run: true, force: false }));
}

#[test]
fn dry_run_prints_the_changes_of_services() {
    let with = |name: &str| format!("<cluster><rm><service name=\"{name}\"/></rm></cluster>");
    let reloaded = proto::Reloaded { version: 6, text: with("b").into(), ..Default::default() };
    let world = FakeCluster { text: Some(with("a")), ..answering(reply::What::Reloaded(reloaded)) };
    let changes = "service:a is gone: it stops\nservice:b is new\n";
    assert_eq!(run_with(world, "version -r --dry-run"), Output::ok(changes));
}

#[test]
fn invalid_configuration_is_refused_with_the_message_of_cman() {
    let world = refusing(Reason::InvalidConfiguration, "cluster.conf:3: a\ncluster.conf:4: b");
    let text = "cluster.conf:3: a\ncluster.conf:4: b\nUnable to get the configuration\n\
                cman_tool: Not reloading, configuration is not valid\n\n";
    assert_eq!(run_with(world, "version -r 6"), Output::failed(text, 1));
    let text = "cman_tool: node 3 refuses: no room\n";
    let world = refusing(Reason::NotReloaded, "node 3 refuses: no room");
    assert_eq!(run_with(world, "version -r 6"), Output::failed(text, 1));
}

#[test]
fn misspelled_attributes_are_refused_unless_forced() {
    let text = "<cluster name=\"x\" config_version=\"6\">\n<cman expected_vote=\"1\"/>\n\
                <clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes>\n</cluster>\n";
    let reloaded = proto::Reloaded { version: 6, text: text.into(), ..proto::Reloaded::default() };
    let world = answering(reply::What::Reloaded(reloaded));
    let why = "/etc/cluster/cluster.conf:2: cluster.cman.expected_vote: cman has no attribute \
               expected_vote; it has no effect (expected: expected_votes)\n\
               cman_tool version -r -Dwarn loads it as it is\n\
               cman_tool: Not reloading, configuration is not valid\n\n";
    for line in ["version -r 6", "version -r --dry-run"] {
        assert_eq!(run_with(world.clone(), line), Output::failed(why, 1), "{line}");
    }
    for line in ["version -r -Dwarn", "version -r -Dnone", "version -r -f"] {
        assert_eq!(run_with(world.clone(), line), Output::ok(""), "{line}");
    }
}

#[test]
fn invalid_arguments_of_version_are_errors() {
    let text = "cman_tool: argument to r (7x) is not an integer\n";
    assert_eq!(run_with(two_nodes(), "version -r 7x"), Output::failed(text, 1));
    let text = "cman_tool: invalid option to -D, it should be 'force', 'warn' or 'none'\n";
    assert_eq!(run_with(two_nodes(), "version -S -r 9 -Dbogus"), Output::failed(text, 1));
}
