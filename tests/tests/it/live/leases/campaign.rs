//! Random faults: cuts, power losses, and each program killed, stopped or restarted. No two hosts
//! may have the service, and it must run again when the faults have ended. `tests/leases` runs it.

use std::time::Duration;

use super::site::{Layout, Site};
use super::{DAEMONS, guards};
use crate::live::figure_of;

/// A cluster gets at least this many faults.
const FAULTS: usize = 50;

/// The longest time until the next fault, in milliseconds. It exceeds the takeover time of 6.4 s.
const MAX_PAUSE: u64 = 8000;

fn run(layout: Layout, seed: u64) {
    let mut random = fastrand::Rng::with_seed(2 * seed + u64::from(layout == Layout::Pair));
    let mut site = Site::new(layout);
    let (mut faults, mut owners) = (0, Vec::new());
    while faults < FAULTS {
        let has_it =
            |host: &usize| site.hosts.run(*host, "systemctl is-active job").code == Some(0);
        let owner = (0..layout.nodes()).find(has_it).unwrap_or(0);
        owners.push(owner);
        for _ in 0..random.usize(1..=5) {
            let host = if random.bool() { owner } else { random.usize(..3) };
            println!("seed {seed}: iscsi{}: {}", host + 1, strike(&mut site, host, &mut random));
            faults += 1;
            let pause = if random.bool() { random.u64(..1500) } else { random.u64(..MAX_PAUSE) };
            // The duration of a fault is an input.
            std::thread::park_timeout(Duration::from_millis(pause));
        }
        let mut order = [0, 1, 2];
        random.shuffle(&mut order);
        order.into_iter().for_each(|host| repair(&mut site, host));
        // A daemon that systemd has ended for its silence stays off, by design.
        let start = "systemctl start --no-block cman.target fenced rgmanager; clustat";
        (0..layout.nodes())
            .for_each(|host| site.until(host, &format!("{start} | grep 'Local, rgmanager'")));
        site.settle();
    }
    owners.dedup();
    let changes = owners.len() - 1;
    figure_of(
        &format!("{layout:?}, seed {seed}"),
        &format!("{faults} faults, {changes} new owners"),
    );
}

/// Makes one fault, and returns its description.
fn strike(site: &mut Site, host: usize, random: &mut fastrand::Rng) -> String {
    if !site.is_on[host] {
        site.power_on(host);
    }
    let all = format!("{DAEMONS} {} cluster-witness-server", guards());
    let programs = Vec::from_iter(all.split(' '));
    let signal =
        |name: &str, units: &str| format!("systemctl kill --kill-who=main -s {name} {units}");
    let line = match random.u8(..12) {
        0 | 1 => {
            site.hosts.cut(host);
            return "cut".to_owned();
        }
        2 | 3 => {
            site.power_off(host);
            return "power loss".to_owned();
        }
        4 | 5 => signal("KILL", programs[random.usize(..programs.len())]),
        6 | 7 => signal("STOP", programs[random.usize(..programs.len())]),
        8 => signal("STOP", DAEMONS),
        9 => signal("STOP", &all),
        10 => format!("systemctl restart --no-block {}", programs[random.usize(..4)]),
        _ => "systemd-run --no-block --collect clusvcadm -r www".to_owned(),
    };
    // The program may not run there.
    let _ = site.hosts.run(host, &line);
    line
}

fn repair(site: &mut Site, host: usize) {
    if site.is_on[host] {
        site.hosts.heal(host);
        let all = format!("{DAEMONS} {} cluster-witness-server", guards());
        let _ = site.hosts.run(host, &format!("systemctl kill -s CONT {all}"));
    } else {
        site.power_on(host);
    }
}

mod long {
    use super::{Layout, run};

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_two_hosts_and_a_witness() {
        kit::seeds(0..1).for_each(|seed| run(Layout::Pair, seed));
    }

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_three_hosts() {
        kit::seeds(0..1).for_each(|seed| run(Layout::Three, seed));
    }
}
