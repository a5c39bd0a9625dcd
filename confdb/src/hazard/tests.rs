use super::Hazard;
use crate::error::{MAX_PROBLEMS, Severity};
use crate::load::{Configuration, configuration};

/// A cluster with a node for each of these fence methods, and these further sections.
fn cluster(methods: &[&str], sections: &str) -> Configuration {
    let node = |(id, method): (u32, &&str)| {
        format!(
            "<clusternode name='n{id}' nodeid='{id}'><fence><method name='m'>{method}</method>\
             </fence></clusternode>"
        )
    };
    let nodes: String = (1..).zip(methods).map(node).collect();
    let text = format!(
        "<cluster name='c' config_version='1'>{sections}<clusternodes>{nodes}</clusternodes>\
         <fencedevices><fencedevice name='s' agent='fence_apc' ipaddr='10.0.0.9'/></fencedevices>\
         </cluster>"
    );
    configuration("f", text.as_bytes()).unwrap()
}

fn added(before: &Configuration, after: &Configuration) -> Vec<Hazard> {
    let problems = after.hazards_since(before);
    assert!(problems.iter().all(|it| it.severity == Severity::Unsafe));
    problems.into_iter().filter_map(|it| it.hazard).collect()
}

#[test]
fn two_quorum_devices_cannot_make_two_partitions_quorate() {
    let devices = "<quorumd label='q' votes='1'/><quorum><device model='net' votes='1'/></quorum>";
    for cman in ["", "<cman expected_votes='3'/>"] {
        let voting = cluster(&[ONE, TWO], &format!("{cman}{devices}")).cluster.voting;
        // Each node has its own vote and that of one device.
        assert!(voting.expected_votes / 2 + 1 > 2, "{cman}: {voting:?}");
    }
}

const ONE: &str = "<device name='s' port='1'/>";
const TWO: &str = "<device name='s' port='2'/>";

/// Services with these names and addresses.
fn services<'a>(all: impl IntoIterator<Item = (&'a str, String)>) -> Configuration {
    let service = |(name, ip)| format!("<service name='{name}'><ip address='{ip}'/></service>");
    cluster(&[ONE, TWO], &format!("<rm>{}</rm>", all.into_iter().map(service).collect::<String>()))
}

#[test]
fn settings_that_allow_two_owners_or_two_quorums_are_unsafe() {
    let safe = cluster(&[ONE, TWO], "");
    assert_eq!(safe.warnings, []);
    let port = |number: u32| format!("ip=10.0.0.9\nport={number}\n");
    for (second, hazard) in [
        (ONE, Hazard::SharedPort(port(1))),
        ("<device name='s' port='2' method='cycle'/>", Hazard::PowerCycle("s".to_owned())),
        (&format!("{TWO}<device name='s' port='3' action='on'/>"), Hazard::PortStaysOn(port(3))),
        ("<device name='s' agent='fence_dummy'/>", Hazard::SimulatedDevice("s".to_owned())),
    ] {
        assert_eq!(added(&safe, &cluster(&[ONE, second], "")), [hazard]);
    }
    let ip = "<ip address='10.0.0.1'/>";
    for (sections, hazard) in [
        ("<cman expected_votes='1'/>", Hazard::LowExpectedVotes),
        ("<quorumd label='q'/><quorum><device model='net'/></quorum>", Hazard::TwoQuorumDevices),
        (&format!("<rm><clone name='c'>{ip}</clone></rm>"), Hazard::ClonedResource("c".to_owned())),
        (
            &format!("<rm><service name='a'>{ip}</service><service name='b'>{ip}</service></rm>"),
            Hazard::SharedResource("the address 10.0.0.1".to_owned()),
        ),
        (
            "<files><group name='a'><include path='/srv'/></group>\
             <group name='b'><include path='/srv/b'/></group></files>",
            Hazard::SharedFile(["a", "b"].map(str::to_owned)),
        ),
    ] {
        let found = added(&safe, &cluster(&[ONE, TWO], sections));
        assert!(found.contains(&hazard), "{sections}: {found:?}");
    }
}

#[test]
fn a_hazard_survives_other_edits_and_is_added_only_by_a_further_user() {
    let sharing = |names: &[&str]| services(names.iter().map(|it| (*it, "10.0.0.1".to_owned())));
    let before = sharing(&["a", "b", "c"]);
    for names in [&["c", "b", "a"][..], &["b", "c"], &["a", "b", "renamed"]] {
        assert_eq!(added(&before, &sharing(names)), [], "{names:?}");
    }
    assert_eq!(added(&before, &sharing(&["a", "b", "c", "d"])).len(), 1);
    let low = "<cman expected_votes='1'/>";
    let grown = cluster(&[ONE, TWO, "<device name='s' port='3'/>"], low);
    assert_eq!(added(&cluster(&[ONE, TWO], low), &grown), []);
}

#[test]
fn many_old_hazards_do_not_hide_a_new_one() {
    let many = |count: usize| services((0..count).map(|_| ("a", "10.0.0.1".to_owned())));
    assert_eq!(added(&many(MAX_PROBLEMS + 9), &many(MAX_PROBLEMS + 10)).len(), 1);
}
