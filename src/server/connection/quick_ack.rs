//! Acknowledges received bytes at once while the rest of a request is missing.
//!
//! A client that leaves Nagle's algorithm on holds back the end of a request until the bytes before it are
//! acknowledged. Linux delays that ACK by 40 ms, in the hope that a response will carry it. A request that arrives
//! whole needs no such ACK, and costs no system call here.

use std::io;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use memchr::memmem;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use super::peer::PeerStream;
use super::send_queue::TcpTransport;
use crate::platform;

/// A stream whose socket can send an ACK now.
pub(crate) trait Acknowledge {
    fn acknowledge(&mut self);
}

impl Acknowledge for TcpStream {
    fn acknowledge(&mut self) {
        // A failure only leaves the ACK delayed.
        let _ = platform::acknowledge_now(self);
    }
}

impl Acknowledge for PeerStream {
    fn acknowledge(&mut self) {
        let _ = platform::acknowledge_now(self.socket());
    }
}

impl<S: Acknowledge> Acknowledge for TlsStream<S> {
    fn acknowledge(&mut self) {
        self.get_mut().0.acknowledge();
    }
}

/// Follows the bytes of a protocol far enough to tell whether the client has more to send. A wrong answer costs only
/// time, so nothing is validated.
pub(crate) trait Framing {
    fn feed(&mut self, bytes: &[u8]);

    fn is_incomplete(&self) -> bool;
}

/// Sends an ACK when a read has to wait within a request. Over TLS there are two of these, below and above it.
#[derive(Debug)]
pub(crate) struct QuickAck<S, F> {
    stream: S,
    framing: F,
    /// Whether bytes have arrived since the last ACK that was sent here.
    has_received: bool,
}

impl<S, F> QuickAck<S, F> {
    pub(crate) const fn new(stream: S, framing: F) -> QuickAck<S, F> {
        QuickAck { stream, framing, has_received: false }
    }
}

impl<S: Acknowledge, F> Acknowledge for QuickAck<S, F> {
    fn acknowledge(&mut self) {
        if mem::take(&mut self.has_received) {
            self.stream.acknowledge();
        }
    }
}

impl<S: TcpTransport, F> TcpTransport for QuickAck<S, F> {
    fn socket(&self) -> &TcpStream {
        self.stream.socket()
    }
}

impl<S: AsyncRead + Acknowledge + Unpin, F: Framing + Unpin> AsyncRead for QuickAck<S, F> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let n_before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        let received = &buffer.filled()[n_before..];
        if !received.is_empty() {
            self.framing.feed(received);
            self.has_received = true;
        } else if read.is_pending() && self.framing.is_incomplete() {
            self.acknowledge();
        }
        read
    }
}

impl<S: AsyncWrite + Unpin, F: Unpin> AsyncWrite for QuickAck<S, F> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Frames that have their length in a header of `N` bytes.
#[derive(Debug)]
pub(crate) struct LengthFrames<const N: usize> {
    /// Reads a header: the bytes that follow it, and whether the request goes on in another frame.
    parse: fn([u8; N]) -> (u32, bool),
    header: [u8; N],
    n_header_bytes: usize,
    /// The bytes that are missing behind the last complete header.
    n_missing: usize,
    is_continued: bool,
}

impl<const N: usize> LengthFrames<N> {
    const fn new(parse: fn([u8; N]) -> (u32, bool)) -> LengthFrames<N> {
        LengthFrames { parse, header: [0; N], n_header_bytes: 0, n_missing: 0, is_continued: false }
    }
}

pub(crate) fn tls_records() -> LengthFrames<5> {
    LengthFrames::new(|[.., high, low]| (u16::from_be_bytes([high, low]).into(), false))
}

pub(crate) fn kafka_requests() -> LengthFrames<4> {
    LengthFrames::new(|length| (u32::from_be_bytes(length), false))
}

/// A short DATA frame counts as complete even if its stream stays open, since it ends a message of a streaming call.
pub(crate) fn http2_frames() -> LengthFrames<9> {
    const PREFACE_BYTES: usize = 24;
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const END_STREAM: u8 = 1;
    const FULL_FRAME_BYTES: u32 = 16 << 10;

    let frames = LengthFrames::new(|[high, middle, low, kind, flags, ..]: [u8; 9]| {
        let length = u32::from_be_bytes([0, high, middle, low]);
        let needs_more = kind == HEADERS || kind == DATA && length >= FULL_FRAME_BYTES;
        (length, needs_more && flags & END_STREAM == 0)
    });
    LengthFrames { n_missing: PREFACE_BYTES, ..frames }
}

impl<const N: usize> Framing for LengthFrames<N> {
    fn feed(&mut self, mut bytes: &[u8]) {
        loop {
            let n_skipped = self.n_missing.min(bytes.len());
            self.n_missing -= n_skipped;
            bytes = &bytes[n_skipped..];

            let n_taken = (N - self.n_header_bytes).min(bytes.len());
            self.header[self.n_header_bytes..][..n_taken].copy_from_slice(&bytes[..n_taken]);
            self.n_header_bytes += n_taken;
            bytes = &bytes[n_taken..];
            if self.n_header_bytes < N {
                return;
            }

            let (length, is_continued) = (self.parse)(self.header);
            self.n_header_bytes = 0;
            self.n_missing = length as usize;
            self.is_continued = is_continued;
        }
    }

    fn is_incomplete(&self) -> bool {
        self.n_header_bytes > 0 || self.n_missing > 0 || self.is_continued
    }
}

