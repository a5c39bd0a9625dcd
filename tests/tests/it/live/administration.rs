//! Administrators set up, change and destroy clusters with `pcs` and `crm` as usual, and `clusterd`
//! is the engine. The expected results are those of Corosync 3.1.7.

mod crm;
mod pcs;
mod rgmanager;

use std::path::Path;
use std::time::Duration;

use lab::systemd::{Image, Machines};

use super::adopt::with_ssh;
use super::packages::corosync::{INSTALL, with_packages};

/// Time for one command. `pcs` waits for Pacemaker on all hosts.
const LIMIT: Duration = Duration::from_secs(300);

/// Hosts with Debian's Corosync, Pacemaker, `pcs` and `crm`, which have no cluster yet. They will
/// use `clusterd`.
fn hosts(scratch: &Path, hosts: usize) -> Machines {
    let mut image = with_packages(Image::default(), scratch);
    image.administration = true;
    let mut machines = Machines::new(&with_ssh(image, scratch), hosts);
    for host in 0..hosts {
        machines.boot(host, &[]);
        let _ = machines.run_ok(host, INSTALL);
        let selected = machines.run_ok(host, "cluster engine clusterd");
        assert_eq!(selected, "clusterd: selected, not running (corosync.service)\n");
    }
    machines
}

/// Runs a command that must succeed, and returns its output.
fn run(hosts: &Machines, host: usize, line: &str) -> String {
    let ran = hosts.run_within(host, line, LIMIT);
    let journal = || hosts.run(host, "journalctl --no-pager -n 60").stdout;
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", journal());
    ran.stdout + &ran.stderr
}

/// Waits until the first host reports these members and flags of the quorum.
fn await_members(hosts: &Machines, members: &[&str], flags: &str) {
    let names = members.join(" ");
    hosts.until(
        0,
        &format!(
            "corosync-quorumtool -s | grep -x 'Flags: *{flags} *' && \
             test \"$(corosync-quorumtool -l | grep -o 'iscsi[0-9]' | xargs)\" = '{names}'"
        ),
    );
    let state = hosts.run_ok(0, "cluster engine");
    let count = members.len();
    assert_eq!(state, format!("clusterd: running (corosync.service), {count} members, quorate\n"));
}
