//! The floor of a replicated write: one datagram to both other processes, one `fdatasync` of 4 KiB
//! in each of the three, and the first reply. There is no encryption, order or repair.

use std::fs::File;
use std::net::UdpSocket;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use crate::IDS;

const PORT: u16 = 5435;
const BLOCK: [u8; 4096] = [1; 4096];
const BLOCKS: u64 = 512;

pub(crate) struct Floor {
    socket: UdpSocket,
    peers: Vec<std::net::SocketAddr>,
    file: File,
}

fn store(file: &File, number: u64) {
    let written = file.write_all_at(&BLOCK, number % BLOCKS * 4096);
    written.and_then(|()| file.sync_data()).expect("the directory is writable");
}

/// Stores the last of the waiting numbers, and sends it back.
fn follow(socket: &UdpSocket, file: &File) -> std::io::Result<()> {
    let mut number = [0; 8];
    loop {
        let (_, from) = socket.recv_from(&mut number)?;
        socket.set_nonblocking(true)?;
        while socket.recv(&mut number).is_ok() {}
        socket.set_nonblocking(false)?;
        store(file, u64::from_le_bytes(number));
        socket.send_to(&number, from)?;
    }
}

impl Floor {
    pub(crate) fn start(network: &str, id: u32, path: &Path) -> std::io::Result<Self> {
        let (file, host) = (File::create(path)?, |id: u32| format!("{network}.{id}"));
        (0..BLOCKS).try_for_each(|block| file.write_all_at(&BLOCK, block * 4096))?;
        file.sync_all()?;
        let (server, copy) = (UdpSocket::bind((host(id), PORT))?, file.try_clone()?);
        std::thread::spawn(move || follow(&server, &copy).expect("the socket works"));
        let socket = UdpSocket::bind((host(id), 0))?;
        socket.set_read_timeout(Some(Duration::from_secs(1)))?;
        let address = |peer| format!("{}:{PORT}", host(peer)).parse().expect("an address");
        let peers = IDS.into_iter().filter(|peer| *peer != id).map(address).collect();
        Ok(Self { socket, peers, file })
    }

    /// Blocks. Fails while the other processes start.
    pub(crate) fn write(&self) -> std::io::Result<()> {
        let (number, mut reply) = (fastrand::u64(..), [0; 8]);
        for peer in &self.peers {
            self.socket.send_to(&number.to_le_bytes(), peer)?;
        }
        store(&self.file, number);
        while reply != number.to_le_bytes() {
            self.socket.recv(&mut reply)?;
        }
        Ok(())
    }
}
