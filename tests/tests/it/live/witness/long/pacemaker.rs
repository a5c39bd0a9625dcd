//! Pacemaker on two hosts with a `corosync.conf`.

use std::path::Path;

use lab::managers::engine::{ClusterShape, Engine, Transport};
use lab::managers::place::{Condition, Hosts};
use lab::managers::{self, Setup};
use testbed::scratch::Scratch;

const CONF: &str = "\
totem {\nversion: 2\ncluster_name: pair\ntoken: 2000\ncrypto_cipher: aes256\ncrypto_hash: sha256\n}
nodelist {
node {\nring0_addr: 192.168.10.11\nname: node1\nnodeid: 1\n}
node {\nring0_addr: 192.168.10.12\nname: node2\nnodeid: 2\n}
}
quorum {
provider: corosync_votequorum
device {\nmodel: witness\nvotes: 1\nwitness {\nurl: http://192.168.10.13:5406/pair\n}\n}
}";

const RESOURCE: &str = "crm_attribute -t crm_config -n stonith-enabled -v false && cibadmin \
    --create -o resources -X '<primitive id=\"thing\" class=\"ocf\" provider=\"pacemaker\" \
    type=\"Dummy\"/>'";

const CURRENT: &str = "tail -1 /var/log/cluster/cluster-witness.log | grep 'nodes: node1, node2'";

/// Waits until a command succeeds on a host.
fn until(place: &Hosts, host: usize, line: &str) -> Result<(), String> {
    let met = place.until(line, |place| {
        let ran = place.machines[host].run(line)?;
        Ok(Condition::when(ran.fine(), &ran.output))
    });
    met.map(drop)
}

fn play(place: &mut Hosts, program: &Path) -> Result<(), String> {
    let program = program.display();
    place.start(2, "serve", &format!("exec {program} serve /var/lib/cluster/records"))?;
    for host in 0..2 {
        let files = format!(
            "cd /etc/corosync; rm -f ../cluster/cluster.conf; cp ../cluster/key authkey; \
             echo '{CONF}' >corosync.conf"
        );
        until(place, host, &files)?;
        // With the capabilities of the unit.
        let vote = format!("exec setpriv --bounding-set=-all,+dac_override {program} vote");
        place.start(host, "vote", &vote)?;
        place.engine(host)?;
        place.start(host, "pacemakerd", "exec pacemakerd")?;
    }
    until(place, 0, "crm_mon -1 | grep -F 'Online: [ node1 node2 ]'")?;
    until(place, 0, RESOURCE)?;
    let runs_on = |host: usize| format!("crm_resource -r thing --locate | grep node{}", host + 1);
    for (owner, other) in [(1, 0), (0, 1)] {
        (0..2).try_for_each(|host| until(place, host, CURRENT))?;
        until(place, owner, "crm_mon -1 | grep -F 'Online: [ node1 node2 ]'")?;
        let name = format!("node{}", owner + 1);
        until(
            place,
            owner,
            &format!("crm_resource -r thing --move -N {name}; {}", runs_on(owner)),
        )?;
        // The vote asks Pacemaker every 10 s.
        until(place, other, &format!("{} && sleep 12", runs_on(owner)))?;
        let peer = format!("192.168.10.1{}", other + 1);
        let chain = |hook, field| {
            format!(
                "chain {hook} {{ type filter hook {hook} priority 0; ip {field} {peer} drop; }};"
            )
        };
        let chains = [chain("input", "saddr"), chain("output", "daddr")].concat();
        until(place, owner, &format!("nft 'table ip blocked {{ {chains} }}'"))?;
        until(place, other, "crm_mon -1 | grep 'partition WITHOUT quorum'")?;
        until(
            place,
            other,
            &format!("grep 'waits for {name}' /var/log/cluster/cluster-witness.log"),
        )?;
        until(place, owner, &format!("crm_mon -1 | grep 'with quorum' && {}", runs_on(owner)))?;
        until(place, owner, "nft delete table ip blocked")?;
    }
    (0..2).try_for_each(|host| until(place, host, CURRENT))?;
    place.crash(0)?;
    until(place, 1, &runs_on(1))
}

#[test]
#[ignore = "root"]
fn the_host_with_the_resource_wins_a_partition_and_the_other_one_takes_over() {
    let programs = lab::programs();
    let _alone = lab::alone();
    let scratch = Scratch::new("cluster-libraries").expect("the temporary directory is writable");
    let (clusterd, libraries) = (programs.join("clusterd"), scratch.path().join("lib"));
    managers::install(&clusterd, &libraries).unwrap_or_else(|why| panic!("{why}"));
    let setup = Setup {
        engine: Engine::Clusterd,
        transport: Transport::Udp,
        clusterd,
        libraries: Some(libraries),
        package: false,
        keep: false,
        token: None,
    };
    let place = Hosts::new(&setup, &ClusterShape { nodes: 2, witness: true, long_token: false });
    let mut place = place.unwrap_or_else(|why| panic!("{why}"));
    if let Err(why) = play(&mut place, &programs.join("cluster-witness")) {
        panic!("{why}\n{}", place.last_log_lines(30));
    }
}
