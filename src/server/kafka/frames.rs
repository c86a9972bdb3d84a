//! Splits the input of a connection into requests. Each request is preceded by its length in four bytes.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, timeout_at};

use crate::server::limits::byte_budget::{ByteBudget, Reservation};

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
}

impl<'a> FrameReader<'a> {
    pub(super) fn new(budget: &'a ByteBudget, timeout: Duration) -> FrameReader<'a> {
        // The limit is over a century, but small enough that adding it to an `Instant` can't overflow.
        let timeout = timeout.min(Duration::from_secs(u32::MAX.into()));
        FrameReader { buffer: BytesMut::new(), budget, timeout, deadline: None, reservation: None }
    }

    /// The next request; `None` if the client has closed the connection.
    pub(super) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        max_bytes: usize,
    ) -> io::Result<Option<Frame>> {
        loop {
            let length =
                self.buffer.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
            let end = length.map_or(4, |length| 4 + length);
            if end > 4 + max_bytes {
                return Err(io::Error::new(io::ErrorKind::InvalidData, self.too_long(max_bytes)));
            }
            if length.is_some() && self.buffer.len() >= end {
                return Ok(Some(self.take(end)));
            }
            let n_read = match self.buffer.is_empty() {
                true => self.read(stream, end).await?,
                false => {
                    let deadline =
                        *self.deadline.get_or_insert_with(|| Instant::now() + self.timeout);
                    timeout_at(deadline, self.read(stream, end)).await??
                }
            };
            if n_read == 0 {
                return Ok(None);
            }
        }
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
