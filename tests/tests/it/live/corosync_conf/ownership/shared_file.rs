//! Starts and stops that wait for the record of the shared file. A daemon writes it a moment after
//! its first quorum.

use super::Cluster;

impl Cluster {
    /// Waits until a node has stored that the cluster shares a file with it.
    fn await_shared(&self, host: usize) {
        let base = self.lab.home(host).dir().join("lib/corosync.base");
        self.lab.written(host, &base, |digest| !digest.is_empty());
    }

    /// Starts all nodes. An edit before a node has stored its file would make it a new host.
    pub(super) fn start_all(&mut self) {
        self.lab.start_all();
        (0..self.lab.len()).for_each(|host| self.await_shared(host));
    }

    /// Stops a node, once it has stored its file.
    pub(super) fn stop(&mut self, host: usize) {
        self.await_shared(host);
        self.lab.terminate(host);
        assert!(self.lab.ended(host).success());
    }
}
