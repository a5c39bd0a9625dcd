//! One cluster with nodes of all releases, as during an upgrade that skips a release.

use std::path::Path;

use lab::old_release::{LAST, SECOND, THIRD, built, first_release};
use lab::{Lab, Setup, programs};

use super::{ALL, next_version};
use crate::live::THREE;
use crate::live::groups::{KvReplica, traffic};

/// Runs a program of its own release on each host. All of them must be in one process group, and
/// execute the same commands.
fn messages(lab: &Lab, releases: &[&Path; 3], round: &str) {
    let [mut a, mut b, mut c] = ALL.map(|host| KvReplica::of(releases[host], lab, host));
    [&a, &b, &c].iter().for_each(|copy| copy.view("1 2 3"));
    traffic(&mut [&mut a, &mut b, &mut c], round);
}

#[test]
#[ignore = "root"]
fn nodes_of_all_releases_form_one_cluster() {
    [SECOND, THIRD, LAST].into_iter().for_each(between_first_and_current);
}

fn between_first_and_current(release: &str) {
    let now = programs();
    let first = first_release();
    let middle = built(release);
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    let releases = [&*first.programs, &*middle.programs, &*now];
    ALL.into_iter().for_each(|host| lab.install(host, releases[host]));
    lab.start_all();
    messages(&lab, &releases, "all");
    let conf = THREE.replace("</cluster>", "<totem token=\"1000\"/></cluster>");
    // Each release proposes a version, is lost, and joins the other two.
    for (version, host) in (6..).zip(ALL) {
        next_version(&lab, host, &conf, version);
        lab.kill(host);
        let others: Vec<usize> = ALL.into_iter().filter(|other| *other != host).collect();
        lab.agree(&others);
        for &other in &others {
            let status = lab.run(other, "cman_tool status").stdout;
            assert!(status.contains("\nTotal votes: 2\n") && status.contains("\nQuorum: 2  \n"));
        }
        lab.start(host, &[]);
        lab.agree(&ALL);
        messages(&lab, &releases, &format!("with host {host} again"));
    }
    // Earlier releases ignore elements that they do not know, also when they start.
    let alerts = "<alerts><alert path=\"/etc/notify\"/></alerts></cluster>";
    next_version(&lab, 2, &conf.replace("</cluster>", alerts), 9);
    for host in [0, 1] {
        lab.kill(host);
        lab.agree(&[1 - host, 2]);
        lab.start(host, &[]);
        lab.agree(&ALL);
    }
}