/// Requests of HTTP/1. hyper parses each header before it reads again, and [`BodyLength`] passes on what it has found.
#[derive(Debug, Default)]
pub(crate) struct HttpRequests {
    pub(crate) body_length: BodyLength,
    /// The bytes that have arrived behind the newest header. `None` while that is incomplete.
    n_body_bytes: Option<u64>,
    /// Whether the last bytes were those that end a body in chunks.
    has_last_chunk: bool,
}

/// The length of the newest request's body. The connection's stream and its service share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct BodyLength(Arc<AtomicU64>);

/// The length of a body that comes in chunks.
const CHUNKED: u64 = u64::MAX;

impl BodyLength {
    pub(crate) fn set(&self, n_bytes: Option<u64>) {
        self.0.store(n_bytes.unwrap_or(CHUNKED), Ordering::Relaxed);
    }
}

impl Framing for HttpRequests {
    fn feed(&mut self, bytes: &[u8]) {
        const HEADER_END: &[u8] = b"\r\n\r\n";

        self.n_body_bytes = match self.n_body_bytes {
            Some(n_bytes) if self.is_incomplete() => Some(n_bytes + bytes.len() as u64),
            _ => memmem::find(bytes, HEADER_END)
                .map(|at| (bytes.len() - at - HEADER_END.len()) as u64),
        };
        self.has_last_chunk = bytes == b"0\r\n\r\n" || bytes.ends_with(b"\n0\r\n\r\n");
    }

    fn is_incomplete(&self) -> bool {
        match (self.n_body_bytes, self.body_length.0.load(Ordering::Relaxed)) {
            (None, _) => true,
            (Some(_), CHUNKED) => !self.has_last_chunk,
            (Some(n_bytes), length) => n_bytes < length,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    /// A socket that has the bytes which a test has put there, and counts its ACKs.
    #[derive(Default)]
    struct Socket {
        unread: Vec<u8>,
        n_acks: usize,
    }

    impl Acknowledge for Socket {
        fn acknowledge(&mut self) {
            self.n_acks += 1;
        }
    }

    impl AsyncRead for Socket {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            if self.unread.is_empty() {
                return Poll::Pending;
            }
            buffer.put_slice(&mem::take(&mut self.unread));
            Poll::Ready(Ok(()))
        }
    }

    /// Delivers bytes, and reads until the socket has been found empty twice. Returns the number of ACKs for them.
    fn acks_for<F: Framing + Unpin>(stream: &mut QuickAck<Socket, F>, bytes: &[u8]) -> usize {
        stream.stream.unread = bytes.to_vec();
        let context = &mut Context::from_waker(Waker::noop());
        for _ in 0..3 {
            let _ = Pin::new(&mut *stream).poll_read(context, &mut ReadBuf::new(&mut [0; 20_000]));
        }
        mem::take(&mut stream.stream.n_acks)
    }

    /// A request gets one ACK wherever it is cut, and none if it arrives whole, alone or with another.
    #[track_caller]
    fn assert_acks_only_a_part<F: Framing + Unpin>(
        stream: &mut QuickAck<Socket, F>,
        request: &[u8],
    ) {
        for cut in 1..request.len() {
            assert_eq!(acks_for(stream, &request[..cut]), 1, "the first {cut} bytes");
            assert_eq!(acks_for(stream, &request[cut..]), 0, "the bytes from {cut} on");
        }
        assert_eq!(acks_for(stream, request), 0);
        assert_eq!(acks_for(stream, &request.repeat(2)), 0);
    }

    fn of<F>(framing: F) -> QuickAck<Socket, F> {
        QuickAck::new(Socket::default(), framing)
    }

    #[test]
    fn only_a_part_of_a_frame_is_acknowledged_at_once() {
        assert_acks_only_a_part(&mut of(kafka_requests()), b"\0\0\0\x07request");
        assert_acks_only_a_part(&mut of(tls_records()), b"\x17\x03\x03\0\x06record");
    }

    #[test]
    fn a_grpc_call_is_incomplete_until_its_message_has_ended() {
        let stream = &mut of(http2_frames());
        assert_eq!(acks_for(stream, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), 0);
        let headers = b"\0\0\x01\x01\x04\0\0\0\x01h";
        assert_acks_only_a_part(stream, &[headers, &b"\0\0\x02\0\x01\0\0\0\x01ab"[..]].concat());

        let full_frame = [&b"\0\x40\0\0\0\0\0\0\x01"[..], &[0; 16 << 10]].concat();
        assert_eq!(acks_for(stream, &full_frame), 1);
        assert_eq!(acks_for(stream, b"\0\0\x02\0\0\0\0\0\x01ab"), 0, "a message of a stream");
    }

    #[test]
    fn an_http_request_is_incomplete_until_its_body_has_ended() {
        let stream = &mut of(HttpRequests::default());
        stream.framing.body_length.set(Some(4));
        for (bytes, n_acks) in [
            ("POST / HTTP/1.1\r\n\r\nbody", 0),
            ("POST / HTTP/1.1\r\n", 1),
            ("Host: a\r\n\r\n", 1),
            ("bo", 1),
            ("dy", 0),
        ] {
            assert_eq!(acks_for(stream, bytes.as_bytes()), n_acks, "{bytes}");
        }

        stream.framing.body_length.set(None);
        assert_eq!(acks_for(stream, b"POST / HTTP/1.1\r\n\r\n1\r\na\r\n"), 1);
        assert_eq!(acks_for(stream, b"0\r\n\r\n"), 0);
        assert_eq!(acks_for(stream, b"POST / HTTP/1.1\r\n\r\n1\r\na\r\n0\r\n\r\n"), 0);
    }
}
