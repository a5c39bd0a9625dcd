//! Two nodes that have lost contact are both quorate, and each applies the requests that it has
//! sent in the meantime.

use std::thread;

use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::{answers, conf, httpd, start_managers};

#[test]
fn a_service_that_both_nodes_enable_before_the_token_timeout_waits_for_a_proof() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let slow = "<totem token=\"3000\"/><fence_daemon post_fail_delay=\"600\"/>";
    let conf = conf(&httpd(&script)).replace("<totem token=\"1000\"/>", slow);
    let Some(lab) = Lab::new(&Setup::new(&conf, 3)) else { return };
    let (rack, _) = start_managers(&lab);
    assert_eq!(lab.run(0, "clusvcadm -d www").code, Some(0));
    let enable = |host: usize| lab.run(host, "timeout 30 clusvcadm -e www");
    lab.cut(1);
    let results = thread::scope(|scope| {
        [0, 1].map(|host| scope.spawn(move || enable(host))).map(|it| it.join().expect("it ends"))
    });
    assert!(results.iter().all(|it| it.code != Some(0)), "{results:?}");
    assert!(results.iter().all(|it| it.stdout.contains("Fencing")), "{results:?}");
    for host in [0, 1] {
        assert_eq!(lab.run(host, "curl -s -m 1 http://127.0.0.1/").stdout, "");
    }
    let _ = rack.off(1);
    let confirmed = lab.run(0, "fence_tool confirm iscsi2");
    assert_eq!(confirmed.code, Some(0), "{confirmed:?}");
    assert_eq!(answers(&lab, "").0, "iscsi1");
}
