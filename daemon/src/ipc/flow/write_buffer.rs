//! Write buffer of a client connection: a queue of buffers that are written with `writev`, without
//! copying them. After a partial write, the rest remains in the queue.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Buf, Bytes};

/// Maximum number of buffers per write.
const MAX_BUFFERS: usize = 64;

/// Buffers that the socket has not accepted yet.
#[derive(Debug, Default)]
pub(in crate::ipc) struct WriteBuffer {
    pieces: VecDeque<Bytes>,
    size: usize,
}

impl WriteBuffer {
    /// Number of bytes in the queue.
    pub(in crate::ipc) const fn len(&self) -> usize {
        self.size
    }

    pub(in crate::ipc) const fn is_empty(&self) -> bool {
        self.size == 0
    }

    pub(in crate::ipc) fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.size += piece.len();
            self.pieces.push_back(piece);
        }
    }

    /// Passes the buffers to `write`, which returns the number of accepted bytes.
    pub(in crate::ipc) fn write(
        &mut self,
        write: impl FnOnce(&[IoSlice<'_>]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let slices: Vec<IoSlice<'_>> =
            self.pieces.iter().take(MAX_BUFFERS).map(|piece| IoSlice::new(piece)).collect();
        let written = write(&slices)?;
        self.advance(written);
        Ok(written)
    }

    fn advance(&mut self, written: usize) {
        let mut left = written.min(self.size);
        self.size -= left;
        while left > 0 {
            let Some(first) = self.pieces.front_mut() else { return };
            let taken = left.min(first.len());
            first.advance(taken);
            left -= taken;
            if first.is_empty() {
                self.pieces.pop_front();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_writes_keep_the_order_of_bytes() {
        let mut outgoing = WriteBuffer::default();
        for piece in [&b"one"[..], b"", b"three", b"seven"] {
            outgoing.push(Bytes::copy_from_slice(piece));
        }
        let mut taken = Vec::new();
        for max in [4, 1, 0, 7, 9] {
            let written = outgoing.write(|slices| {
                let all: Vec<u8> = slices.iter().flat_map(|slice| slice.to_vec()).collect();
                let some = all.get(..max).unwrap_or(&all);
                taken.extend_from_slice(some);
                Ok(some.len())
            });
            assert!(written.is_ok_and(|written| written <= max));
        }
        assert_eq!((&taken[..], outgoing.len()), (&b"onethreeseven"[..], 0));
        assert!(outgoing.is_empty());
    }
}
