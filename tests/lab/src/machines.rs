//! Virtual machines with Debian's kernel, shared disks and a power switch.
//!
//! The cluster has two networks, `cluster` and `storage`. On a third one, fence agents reach the
//! power switch, and the test runs commands. `tests/storage` starts the test in a network
//! namespace, so nothing else can connect to them.

pub mod output;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use testbed::process::Process;

/// Port of the power switch. Machines connect to 10.0.2.2, which is this host.
const SWITCH: u16 = 7000;

/// Shared disks with their sizes in MB: for GFS2, a shared volume group, and `sbd`.
const DISKS: [(&str, u64); 3] = [("shared", 1024), ("volumes", 512), ("requests", 4)];

/// Timeout for a boot or a command. Emulated processors are slow.
const TIMEOUT: Duration = Duration::from_secs(600);

/// With more features, programs choose instructions that the emulator runs slowly.
const PROCESSOR: &str = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq,+rdrand";

/// With random addresses, the emulator would translate each program again at each start.
const KERNEL_OPTIONS: &str =
    "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 norandmaps mitigations=off init_on_alloc=0";

/// Two machines, `node1` and `node2`.
#[derive(Clone, Debug)]
pub struct Machines {
    switch: Arc<Switch>,
}

#[derive(Debug)]
struct Switch {
    /// Directory with the kernel, the disks and the consoles.
    dir: PathBuf,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Machines that have power.
    on: Vec<(String, Process)>,
    /// Machines that have booted since they have power.
    booted: Vec<String>,
    /// Machines that a fence agent has switched off, and when.
    fenced: Vec<(String, Instant)>,
    /// Machines that have reset themselves, and when.
    resets: Vec<(String, Instant)>,
    /// Machines whose watchdog has expired, and when.
    expiries: Vec<(String, Instant)>,
    /// The power switch is out of order.
    is_broken: bool,
}

