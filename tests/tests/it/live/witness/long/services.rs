//! A service of `rgmanager` on two hosts with power switches.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use client::map::{Map, Value};
use client::{Change, Delivery};
use fence::power::TRUSTED_KEY;
use lab::power::Rack;
use lab::{TIMEOUT, Witnessed, await_write, id};

use super::{losses, stays};
use crate::live::cman::begin;
use crate::live::{figure, figure_of};

const ROUND_TRIP: Duration = Duration::from_millis(50);

/// Serves a page with the name of its host: a file that the test reads.
const SCRIPT: &str = r#"#!/bin/sh
page=${0%/*}/page
case $1 in
start) hostname >"$page" ;;
stop) test "$(cat "$page")" != "$(hostname)" || : >"$page" ;;
status) test "$(cat "$page")" = "$(hostname)" ;;
esac
"#;

const QNETD: &str = "<quorum><device model=\"net\" votes=\"1\">\
                     <net host=\"iscsi3\" tls=\"off\" algorithm=\"ffsplit\"/></device></quorum>";

/// Hosts that are off. They start `rgmanager`, and the vote of our witness or of `corosync-qnetd`.
fn site(totem: &str, has_qnetd: bool) -> Witnessed {
    let fence =
        "<fence><method name=\"m\"><device name=\"switch\" port=\"NODE\"/></method></fence>";
    let more = format!(
        "{totem}<fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\" trust_status=\"1\"/>\
         </fencedevices><rm><service name=\"web\"><script name=\"page\" file=\"@KEY@.sh\"/>\
         </service></rm>"
    );
    let mut conf = Witnessed::conf(2, fence, &more);
    if has_qnetd {
        conf = conf.replace("<witness url=\"@URL@\"/>", QNETD);
    }
    let mut site = Witnessed::new(&conf, 2);
    site.set_delay(ROUND_TRIP);
    fs::write(site.file("key.sh"), SCRIPT).expect("the test owns it");
    fs::set_permissions(site.file("key.sh"), fs::Permissions::from_mode(0o755)).expect("it exists");
    let mut vote = "cluster-witness vote 2>>\"$home/witness.out\"".to_owned();
    if has_qnetd {
        let (libraries, own) = (site.file("libraries"), site.file("qnetd"));
        let installed = lab::managers::install(&lab::programs().join("clusterd"), &libraries);
        installed.unwrap_or_else(|why| panic!("{why}"));
        let files = |at: &str| format!("-f -S lock_file={at}.pid,local_socket_file={at}.sock");
        let server = format!("corosync-qnetd -s off -p 15403 {}", files(&own.to_string_lossy()));
        begin(&site.lab, 2, &server, &own);
        site.relay(5403, 15403);
        let (libraries, files) = (libraries.display(), files("$home/qdevice"));
        vote = format!("LD_LIBRARY_PATH={libraries} corosync-qdevice {files}");
    }
    for host in 0..2 {
        let also = format!("{vote} &\nrgmanager &\n");
        fs::write(site.lab.home(host).dir().join("also"), also).expect("the test owns it");
    }
    site
}

fn until<T>(site: &Witnessed, what: &str, found: impl Fn() -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < end, "{what}\n{}{}", site.logs(), site.lab.log(0));
        await_write(site.lab.scratch());
    }
}

/// Waits until one of these hosts serves the page, and returns it.
fn server(site: &Witnessed, hosts: &[usize]) -> usize {
    until(site, "no page", || {
        let name = fs::read_to_string(site.file("page")).ok()?;
        site.lab.host(name.trim()).filter(|host| hosts.contains(host))
    })
}

/// Waits until each host could take over. Returns the one with the page.
fn complete(site: &Witnessed) -> usize {
    for host in 0..2 {
        until(site, "no takeover is possible", || {
            let mut daemon = site.lab.connect(host).ok()?;
            let trusted = Value::text(&id(1 - host).to_string());
            let is_trusted = daemon.map_get(Map::Keys, TRUSTED_KEY).ok()? == trusted;
            (is_trusted && daemon.counting().ok()?.devices.len() == 2).then_some(())
        });
    }
    let serves = server(site, &[0, 1]);
    // The vote asks `rgmanager` every 2 s.
    stays(site, serves, 3);
    serves
}

#[test]
#[ignore = "root"]
fn the_host_with_the_service_wins_a_partition() {
    let site = site("<totem token=\"2000\"/>", false);
    let rack = Rack::new(&site.lab);
    rack.on(&[0, 1]);
    for owner in [1, 0, 1] {
        complete(&site);
        site.shell(
            0,
            &format!("clusvcadm -r web -m iscsi{0} || clustat -s web | grep iscsi{0}", id(owner)),
        );
        assert_eq!(complete(&site), owner);
        let (before, fenced) = (losses(&site, owner), rack.stopped_by(1 - owner).len());
        site.partition([&[0], &[1]]);
        site.until_current(&[owner]);
        until(&site, "no fencing", || (rack.stopped_by(1 - owner).len() > fenced).then_some(()));
        assert_eq!((losses(&site, owner), server(&site, &[0, 1])), (before, owner));
        site.join();
        rack.on(&[1 - owner]);
    }
}

/// Cuts the power of the host with the page. Returns the time from the new membership to the
/// quorum, and from the loss to the page.
fn lose_power(site: &Witnessed, rack: &Rack<'_>) -> [Duration; 2] {
    let lost = complete(site);
    let (other, end) = (1 - lost, Some(Instant::now() + TIMEOUT));
    let [mut rings, mut changes] = [(); 2].map(|()| site.lab.connect(other).expect("it runs"));
    rings.attach().and_then(|()| changes.watch(true)).expect("the daemon runs");
    let (before, gaps) = (rack.off(lost), losses(site, other));
    let is_alone =
        |it| matches!(it, Delivery::Configuration(it) if !it.transitional && it.members.len() == 1);
    while !is_alone(rings.delivery(end).expect("it runs").expect("a ring forms")) {}
    let formed = Instant::now();
    while !matches!(changes.change(end).expect("it runs").expect("it ends"), Change::Membership(_))
    {
    }
    let voted = formed.elapsed();
    server(site, &[other]);
    let served = before.elapsed();
    assert_eq!(losses(site, other), gaps, "{}", site.lab.log(other));
    rack.on(&[lost]);
    [voted, served]
}

#[test]
#[ignore = "root"]
fn a_takeover_is_faster_than_with_corosync_qnetd() {
    let mut medians = Vec::new();
    for (name, has_qnetd) in [("cluster-witness", false), ("corosync-qnetd", true)] {
        let site = site("", has_qnetd);
        let rack = Rack::new(&site.lab);
        rack.on(&[0, 1]);
        let times = [(); 3].map(|()| lose_power(&site, &rack));
        let trips = times.map(|it| format!("{:.1}", it[0].div_duration_f64(ROUND_TRIP)));
        figure_of(&format!("{name}: membership to quorum, round trips"), &trips.join(", "));
        figure(&format!("{name}: power loss to the page"), &times.map(|it| it[1]));
        let mut voted = times.map(|it| it[0]);
        voted.sort();
        medians.push(voted[1]);
    }
    assert!(medians[0] <= 4 * ROUND_TRIP && medians[0] < medians[1], "{medians:?}");
}
