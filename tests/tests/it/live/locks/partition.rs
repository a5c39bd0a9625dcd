//! Two nodes that have lost contact are both quorate, and each applies the requests that it has
//! sent in the meantime.

use std::{fs, thread};

use lab::power::Rack;
use lab::{Lab, Setup};

use super::Cgroups;

/// Without a fence method, both nodes stay alive.
const CONF: &str = "\
<cluster name=\"locks\" config_version=\"1\"><totem token=\"3000\"/>
<cman two_node=\"1\" expected_votes=\"1\"/><clusternodes>
<clusternode name=\"iscsi1\" nodeid=\"1\"/><clusternode name=\"iscsi2\" nodeid=\"2\"/>
</clusternodes></cluster>";

#[test]
#[ignore = "root"]
fn requests_before_the_token_timeout_get_no_lock_without_a_proof() {
    let _cgroups = Cgroups;
    let lab = Lab::new(&Setup::new(CONF, 3));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    crate::live::fencing::all_in(&lab, 2);
    for host in [0, 1] {
        assert_eq!(lab.run(host, "cluster-lock -w 30 job -- true").code, Some(0));
    }
    let file = lab.scratch().join("holders");
    let ask = |host: usize| {
        let job = format!("echo {host} >>{}", file.display());
        lab.run(host, &format!("cluster-lock -w 8 job -- sh -c '{job}'"))
    };
    lab.cut(1);
    let results = thread::scope(|scope| {
        [0, 1].map(|host| scope.spawn(move || ask(host))).map(|it| it.join().expect("it ends"))
    });
    assert_eq!(fs::read_to_string(&file).unwrap_or_default(), "", "{results:?}");
    assert!(results.iter().all(|it| it.code == Some(75)), "{results:?}");
    lab.heal(1);
    assert_eq!(lab.run(0, "cluster-lock -w 30 job -- true").code, Some(0));
}
