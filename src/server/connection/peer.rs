//! Lets a waiting request detect that its client has disconnected.
//!
//! hyper is set to serve clients that have half-closed, so it doesn't report a client that is gone. A long poll would
//! outlive its client.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::send_queue::TcpTransport;
use crate::platform::has_hung_up;

/// A TCP stream. It is closed when this and all its [`Peer`]s are dropped.
#[derive(Debug)]
pub(crate) struct PeerStream(Arc<TcpStream>);

/// The client at the other end.
#[derive(Clone, Debug)]
pub(crate) struct Peer(Arc<TcpStream>);

impl PeerStream {
    pub(crate) fn new(stream: TcpStream) -> PeerStream {
        PeerStream(Arc::new(stream))
    }

    pub(crate) fn peer(&self) -> Peer {
        Peer(Arc::clone(&self.0))
    }
}

impl TcpTransport for PeerStream {
    fn socket(&self) -> &TcpStream {
        &self.0
    }
}

impl Peer {
    pub(crate) fn has_hung_up(&self) -> bool {
        has_hung_up(&self.0)
    }

    /// Waits until the client has half-closed. Never returns if the client has already sent its next request, since the
    /// end can't be seen past that.
    pub(crate) async fn gone(&self) {
        if let Ok(1..) = self.0.peek(&mut [0]).await {
            pending::<()>().await;
        }
    }
}

/// Waits until the client has disconnected. Never returns if `peer` is `None`.
pub(crate) async fn gone(peer: Option<&Peer>) {
    match peer {
        Some(peer) => peer.gone().await,
        None => pending().await,
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.socket().poll_read_ready(context))?;
            let n_before = buffer.filled().len();
            // A short read has emptied the socket. Saying so saves the system call that would find that out.
            let read = self.socket().try_io(Interest::READABLE, || {
                match self.socket().try_read_buf(buffer)? {
                    1.. if buffer.remaining() > 0 => Err(io::ErrorKind::WouldBlock.into()),
                    _ => Ok(()),
                }
            });
            match read {
                _ if buffer.filled().len() > n_before => return Poll::Ready(Ok(())),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return Poll::Ready(read),
            }
        }
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        poll_try(self.socket(), context, |socket| socket.try_write(bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        poll_try(self.socket(), context, |socket| socket.try_write_vectored(slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Does nothing: all is written, and hyper drops the stream next, which closes it.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Writes once the socket accepts bytes.
fn poll_try(
    socket: &TcpStream,
    context: &mut Context<'_>,
    write: impl Fn(&TcpStream) -> io::Result<usize>,
) -> Poll<io::Result<usize>> {
    loop {
        ready!(socket.poll_write_ready(context))?;
        match write(socket) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            written => return Poll::Ready(written),
        }
    }
}
