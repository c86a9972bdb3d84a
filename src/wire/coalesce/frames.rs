//! Rewrites the incoming frames of one HTTP/2 connection (RFC 9113, sections 4 and 6). It validates nothing: what it
//! doesn't expect, padded frames included, goes to `h2` as it is.

use std::collections::BTreeMap;
use std::mem;
use std::task::Waker;

use bytes::{Buf, BufMut, BytesMut};
use tokio::io::ReadBuf;

const HEAD_BYTES: usize = 9;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PUSH_PROMISE: u8 = 5;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;

/// `h2` charges for DATA frames below this length.
const SHORT_BYTES: usize = 256;

/// The longest payload that every endpoint accepts.
const MAX_PAYLOAD_BYTES: usize = 16 << 10;

/// How many streams may begin before those without a reader are forgotten. The other side needn't end a stream that
/// this side has reset.
const PRUNE_INTERVAL: usize = 2048;

pub(super) const TAG_NAME: &str = "proglog-stream";
const TAG_VALUE_BYTES: usize = 16;
const TAG_FIELD_BYTES: usize = 3 + TAG_NAME.len() + TAG_VALUE_BYTES;

/// The bytes that the added field counts towards the limit on a header list.
pub(crate) const TAG_LIST_BYTES: u32 = (TAG_NAME.len() + TAG_VALUE_BYTES + 32) as u32;

/// The header field that tells a body its stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tag {
    pub(super) connection: u32,
    pub(super) stream: u32,
}

impl Tag {
    pub(super) fn parse(value: &[u8]) -> Option<Tag> {
        let mut both = 0_u64;
        for digit in <[u8; TAG_VALUE_BYTES]>::try_from(value).ok()? {
            both = both << 4 | u64::from(char::from(digit).to_digit(16)?);
        }
        Some(Tag { connection: (both >> 32) as u32, stream: both as u32 })
    }

    /// Writes a literal field that leaves the table of HPACK as it is (RFC 7541, section 6.2.2).
    fn write(self, output: &mut BytesMut) {
        output.put_slice(&[0, TAG_NAME.len() as u8]);
        output.put_slice(TAG_NAME.as_bytes());
        output.put_u8(TAG_VALUE_BYTES as u8);
        let both = u64::from(self.connection) << 32 | u64::from(self.stream);
        let mut digits = [0; TAG_VALUE_BYTES];
        for (place, digit) in digits.iter_mut().rev().enumerate() {
            *digit = b"0123456789abcdef"[(both >> (4 * place)) as usize & 15];
        }
        output.put_slice(&digits);
    }
}

#[derive(Clone, Copy, Debug)]
struct Head {
    length: usize,
    kind: u8,
    flags: u8,
    stream: u32,
}

impl Head {
    fn parse(bytes: &[u8]) -> Head {
        let length = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]) as usize;
        let stream = u32::from_be_bytes([bytes[5], bytes[6], bytes[7], bytes[8]]) & (u32::MAX >> 1);
        Head { length, kind: bytes[3], flags: bytes[4], stream }
    }

    fn write(self, output: &mut BytesMut) {
        output.put_uint(self.length as u64, 3);
        output.put_slice(&[self.kind, self.flags]);
        output.put_u32(self.stream);
    }

    const fn has(self, flags: u8) -> bool {
        self.flags & flags != 0
    }
}

/// The state of the reader of a stream's body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BodyReaderState {
    /// There is no reader yet, or no longer. Nothing is held back, since the bytes count in the connection window.
    #[default]
    Absent,
    Busy,
    /// The reader has consumed everything that `h2` has buffered.
    Waiting,
}

#[derive(Debug, Default)]
struct Stream {
    reader: BodyReaderState,
    held: Vec<u8>,
}

impl Stream {
    /// Writes what is held back as one frame.
    fn release(&mut self, id: u32, output: &mut BytesMut) {
        if self.held.is_empty() {
            return;
        }
        Head { length: self.held.len(), kind: DATA, flags: 0, stream: id }.write(output);
        output.put_slice(&mem::take(&mut self.held));
        if self.reader == BodyReaderState::Waiting {
            self.reader = BodyReaderState::Busy;
        }
    }
}

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionFrames {
    connection: u32,
    /// The bytes received so far of a frame's head, or of a short DATA frame.
    partial: Vec<u8>,
    /// The bytes that remain of a frame that is passed on, and the field to add after them.
    n_passing: usize,
    tag: Option<Tag>,
    /// Whether a header block continues in the next frame. No other frame may come between.
    is_in_header_block: bool,
    /// The streams on which more DATA may arrive.
    streams: BTreeMap<u32, Stream>,
    prune_at: usize,
    /// The streams that may have bytes to release.
    due: Vec<u32>,
    output: BytesMut,
    /// Wakes the task that reads from the connection.
    waker: Option<Waker>,
}

impl ConnectionFrames {
    pub(super) fn new(connection: u32, preface_bytes: usize) -> ConnectionFrames {
        let n_passing = preface_bytes;
        ConnectionFrames {
            connection,
            n_passing,
            prune_at: PRUNE_INTERVAL,
            ..ConnectionFrames::default()
        }
    }

