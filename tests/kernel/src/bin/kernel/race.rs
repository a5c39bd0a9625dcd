//! The fence race of two nodes, with the scheduler of a real kernel.
//!
//! The node that should win runs the services, so it is usually the busier one.

use std::io;

use lab::machines::Machines;

use crate::{SWITCHED, configure, start};

/// Keeps the processor busy. Each loop has a session of its own, like a service.
const LOAD: &str = "systemd-run --quiet --unit=load --property=Type=forking --remain-after-exit \
                    sh -c 'for n in $(seq 16); do setsid yes >/dev/null & done'";

pub(super) fn test(machines: &Machines) -> io::Result<()> {
    configure(machines, SWITCHED.0, &SWITCHED.1.replace(" realtime=\"no\"", ""))?;
    start(machines)?;
    machines.run("node1", LOAD)?;
    let cut = machines.hardware("node2", "set_link cluster off")?;
    let fenced = machines.fenced("node2", cut)?;
    println!("the busy node has fenced the other one after {:.1?}", fenced - cut);
    machines.run("node1", "systemctl stop load")?;
    start(machines)
}
