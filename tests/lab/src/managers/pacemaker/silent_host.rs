//! Pacemaker and `dlm_controld` while one of three hosts is silent. Each host pauses once, which
//! must change nothing. Then one crashes, is fenced, and loses its resource and its locks.
//!
//! With the bypass of `clusterd`, the other hosts write to the CIB in that time. With Corosync, the
//! writes wait.

use super::super::engine::Engine;
use super::super::place::{Condition, Hosts};
use super::super::report::Report;
use super::super::{cluster, companions};
use super::{manager, online, running, settled, stonith};

const ALL: [usize; 3] = [0, 1, 2];

/// The host that crashes, and the others.
const VICTIM: usize = 2;
const SURVIVORS: [usize; 2] = [0, 1];

/// Seconds for which a host writes while another one is silent. The token timeout is 10 s.
const WRITE_TIME: u32 = 4;

/// A stalled ring completes no write, and a busy machine completes more than this.
const MIN_WRITES: usize = 3;

/// A monitored resource on the third host. The BMC is used from the first one.
const CONFIGURE: &str = "set -e
    cibadmin --create -o constraints -X \
        '<rsc_location id=\"bmc-at\" rsc=\"bmc\" node=\"node1\" score=\"INFINITY\"/>'
    cibadmin --create -o resources -X '<primitive id=\"thing\" class=\"ocf\" type=\"Dummy\" \
        provider=\"pacemaker\"><operations><op id=\"m\" name=\"monitor\" interval=\"1s\"/>\
        </operations></primitive>'
    cibadmin --create -o constraints -X \
        '<rsc_location id=\"at\" rsc=\"thing\" node=\"node3\" score=\"100\"/>'";

const PROPERTY: &str = "crm_attribute --type crm_config --name written";

/// Prints the coordinator, the resources with their failures and their starts and stops, the
/// fencing history, and the lock space with its number of changes.
const STATE: &str = "set -e
    crm_mon -1 --exclude=times --failcounts | grep -v '^Status of pacemakerd'
    grep -E 'Result of (start|stop) operation' /var/log/pacemaker/pacemaker.log | wc -l
    stonith_admin --history '*' --verbose
    dlm_tool ls";

/// Prints the ring. Corosync may form a new one after a pause, with the same members.
const RING: &str = "corosync-quorumtool -s | grep 'Ring ID'";

/// Prints the version of the local CIB, which counts all writes, and a digest of its configuration.
const CIB: &str = "set -eo pipefail
    cibadmin --query --local | grep -o ' epoch=\"[0-9]*\"'
    cibadmin --query --local --scope configuration | md5sum";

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
    companions::start_lock_space(place, &ALL)?;
    ALL.into_iter().try_for_each(|host| pause(place, report, host))?;
    crash(place, report)
}

fn pause(place: &Hosts, report: &mut Report<'_>, host: usize) -> Result<(), String> {
    let ring = if place.setup().engine == Engine::Clusterd { RING } else { "" };
    let state = format!("{STATE}\n{ring}");
    let before = outputs(place, &ALL, &state)?;
    place.machines[host].pause()?;
    write(place, report, host, "pauses")?;
    place.machines[host].resume()?;
    // The host needs all earlier writes for its own one.
    outputs(place, &[host], &format!("{PROPERTY} --update resumed"))?;
    settled(place, host)?;
    have_same_cib(place, &ALL)?;
    let after = outputs(place, &ALL, &state)?;
    let what = format!("the pause of {} changes nothing", place.machines[host].name());
    report.check(&what, after == before, &[before.concat(), after.concat()].join("-- after:\n"));
    Ok(())
}

fn crash(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let before = place.crash(VICTIM)?;
    write(place, report, VICTIM, "has crashed")?;
    let recovered = companions::lock_space_has(place, &SURVIVORS)?;
    let history = place.machines[0].run("stonith_admin --history node3 --verbose")?;
    let is_fenced = history.contains("success");
    report.check("the lock space recovers only after the fencing", is_fenced, &history.output);
    let moved = running(place, &SURVIVORS, |host| host != VICTIM)?;
    report.took("the host crashes: fenced, the lock space recovers", before, recovered)?;
    report.took("the host crashes: the resource is elsewhere", before, moved)?;
    online(place, &SURVIVORS, &SURVIVORS)?;
    have_same_cib(place, &SURVIVORS)
}

/// Writes to the CIB on the host after the silent one, and reads the result on the third host.
fn write(place: &Hosts, report: &mut Report<'_>, silent: usize, how: &str) -> Result<(), String> {
    let [writer, reader] = [1, 2].map(|step| &place.machines[(silent + step) % ALL.len()]);
    let what = format!("{} {how}", place.machines[silent].name());
    let line = format!("while {PROPERTY} --update \"{what} $((++n))\"; do echo $n; done");
    let written = writer.run(&format!("timeout {WRITE_TIME} bash -c '{line}'"))?;
    let count = written.stdout.lines().count();
    report.note(&format!("{what}: {count} writes to the CIB in {WRITE_TIME} s"));
    if place.setup().engine == Engine::Clusterd {
        let read = reader.run(&format!("{PROPERTY} --query --quiet"))?;
        let continues = count >= MIN_WRITES && read.contains(&what);
        let seen = written.output + &read.output;
        report.check(&format!("the others write to the CIB while {what}"), continues, &seen);
    }
    Ok(())
}

fn have_same_cib(place: &Hosts, hosts: &[usize]) -> Result<(), String> {
    let equal = place.until("all hosts have the same CIB", |place| {
        let copies = outputs(place, hosts, CIB)?;
        Ok(Condition::when(copies.iter().all(|it| *it == copies[0]), &copies.concat()))
    });
    equal.map(drop)
}

/// The output of a command on each of these hosts. It must succeed.
fn outputs(place: &Hosts, hosts: &[usize], line: &str) -> Result<Vec<String>, String> {
    let output = |&host: &usize| {
        let ran = place.machines[host].run(line)?;
        if ran.fine() { Ok(ran.output) } else { Err(format!("{line}: {}", ran.output)) }
    };
    hosts.iter().map(output).collect()
}