    /// Like [`ConnectionFrames::receive`], when all output is delivered. Returns how many of the first bytes are the
    /// next output as they are, so that most of a long frame isn't copied.
    pub(super) fn receive_in_place(&mut self, input: &[u8]) -> usize {
        debug_assert!(self.output.is_empty(), "the bytes would overtake earlier ones");
        // The last byte of a frame is left to `receive`, which may have to add a field after it.
        let n_unchanged = self.n_passing.saturating_sub(1).min(input.len());
        self.n_passing -= n_unchanged;
        self.receive(&input[n_unchanged..]);
        n_unchanged
    }

    /// Takes the next bytes from the socket.
    fn receive(&mut self, mut input: &[u8]) {
        while !input.is_empty() {
            if self.n_passing > 0 {
                let (passed, rest) = input.split_at(self.n_passing.min(input.len()));
                self.output.put_slice(passed);
                self.n_passing -= passed.len();
                input = rest;
            } else if self.gather(&mut input, HEAD_BYTES) {
                let head = Head::parse(&self.partial);
                if !self.is_short_data(head) {
                    self.pass(head);
                } else if self.gather(&mut input, HEAD_BYTES + head.length) {
                    self.hold(head.stream);
                }
            }
            if self.n_passing == 0
                && let Some(tag) = self.tag.take()
            {
                tag.write(&mut self.output);
            }
        }
    }

    /// Moves rewritten bytes to `buffer`. Returns false if there are none; `waker` is woken if a reader changes that.
    pub(super) fn deliver(&mut self, buffer: &mut ReadBuf<'_>, waker: &Waker) -> bool {
        self.release_due();
        if self.output.is_empty() {
            self.waker = Some(waker.clone());
            return false;
        }
        let n_bytes = self.output.len().min(buffer.remaining());
        buffer.put_slice(&self.output[..n_bytes]);
        self.output.advance(n_bytes);
        true
    }

