//! Size of the socket's send buffer (`SO_SNDBUF`), which holds multicasts until the daemon reads.
//!
//! With a large buffer, a busy client keeps sending for a whole rotation of the token. It then
//! never sleeps. At real-time priority it would starve other programs with the same priority, until
//! the daemon disconnects them as slow readers. So only the buffer of an ordinary thread grows.

use std::os::unix::net::UnixStream;

use rustix::net::sockopt::set_socket_send_buffer_size;

/// Requested sizes in bytes. Linux limits them to `net.core.wmem_max`, and then doubles them.
const INITIAL: usize = 208 << 10;
const GROWN: usize = 512 << 10;

/// Position of the scheduling policy in `/proc/PID/stat`, counted after the program name.
const POLICY_FIELD: usize = 38;

/// `SCHED_OTHER`, `SCHED_BATCH` and `SCHED_IDLE`, see sched(7).
const ORDINARY_POLICIES: [&str; 3] = ["0", "3", "5"];

/// The send buffer of one connection. If a size is refused, the previous one works as well.
#[derive(Debug)]
pub(super) struct SendBuffer {
    was_full: bool,
}

impl SendBuffer {
    pub(super) fn new(stream: &UnixStream) -> Self {
        let _ = set_socket_send_buffer_size(stream, INITIAL);
        Self { was_full: false }
    }

    /// Called when the buffer is full. Returns whether it may have more room now. The priority is
    /// read at the first call, because programs often raise it after they have connected.
    pub(super) fn grow(&mut self, stream: &UnixStream) -> bool {
        self.grow_with(stream, || std::fs::read("/proc/thread-self/stat").unwrap_or_default())
    }

    fn grow_with(&mut self, stream: &UnixStream, stat: impl FnOnce() -> Vec<u8>) -> bool {
        !std::mem::replace(&mut self.was_full, true)
            && is_ordinary(&String::from_utf8_lossy(&stat()))
            && set_socket_send_buffer_size(stream, GROWN).is_ok()
    }
}

/// Whether the text of `/proc/PID/stat` proves that a thread has no real-time priority.
fn is_ordinary(stat: &str) -> bool {
    // The program name may contain spaces and parentheses.
    let policy =
        stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(POLICY_FIELD));
    policy.is_some_and(|policy| ORDINARY_POLICIES.contains(&policy))
}

#[cfg(test)]
mod tests {
    use rustix::net::sockopt::socket_send_buffer_size;

    use super::*;

    /// Status of a program with the name `a) b`, started by `chrt --rr 30`.
    const REAL_TIME: &str = "20946 (a) b) R 20938 20938 12878 0 -1 0 205 0 0 0 0 0 0 0 -31 0 1 \
                             0 0 0 416 0 0 0 0 0 0 0 0 0 0 0 0 0 17 1 30 2 0 0 0 0 0 0 0 0 0 0 \
                             0";

    #[test]
    fn the_buffer_of_an_ordinary_thread_grows_once() {
        let (stream, _peer) = UnixStream::pair().expect("a socket");
        let mut buffer = SendBuffer::new(&stream);
        assert!(buffer.grow(&stream));
        assert!(!buffer.grow(&stream));
    }

    #[test]
    fn the_buffer_of_a_real_time_or_unknown_thread_stays_small() {
        for stat in [REAL_TIME, ""] {
            let (stream, _peer) = UnixStream::pair().expect("a socket");
            assert!(!SendBuffer::new(&stream).grow_with(&stream, || stat.into()));
            assert!(socket_send_buffer_size(&stream).expect("a socket") <= 2 * INITIAL);
        }
        assert!(is_ordinary(&REAL_TIME.replace(" 30 2 ", " 0 0 ")));
    }
}
