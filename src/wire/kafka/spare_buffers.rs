//! Keeps a few large buffers of fetch responses that were sent, for the next ones.
//!
//! The allocator gives several free megabytes back to the kernel. Each page of the next response would then take a page
//! fault, and be filled with zeros first.

use std::collections::VecDeque;

use crate::locks::Mutex;

/// The allocator reuses smaller buffers by itself.
const MIN_BUFFER_BYTES: usize = 256 << 10;

/// The limit on all spare buffers together, which is the size of a full response.
const MAX_BYTES: usize = 4 << 20;

pub(super) static SPARE_BUFFERS: SpareBuffers = SpareBuffers::new();

/// The buffers, the oldest first.
pub(super) struct SpareBuffers(Mutex<VecDeque<Vec<u8>>>);

impl SpareBuffers {
    const fn new() -> SpareBuffers {
        SpareBuffers(Mutex::new(VecDeque::new()))
    }

    /// Returns a buffer with a capacity of at least `n_bytes`. A spare one still has its old content.
    pub(super) fn take(&self, n_bytes: usize) -> Vec<u8> {
        if n_bytes >= MIN_BUFFER_BYTES {
            let mut buffers = self.0.lock();
            let newest = buffers.iter().rposition(|buffer| buffer.capacity() >= n_bytes);
            if let Some(buffer) = newest.and_then(|position| buffers.remove(position)) {
                return buffer;
            }
        }
        Vec::with_capacity(n_bytes)
    }

    /// Keeps a buffer if it has a useful size, and frees the oldest ones beyond the limit.
    pub(super) fn give_back(&self, buffer: Vec<u8>) {
        if !(MIN_BUFFER_BYTES..=MAX_BYTES).contains(&buffer.capacity()) {
            return;
        }
        let mut buffers = self.0.lock();
        buffers.push_back(buffer);
        while buffers.iter().map(Vec::capacity).sum::<usize>() > MAX_BYTES {
            buffers.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_buffers_of_a_useful_size_are_kept() {
        let spare = SpareBuffers::new();
        for n_bytes in [1 << 20; 10].into_iter().chain([100, 50 << 20]) {
            spare.give_back(vec![7; n_bytes]);
        }
        assert_eq!(spare.take(100).capacity(), 100);
        assert_eq!(spare.take(2 << 20).capacity(), 2 << 20);
        let taken = Vec::from_iter((0..10).map(|_| spare.take(1_000_000)));
        assert_eq!(taken.iter().filter(|buffer| buffer.capacity() == 1 << 20).count(), 4);
    }
}
