//! The root in memory on virtual machines: `node1` fences `node2` while its own root file system
//! does not respond. `tests/memory-root` starts this program.
//!
//! | test | root file system of `node1` |
//! |---|---|
//! | `disk` | frozen, on a disk that answers no request |
//! | `shared` | GFS2. `node2` has locked the fence agent: it can be read after the fencing only |
//! | `reboot` | GFS2. `node1` leaves the cluster after unmounting it, and is not fenced |

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use lab::machines::Machines;
use lab::machines::output::Output;

/// The shared disk on both machines.
const DISK: &str = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_shared";

/// Time for output that was written just before to arrive.
const DELIVERY: Duration = Duration::from_secs(2);

/// Writes to the root file system, and reports each write that has reached the disk.
const WRITES: &str = "for n in $(seq 10000); do \
                      echo $n >/root/probe && sync /root/probe && echo $n; sleep 0.5; done";

/// Freezes the root file system. A shell in the root in memory thaws it after the fencing.
const FREEZE: &str = "echo 'echo frozen; until fence_tool history | grep node2; do sleep 1; done; \
                      echo j >/proc/sysrq-trigger; echo thawed' >/run/thaw; \
                      echo 3 >/proc/sys/vm/drop_caches; fsfreeze --freeze / && \
                      exec bash -c '. /run/cluster-memory-root/with bash /run/thaw'";

/// Copies the system to the shared file system. The kernel has its modules already.
const COPY: &str = "cd / && tar --create --one-file-system --exclude=./boot --exclude=./sysroot \
                    --exclude=./usr/lib/modules --exclude=./usr/lib/python3 \
                    --exclude=./usr/lib/python3.11 --exclude=./usr/share --exclude=./var . | \
                    tar --extract --directory=/sysroot && \
                    mkdir -p /sysroot/usr/share /sysroot/var && : >/sysroot/etc/fstab && \
                    cp -r /usr/share/dbus-1 /sysroot/usr/share && \
                    systemctl --root=/sysroot mask systemd-machine-id-commit && umount /sysroot";

