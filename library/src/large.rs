//! Frees large buffers outside of the runtime. The kernel needs about 0.1 s to unmap 1 GB, and the
//! ring would stand still on all nodes in the meantime.

use bytes::Bytes;

/// A smaller buffer is freed by its last user, bytes.
const THRESHOLD: usize = 16 << 20;

struct Buffer(Bytes);

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.0);
        // If no thread can be started, the buffer is freed here.
        let _ = std::thread::Builder::new().spawn(|| drop(bytes));
    }
}

/// Returns the same content. Another thread frees it after its last use, if it is large.
pub(crate) fn freed_in_background(bytes: Bytes) -> Bytes {
    if bytes.len() < THRESHOLD { bytes } else { Bytes::from_owner(Buffer(bytes)) }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{self, ThreadId};

    use super::*;

    struct Traced(Vec<u8>, Sender<ThreadId>);

    impl AsRef<[u8]> for Traced {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    impl Drop for Traced {
        fn drop(&mut self) {
            self.1.send(thread::current().id()).unwrap();
        }
    }

    #[test]
    fn only_a_large_buffer_is_freed_by_another_thread() {
        for (size, is_own) in [(THRESHOLD - 1, true), (THRESHOLD, false)] {
            let (sender, freed) = channel();
            let bytes = freed_in_background(Bytes::from_owner(Traced(vec![0; size], sender)));
            assert_eq!(bytes.len(), size);
            drop(bytes);
            assert_eq!(freed.recv().unwrap() == thread::current().id(), is_own);
        }
    }
}
