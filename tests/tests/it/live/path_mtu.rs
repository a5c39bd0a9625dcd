//! Path MTU discovery: a path drops large packets without an ICMP error, and the ring continues
//! with smaller ones.

use std::fs;
use std::time::{Duration, Instant};

use lab::{Lab, Setup};

use super::{THREE, figure};

/// Drops packets larger than this on their way to a host. Segmentation offload is disabled, because
/// the kernel would merge packets.
fn narrow(lab: &Lab, host: usize, size: u32) {
    for host in 0..lab.len() {
        let ran = lab.run(host, "ip link set eth0 gso_max_segs 1");
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    }
    let rules = format!(
        "nft 'add table inet faults; add chain inet faults in {{ type filter hook prerouting \
         priority -300; }}; add rule inet faults in ip length > {size} drop'"
    );
    let ran = lab.run(host, &rules);
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
}

/// Distributes a configuration that needs many packets. Returns the time.
fn large_change(lab: &Lab, version: u32) -> Duration {
    let filling = "a large configuration ".repeat(2000);
    let text = THREE.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    let text = text.replace("</cluster>", &format!("<!-- {filling} -->\n</cluster>"));
    fs::write(lab.home(0).config(), text).expect("the directory is writable");
    let asked = Instant::now();
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
    lab.wait_for_version(&[0, 1, 2], version.into());
    asked.elapsed()
}

#[test]
#[ignore = "root"]
fn path_mtu_discovery_adapts_to_a_smaller_mtu() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let mut watch = lab.connect(0).expect("the daemon runs");
    let ring = watch.status().expect("the daemon runs").generation;
    // Only one direction changes, while frames are in transit.
    narrow(&lab, 2, 1300);
    let times = [6, 7].map(|version| large_change(&lab, version));
    figure("40 kB to all after a path became narrow, and again", &times);
    lab.logged(0, "packets to node 3 (iscsi3) are lost on the way if they are larger than 1");
    assert_eq!(watch.status().expect("the daemon runs").generation, ring, "no node was excluded");
}
