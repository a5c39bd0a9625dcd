//! The lock manager with two networks, set up as in `docs/storage.md`.

use std::io;

use lab::machines::Machines;

use crate::{DISKS, SWITCHED, configure, ensure, on_both, start, until};

/// Both nodes take the lock of one file several times. Without `flock`, two appends on GFS2 can get
/// the same offset: see `gfs2_file_write_iter` in Linux.
const APPEND: &str =
    "for n in 1 2 3 4 5; do (flock 1 && echo $n) >>/srv/data/file && sync || exit; done";

pub(super) fn test(machines: &Machines) -> io::Result<()> {
    let node = format!("<altname name=\"192.168.11.1#\"/>{}", SWITCHED.0);
    configure(machines, &node, SWITCHED.1)?;
    start(machines)?;
    let check = "cluster check --here | grep protocol=sctp";
    machines.run("node1", &format!("systemctl start dlm && {check}"))?;
    machines.run("node2", &until("cluster status --full | grep protocol=sctp"))?;
    // `dlm_fenced` waits for the lock manager of `node2`. It must not prevent the next start.
    machines.run("node1", &format!("{}; systemctl stop dlm", until("pgrep -x dlm_fenced")))?;
    on_both(machines, "echo protocol=sctp >>/etc/dlm/dlm.conf && systemctl start dlm")?;
    let make = format!("mkfs.gfs2 -O -p lock_dlm -t storage:data -j 2 -J 16 {DISKS}shared");
    machines.run("node1", &format!("! {check} && {make}"))?;
    on_both(machines, &format!("mount -t gfs2 -o noatime {DISKS}shared /srv/data && {APPEND}"))?;
    let cut = machines.hardware("node2", "set_link cluster off")?;
    on_both(machines, APPEND)?;
    println!("both nodes have written {:.0?} after the loss of the first network", cut.elapsed());
    machines.hardware("node2", "set_link cluster on")?;
    let since = |node| machines.was_fenced(node, cut);
    ensure(!since("node1") && !since("node2"), "a node was fenced")?;
    machines.run("node1", "test $(wc -l </srv/data/file) = 20")?;
    on_both(machines, "umount /srv/data && systemctl stop dlm")
}
