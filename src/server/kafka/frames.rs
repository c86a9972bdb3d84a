//! Reads the requests of a connection, and writes its responses. Each is preceded by its length in four bytes.

use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::wire::kafka::oversized::{MAX_OVERSIZED_BYTES, OversizedRequest};
use crate::wire::kafka::reader::Malformed;
use crate::wire::kafka::writer::Writer;

/// The size of the read buffer. A request up to this size needs no reservation, so heartbeats never wait for memory.
pub(super) const BUFFER_BYTES: usize = 16 << 10;

/// The bytes of a request, and their reservation in the budget for requests.
pub(super) type Frame = (Bytes, Reservation);

/// Reads length-prefixed requests. All methods are cancel safe.
pub(super) struct FrameReader<'a> {
    buffer: BytesMut,
    budget: &'a ByteBudget,
    timeout: Duration,
    /// When the request that is arriving has to be complete.
    deadline: Option<Instant>,
    reservation: Option<Reservation>,
    /// The request that is arriving, if it is too long to be kept whole.
    oversized: Option<OversizedRequest>,
}

impl<'a> FrameReader<'a> {
    pub(super) fn new(budget: &'a ByteBudget, timeout: Duration) -> FrameReader<'a> {
        // The limit is over a century, but small enough that adding it to an `Instant` can't overflow.
        let timeout = timeout.min(Duration::from_secs(u32::MAX.into()));
        FrameReader {
            buffer: BytesMut::new(),
            budget,
            timeout,
            deadline: None,
            reservation: None,
            oversized: None,
        }
    }

    /// The next request; `None` if the client has closed the connection. A produce request of more than `max_bytes` is
    /// shortened. A client that hasn't logged in may send only what fits the buffer.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        max_bytes: usize,
        is_logged_in: bool,
    ) -> io::Result<Option<Frame>> {
        let limit =
            if is_logged_in { max_bytes.max(MAX_OVERSIZED_BYTES) } else { BUFFER_BYTES - 4 };
        while self.oversized.is_none() {
            let length =
                self.buffer.first_chunk().map_or(0, |length| u32::from_be_bytes(*length) as usize);
            let end = 4 + length;
            if length > limit {
                return Err(io::Error::new(io::ErrorKind::InvalidData, self.too_long(limit)));
            }
            if is_logged_in && length > max_bytes {
                self.buffer.advance(4);
                self.oversized = Some(OversizedRequest::new(length, max_bytes));
                break;
            }

            if self.buffer.len() >= end {
                return Ok(Some(self.take(end)));
            }
            let n_read = match self.buffer.is_empty() {
                true => self.read(stream, end).await?,
                false => timeout_at(self.deadline(), self.read(stream, end)).await??,
            };
            if n_read == 0 {
                return Ok(None);
            }
        }

        timeout_at(self.deadline(), self.read_oversized(stream, max_bytes)).await?
    }

    fn deadline(&mut self) -> Instant {
        *self.deadline.get_or_insert_with(|| Instant::now() + self.timeout)
    }

    /// Reads the rest of the request that is being shortened, one buffer at a time.
    async fn read_oversized(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        max_bytes: usize,
    ) -> io::Result<Option<Frame>> {
        while let Some(request) = &mut self.oversized {
            let n_used = request.feed(&self.buffer).map_err(|Malformed(reason)| {
                let message = format!("a request has more than {max_bytes} bytes, and {reason}");
                io::Error::new(io::ErrorKind::InvalidData, message)
            })?;
            self.buffer.advance(n_used);
            if request.kept.len() > BUFFER_BYTES && self.reservation.is_none() {
                self.reservation = Some(self.budget.reserve(max_bytes).await);
            }
            if request.is_complete() {
                break;
            }
            if self.read(stream, 0).await? == 0 {
                return Ok(None);
            }
        }
        Ok(self.oversized.take().map(|request| self.finish(request.kept.into())))
    }

    /// Reads more of a request that ends at `end`.
    async fn read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        end: usize,
    ) -> io::Result<usize> {
        // Memory is reserved only once a full buffer of the request has arrived. The length alone can't be trusted,
        // because it may be the first bytes of another protocol.
        let end = if self.buffer.len() < BUFFER_BYTES { end.min(BUFFER_BYTES) } else { end };
        if end > BUFFER_BYTES && self.reservation.is_none() {
            self.reservation = Some(self.budget.reserve(end).await);
        }
        if self.buffer.capacity() < end.max(BUFFER_BYTES / 4) {
            // Requests in flight may share the old buffer. A long request gets a buffer of its exact size, which is
            // freed with it.
            let mut buffer = BytesMut::with_capacity(end.max(BUFFER_BYTES));
            buffer.extend_from_slice(&self.buffer);
            self.buffer = buffer;
        }
        stream.read_buf(&mut self.buffer).await
    }

    fn take(&mut self, end: usize) -> Frame {
        let mut request = self.buffer.split_to(end).freeze();
        request.advance(4);
        if self.buffer.capacity() == 0 {
            self.buffer = BytesMut::new();
        }
        self.finish(request)
    }

    fn finish(&mut self, request: Bytes) -> Frame {
        self.deadline = None;
        (request, self.reservation.take().unwrap_or_default())
    }

    fn too_long(&self, max_bytes: usize) -> String {
        match self.buffer[..] {
            [0x16, 0x03, ..] => {
                "the client speaks TLS, but this listener doesn't: see --tls-cert and --kafka-security".to_owned()
            }
            _ => format!(
                "a request has more than {max_bytes} bytes, \
                 or the client doesn't speak Kafka's protocol"
            ),
        }
    }

    /// Waits until the client has closed the connection. This reads ahead only as far as the buffer has room, so it
    /// never returns if the client has sent more than that before closing.
    pub(super) async fn closed(&mut self, stream: &mut (impl AsyncRead + Unpin)) {
        while self.buffer.len() < BUFFER_BYTES / 4 {
            if !matches!(self.read(stream, 0).await, Ok(1..)) {
                return;
            }
        }
        std::future::pending().await
    }
}

/// Finishes a response, and writes all its parts.
pub(super) async fn write_response(
    stream: &mut (impl AsyncWrite + Unpin),
    mut response: Writer,
) -> io::Result<()> {
    let mut parts = response.finish().parts();
    let mut unwritten = &mut parts[..];
    while !unwritten.is_empty() {
        match stream.write_vectored(unwritten).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            n_bytes => IoSlice::advance_slices(&mut unwritten, n_bytes),
        }
    }
    response.recycle();
    Ok(())
}
