//! Waits until the kernel has sent all that was written to a socket. A reset discards what it hasn't sent.

use std::io;
use std::task::{Context, Poll, ready};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use crate::platform;

/// A stream that runs over a TCP socket.
pub(crate) trait TcpTransport {
    fn socket(&self) -> &TcpStream;
}

impl TcpTransport for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

impl<S: TcpTransport> TcpTransport for TlsStream<S> {
    fn socket(&self) -> &TcpStream {
        self.get_ref().0.socket()
    }
}

/// Ready once the socket's send queue is empty. The queue holds little from then on, which makes writes slow, so this
/// is for a socket that is about to close.
pub(crate) fn poll_sent(socket: &TcpStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
    platform::hold_writes_until_sent(socket)?;
    loop {
        ready!(socket.poll_write_ready(context))?;
        // The runtime may have cached that the socket was writable before the option was set. So ask the kernel.
        match socket.try_io(Interest::WRITABLE, || is_writable(socket)) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            sent => return Poll::Ready(sent),
        }
    }
}

fn is_writable(socket: &TcpStream) -> io::Result<()> {
    let no_wait = Timespec { tv_sec: 0, tv_nsec: 0 };
    let n_ready = poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&no_wait))?;
    if n_ready == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
}
