//! Ends the connection with a reset if a response can't be completed.
//!
//! Over HTTP/1.0, which nginx speaks to its backends by default, a response of unknown length ends where its connection
//! ends. So a truncated one would look complete to the client and to every proxy on the way. Therefore `SO_LINGER` is
//! set to 0 before such a response begins, which makes a close send a TCP reset, and is cleared once all of it is sent.
//! The kernel honours that however the connection ends, even if this process is killed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Frame, SizeHint};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::send_queue::{TcpTransport, poll_sent};

/// The connection may close normally: no response of unknown length is being sent.
const COMPLETE: u8 = 0;
/// A response of unknown length is being sent.
const SENDING: u8 = 1;
/// hyper has taken the end of that response, and has yet to write it.
const ENDED: u8 = 2;
/// The response has failed. What came before the failure has yet to be sent.
const FAILED: u8 = 3;
/// All that came before the failure is sent, so the connection may be reset.
const MAY_RESET: u8 = 4;

/// The state of the response that a connection is sending. The connection's stream and the response's body share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResponseProgress(Arc<AtomicU8>);

impl ResponseProgress {
    fn get(&self) -> u8 {
        self.0.load(Ordering::Acquire)
    }

    fn set(&self, state: u8) {
        self.0.store(state, Ordering::Release);
    }

    /// Wraps the body of the next response, to follow its state.
    pub(crate) fn track<B: Body>(&self, body: B) -> TrackedBody<B> {
        // A client that knows the length notices by itself that something is missing.
        if body.size_hint().exact().is_none() {
            self.set(SENDING);
        }
        TrackedBody { body, failure: None, progress: self.clone() }
    }
}

/// The body of a response. It holds a failure back until all that came before is sent: hyper ends the connection at a
/// failure, and drops what it has yet to send.
#[derive(Debug)]
pub(crate) struct TrackedBody<B: Body> {
    body: B,
    failure: Option<B::Error>,
    progress: ResponseProgress,
}

impl<B: Body> Drop for TrackedBody<B> {
    fn drop(&mut self) {
        // If the whole connection is dropped, nothing is written after this, so the reset stays set.
        if self.progress.get() == SENDING {
            self.progress.set(ENDED);
        }
    }
}

impl<B: Body<Error: Unpin> + Unpin> Body for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        if self.failure.is_none() {
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Err(failure)) => self.failure = Some(failure),
                frame => return Poll::Ready(frame),
            }
            self.progress.set(FAILED);
            // Has the connection polled again, which then flushes its stream.
            context.waker().wake_by_ref();
        }
        if self.progress.get() == MAY_RESET {
            return Poll::Ready(self.failure.take().map(Err));
        }
        Poll::Pending
    }

    fn is_end_stream(&self) -> bool {
        self.failure.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The stream of a connection, which ends with a reset while a response is incomplete.
#[derive(Debug)]
pub(crate) struct ResettingStream<S> {
    stream: S,
    progress: ResponseProgress,
    /// Whether the socket is set to end with a reset.
    resets: bool,
}

impl<S: TcpTransport> ResettingStream<S> {
    pub(crate) const fn new(stream: S, progress: ResponseProgress) -> ResettingStream<S> {
        ResettingStream { stream, progress, resets: false }
    }

    /// Sets whether a close sends a reset, by `SO_LINGER` with a timeout of 0.
    fn set_reset(&mut self, resets: bool) -> io::Result<()> {
        if self.resets != resets {
            let linger = resets.then_some(Duration::ZERO);
            SockRef::from(self.stream.socket()).set_linger(linger)?;
            self.resets = resets;
        }
        Ok(())
    }

    fn before_write(&mut self) -> io::Result<()> {
        if self.progress.get() == COMPLETE { Ok(()) } else { self.set_reset(true) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ResettingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + TcpTransport + Unpin> AsyncWrite for ResettingStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.before_write()?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.before_write()?;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper calls this when it has nothing left to write.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        match self.progress.get() {
            ENDED => {
                self.progress.set(COMPLETE);
                self.set_reset(false)?;
            }
            FAILED => {
                self.set_reset(true)?;
                ready!(poll_sent(self.stream.socket(), context))?;
                self.progress.set(MAY_RESET);
                context.waker().wake_by_ref();
            }
            _ => {}
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
