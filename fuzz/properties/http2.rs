//! The rewriter of HTTP/2 frames: each stream gets its bytes in order, and all other frames arrive as they were sent.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, BufMut, Bytes};
use hyper::HeaderMap;
use hyper::body::Body;
use tokio::io::{AsyncRead, ReadBuf};

use crate::wire::coalesce::{Coalesced, CoalescedBody, Coalescer};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PUSH_PROMISE: u8 = 5;
const CONTINUATION: u8 = 9;
/// No kind of frame, but a command to a stream's reader.
const READER: u8 = 10;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;

const MAX_PAYLOAD_BYTES: usize = 16 << 10;
const MAX_COMMANDS: usize = 256;

/// The field that the rewriter adds to a header block: its start, and its whole length.
const TAG_START: &[u8] = b"\0\x0Eproglog-stream\x10";
const TAG_BYTES: usize = TAG_START.len() + 16;

/// Takes `bytes` as what a socket delivers. It also takes each four as a frame's kind, flags, stream and length, since
/// the fuzzer would hardly get the lengths right. Returns whether those frames were in a valid order.
///
/// # Panics
/// A property doesn't hold.
pub fn http2(bytes: &[u8]) -> bool {
    let read_bytes = 7 + 8 * (bytes.len() % 64);
    let mut raw = Connection::new(read_bytes);
    raw.receive(bytes);
    assert!(raw.output.len() <= 5 * bytes.len(), "only a field for each frame may be added");

    let mut connection = Connection::new(read_bytes);
    let mut sent = Vec::new();
    for (number, &[kind, flags, stream, length]) in
        bytes.as_chunks::<4>().0.iter().take(MAX_COMMANDS).enumerate()
    {
        let kind = kind % (READER + 1);
        let stream = u32::from(stream % 4);
        if kind == READER {
            connection.change_reader(stream, flags);
            continue;
        }
        let frame =
            Frame { kind, flags, stream, payload: vec![number as u8; payload_bytes(length)] };
        connection.receive(&frame.encode());
        sent.push(frame);
    }
    connection.bodies.clear();
    connection.receive(&[]);
    if !has_whole_header_blocks(&sent) {
        return false;
    }
    let delivered = decode(&connection.output);
    assert!(has_whole_header_blocks(&delivered), "a frame has got into a header block");
    let is_control = |frame: &&Frame| frame.kind != DATA;
    assert!(delivered.iter().filter(is_control).eq(sent.iter().filter(is_control)));
    assert!(contents(&delivered) == contents(&sent), "a stream gets OTHER BYTES");
    true
}

/// The highest numbers stand for the lengths around the rewriter's two limits.
fn payload_bytes(number: u8) -> usize {
    let number = usize::from(number);
    match number {
        0..240 => number,
        240..250 => number + 11,
        _ => MAX_PAYLOAD_BYTES - 11 * (255 - number),
    }
}

#[derive(PartialEq)]
struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

impl Frame {
    fn encode(&self) -> Vec<u8> {
        let mut bytes: Vec<u8> = Vec::new();
        bytes.put_uint(self.payload.len() as u64, 3);
        bytes.put_slice(&[self.kind, self.flags]);
        bytes.put_u32(self.stream);
        bytes.put_slice(&self.payload);
        bytes
    }

    const fn has_fields(&self) -> bool {
        matches!(self.kind, HEADERS | PUSH_PROMISE | CONTINUATION)
    }
}

/// Decodes frames, and removes the added fields.
fn decode(mut bytes: &[u8]) -> Vec<Frame> {
    let mut frames = Vec::new();
    while !bytes.is_empty() {
        let length = bytes.get_uint(3) as usize;
        assert!(length <= MAX_PAYLOAD_BYTES, "the receiver would reject a frame as too long");
        let kind = bytes.get_u8();
        let flags = bytes.get_u8();
        let stream = bytes.get_u32();
        let mut frame = Frame { kind, flags, stream, payload: bytes[..length].to_vec() };
        bytes.advance(length);
        let tag_at = length.saturating_sub(TAG_BYTES);
        if frame.has_fields() && frame.payload[tag_at..].starts_with(TAG_START) {
            frame.payload.truncate(tag_at);
        }
        frames.push(frame);
    }
    frames
}

