//! Cluster file systems on virtual machines: two hosts write to one GFS2 file system and verify
//! its contents, while one of them fails or leaves. `tests/storage` starts this program.
//!
//! After each outage, the other host must continue in time, and the file must contain every record
//! that was acknowledged to either host. In the end, `fsck.gfs2` must find no error.

mod ledger;
mod limits;
mod outage;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use lab::machines::Machines;
use lab::machines::output::Output;

use self::limits::Limits;
use self::outage::{Outage, SBD_TIMEOUT};

/// Records that each host writes before an outage, and the other one after it.
const SAMPLE: usize = 10;

const NODES: [&str; 2] = ["node1", "node2"];

/// The shared disks on both machines: for GFS2, a shared volume group, and `sbd`.
const DISK: &str = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_shared";
const VOLUMES: &str = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_volumes";
const REQUESTS: &str = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_requests";

/// Mount options in `/etc/fstab`.
const OPTIONS: &str = "noatime,errors=panic,commit=1,nofail,_netdev,x-systemd.requires=dlm.service";

/// The file that both machines append to.
const LEDGER: &str = "/srv/data/ledger";

/// Writes without reading the disk first. A writer of the ledger may end with a failed read, and
/// only a failed write stops the kernel.
const WRITE_OWN_FILE: &str = "exec 3>/srv/data/own; while echo && echo >&3; do sleep 0.5; done";

