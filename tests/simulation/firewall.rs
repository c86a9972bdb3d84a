//! A filter in front of a node's peer port. It holds back what a faulty path would lose, as TCP does until it heals.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::TcpStream;

use crate::world::World;

/// The longest write that passes a path which loses large packets.
pub(crate) const MTU: usize = 1200;

const RETRANSMISSION: Duration = Duration::from_millis(200);

/// An incoming connection.
pub(crate) struct Filtered {
    stream: TcpStream,
    world: World,
    /// The names of the caller and of this node.
    path: (String, &'static str),
    /// The next write of the caller.
    arrived: Vec<u8>,
    retransmission: Option<Pin<Box<Sleep>>>,
}

impl Filtered {
    pub(crate) fn new(stream: TcpStream, name: &'static str, world: World) -> Filtered {
        let caller = stream.peer_addr().ok().and_then(|from| turmoil::reverse_lookup(from.ip()));
        let path = (caller.expect("a node"), name);
        Filtered { stream, world, path, arrived: Vec::new(), retransmission: None }
    }

    fn passes(&self) -> bool {
        let (from, to) = &self.path;
        let longest = self.world.state().hosts[to].longest_from.get(from.as_str()).copied();
        longest.is_none_or(|longest| self.arrived.len() <= longest)
    }
}

impl AsyncRead for Filtered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.arrived.is_empty() {
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            self.arrived = buffer.filled()[before..].to_vec();
            buffer.set_filled(before);
        }
        while !self.passes() {
            let timer = self.retransmission.get_or_insert_with(|| Box::pin(sleep(RETRANSMISSION)));
            ready!(timer.as_mut().poll(context));
            self.retransmission = None;
        }
        let n_bytes = self.arrived.len().min(buffer.remaining());
        buffer.put_slice(self.arrived.drain(..n_bytes).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Filtered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
