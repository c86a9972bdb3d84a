//! A stream whose reads fail if the client doesn't send in time. What has to arrive by when depends on the protocol, so
//! each protocol has a rule of its own.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Decides when a client has to send.
pub(crate) trait DeadlineRule {
    /// Returns the deadline that applies now, if any. Called after every attempt to read, with the bytes that it got.
    /// The deadline is polled only while the read is pending.
    fn after_read(&mut self, received: &[u8]) -> Option<&mut Pin<Box<Sleep>>>;
}

/// Fails reads once the deadline of `rule` has passed. Writes are not affected.
#[derive(Debug)]
pub(crate) struct ReadDeadline<S, R> {
    stream: S,
    rule: R,
}

impl<S, R> ReadDeadline<S, R> {
    pub(crate) const fn new(stream: S, rule: R) -> ReadDeadline<S, R> {
        ReadDeadline { stream, rule }
    }
}

impl<S: AsyncRead + Unpin, R: DeadlineRule + Unpin> AsyncRead for ReadDeadline<S, R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let n_before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match self.rule.after_read(&buffer.filled()[n_before..]) {
            Some(deadline) if read.is_pending() => {
                ready!(deadline.as_mut().poll(context));
                Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
            }
            _ => read,
        }
    }
}

impl<S: AsyncWrite + Unpin, R: Unpin> AsyncWrite for ReadDeadline<S, R> {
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

// Times out an HTTP/2 client that doesn't send its connection preface: hyper would wait for it forever.

/// The length of the client's connection preface (RFC 9113, section 3.4).
pub(super) const PREFACE_BYTES: usize = 24;

/// Gives the preface a limited time.
#[derive(Debug)]
pub(crate) struct PrefaceDeadline {
    n_missing: usize,
    /// Boxed, so that this type is `Unpin`.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl PrefaceDeadline {
    pub(crate) fn new(limit: Duration) -> PrefaceDeadline {
        PrefaceDeadline { n_missing: PREFACE_BYTES, deadline: Some(Box::pin(sleep(limit))) }
    }
}

impl DeadlineRule for PrefaceDeadline {
    fn after_read(&mut self, received: &[u8]) -> Option<&mut Pin<Box<Sleep>>> {
        self.n_missing = self.n_missing.saturating_sub(received.len());
        if self.n_missing == 0 {
            self.deadline = None;
        }
        self.deadline.as_mut()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::ReadDeadline;
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_client_that_begins_slowly_is_cut_off() {
        let (mut client, server) = duplex(100);
        let mut server = ReadDeadline::new(server, PrefaceDeadline::new(LIMIT));
        client.write_all(b"PRI * HTTP").await.expect("sent");
        let mut preface = [0; PREFACE_BYTES];
        let read = server.read_exact(&mut preface).await;
        assert_eq!(read.expect_err("too slow").kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_may_be_silent_after_the_preface() {
        let (mut client, server) = duplex(100);
        let mut server = ReadDeadline::new(server, PrefaceDeadline::new(LIMIT));
        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("sent");
        let mut preface = [0; PREFACE_BYTES];
        server.read_exact(&mut preface).await.expect("the preface");
        let later = async {
            sleep(3 * LIMIT).await;
            client.write_all(b"x").await.expect("sent");
        };
        let mut rest = [0; 1];
        let (read, ()) = tokio::join!(server.read_exact(&mut rest), later);
        read.expect("what came later");
    }
}