/// Prints a line when the service starts on this machine.
const AWAIT_SERVICE: &str = "exec findmnt --poll=mount --first-only --noheadings /srv/ext4";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match *arguments {
        // These two run on the machines.
        ["write", file, name] => ledger::write(Path::new(file), name),
        ["list", file] => ledger::list(Path::new(file)),
        [dir, "-"] => {
            let lines = io::stdin().lines().map_while(Result::ok);
            test(PathBuf::from(dir), lines.map(|name| Outage::named(&name)))
        }
        [dir] => test(PathBuf::from(dir), Outage::ALL.into_iter().map(Ok)),
        [dir, ref names @ ..] => {
            let outages = names.iter().map(|name| Outage::named(name));
            let outages: io::Result<Vec<Outage>> = outages.collect();
            outages.and_then(|it| test(PathBuf::from(dir), it.into_iter().map(Ok)))
        }
        [] => Err(io::Error::other("usage: storage DIR [-|FAILURE...]")),
    };
    if let Err(why) = done {
        eprintln!("storage: {why}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Tests these outages.
fn test(dir: PathBuf, outages: impl Iterator<Item = io::Result<Outage>>) -> io::Result<()> {
    let machines = Machines::new(dir)?;
    both(|node| machines.boot(node))?;
    prepare(&machines)?;
    println!(
        "failure   of      fenced after  continues after   allowed  service after   records   usual"
    );
    let mut failed = 0;
    for outage in outages {
        let outage = outage?;
        machines.set_broken(false);
        let case = if outage == Outage::IdleDisk { idle_round } else { round };
        if let Err(why) = case(&machines, outage) {
            println!("{}: {why}", outage.name());
            both(|node| {
                machines.boot(node)?;
                machines.save_log(node, &format!("{}-{node}", outage.name()))
            })?;
            // The next outage must not begin with the damage of this one.
            for node in NODES {
                machines.power_off(node);
            }
            failed += 1;
        }
    }
    both(|node| ready(&machines, node))?;
    machines.run("node1", "clusvcadm -d files")?;
    on_both(&machines, "umount --all --types gfs2 && test -z \"$(findmnt -t gfs2)\"")?;
    println!("{}", machines.run("node1", &format!("fsck.gfs2 -n {DISK}"))?);
    if failed == 0 { Ok(()) } else { Err(io::Error::other(format!("{failed} failures"))) }
}

/// Prepares the shared disks and a service on them, as in `docs/storage.md`.
fn prepare(machines: &Machines) -> io::Result<()> {
    on_both(machines, "systemctl start cman.target && systemctl enable --now dlm")?;
    machines.run("node1", &format!("mkfs.gfs2 -O -p lock_dlm -t storage:data -j 2 {DISK}"))?;
    on_both(
        machines,
        &format!(
            "echo {DISK} /srv/data gfs2 {OPTIONS} 0 0 >>/etc/fstab && systemctl daemon-reload && \
             mount /srv/data"
        ),
    )?;
    on_both(
        machines,
        "sed -i 's/# use_lvmlockd = 0/use_lvmlockd = 1/' /etc/lvm/lvm.conf && \
         systemctl enable --now lvmlockd lvmlocks",
    )?;
    let create = format!(
        "vgcreate --shared shared {VOLUMES} && lvcreate -L 200M -n ext4 shared && \
         mkfs.ext4 -q /dev/shared/ext4 && lvchange -an shared/ext4"
    );
    machines.run("node1", &create).map(drop)
}

/// Lets the machines also fence each other through a shared disk, as in `docs/fencing.md`.
fn use_sbd(machines: &Machines) -> io::Result<()> {
    if machines.run("node1", "cluster fence list")?.contains("fence_sbd") {
        return Ok(());
    }
    let timeout = SBD_TIMEOUT.as_secs();
    machines.run("node1", &format!("sbd -d {REQUESTS} -1 {} -4 {timeout} create", timeout / 2))?;
    on_both(
        machines,
        &format!(
            "printf '%s\\n' SBD_DEVICE={REQUESTS} SBD_PACEMAKER=no SBD_SYNC_RESOURCE_STARTUP=no \
             >>/etc/default/sbd && systemctl enable sbd"
        ),
    )?;
    for node in NODES {
        machines.run(node, "systemctl restart clusterd")?;
        ready(machines, node)?;
    }
    let add = "cluster fence add sbd --agent fence_sbd --node node1:node1 --node node2:node2";
    machines.run("node1", &format!("{add} devices={REQUESTS} never_paused=1")).map(drop)
}

/// Waits until a machine has booted, and has joined the cluster and mounted the file system.
fn ready(machines: &Machines, node: &str) -> io::Result<()> {
    machines.boot(node)?;
    // The second command waits for units that are about to start, but does not start them.
    let line = "systemctl is-system-running --wait; systemd-run --quiet --wait \
                --property='After=dlm.service srv-data.mount rgmanager.service' true; \
                findmnt /srv/data && systemctl is-active rgmanager";
    machines.run(node, line).map(drop)
}

/// Runs a shell command on both machines at once.
fn on_both(machines: &Machines, line: &str) -> io::Result<()> {
    both(|node| machines.run(node, line).map(drop))
}

fn other(node: &str) -> &'static str {
    NODES[usize::from(node == NODES[0])]
}

/// Does the same on both machines at once.
fn both(action: impl Fn(&str) -> io::Result<()> + Sync) -> io::Result<()> {
    thread::scope(|scope| {
        let started = NODES.map(|node| scope.spawn(|| action(node)));
        let panicked = |_| io::Error::other("a thread has panicked");
        started.into_iter().try_for_each(|it| it.join().map_err(panicked)?)
    })
}

/// Lets a machine fail while both write, and verifies that the other one continues in time, runs
/// the service, and that no record is lost.
fn round(machines: &Machines, outage: Outage) -> io::Result<()> {
    both(|node| ready(machines, node))?;
    if outage == Outage::Sbd {
        use_sbd(machines)?;
    }
    let (victim, other) = (outage.victim(), other(outage.victim()));
    machines.run(victim, "clusvcadm -d files")?;
    let usual = usual(machines, outage)?;
    // Of two nodes that are alive, the one that runs the service wins.
    let host = if outage == Outage::Network { other } else { victim };
    machines.run(host, &format!("clusvcadm -e files -m {host}"))?;
    let start = |node: &str, command: &str| Output::of(machines, node, command);
    let began = Instant::now();
    let writers = NODES.map(|node| start(node, &format!("exec storage write {LEDGER} {node}")));
    let writers = writers.into_iter().collect::<io::Result<Vec<Output>>>()?;
    // The other machine needs a lock that the failed one has.
    let holder = start(victim, "exec flock /srv/data/lock sh -c 'echo held; exec sleep infinity'")?;
    holder.wait(began, 1)?;
    let waiter = start(other, "exec flock /srv/data/lock echo granted")?;
    let own = (outage == Outage::Disk).then(|| start(victim, WRITE_OWN_FILE)).transpose()?;
    let takeover = (host == victim).then(|| start(other, AWAIT_SERVICE)).transpose()?;
    for writer in writers.iter().chain(&own) {
        writer.wait(Instant::now(), SAMPLE)?;
    }
    let failed = outage.strike(machines, victim)?;
    let fenced = outage.fenced(machines, victim, failed)?;
    let granted = waiter.wait(began, 1)?;
    let moved = takeover.map(|it| it.wait(began, 1)).transpose()?;
    if moved.is_none() {
        machines.run(other, "findmnt /srv/ext4")?;
    }
    if outage.is_clean() {
        ready(machines, victim)?;
    }
    let survivor = &writers[usize::from(other == NODES[1])];
    survivor.wait(granted.max(Instant::now()), SAMPLE)?;
    let records = check(machines, &writers, other)?;
    let pause = if outage.is_clean() { survivor.longest_pause(failed) } else { granted - failed };
    let limits = Limits::of(outage, usual);
    println!(
        "{:<10}{victim:<8}{:>12}{:>17}{:>10}{:>15}{records:>10}{:>8}",
        outage.name(),
        fenced.map_or_else(|| "never".to_owned(), |at| seconds(at - failed)),
        seconds(pause),
        seconds(limits.pause),
        moved.map_or_else(|| "it stays".to_owned(), |at| seconds(at - failed)),
        seconds(usual),
    );
    if fenced.is_some_and(|at| granted < at || moved.is_some_and(|moved| moved < at)) {
        return Err(io::Error::other("a lock was granted before its holder was stopped"));
    }
    if outage.is_clean() && machines.was_fenced(victim, failed) {
        return Err(io::Error::other(format!("{victim} left cleanly, and was fenced")));
    }
    if !limits.are_met(fenced.map(|at| at - failed), pause) {
        return Err(io::Error::other(format!("{other} continued too late")));
    }
    Ok(())
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// Verifies that the service leaves a machine that keeps running after the outage.
fn idle_round(machines: &Machines, outage: Outage) -> io::Result<()> {
    both(|node| ready(machines, node))?;
    let (victim, began) = (outage.victim(), Instant::now());
    machines.run(victim, "clusvcadm -d files")?;
    let takeover = Output::of(machines, other(victim), AWAIT_SERVICE)?;
    machines.run(victim, &format!("clusvcadm -e files -m {victim} && sync"))?;
    let failed = outage.strike(machines, victim)?;
    let moved = takeover.wait(began, 1)? - failed;
    if machines.was_fenced(victim, failed) {
        return Err(io::Error::other(format!("{victim} did not keep running")));
    }
    machines.run(victim, "! findmnt /srv/ext4")?;
    println!("{:<10}{victim:<8}{:>12}{:>42}", outage.name(), "never", seconds(moved));
    // The remedy of the manual.
    machines.run(other(victim), &format!("cluster fence node {victim}"))?;
    outage.fenced(machines, victim, failed).map(drop)
}

/// Measures how long the same work takes without a failure: a query of the fence device, and a
/// mount, including the recovery of the lock manager and the file system.
fn usual(machines: &Machines, outage: Outage) -> io::Result<Duration> {
    let victim = outage.victim();
    machines.run(victim, "umount --all --types gfs2")?;
    let began = Instant::now();
    machines.run(other(victim), &format!("fence_node -S {victim}"))?;
    if outage == Outage::Sbd {
        let query = format!("fence_sbd --devices={REQUESTS} --plug={victim} --action=status");
        machines.run(other(victim), &query)?;
    }
    machines.run(victim, "mount /srv/data")?;
    Ok(began.elapsed())
}

/// Reads the ledger on a machine, and compares it with the acknowledged records. Returns their
/// number.
fn check(machines: &Machines, writers: &[Output], reader: &str) -> io::Result<usize> {
    let acknowledged: Vec<Vec<usize>> = writers.iter().map(Output::numbers).collect();
    let listed = machines.run(reader, &format!("storage list {LEDGER}"))?;
    let listed: Vec<&str> = listed.lines().collect();
    for (Output { node, .. }, records) in writers.iter().zip(&acknowledged) {
        let is_lost = |at: &&usize| listed.get(**at).is_none_or(|writer| writer != node);
        if let Some(lost) = records.iter().find(is_lost) {
            let found = listed.get(*lost);
            let why = format!("record {lost} of {node} is lost; in its place: {found:?}");
            return Err(io::Error::other(why));
        }
    }
    Ok(acknowledged.iter().map(Vec::len).sum())
}