/// Waits until `node2` is off, and reads its fence agent from the root file system.
const READ: &str = "exec bash -c 'echo ready; state=on; while [ $state = on ]; do \
                    exec 3<>/dev/tcp/10.0.2.2/7000; echo status node2 >&3; \
                    read -r state <&3; sleep 0.2; done; \
                    echo off; read -r line </usr/sbin/fence_machine; echo read; exec sleep 1000'";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match *arguments {
        [dir] => test(PathBuf::from(dir), &["disk", "shared", "reboot"]),
        [dir, ref names @ ..] => test(PathBuf::from(dir), names),
        [] => Err(io::Error::other("usage: memory-root DIR [disk] [shared [reboot]]")),
    };
    if let Err(why) = done {
        eprintln!("memory-root: {why}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn test(dir: PathBuf, names: &[&str]) -> io::Result<()> {
    let machines = Machines::new(dir)?;
    both(|node| machines.boot(node))?;
    both(|node| machines.run(node, "systemctl start cman.target"))?;
    // As in docs/memory-root.md.
    machines.run("node1", "systemctl enable --now cluster-memory-root")?;
    machines.run("node1", "systemctl restart clusterd")?;
    both(|node| machines.run(node, "systemctl start cman.target && systemctl enable --now dlm"))?;
    println!("{}", machines.run("node1", "cluster memory-root")?);
    let mut failed = 0;
    for name in names {
        let report = match *name {
            "disk" => disk(&machines),
            "shared" => shared(&machines),
            "reboot" => reboot(&machines),
            name => return Err(io::Error::other(format!("there is no test {name:?}"))),
        };
        match report {
            Ok(report) => println!("{name:<8}{report}"),
            Err(why) => {
                println!("{name:<8}FAILED: {why}");
                failed += 1;
                // The next test starts with machines that respond.
                for node in ["node1", "node2"] {
                    machines.power_off(node);
                }
            }
        }
    }
    if failed == 0 { Ok(()) } else { Err(io::Error::other(format!("{failed} failures"))) }
}

/// Does the same on both machines at once.
fn both<T: Send>(action: impl Fn(&str) -> io::Result<T> + Sync) -> io::Result<()> {
    thread::scope(|scope| {
        let started = ["node1", "node2"].map(|node| scope.spawn(|| action(node).map(drop)));
        let panicked = |_| io::Error::other("a thread has panicked");
        started.into_iter().try_for_each(|it| it.join().map_err(panicked)?)
    })
}

/// Waits until both machines have booted, are in the fence domain and run the lock manager.
fn ready(machines: &Machines) -> io::Result<()> {
    both(|node| machines.boot(node))?;
    let line = "until fence_tool ls | grep '^members  *1 2 *$' && systemctl is-active dlm; \
                do sleep 1; done";
    both(|node| machines.run(node, line))
}

fn disk(machines: &Machines) -> io::Result<String> {
    ready(machines)?;
    let writes = Output::of(machines, "node1", WRITES)?;
    writes.wait(Instant::now(), 3)?;
    let shell = Output::of(machines, "node1", FREEZE)?;
    let frozen = shell.wait(Instant::now(), 1)? + DELIVERY;
    // No request is answered from now on, also those that only read.
    machines.hardware("node1", "block_set_io_throttle virtio0 1 0 0 0 0 0")?;
    let lost = machines.power_off("node2");
    let fenced = machines.fenced("node2", lost)?;
    // The fencing and the thawing are reported from the root in memory.
    shell.wait(fenced, 2)?;
    machines.hardware("node1", "block_set_io_throttle virtio0 0 0 0 0 0 0")?;
    let written = writes.wait(frozen, 1)?;
    if written < fenced {
        return Err(io::Error::other("the root file system was not frozen"));
    }
    Ok(format!(
        "node2 fenced {} after its failure; / did not respond for {}",
        seconds(fenced - lost),
        seconds(written - frozen),
    ))
}

fn shared(machines: &Machines) -> io::Result<String> {
    machines.boot("node1")?;
    let make = format!(
        "until systemctl is-active dlm; do sleep 1; done; \
         mkfs.gfs2 -O -p lock_dlm -t storage:root -j 2 -J 16 {DISK} && mkdir -p /sysroot && \
         mount -t gfs2 -o noatime {DISK} /sysroot && {COPY}"
    );
    both(|node| match node {
        "node1" => machines.run(node, &make).map(drop),
        _ => machines.boot(node),
    })?;
    ready(machines)?;
    machines.run("node2", &format!("mount -t gfs2 -o noatime {DISK} /srv/data"))?;
    let daemons = "systemctl show -P MainPID clusterd fenced dlm";
    let before = machines.run("node1", daemons)?;
    machines.restart("node1", "systemctl isolate --no-block shared-root.target")?;
    machines.boot("node1")?;
    machines.run("node1", "findmnt --noheadings --types gfs2 /")?;
    if machines.run("node1", daemons)? != before {
        return Err(io::Error::other("the daemons have started again"));
    }
    // It would read the agent again, and take the lock from node2.
    let stop = "until mountpoint /run/initramfs; do sleep 1; done; \
                systemctl stop cluster-memory-root";
    machines.run("node1", stop)?;
    let reader = Output::of(machines, "node1", READ)?;
    let ready = reader.wait(Instant::now(), 1)?;
    // The exclusive lock stays with node2 until another node needs the file.
    machines.run("node2", "touch /srv/data/usr/sbin/fence_machine && sync")?;
    let lost = machines.power_off("node2");
    let fenced = machines.fenced("node2", lost)?;
    let off = reader.wait(ready, 2)?;
    let read = reader.wait(off, 1)?;
    if read < fenced {
        return Err(io::Error::other("the root file system did not wait for the fencing"));
    }
    Ok(format!(
        "node2 fenced {} after its failure; / waited for that, and responded after {}",
        seconds(fenced - lost),
        seconds(read - lost),
    ))
}

fn reboot(machines: &Machines) -> io::Result<String> {
    ready(machines)?;
    machines.run("node1", "findmnt --noheadings --types gfs2 /")?;
    machines.run("node2", &format!("mount -t gfs2 -o noatime {DISK} /srv/data"))?;
    let began = Instant::now();
    machines.restart("node1", "systemctl reboot")?;
    ready(machines)?;
    machines.run("node2", "ls /srv/data/usr")?;
    if machines.was_fenced("node1", began) {
        return Err(io::Error::other("node1 was fenced"));
    }
    Ok(format!("node1 left the cluster, and was back after {}", seconds(began.elapsed())))
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}
