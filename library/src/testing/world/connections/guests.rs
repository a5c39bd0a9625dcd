//! Simulated guests: hosts without a protocol stack, and their connections to the voters.

use std::io;
use std::sync::Arc;

use tokio::sync::mpsc;

use super::{Path, Shared, World};
use crate::host::pipe::Pipe;
use crate::testing::process::Process;
use crate::view::Publisher;

/// Number of connections that wait for a voter, like the backlog of a socket.
const BACKLOG: usize = 1024;

impl World {
    pub(in crate::testing) fn boot_guest(
        &mut self,
        id: u32,
        process: Arc<Process>,
    ) -> Arc<Publisher> {
        assert!(!(0..=self.settings.voters).contains(&id), "{id} is no id for a guest");
        let machine = self.machine(id);
        let voters = machine.voters.iter().filter(|it| **it != machine.node);
        let views = Arc::new(Publisher::new());
        views.expect_voters(&voters.map(|id| (*id, format!("node{id}"))).collect());
        machine.guest = Some((process, Arc::clone(&views)));
        views
    }

    pub(in crate::testing) fn listen_for_guests(&mut self, id: u32) -> mpsc::Receiver<Pipe> {
        let (sender, pipes) = mpsc::channel(BACKLOG);
        self.connections.gates.insert(id, sender);
        pipes
    }
}

/// Connects a guest to a voter.
pub(in crate::testing) async fn dial(
    shared: Arc<Shared>,
    host: u32,
    peer: u32,
) -> io::Result<Pipe> {
    let back = Path { shared: Arc::clone(&shared), host: peer, peer: host };
    let path = Path { shared: Arc::clone(&shared), host, peer };
    path.shake_hands().await?;
    let connections = &mut shared.peek().connections;
    let [own, other] = connections.sockets(host, peer);
    let accepted = connections.gates.get(&peer).and_then(|it| it.try_send(back.pipe(other)).ok());
    accepted.map(|()| path.pipe(own)).ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
}
