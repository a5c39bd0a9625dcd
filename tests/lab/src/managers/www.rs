//! Failover of the web server from the tutorial on three hosts with a shared disk: its processes
//! are killed, an operator moves it, and its host loses the cluster daemon, the network and power.
//!
//! With `clusterd`, `fenced` and `rgmanager` manage the service. With Corosync, Pacemaker does.
//! Both use the same agents and the same BMC. The test finds out by HTTP requests where the service
//! runs, and does not ask the managers.

use std::time::Instant;

use super::cluster;
use super::engine::Engine;
use super::pacemaker::{self, stonith};
use super::place::{Condition, Hosts};
use super::report::Report;

const HOST: &str = include_str!("www/host.sh");
const DISK: &str = include_str!("www/disk.sh");
const SERVICES: &str = include_str!("www/services.sh");
const PACEMAKER: &str = include_str!("www/pacemaker.sh");

/// The preferred host of the service, and an alternative one. The first host sends the requests.
const PREFERRED_HOST: usize = 2;
const ALTERNATIVE_HOST: usize = 1;
const ALL: [usize; 3] = [0, 1, 2];

/// Runs the scenario.
///
/// # Errors
/// A step is not reached in time.
pub fn run(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let disk = place.scratch().join("disk").display().to_string();
    script(place, 0, DISK, &disk)?;
    for host in ALL {
        let name = place.machines[host].name().to_owned();
        script(place, host, HOST, &name)?;
        if place.setup().engine == Engine::Clusterd {
            script(place, host, SERVICES, &disk)?;
        }
    }
    cluster::form(place, report, &ALL)?;
    stonith::bmc(place)?;
    for host in ALL {
        managers(place, host)?;
    }
    if place.setup().engine == Engine::Corosync {
        pacemaker::online(place, &ALL, &ALL)?;
        script(place, 0, PACEMAKER, &disk)?;
    }
    let _ = page(place, PREFERRED_HOST)?;

    let before = Instant::now();
    expect(place, PREFERRED_HOST, "pkill -KILL apache2")?;
    let again = page(place, PREFERRED_HOST)?;
    report.took("its processes are killed: the page is back", before, again)?;
    report.took(
        "an operator moves it: the page is there",
        moves(place, ALTERNATIVE_HOST)?,
        page(place, ALTERNATIVE_HOST)?,
    )?;
    let _ = (moves(place, PREFERRED_HOST)?, page(place, PREFERRED_HOST)?);

    let before = place.kill_engine(PREFERRED_HOST)?;
    let (fenced, there) = (fenced(place, 1)?, page(place, ALTERNATIVE_HOST)?);
    report.took("the daemon of its host dies: fenced", before, fenced)?;
    report.took("the daemon of its host dies: the page is elsewhere", before, there)?;
    returns(place)?;

    let before = place.cut(PREFERRED_HOST)?;
    let (_, there) = (self::fenced(place, 2)?, page(place, ALTERNATIVE_HOST)?);
    report.took("its host loses its network: the page is elsewhere", before, there)?;
    returns(place)?;

    if place.setup().engine == Engine::Clusterd {
        stonith::until_trusted(place)?;
    }
    let before = stonith::power_off(place)?;
    let (fenced, there) = (self::fenced(place, 3)?, page(place, ALTERNATIVE_HOST)?);
    report.took("its host loses its power: fenced", before, fenced)?;
    report.took("its host loses its power: the page is elsewhere", before, there)
}

/// Really restarts the host that the BMC only claimed to have restarted, and moves the service
/// back.
fn returns(place: &mut Hosts) -> Result<(), String> {
    let _ = place.crash(PREFERRED_HOST)?;
    place.boot(PREFERRED_HOST)?;
    place.engine(PREFERRED_HOST)?;
    managers(place, PREFERRED_HOST)?;
    let _ = (moves(place, PREFERRED_HOST)?, page(place, PREFERRED_HOST)?);
    Ok(())
}

/// Runs a script with one argument on a host.
fn script(place: &Hosts, host: usize, text: &str, word: &str) -> Result<(), String> {
    expect(place, host, &format!("set -- '{word}'\n{text}")).map(drop)
}

/// Runs a command that must succeed. Returns its output.
fn expect(place: &Hosts, host: usize, line: &str) -> Result<String, String> {
    let ran = place.machines[host].run(line)?;
    if ran.fine() { Ok(ran.stdout) } else { Err(format!("{line}: {}", ran.output)) }
}

/// Path of a program that was built next to `clusterd`.
fn ours(place: &Hosts, name: &str) -> String {
    place.setup().clusterd.with_file_name(name).display().to_string()
}

/// Starts fencing and service management on a host, and waits until they are ready.
fn managers(place: &mut Hosts, host: usize) -> Result<(), String> {
    if place.setup().engine == Engine::Corosync {
        return pacemaker::manager(place, host);
    }
    let (fenced, rgmanager) = (ours(place, "fenced"), ours(place, "rgmanager"));
    place.start(host, "fenced", &format!("exec {fenced}"))?;
    let join = ours(place, "fence_tool");
    place.until("fenced answers", |place| {
        let ran = place.machines[host].run(&format!("{join} join -w 20"))?;
        Ok(Condition::when(ran.fine(), &ran.output))
    })?;
    place.start(host, "rgmanager", &format!("exec {rgmanager}"))
}

/// Moves the service as an operator does. Returns the time before that.
fn moves(place: &Hosts, to: usize) -> Result<Instant, String> {
    let name = place.machines[to].name();
    let corosync = place.setup().engine == Engine::Corosync;
    let line = if corosync {
        format!("crm_resource --clear -r www; crm_resource --move -r www --node {name}")
    } else {
        format!("{} -r service:www -m {name}", ours(place, "clusvcadm"))
    };
    let before = Instant::now();
    place.until("an operator can move it", |place| {
        let ran = place.machines[0].run(&line)?;
        Ok(Condition::when(ran.fine(), &ran.output))
    })?;
    Ok(before)
}

/// Waits until this host answers at the address of the service.
fn page(place: &Hosts, host: usize) -> Result<Instant, String> {
    let name = place.machines[host].name();
    let get = "curl -s -m 0.2 http://192.168.10.100";
    // Each request waits for its answer, so the loop does not use the whole CPU.
    let there = format!("[ \"$({get}/who)\" = {name} ]");
    let line = format!("until {there} || [ $SECONDS -gt 60 ]; do :; done; {get}/");
    let ran = place.machines[0].run(&line)?;
    let at = Instant::now();
    if ran.contains("Hello, cluster") {
        return Ok(at);
    }
    Err(format!("{name} does not serve the page: {}", ran.output))
}

/// Waits until the owner was fenced this many times.
fn fenced(place: &Hosts, times: usize) -> Result<Instant, String> {
    if place.setup().engine == Engine::Corosync {
        return stonith::times_fenced(place, times);
    }
    let history = format!("{} history", ours(place, "fence_tool"));
    place.until("fenced has stopped the node", |place| {
        let ran = place.machines[0].run(&history)?;
        let done = ran.stdout.lines().filter(|line| line.contains("node3"));
        Ok(Condition::when(done.count() == times, &ran.output))
    })
}
