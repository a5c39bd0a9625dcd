//! Failover by Pacemaker after a host has lost its power. With `clusterd`, `cluster fence watch`
//! asks the BMC, and ends the wait for the token timeout.

use std::time::Duration;

use super::super::cluster;
use super::super::engine::Engine;
use super::super::place::{Condition, Hosts};
use super::super::report::Report;
use super::{manager, online, running, settled, stonith};

const ALL: [usize; 3] = [0, 1, 2];
const VICTIM: usize = 2;

/// A resource on the third host. The BMC is used from the first one.
const CONFIGURE: &str = "set -e
    crm_resource --resource bmc --meta --set-parameter trust_status --parameter-value 1
    crm_resource --resource bmc --meta --set-parameter never_paused --parameter-value 1
    cibadmin --create -o constraints -X \
        '<rsc_location id=\"bmc-at\" rsc=\"bmc\" node=\"node1\" score=\"INFINITY\"/>'
    cibadmin --create -o resources -X \
        '<primitive id=\"thing\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"/>'
    cibadmin --create -o constraints -X \
        '<rsc_location id=\"at\" rsc=\"thing\" node=\"node3\" score=\"100\"/>'";

/// Runs the scenario.
///
/// # Errors
/// A step is not reached in time.
pub fn run(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    cluster::form(place, report, &ALL)?;
    ALL.into_iter().try_for_each(|host| manager(place, host))?;
    online(place, &ALL, &ALL)?;
    stonith::bmc(place)?;
    let configured = place.machines[0].run(&format!("{}\n{CONFIGURE}", stonith::CONFIGURE))?;
    report.check("Pacemaker has a BMC and a resource", configured.fine(), &configured.output);
    running(place, &ALL, |host| host == VICTIM)?;
    settled(place, 0)?;
    let is_ours = place.setup().engine == Engine::Clusterd;
    if is_ours {
        let cluster = place.setup().clusterd.with_file_name("cluster");
        for host in ALL {
            place.start(host, "watch", &format!("exec {} fence watch", cluster.display()))?;
        }
        stonith::until_trusted(place)?;
    }
    let before = stonith::power_off(place)?;
    let fenced = stonith::times_fenced(place, 1)?;
    let moved = running(place, &ALL, |host| host != VICTIM)?;
    report.took("the host loses its power: fenced", before, fenced)?;
    report.took("the host loses its power: the resource is elsewhere", before, moved)?;
    let token = Duration::from_millis(place.setup().token.unwrap_or_default().into());
    if is_ours && token > Duration::from_secs(5) {
        place.until("the report of the BMC has ended the wait", |place| {
            let log = place.machines[0].printed("watch");
            Ok(Condition::when(log.contains("off according to bmc"), &log))
        })?;
    }
    Ok(())
}
