//! Batches the writes of an HTTP/2 connection. The requests or responses of a whole group then take one system call,
//! instead of one or two each.
//!
//! The HTTP/2 library `h2` flushes after each frame, and the task of a connection runs as soon as it has one. So a
//! flush after new bytes is postponed until the other tasks that are ready have run: the connection's task is woken
//! for another turn, and if that writes nothing new, the bytes are sent. This relies on `h2` flushing in every turn,
//! even without new frames.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// The size of the buffer. Longer writes are sent directly.
const BUFFER_BYTES: usize = 16 << 10;

/// The most flushes in a row that are postponed, if each turn writes something new.
const MAX_POSTPONED: u32 = 16;

/// Gathers writes, and sends them when a flush finds nothing new, when enough flushes were postponed, or when the
/// buffer is full. Reads aren't changed.
#[derive(Debug)]
pub(crate) struct SharedWrite<S> {
    stream: BufWriter<S>,
    /// Whether something was received. Until then the other side may wait for the first bytes, so they are sent at
    /// once.
    has_received: bool,
    /// Whether something was written since the last flush.
    has_new_bytes: bool,
    /// The number of flushes that were postponed since bytes were last sent.
    n_postponed: u32,
}

impl<S: AsyncWrite> SharedWrite<S> {
    pub(crate) fn new(stream: S) -> SharedWrite<S> {
        let stream = BufWriter::with_capacity(BUFFER_BYTES, stream);
        SharedWrite { stream, has_received: false, has_new_bytes: false, n_postponed: 0 }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for SharedWrite<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.has_received = true;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SharedWrite<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.has_new_bytes = true;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.has_new_bytes = true;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_new = std::mem::take(&mut self.has_new_bytes);
        let may_wait = self.has_received && self.n_postponed < MAX_POSTPONED;
        if is_new && may_wait && !self.stream.buffer().is_empty() {
            self.n_postponed += 1;
            context.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        self.n_postponed = 0;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    /// Creates a stream that has received something.
    async fn opened() -> (SharedWrite<DuplexStream>, DuplexStream) {
        let (near, mut far) = duplex(1 << 20);
        let mut stream = SharedWrite::new(near);
        far.write_u8(0).await.expect("written");
        stream.read_u8().await.expect("read");
        (stream, far)
    }

    #[tokio::test]
    async fn frames_of_one_turn_leave_together() {
        let (mut stream, mut far) = opened().await;
        let mut received = [0; 16];
        for frame in ["one ", "two "] {
            stream.write_all(frame.as_bytes()).await.expect("written");
            stream.flush().await.expect("flushed");
            assert!(far.read(&mut received).now_or_never().is_none(), "it waits for others");
        }
        stream.flush().await.expect("flushed");
        let n_bytes = far.read(&mut received).now_or_never().expect("it has left");
        assert_eq!(&received[..n_bytes.expect("read")], b"one two ");
    }

    #[tokio::test]
    async fn new_frames_delay_others_only_for_some_turns() {
        let (mut stream, mut far) = opened().await;
        let mut n_frames = 0;
        while far.read_u8().now_or_never().is_none() {
            stream.write_all(b"a").await.expect("written");
            stream.flush().await.expect("flushed");
            n_frames += 1;
        }
        assert_eq!(n_frames, MAX_POSTPONED + 1);
    }

    #[tokio::test]
    async fn a_postponed_flush_is_made_up_for() {
        let (mut stream, mut far) = opened().await;
        stream.write_all(b"frame").await.expect("written");
        // This is what a connection does: it flushes in each turn, and only gets one when it is woken.
        tokio::spawn(poll_fn(move |context| {
            ready!(Pin::new(&mut stream).poll_flush(context)).expect("flushed");
            Poll::<()>::Pending
        }));
        let mut received = [0; 5];
        far.read_exact(&mut received).await.expect("all of it");
        assert_eq!(&received, b"frame");
    }

    #[tokio::test]
    async fn the_first_and_the_last_bytes_are_sent_at_once() {
        let (near, mut far) = duplex(100);
        let mut stream = SharedWrite::new(near);
        let mut received = [0; 5];
        stream.write_all(b"hello").await.expect("written");
        stream.flush().await.expect("flushed");
        far.read_exact(&mut received).now_or_never().expect("at once").expect("read");
        far.write_u8(0).await.expect("written");
        stream.read_u8().await.expect("read");
        stream.write_all(b"leave").await.expect("written");
        stream.flush().await.expect("flushed");
        stream.shutdown().await.expect("closed");
        far.read_exact(&mut received).now_or_never().expect("at once").expect("read");
        assert_eq!(&received, b"leave");
    }
}
