//! Ten times the usual number of services, each with a systemd unit.

use std::time::{Duration, Instant};

use lab::systemd::Machines;

use super::super::systemd::node;
use super::super::{THREE, figure};
use super::units::{PAGE, with_managers};

const COUNT: usize = 500;

/// Systemd reads all of its units in each reload, so one reload for each service is quadratic.
#[test]
#[ignore = "root"]
fn five_hundred_units_start_with_few_reloads_of_systemd() {
    let service = |n| format!(r#"<service name="s{n}"><systemd unit="job{n}.service"/></service>"#);
    let services: String = (0..COUNT).map(service).collect();
    let conf = THREE.replace("<rm/>", &format!("<rm>{services}</rm>"));
    let image = with_managers(node(Some(&conf)));
    let unit = |n| format!("/etc/systemd/system/job{n}.service");
    let image = (0..COUNT).fold(image, |image, n| image.with(&unit(n), PAGE, 0o644));
    let mut hosts = Machines::new(&image, 3);
    (0..3).for_each(|host| hosts.boot(host, &[]));
    let began = Instant::now();
    let all = format!("until [ $(clustat | grep -c ' started') = {COUNT} ]; do sleep 1; done");
    let ran = hosts.run_within(0, &all, Duration::from_secs(400));
    assert_eq!(ran.code, Some(0), "{}", hosts.run(0, "clustat | grep -v started").stdout);
    figure("500 systemd units run after", &[began.elapsed()]);
    let count = |host, line: &str| hosts.run(host, line).stdout.trim().parse::<usize>().unwrap();
    let running = "systemctl --quiet --plain --state=running | grep -c ^job";
    let running = [0, 1, 2].map(|host| count(host, running));
    assert_eq!(running.iter().sum::<usize>(), COUNT, "{running:?}");
    let reloads =
        [0, 1, 2].map(|host| count(host, "journalctl -o cat _PID=1 | grep -c ^Reloading"));
    assert!((1..COUNT / 5).contains(&reloads.iter().sum()), "reloads: {reloads:?}");
}
