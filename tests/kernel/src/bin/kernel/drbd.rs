//! DRBD of Debian's kernel, set up as in `docs/services.md`: replication is cut, the primary writes
//! and is lost.

use std::io;
use std::time::Instant;

use lab::machines::Machines;

use crate::{DISKS, SWITCHED, configure, ensure, on_both, start, until};

const SERVICE: &str = "<rm><service name=\"data\" autostart=\"0\"><drbd name=\"r0\" \
                       resource=\"r0\"/></service></rm>";

/// The resource agent, to be followed by an action.
const AGENT: &str = "OCF_RESKEY_resource=r0 /usr/lib/ocf/resource.d/cluster/drbd";

const PROTECTION: &str = "disk { fencing resource-and-stonith; } \
                          handlers { fence-peer \"/usr/lib/cluster/drbd-fence-peer\"; }";

const SYNCHRONIZED: &str = "grep 'cs:Connected.*ds:UpToDate/UpToDate' /proc/drbd";

/// Writes the configuration of DRBD. Each node uses one of the disks.
fn describe(protection: &str) -> String {
    let host = |(id, disk): (u8, &str)| {
        format!("on node{id} {{ disk {DISKS}{disk}; address 192.168.11.1{id}:7789; }}")
    };
    let hosts = [(1, "shared"), (2, "volumes")].map(host).join(" ");
    format!(
        "echo 'resource r0 {{ device /dev/drbd0; meta-disk internal; net {{ ping-timeout 50; }} \
         {protection} {hosts} }}' >/etc/drbd.d/r0.res && sync"
    )
}

fn write(text: &str) -> String {
    format!("echo {text} | dd of=/dev/drbd0 bs=4096 conv=sync,fsync oflag=direct status=none")
}

fn holds(text: &str) -> String {
    format!("dd if=/dev/drbd0 bs=4096 count=1 iflag=direct status=none | grep -a '^{text}$'")
}

pub(super) fn test(machines: &Machines) -> io::Result<()> {
    configure(machines, SWITCHED.0, &format!("{}{SERVICE}", SWITCHED.1))?;
    let create = "drbdadm -- --force create-md r0 && drbdadm up r0";
    on_both(machines, &format!("{} && {create}", describe("")))?;
    let connected = until("grep cs:Connected /proc/drbd");
    let skip = "drbdadm -- --clear-bitmap new-current-uuid r0/0";
    machines.run("node1", &format!("{connected}; {skip} && {}", until(SYNCHRONIZED)))?;
    unprotected(machines)?;
    on_both(
        machines,
        &format!("{} && drbdadm adjust r0 && {AGENT} validate-all", describe(PROTECTION)),
    )?;
    start(machines)?;
    machines.run("node1", &until(SYNCHRONIZED))?;
    let enable = until("clusvcadm -d data && clusvcadm -e data -m node1");
    machines.run("node1", &format!("{enable}; {}", write("old")))?;

    // The write completes only after the secondary was fenced.
    let cut = machines.hardware("node2", "set_link storage off")?;
    machines.run("node1", &write("new"))?;
    ensure(machines.was_fenced("node2", cut), "the primary has written beside a live secondary")?;
    println!("the write has waited {:.0?} for the fencing of the secondary", cut.elapsed());

    // The secondary returns alone, and must not be promoted.
    machines.power_off("node1");
    machines.boot("node2")?;
    let refused = format!(
        "drbdadm up r0 && systemctl start cman.target && {}; ! clusvcadm -e data -m node2 && \
         ! {AGENT} start && grep ro:Secondary /proc/drbd && clusvcadm -d data && \
         journalctl -b -t drbd-fence-peer | grep 'may be old'",
        until("clustat | grep service:data")
    );
    print!("{}", machines.run("node2", &refused)?);

    // With current data, it takes the service over.
    machines.boot("node1")?;
    machines.run("node1", &format!("drbdadm up r0; {}", until(SYNCHRONIZED)))?;
    start(machines)?;
    machines.run("node1", &format!("{enable}; {} && {}", holds("new"), write("newer")))?;
    let lost = Instant::now();
    machines.power_off("node1");
    let promoted = until("grep ro:Primary /proc/drbd");
    machines.run("node2", &format!("{promoted}; {}", holds("newer")))?;
    println!("a current secondary was promoted after {:.0?}", lost.elapsed());

    // An error in the configuration of DRBD neither stops the service, nor prevents its stop.
    let typo = format!(
        "echo typo >/etc/drbd.d/typo.res && {AGENT} monitor && clusvcadm -d data && \
         grep ro:Secondary /proc/drbd && rm /etc/drbd.d/typo.res && drbdadm down r0"
    );
    machines.run("node2", &typo)?;
    override_the_handler(machines)
}

/// Runs the commands of `docs/recovery.md` on the second node. Its handler cannot fence the first
/// one, because the cluster is stopped.
fn override_the_handler(machines: &Machines) -> io::Result<()> {
    let page = include_str!("../../../../../docs/recovery.md");
    let commands = page.lines().filter_map(|it| it.strip_prefix("# drbdadm ")?.split('#').next());
    let commands = Vec::from_iter(commands.map(|it| format!("drbdadm {it}")));
    let [resume, force] = &commands[..] else {
        return Err(io::Error::other(format!("the page has other commands: {commands:?}")));
    };
    let lose_peer = |role: &str| {
        machines.boot("node1")?;
        machines.run("node1", "drbdadm up r0")?;
        machines.run("node2", &format!("{}; drbdadm {role} r0", until(SYNCHRONIZED)))?;
        machines.power_off("node1");
        machines.run("node2", &until("grep cs:WFConnection /proc/drbd"))
    };
    machines.run("node2", "systemctl stop cman.target && drbdadm up r0")?;
    lose_peer("primary")?;
    let suspended = until("drbdsetup events2 --now r0 | grep suspended:fencing");
    machines.run("node2", &format!("{suspended}; {resume} && {}", write("resumed")))?;
    lose_peer("secondary")?;
    let (resumed, forced) = (holds("resumed"), write("forced"));
    let line = format!("! drbdadm primary r0 && {force} && {resumed} && {forced}");
    machines.run("node2", &format!("{line} && drbdadm down r0")).map(drop)
}

/// Without fencing, a node is promoted only while it is connected.
fn unprotected(machines: &Machines) -> io::Result<()> {
    let line = format!(
        "! {AGENT} validate-all && {AGENT} start && {AGENT} monitor && {AGENT} stop && \
         drbdadm disconnect r0 && ! {AGENT} start && drbdadm connect r0"
    );
    machines.run("node1", &line).map(drop)
}