/// Whether each header block ends before any other frame. If not, `h2` closes the connection.
fn has_whole_header_blocks(frames: &[Frame]) -> bool {
    let mut is_in_block = false;
    for frame in frames {
        if is_in_block != (frame.kind == CONTINUATION) {
            return false;
        }
        is_in_block = frame.has_fields() && frame.flags & END_HEADERS == 0;
    }
    !is_in_block
}

/// The bytes of each stream, divided at the frames that must not overtake any of them.
fn contents(frames: &[Frame]) -> BTreeMap<(u32, usize), Vec<u8>> {
    let mut contents = BTreeMap::<(u32, usize), Vec<u8>>::new();
    let mut n_barriers = BTreeMap::<u32, usize>::new();
    for frame in frames {
        let n_before = n_barriers.entry(frame.stream).or_default();
        let is_plain = frame.kind == DATA && frame.flags & (END_STREAM | PADDED) == 0;
        if !is_plain && matches!(frame.kind, DATA | HEADERS | RST_STREAM) {
            *n_before += 1;
        }
        if frame.kind == DATA && !frame.payload.is_empty() {
            contents.entry((frame.stream, *n_before)).or_default().extend(&frame.payload);
        }
    }
    contents
}

/// The receiving end of a connection.
struct Connection {
    coalescer: Coalescer,
    arrived: Rc<RefCell<VecDeque<u8>>>,
    rewritten: Coalesced<Socket>,
    bodies: BTreeMap<u32, CoalescedBody<EmptyBody>>,
    buffer: Vec<u8>,
    output: Vec<u8>,
}

impl Connection {
    fn new(read_bytes: usize) -> Connection {
        let coalescer = Coalescer::default();
        let arrived = Rc::new(RefCell::new(VecDeque::new()));
        Connection {
            rewritten: coalescer.client(Socket(Rc::clone(&arrived))),
            coalescer,
            arrived,
            bodies: BTreeMap::new(),
            buffer: vec![0; read_bytes],
            output: Vec::new(),
        }
    }

    /// Lets bytes arrive, and reads all that the rewriter gives out.
    fn receive(&mut self, bytes: &[u8]) {
        self.arrived.borrow_mut().extend(bytes);
        let mut context = Context::from_waker(Waker::noop());
        loop {
            let mut buffer = ReadBuf::new(&mut self.buffer);
            if Pin::new(&mut self.rewritten).poll_read(&mut context, &mut buffer).is_pending() {
                return;
            }
            assert!(!buffer.filled().is_empty(), "an open connection seems to have ended");
            self.output.extend_from_slice(buffer.filled());
        }
    }

    /// Gives a stream a busy reader, lets that wait, or drops it.
    fn change_reader(&mut self, stream: u32, choice: u8) {
        match choice % 3 {
            0 => {
                self.bodies.remove(&stream);
                let mut headers = HeaderMap::new();
                headers
                    .insert("proglog-stream", format!("{stream:016x}").parse().expect("a value"));
                self.bodies.insert(stream, self.coalescer.body(&mut headers, EmptyBody));
            }
            1 => {
                if let Some(body) = self.bodies.get_mut(&stream) {
                    let mut context = Context::from_waker(Waker::noop());
                    assert!(Pin::new(body).poll_frame(&mut context).is_pending());
                }
            }
            _ => drop(self.bodies.remove(&stream)),
        }
    }
}

struct Socket(Rc<RefCell<VecDeque<u8>>>);

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut arrived = self.0.borrow_mut();
        let (front, _) = arrived.as_slices();
        let n_bytes = front.len().min(buffer.remaining());
        buffer.put_slice(&front[..n_bytes]);
        arrived.drain(..n_bytes);
        if n_bytes == 0 { Poll::Pending } else { Poll::Ready(Ok(())) }
    }
}

/// A body whose reader has consumed all that there is.
struct EmptyBody;

impl Body for EmptyBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<hyper::body::Frame<Bytes>, Infallible>>> {
        Poll::Pending
    }
}