    pub(super) fn set_reader(&mut self, id: u32, reader: BodyReaderState) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let was_busy = mem::replace(&mut stream.reader, reader) == BodyReaderState::Busy;
        if was_busy && !stream.held.is_empty() {
            self.due.push(id);
            if let Some(waker) = self.waker.take() {
                waker.wake();
            }
        }
    }

    /// Fills `partial` up to `n_bytes`. Returns whether the input was enough.
    fn gather(&mut self, input: &mut &[u8], n_bytes: usize) -> bool {
        let n_missing = n_bytes.saturating_sub(self.partial.len());
        let (taken, rest) = input.split_at(n_missing.min(input.len()));
        self.partial.extend_from_slice(taken);
        *input = rest;
        taken.len() == n_missing
    }

    fn is_short_data(&self, head: Head) -> bool {
        head.kind == DATA
            && head.length < SHORT_BYTES
            && !head.has(END_STREAM | PADDED)
            && !self.is_in_header_block
            && self.streams.contains_key(&head.stream)
    }

    /// Holds back the payload of the frame in `partial`.
    fn hold(&mut self, id: u32) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.held.extend_from_slice(&self.partial[HEAD_BYTES..]);
            if stream.held.len() + SHORT_BYTES > MAX_PAYLOAD_BYTES {
                stream.release(id, &mut self.output);
            } else if self.due.last() != Some(&id) {
                self.due.push(id);
            }
        }
        self.partial.clear();
    }

    /// Begins to pass a frame on, after all that its stream holds back.
    fn pass(&mut self, mut head: Head) {
        self.partial.clear();
        self.release_due();
        let id = head.stream;
        let is_content = matches!(head.kind, DATA | HEADERS);
        if !self.is_in_header_block && (is_content || head.kind == RST_STREAM) {
            if let Some(stream) = self.streams.get_mut(&id) {
                stream.release(id, &mut self.output);
            }
            if head.has(END_STREAM) || head.kind == RST_STREAM {
                self.streams.remove(&id);
            } else if head.kind == HEADERS {
                self.begin(id);
            }
        }
        self.n_passing = head.length;
        let has_fields = matches!(head.kind, HEADERS | PUSH_PROMISE | CONTINUATION);
        self.is_in_header_block = has_fields && !head.has(END_HEADERS);
        let has_space = !head.has(PADDED) && head.length + TAG_FIELD_BYTES <= MAX_PAYLOAD_BYTES;
        if has_fields && head.has(END_HEADERS) && has_space && self.streams.contains_key(&id) {
            self.tag = Some(Tag { connection: self.connection, stream: id });
            head.length += TAG_FIELD_BYTES;
        }
        head.write(&mut self.output);
    }

    fn begin(&mut self, id: u32) {
        if self.streams.len() >= self.prune_at {
            // Streams without a reader hold nothing back now.
            self.streams.retain(|_, stream| stream.reader != BodyReaderState::Absent);
            self.prune_at = self.streams.len() + PRUNE_INTERVAL;
        }
        self.streams.entry(id).or_default();
    }

    /// Releases what needn't be held back any longer, if the output is between two frames.
    fn release_due(&mut self) {
        if self.due.is_empty() || self.n_passing > 0 || self.is_in_header_block {
            return;
        }
        for id in self.due.drain(..) {
            if let Some(stream) = self.streams.get_mut(&id)
                && (stream.reader != BodyReaderState::Busy || stream.held.len() >= SHORT_BYTES)
            {
                stream.release(id, &mut self.output);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> BytesMut {
        let mut bytes = BytesMut::new();
        Head { length: payload.len(), kind, flags, stream }.write(&mut bytes);
        bytes.put_slice(payload);
        bytes
    }

    /// The bytes of each stream's DATA frames. Fails if frames are out of place.
    fn contents(mut bytes: &[u8]) -> BTreeMap<u32, Vec<u8>> {
        let mut contents = BTreeMap::<u32, Vec<u8>>::new();
        let mut is_in_block = false;
        while !bytes.is_empty() {
            let head = Head::parse(bytes);
            assert!(head.length <= MAX_PAYLOAD_BYTES);
            assert_eq!(head.kind == CONTINUATION, is_in_block);
            is_in_block = head.kind == HEADERS && !head.has(END_HEADERS);
            let (payload, rest) = bytes[HEAD_BYTES..].split_at(head.length);
            if head.kind == DATA && !payload.is_empty() {
                contents.entry(head.stream).or_default().extend(payload);
            }
            bytes = rest;
        }
        contents
    }

    proptest! {
        #[test]
        fn each_stream_gets_its_bytes_however_they_arrive(
            sent in vec((0..4_u32, 0..20_u8, 0..300_usize), 0..200),
            reads in vec((1..2000_usize, 0..4_u32, 0..3_usize), 1..20),
        ) {
            let mut input = BytesMut::new();
            for (number, (id, choice, length)) in sent.into_iter().enumerate() {
                let payload = vec![number as u8; length];
                let next = match choice {
                    0 | 1 => frame(HEADERS, END_HEADERS, id, &payload),
                    2 => {
                        input.put(frame(HEADERS, 0, id, &payload));
                        frame(CONTINUATION, END_HEADERS, id, &[])
                    }
                    3 => frame(DATA, END_STREAM, id, &payload),
                    4 => frame(RST_STREAM, 0, id, &[0; 4]),
                    _ => frame(DATA, 0, id, &payload),
                };
                input.put(next);
            }
            let mut frames = ConnectionFrames::new(0, 0);
            let mut rest = &input[..];
            let mut delivered = BytesMut::new();
            for &(n_bytes, id, reader) in reads.iter().cycle() {
                let Some(read) = rest.split_off(..n_bytes.min(rest.len())) else { break };
                delivered.put(frames.output.split());
                let n_unchanged = frames.receive_in_place(read);
                delivered.put(&read[..n_unchanged]);
                frames.set_reader(id, [BodyReaderState::Absent, BodyReaderState::Busy, BodyReaderState::Waiting][reader]);
                frames.release_due();
                if rest.is_empty() {
                    break;
                }
            }
            (0..4).for_each(|id| frames.set_reader(id, BodyReaderState::Waiting));
            frames.release_due();
            delivered.put(frames.output);
            prop_assert_eq!(contents(&delivered), contents(&input));
        }

        #[test]
        fn malformed_frames_cause_no_panic_and_no_growth(
            sent in vec((0..11_u8, any::<u8>(), 0..3_u32, 0..300_usize, vec(any::<u8>(), 0..2)), 0..100),
            n_read in 1..500_usize,
        ) {
            let mut input = BytesMut::new();
            for (kind, flags, id, length, noise) in &sent {
                input.put(frame(*kind, *flags, *id, &vec![0; *length]));
                // Now and then a stray byte, after which the lengths are wrong.
                input.extend(noise.iter().filter(|byte| **byte < 8));
            }
            let mut frames = ConnectionFrames::new(0, 0);
            for (number, read) in input.chunks(n_read).enumerate() {
                frames.receive(read);
                frames.set_reader(number as u32 % 3, [BodyReaderState::Busy, BodyReaderState::Waiting][number % 2]);
                frames.release_due();
            }
            let n_held: usize = frames.streams.values().map(|stream| stream.held.len()).sum();
            let n_tags = input.len() / HEAD_BYTES;
            prop_assert!(frames.output.len() + n_held <= input.len() + n_tags * TAG_FIELD_BYTES);
            prop_assert!(frames.partial.len() < HEAD_BYTES + SHORT_BYTES);
        }
    }

    #[test]
    fn streams_that_never_end_are_forgotten_unless_they_are_read() {
        let mut frames = ConnectionFrames::new(0, 0);
        for id in 1..10_000 {
            frames.receive(&frame(HEADERS, END_HEADERS, id, &[]));
            frames.set_reader(1, BodyReaderState::Busy);
        }
        assert!(frames.streams.len() <= PRUNE_INTERVAL + 1 && frames.streams.contains_key(&1));
    }
}
