//! The socket for operators. It admits only the user of the program and root, by the mode of its
//! file and by the credentials of each connection.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, PermissionsExt};
use std::path::Path;

use tokio::net::{UnixListener, UnixStream};

use crate::admin::Address;

pub(super) struct Socket {
    address: Address,
    listener: UnixListener,
    user: u32,
}

impl Socket {
    /// Replaces the socket of a process that has ended, and no other file.
    pub(super) async fn open(dir: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let address = Address::of(dir)?;
        let path = address.path();
        let refusal = UnixStream::connect(&path).await.err().map(|why| why.kind());
        let is_socket = fs::symlink_metadata(&path).is_ok_and(|it| it.file_type().is_socket());
        if is_socket && refusal == Some(io::ErrorKind::ConnectionRefused) {
            fs::remove_file(&path)?;
        }
        let user = UnixStream::pair()?.0.peer_cred()?.uid();
        let socket = Self { listener: UnixListener::bind(&path)?, address, user };
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        Ok(socket)
    }

    /// Cancel safe.
    pub(super) async fn accept(&self) -> io::Result<UnixStream> {
        loop {
            let (stream, _) = self.listener.accept().await?;
            if stream.peer_cred().is_ok_and(|peer| [0, self.user].contains(&peer.uid())) {
                return Ok(stream);
            }
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // The directory may be gone.
        let _ = fs::remove_file(self.address.path());
    }
}