impl Machines {
    /// Prepares machines that are off, with new disks.
    ///
    /// # Errors
    /// The directory has no disk to start from, or another test uses the power switch.
    pub fn new(dir: PathBuf) -> io::Result<Self> {
        for node in ["node1", "node2"] {
            let mut copy = Command::new("cp");
            copy.args(["--sparse=always", "disk", node]).current_dir(&dir);
            succeeded(node, copy.status()?.success())?;
        }
        for (disk, size) in DISKS {
            File::create(dir.join(disk))?.set_len(size << 20)?;
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, SWITCH))?;
        let (state, changed) = (Mutex::default(), Condvar::new());
        let machines = Self { switch: Arc::new(Switch { dir, state, changed }) };
        let served = machines.clone();
        thread::spawn(move || listener.incoming().flatten().for_each(|it| served.serve(&it)));
        Ok(machines)
    }

    /// Handles a request to the power switch: `ACTION NODE`.
    fn serve(&self, stream: &TcpStream) {
        let mut line = String::new();
        // An agent that was killed gets no answer.
        let _ = BufReader::new(stream).read_line(&mut line);
        let Some((action, node)) = line.trim_end().split_once(' ') else { return };
        let answer = match action {
            "booted" => {
                self.state().booted.push(node.to_owned());
                "done"
            }
            _ if self.state().is_broken => "out of order",
            "status" if self.state().on.iter().any(|(on, _)| on == node) => "on",
            "status" => "off",
            "off" => {
                self.power_off(node);
                self.state().fenced.push((node.to_owned(), Instant::now()));
                "done"
            }
            "on" if self.power_on(node).is_ok() => "done",
            _ => "unknown request",
        };
        self.switch.changed.notify_all();
        let _ = writeln!({ stream }, "{answer}");
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.switch.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the state of the power switch fulfills a condition.
    fn wait<T>(&self, what: &str, met: impl Fn(&State) -> Option<T>) -> io::Result<T> {
        let deadline = Instant::now() + TIMEOUT;
        let mut state = self.state();
        loop {
            if let Some(met) = met(&state) {
                return Ok(met);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            succeeded(what, !left.is_zero())?;
            let woken = self.switch.changed.wait_timeout(state, left);
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Cuts the power of a machine. Returns the time just before.
    pub fn power_off(&self, node: &str) -> Instant {
        let before = Instant::now();
        let mut state = self.state();
        state.on.retain(|(on, _)| on != node);
        state.booted.retain(|booted| booted != node);
        before
    }

    fn power_on(&self, node: &str) -> io::Result<()> {
        let number = node.trim_start_matches("node");
        // The scheduler gives each session its share of the processors.
        let mut qemu = Command::new("setsid");
        let accelerator = std::env::var("ACCELERATOR").unwrap_or_else(|_| "tcg".to_owned());
        let disk = |(disk, _): (&str, u64)| {
            format!(
                "-drive id={disk},if=none,file={disk},format=raw,cache=unsafe,file.locking=off \
                 -device scsi-hd,drive={disk},serial={disk},share-rw=on "
            )
        };
        let disks: String = DISKS.map(disk).concat();
        let arguments = format!(
            "qemu-system-x86_64 -accel {accelerator} -cpu {PROCESSOR} -m 1024 -nodefaults \
             -display none -serial file:{node}.console \
             -monitor unix:{node}.monitor,server=on,wait=off \
             -chardev stdio,id=events -mon chardev=events,mode=control \
             -kernel vmlinuz -initrd initrd.img -device i6300esb \
             -drive file={node},format=raw,if=virtio,cache=unsafe -device virtio-scsi-pci {disks} \
             -netdev socket,id=cluster,mcast=230.0.0.1:7001,localaddr=127.0.0.1 \
             -device virtio-net-pci,netdev=cluster,mac=52:54:00:00:00:0{number} \
             -netdev user,id=admin,hostfwd=tcp:127.0.0.1:710{number}-:23 \
             -device virtio-net-pci,netdev=admin,mac=52:54:00:00:01:0{number} \
             -netdev socket,id=storage,mcast=230.0.0.1:7002,localaddr=127.0.0.1 \
             -device virtio-net-pci,netdev=storage,mac=52:54:00:00:02:0{number} -append"
        );
        let kernel = format!("{KERNEL_OPTIONS} systemd.hostname={node}");
        qemu.args(arguments.split_whitespace()).arg(kernel).current_dir(&self.switch.dir);
        let log = File::create(self.switch.dir.join(format!("{node}.log")))?;
        let mut process =
            Process::new(qemu.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn()?)?;
        if let (Some(mut requests), Some(events)) = (process.take_stdin(), process.take_stdout()) {
            writeln!(requests, "{{\"execute\": \"qmp_capabilities\"}}")?;
            let (machines, node) = (self.clone(), node.to_owned());
            thread::spawn(move || machines.watch(&node, requests, events));
        }
        self.state().on.push((node.to_owned(), process));
        Ok(())
    }

    /// Notes each reset of a machine and each expiry of its watchdog, until its emulator ends.
    fn watch(&self, node: &str, _connection: ChildStdin, events: ChildStdout) {
        for event in BufReader::new(events).lines().map_while(Result::ok) {
            if event.contains("\"RESET\"") {
                let mut state = self.state();
                state.resets.push((node.to_owned(), Instant::now()));
                state.booted.retain(|booted| booted != node);
            } else if event.contains("\"WATCHDOG\"") {
                self.state().expiries.push((node.to_owned(), Instant::now()));
            }
            self.switch.changed.notify_all();
        }
    }

    /// Runs a command that restarts the operating system of a machine. `boot` waits until it is
    /// back.
    ///
    /// # Errors
    /// The machine is off.
    pub fn restart(&self, node: &str, line: &str) -> io::Result<()> {
        self.state().booted.retain(|booted| booted != node);
        // The shell ends with the operating system.
        self.start(node, line).map(drop)
    }

    /// Switches a machine on, unless it is on, and waits until it has booted.
    ///
    /// # Errors
    /// It does not boot in time.
    pub fn boot(&self, node: &str) -> io::Result<()> {
        if !self.state().on.iter().any(|(on, _)| on == node) {
            self.power_on(node)?;
        }
        let has_booted = |state: &State| state.booted.iter().any(|it| it == node).then_some(());
        self.wait(&format!("boot of {node}"), has_booted)
    }

    /// Breaks or repairs the power switch.
    pub fn set_broken(&self, is_broken: bool) {
        self.state().is_broken = is_broken;
    }

    /// Whether a fence agent has switched a machine off after `since`.
    pub fn was_fenced(&self, node: &str, since: Instant) -> bool {
        first(&self.state().fenced, node, since).is_some()
    }

    /// Waits until a fence agent switches a machine off. Returns the time.
    ///
    /// # Errors
    /// No agent does so in time, or another machine is switched off first.
    pub fn fenced(&self, node: &str, since: Instant) -> io::Result<Instant> {
        let next = |state: &State| state.fenced.iter().find(|(_, at)| *at > since).cloned();
        let (fenced, at) = self.wait(&format!("fencing of {node}"), next)?;
        if fenced == node { Ok(at) } else { Err(io::Error::other(format!("{fenced} was fenced"))) }
    }

    /// Waits until a machine resets itself. Returns the time.
    ///
    /// # Errors
    /// It does not do so in time.
    pub fn reset(&self, node: &str, since: Instant) -> io::Result<Instant> {
        self.wait(&format!("reset of {node}"), |state| first(&state.resets, node, since))
    }

    /// Waits until the emulated watchdog of a machine expires. Returns the time.
    ///
    /// # Errors
    /// It does not do so in time.
    pub fn watchdog_expired(&self, node: &str, since: Instant) -> io::Result<Instant> {
        self.wait(&format!("watchdog of {node}"), |state| first(&state.expiries, node, since))
    }

    /// Starts a shell command, and returns its output as it is written. The last line is `exit`
    /// with the status.
    ///
    /// # Errors
    /// The machine is off.
    pub fn start(&self, node: &str, line: &str) -> io::Result<BufReader<TcpStream>> {
        let number: u16 = node.trim_start_matches("node").parse().map_err(io::Error::other)?;
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, 7100 + number))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        writeln!(stream, "{line}")?;
        Ok(BufReader::new(stream))
    }

    /// Runs a shell command that must succeed. Returns its output.
    ///
    /// # Errors
    /// The command fails.
    pub fn run(&self, node: &str, line: &str) -> io::Result<String> {
        let mut output = String::new();
        self.start(node, line)?.read_to_string(&mut output)?;
        let done = output.strip_suffix("exit 0\n").map(str::to_owned);
        done.ok_or_else(|| io::Error::other(format!("{node}: {line}: {output:?}")))
    }

    /// Writes the journal of a machine to the file `NAME.log`.
    ///
    /// # Errors
    /// The machine does not respond, or the file is not writable.
    pub fn save_log(&self, node: &str, name: &str) -> io::Result<()> {
        let journal = self.run(node, "journalctl --output=short-precise --no-hostname")?;
        std::fs::write(self.switch.dir.join(format!("{name}.log")), journal)
    }

    /// Changes the hardware of a machine by a command of its emulator.
    ///
    /// # Errors
    /// The machine is off.
    pub fn hardware(&self, node: &str, line: &str) -> io::Result<Instant> {
        let before = Instant::now();
        let path = self.switch.dir.join(format!("{node}.monitor"));
        let mut monitor = UnixStream::connect(path)?;
        writeln!(monitor, "{line}")?;
        // The emulator prints its prompt before and after the command.
        let mut prompts = BufReader::new(monitor).split(b')');
        let _ = prompts.nth(1);
        Ok(before)
    }
}

/// Time of the first event of a machine after `since`.
fn first(events: &[(String, Instant)], node: &str, since: Instant) -> Option<Instant> {
    events.iter().find(|(of, at)| of == node && *at > since).map(|(_, at)| *at)
}

fn succeeded(what: &str, success: bool) -> io::Result<()> {
    if success { Ok(()) } else { Err(io::Error::other(format!("{what}: failed or timed out"))) }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::path::PathBuf;
    use std::sync::{Arc, Condvar, Mutex};
    use std::thread;
    use std::time::Instant;

    use super::{Machines, Switch};

    /// Sends a request to the power switch, and returns its answer.
    fn ask(machines: &Machines, request: &str) -> String {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let address = listener.local_addr().expect("it is bound");
        thread::scope(|scope| {
            scope.spawn(|| machines.serve(&listener.accept().expect("a client connects").0));
            let mut client = TcpStream::connect(address).expect("it listens");
            writeln!(client, "{request}").expect("it reads");
            let mut answer = String::new();
            client.read_to_string(&mut answer).expect("it answers");
            answer
        })
    }

    #[test]
    fn the_power_switch_records_who_was_fenced() {
        let (dir, state) = (PathBuf::from("/nonexistent"), Mutex::default());
        let machines =
            Machines { switch: Arc::new(Switch { dir, state, changed: Condvar::new() }) };
        let before = Instant::now();
        assert_eq!(ask(&machines, "status node2"), "off\n");
        machines.set_broken(true);
        assert_eq!(ask(&machines, "off node2"), "out of order\n");
        assert!(!machines.was_fenced("node2", before), "it did nothing");
        machines.set_broken(false);
        assert_eq!(ask(&machines, "off node2"), "done\n");
        assert!(machines.was_fenced("node2", before) && !machines.was_fenced("node1", before));
        let at = machines.fenced("node2", before).expect("it was recorded");
        assert!(!machines.was_fenced("node2", at), "only later events count");
    }
}
