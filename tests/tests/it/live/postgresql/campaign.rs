//! Random faults, also during a takeover or a repair. No acknowledged commit may be lost, and all
//! copies must stream again without a command when the faults have ended. `tests/postgresql` runs
//! it.

use std::time::Duration;

use super::site::{Layout, Site, psql};
use super::{CUT_PORT, HEAL_PORT, SIGNAL_SERVER};
use crate::live::figure_of;

/// A cluster gets at least this many faults.
const FAULTS: usize = 50;

/// The longest time until the next fault, in milliseconds. It exceeds the takeover time of 7.5 s.
const MAX_PAUSE: u64 = 10_000;

const PROGRAMS: [&str; 7] = [
    "cluster-postgresql@15-main",
    "postgresql@15-main",
    "clusterd",
    "fenced",
    "rgmanager",
    "cluster-witness",
    "cluster-witness-server",
];

const ONE_WAY_CUT: &str = "nft 'add table ip deaf; \
    add chain ip deaf in { type filter hook input priority 0; }; \
    add rule ip deaf in iif eth0 drop'";

fn run(layout: Layout, seed: u64) {
    let mut random = fastrand::Rng::with_seed(2 * seed + u64::from(layout == Layout::Pair));
    let mut site = Site::new(layout);
    let (clients, mut faults, mut primaries) = (site.clients(), 0, vec![0]);
    while faults < FAULTS {
        let primary = primaries[primaries.len() - 1];
        // After the loss of a disk, a further fault could destroy the last copy.
        if random.u8(..8) == 0 {
            let host = random.usize(site.nodes());
            println!("seed {seed}: iscsi{}: an empty disk", host + 1);
            let wipe = format!(
                "mv /var/lib/postgresql/15/main /var/lib/postgresql/lost; {SIGNAL_SERVER} KILL"
            );
            site.ok(host, &format!("{wipe}; until rm -rf /var/lib/postgresql/lost; do :; done"));
            site.until(host, "test -e /var/lib/postgresql/15/main");
            faults += 1;
        } else {
            for _ in 0..random.usize(1..=5) {
                let host = if random.bool() { primary } else { random.usize(..3) };
                println!(
                    "seed {seed}: iscsi{}: {}",
                    host + 1,
                    strike(&mut site, host, &mut random)
                );
                faults += 1;
                let pause =
                    if random.bool() { random.u64(..1500) } else { random.u64(..MAX_PAUSE) };
                // The duration of a fault is an input.
                std::thread::park_timeout(Duration::from_millis(pause));
            }
        }
        let mut order = [0, 1, 2];
        random.shuffle(&mut order);
        order.into_iter().for_each(|host| repair(&mut site, host));
        // A daemon that systemd has ended for its silence stays off, by design.
        let start = "systemctl start --no-block cman.target fenced rgmanager; clustat";
        site.nodes().for_each(|it| site.until(it, &format!("{start} | grep 'Local, rgmanager'")));
        assert!(clients.commit(20), "{}", site.story());
        primaries.push(site.settle());
    }
    let commits = site.verify(clients);
    primaries.dedup();
    figure_of(
        &format!("{layout:?}, seed {seed}"),
        &format!("{faults} faults, {} new primaries, {commits} commits", primaries.len() - 1),
    );
}

/// Makes one fault, and returns its description.
fn strike(site: &mut Site, host: usize, random: &mut fastrand::Rng) -> String {
    if !site.is_on[host] {
        site.power_on(host);
    }
    let program = PROGRAMS[random.usize(..PROGRAMS.len())];
    let line = match random.u8(..18) {
        0 | 1 => {
            site.hosts.cut(host);
            return "cut".to_owned();
        }
        2..=4 => {
            site.power_off(host);
            return "power loss".to_owned();
        }
        5 => {
            let is_on = site.is_on;
            (0..3).filter(|it| is_on[*it]).for_each(|it| site.power_off(it));
            return "power loss of all hosts".to_owned();
        }
        6 => format!("systemctl kill --kill-who=main -s KILL {program}"),
        7 => format!("systemctl kill --kill-who=main -s STOP {program}"),
        8 => format!("systemctl kill -s STOP {} cluster-lease@*", PROGRAMS.join(" ")),
        9 => format!("{SIGNAL_SERVER} KILL --kill-who=main"),
        10 => format!("systemctl kill --kill-who=main -s KILL {}", PROGRAMS[0]),
        11 => CUT_PORT.to_owned(),
        12 => ONE_WAY_CUT.to_owned(),
        13 => "fsfreeze --freeze /var/lib/postgresql".to_owned(),
        14 => {
            "systemd-run --no-block --collect fallocate -l 1G /var/lib/postgresql/filler".to_owned()
        }
        15 => psql("SELECT pg_wal_replay_pause()"),
        16 => format!(
            "{CUT_PORT}; sleep 1; {}",
            psql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity")
        ),
        _ => "systemd-run --no-block --collect clusvcadm -r db".to_owned(),
    };
    // The program may not run there, or may be frozen.
    let _ = site.hosts.run_within(host, &site.line(&line), Duration::from_secs(3));
    line
}

fn repair(site: &mut Site, host: usize) {
    if !site.is_on[host] {
        site.power_on(host);
    }
    site.hosts.heal(host);
    site.thaw(host);
    let all = format!(
        "{HEAL_PORT}; systemctl kill -s CONT {} cluster-lease@*; pkill fallocate; \
         rm -f /var/lib/postgresql/filler; {}",
        PROGRAMS.join(" "),
        psql("SELECT pg_wal_replay_resume()")
    );
    // Only a standby can resume.
    let _ = site.hosts.run(host, &site.line(&all));
}

mod long {
    use super::{Layout, run};

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_two_copies_and_a_witness() {
        kit::seeds(0..1).for_each(|seed| run(Layout::Pair, seed));
    }

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_three_copies() {
        kit::seeds(0..1).for_each(|seed| run(Layout::Three, seed));
    }
}
