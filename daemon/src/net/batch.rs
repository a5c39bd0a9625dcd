//! Groups frames for UDP segmentation offload (`UDP_SEGMENT`, GSO): one system call sends up to 64
//! frames. A system call costs more than the encryption of a frame.
//!
//! Encrypted frames are stored one after the other in one buffer. The kernel splits a datagram into
//! segments of one size. Only the last one may be shorter. So the buffer is divided into runs of
//! equal frames, without changing their order or size.

use std::ops::Range;

use bytes::BytesMut;

/// Maximum number of frames in a run: the limit of the kernel (`UDP_MAX_SEGMENTS`).
pub(super) const MAX_SEGMENTS: usize = 64;

/// Maximum size of a run in bytes: a datagram may have 65,535 bytes with headers, and the IPv6
/// header is the larger one.
pub(super) const MAX_BYTES: usize = 65_535 - 40 - 8;

/// A burst of at least this many bytes is sent without waiting for more frames. The next frames are
/// encrypted while the kernel and the receivers process these.
const FULL: usize = MAX_BYTES - 2_048;

/// Encrypted frames that will be sent together.
#[derive(Debug, Default)]
pub(super) struct Burst {
    sealed: BytesMut,
    sizes: Vec<usize>,
}

/// Frames that can be sent in one system call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Run {
    /// Position in the buffer of the burst.
    pub(super) bytes: Range<usize>,
    /// Size in bytes of all frames except the last one, which may be shorter.
    pub(super) segment: usize,
    /// Number of frames.
    pub(super) count: usize,
}

impl Burst {
    /// Appends the output of `write` as one frame, unless it is empty.
    pub(super) fn push(&mut self, write: impl FnOnce(&mut BytesMut)) {
        let before = self.sealed.len();
        write(&mut self.sealed);
        if self.sealed.len() > before {
            self.sizes.push(self.sealed.len() - before);
        }
    }

    /// Whether the burst should be sent now.
    pub(super) fn is_full(&self) -> bool {
        self.sealed.len() >= FULL || self.sizes.len() >= MAX_SEGMENTS
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sizes.is_empty()
    }

    /// All frames, one after the other.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.sealed
    }

    /// The runs in sending order.
    pub(super) fn runs(&self) -> Vec<Run> {
        plan(&self.sizes)
    }

    pub(super) fn clear(&mut self) {
        self.sealed.clear();
        self.sizes.clear();
    }
}

/// Divides frames of these sizes into runs.
fn plan(sizes: &[usize]) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    let mut open = false;
    for &size in sizes {
        let start = runs.last().map_or(0, |run| run.bytes.end);
        if let Some(run) = runs.last_mut()
            && open
            && size <= run.segment
            && run.count < MAX_SEGMENTS
            && run.bytes.len() + size <= MAX_BYTES
        {
            run.bytes.end += size;
            run.count += 1;
            open = size == run.segment;
            continue;
        }
        runs.push(Run { bytes: start..start + size, segment: size, count: 1 });
        open = true;
    }
    runs
}

impl Run {
    /// Position of each frame in the buffer.
    pub(super) fn frames(&self) -> impl Iterator<Item = Range<usize>> + use<> {
        let Self { bytes, segment, count } = self.clone();
        (0..count).map(move |index| {
            let start = bytes.start + index * segment;
            start..(start + segment).min(bytes.end)
        })
    }
}

#[cfg(test)]
mod tests;
