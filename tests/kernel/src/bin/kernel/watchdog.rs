//! The watchdogs `softdog` and `i6300esb`: their contract, and fencing with them.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use kernel::contract::Contract;
use lab::machines::Machines;

use crate::{ensure, quorum_disk, until};

/// Timeout of the watchdogs in the contract. Emulated processors are slow.
const TIMEOUT: Duration = Duration::from_secs(12);

/// Verifies a watchdog of this machine. Each line of standard input reports an expiry.
pub(super) fn verify(path: &Path) -> io::Result<()> {
    let machine = std::fs::read_to_string("/proc/cmdline")?;
    ensure(machine.contains("systemd.hostname=node"), "this is no machine of tests/drivers")?;
    let (expired, expiries) = channel();
    thread::spawn(move || io::stdin().lines().try_for_each(|_| expired.send(Instant::now())));
    let contract = Contract::new(path, &expiries, TIMEOUT);
    let is_nowayout = contract.open().is_nowayout();
    if is_nowayout {
        contract.verify_nowayout();
    } else {
        contract.verify();
    }
    Ok(())
}

/// Runs the contract on both drivers, which only report their expiries.
pub(super) fn contracts(machines: &Machines) -> io::Result<()> {
    machines.boot("node1")?;
    machines.hardware("node1", "watchdog_action none")?;
    let mut output = machines.start("node1", "kernel --verify /dev/watchdog0 <&1")?;
    let (mut input, emulator) = (output.get_ref().try_clone()?, machines.clone());
    thread::spawn(move || {
        let mut since = Instant::now();
        while let Ok(at) = emulator.watchdog_expired("node1", since)
            && writeln!(input, "expired").is_ok()
        {
            since = at;
        }
    });
    let mut text = String::new();
    output.read_to_string(&mut text)?;
    machines.hardware("node1", "watchdog_action reset")?;
    print!("i6300esb:\n{}", text.trim_end_matches("exit 0\n"));
    ensure(text.ends_with("exit 0\n"), "i6300esb breaks the contract")?;
    for options in ["nowayout=0", "nowayout=1"] {
        let line = format!(
            "modprobe -r softdog; modprobe softdog soft_noboot=1 {options} && udevadm settle && \
             mkfifo /run/{options} && {{ dmesg --follow-new | grep --line-buffered 'softdog: \
             Triggered' & }} >/run/{options} 2>&1 | kernel --verify /dev/watchdog1 </run/{options}"
        );
        print!("softdog {options}:\n{}", machines.run("node1", &line)?);
    }
    Ok(())
}

/// Cuts `node2` off while it holds a lock, stops its `fenced`, and tries to stop its watchdog.
pub(super) fn fencing(machines: &Machines) -> io::Result<()> {
    quorum_disk::start_pair(machines)?;
    let checked = machines.run("node1", &until("fence_tool check"))?;
    ensure(checked.contains("a paused machine is not reset"), &checked)?;
    // A restart hands the device over.
    let restart = "systemctl restart fenced && systemctl kill --signal=KILL fenced";
    machines.run("node2", restart)?;
    let started = "journalctl -b -u fenced | grep -c 'restarts this host'";
    machines
        .run("node2", &until("fence_tool ls | grep '^members  *1 2 *$' && fence_tool check"))?;
    println!("the watchdog was started {} times", machines.run("node2", started)?.trim());
    machines.run("node2", "mkdir -p /run/cluster/locks && : >/run/cluster/locks/held")?;
    let cut = machines.hardware("node2", "set_link cluster off")?;
    let end = "systemctl stop fenced; wdctl; cat /sys/class/watchdog/watchdog0/state";
    let state = machines.run("node2", end)?;
    ensure(state.ends_with("\nactive\n"), &state)?;
    let reset = machines.reset("node2", cut)?;
    machines.power_off("node2");
    let proof = "fence_tool history | grep 'node2 .*: stopped by node1'";
    let early = machines.run("node1", proof);
    ensure(early.is_err(), &format!("the proof came before the reset: {early:?}"))?;
    machines.run("node1", &until(proof))?;
    println!("reset after {:.0?}, proof after {:.0?}", reset - cut, cut.elapsed());
    Ok(())
}
