//! One request to a running node, and its replies.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use clusterd::admin::{Address, Query, Reply, Request, SOCKET, VARIABLE};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Failure;

/// Time for the status, which needs no other node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for any other reply. A backup may wait for large snapshots.
const REPLY_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct Connection(BufReader<UnixStream>);

fn unreachable(dir: &Path, why: &io::Error) -> Failure {
    let hint = if why.kind() == ErrorKind::PermissionDenied {
        "Run this as the user of the program, or as root".to_owned()
    } else {
        format!("Give the state_dir of a running node of release 0.6 or later, or its {VARIABLE}")
    };
    format!("cannot connect to {}: {why}. {hint}", dir.join(SOCKET).display()).into()
}

fn broken(why: &io::Error) -> Failure {
    if why.kind() == ErrorKind::WouldBlock {
        return "the node does not reply, and the outcome is unknown".into();
    }
    format!("the node has stopped, or admits only its own user and root: {why}").into()
}

impl Connection {
    pub(crate) fn open(dir: &Path, request: &Request) -> Result<Self, Failure> {
        let stream = Address::of(dir).and_then(|address| UnixStream::connect(address.path()));
        let mut stream = stream.map_err(|why| unreachable(dir, &why))?;
        let is_watch = matches!(request, Request::Map { query: Query::Watch { .. }, .. });
        let limit = if matches!(request, Request::Status) { STATUS_TIMEOUT } else { REPLY_TIMEOUT };
        stream.set_read_timeout((!is_watch).then_some(limit))?;
        let line = serde_json::to_string(request)? + "\n";
        stream.write_all(line.as_bytes()).map_err(|why| broken(&why))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Returns `None` after the last row.
    pub(crate) fn next_row(&mut self) -> Result<Option<Value>, Failure> {
        let mut line = String::new();
        self.0.read_line(&mut line).map_err(|why| broken(&why))?;
        if !line.ends_with('\n') {
            return Err(broken(&ErrorKind::UnexpectedEof.into()));
        }
        match serde_json::from_str(&line)? {
            Reply::Row(row) => Ok(Some(row)),
            Reply::Done => Ok(None),
            Reply::Failed(why) => Err(why.into()),
        }
    }

    /// The only row of the reply. Without one, the type must be `()`.
    pub(crate) fn result<T: DeserializeOwned>(mut self) -> Result<T, Failure> {
        Ok(serde_json::from_value(self.next_row()?.unwrap_or_default())?)
    }

    /// The bytes of a backup, unless the node has sent a failure.
    pub(crate) fn into_backup(mut self) -> Result<impl io::Read, Failure> {
        if matches!(self.0.fill_buf().map_err(|why| broken(&why))?, [] | [b'{', ..]) {
            self.next_row()?;
        }
        Ok(self.0)
    }
}
