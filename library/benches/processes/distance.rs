//! Puts node 3 into a network namespace that is 50 ms away in each direction. Threads of this
//! process carry and delay its packets, because not every kernel has netem.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Stdio;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, bind, socket};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

const DELAY: Duration = Duration::from_millis(50);

/// The addresses of the nodes begin like this.
pub(crate) const NETWORK: &str = "10.0.0";

/// Set in the environment of a benchmark that has its own network namespace.
const IS_ISOLATED: &str = "BENCH_IS_ISOLATED";

/// `$0` is the process of the distant namespace, and `$1` the network. The cables `near` and `far`
/// end at the relay.
const CABLES: &str = "
    for end in near far; do
        ip link add name $end gso_max_segs 1 type veth peer name to-$end
        ip link set to-$end arp off up
    done
    ip address add $1.1/24 dev near
    ip address add $1.2/24 dev near
    ip link set near up
    ip link set far netns $0
    nsenter --target $0 --net sh -ec \"
        ip address add $1.3/24 dev far; ip link set far up; ip link set lo up\"";

/// Starts this program again in a network namespace of its own. That needs no root.
pub(crate) fn isolate() {
    if std::env::var_os(IS_ISOLATED).is_none() {
        let mut command = std::process::Command::new("unshare");
        command.args(["--map-root-user", "--net", "sh", "-ec", "ip link set lo up; exec \"$@\""]);
        command.arg("sh").arg(std::env::current_exe().expect("this program has a file"));
        let why = command.args(std::env::args().skip(1)).env(IS_ISOLATED, "1").exec();
        panic!("cannot run unshare: {why}");
    }
}

/// The distant namespace, and a process that keeps it.
pub(crate) struct Site(Child);

impl Site {
    /// Needs [`isolate`].
    pub(crate) async fn create() -> Self {
        let mut keeper = Command::new("unshare");
        keeper.args(["--net", "sh", "-c", "echo; exec cat"]).kill_on_drop(true);
        let keeper = keeper.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut site = Self(keeper.expect("unshare starts"));
        site.0.stdout.as_mut().expect("a pipe").read_u8().await.expect("the namespace exists");
        let cables = Command::new("sh").args(["-ec", CABLES, &site.pid(), NETWORK]).status().await;
        assert!(cables.is_ok_and(|it| it.success()), "cannot create the interfaces");
        let ends = ["to-near", "to-far"].map(open);
        let end = |index: usize| ends[index].try_clone().expect("a free descriptor");
        relay(end(0), end(1));
        relay(end(1), end(0));
        site
    }

    fn pid(&self) -> String {
        self.0.id().expect("the process runs").to_string()
    }

    /// Runs the program in the next argument at this site.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.pid(), "--net"]);
        command
    }
}

/// A socket for all Ethernet frames of an interface.
fn open(interface: &str) -> File {
    let all = nix::ifaddrs::getifaddrs().expect("the interfaces can be listed");
    let mut own = all.filter(|it| it.interface_name == interface);
    let address = own.find_map(|it| it.address?.as_link_addr().copied());
    let (kind, flags) = (SockType::Raw, SockFlag::SOCK_CLOEXEC);
    let socket = socket(AddressFamily::Packet, kind, flags, SockProtocol::EthAll);
    let socket = socket.expect("the namespace is ours");
    bind(socket.as_raw_fd(), &address.expect("the interface exists")).expect("it is up");
    socket.into()
}

fn relay(mut from: File, mut to: File) {
    let (sender, frames) = sync_channel::<(Instant, Vec<u8>)>(4096);
    std::thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok(size) = from.read(&mut buffer) {
            // A full queue loses the frame.
            let _ = sender.try_send((Instant::now() + DELAY, buffer[..size].to_vec()));
        }
    });
    std::thread::spawn(move || {
        let timer = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let timer = timer.expect("a timer needs no resources");
        for (due, mut frame) in frames {
            if due > Instant::now() {
                timer.block_on(async { tokio::time::sleep_until(due.into()).await });
            }
            complete_checksum(&mut frame);
            let _ = to.write(&frame);
        }
    });
}

/// The kernel leaves the checksums of TCP and UDP to the network card. UDP may have none.
fn complete_checksum(frame: &mut [u8]) {
    const TCP: u8 = 6;
    const UDP: u8 = 17;
    let Some((head, segment)) = frame.split_at_mut_checked(34) else { return };
    // IPv4 without options, and no later fragment.
    if head[12..15] != [8, 0, 0x45] || [head[20] & 0x1f, head[21]] != [0, 0] {
        return;
    }
    if head[23] == UDP {
        segment[6..8].fill(0);
    } else if head[23] == TCP {
        segment[16..18].fill(0);
        let word = |it: &[u8]| 256 * usize::from(it[0]) + usize::from(*it.get(1).unwrap_or(&0));
        let words = head[26..].chunks(2).chain(segment.chunks(2)).map(word);
        let sum = words.sum::<usize>() + usize::from(TCP) + segment.len();
        let folded = u16::try_from((sum - 1) % 0xffff + 1).expect("a remainder");
        segment[16..18].copy_from_slice(&(!folded).to_be_bytes());
    }
}
