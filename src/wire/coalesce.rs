//! Merges the short DATA frames of an HTTP/2 stream while its reader is behind, so that a fast sender meets flow
//! control instead of losing its connection.
//!
//! The library `h2` keeps each unread frame apart. It charges one of n < 256 bytes with 256 - n against half the
//! connection window, and closes the connection (`too_many_data_frames`) when that is spent: after a few thousand short
//! messages, long before the window is full. No choice of windows avoids that in bounded memory, and a reader can't
//! outrun a burst. So [`Coalesced`] sits between the socket and `h2`, and passes a short frame on only when the reader
//! of its stream waits. Otherwise it holds the bytes back until there are 256.
//!
//! hyper doesn't tell which stream a body belongs to. So the head of each stream gets a header field with its ID, which
//! [`Coalescer::body`] takes out again.
//!
//! Invariants
//! - Each stream gets the same bytes in the same order, and `h2` still enforces the windows.
//! - Every body of such a connection has to go through [`Coalescer::body`].

mod frames;

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{Entry, HeaderName};
use hyper::{HeaderMap, Request};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::frames::{BodyReaderState, ConnectionFrames, TAG_NAME, Tag};
use super::read_deadline::PREFACE_BYTES;
use crate::locks::Mutex;

pub(crate) use self::frames::TAG_LIST_BYTES;

/// Links bodies to the connections that they arrive on: one for a server, one after the other for a channel.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coalescer(Arc<Mutex<Connections>>);

#[derive(Debug, Default)]
struct Connections {
    n_made: u32,
    open: Vec<(u32, Weak<Mutex<ConnectionFrames>>)>,
}

impl Coalescer {
    /// Wraps the server's end of a connection.
    pub(crate) fn server<S>(&self, stream: S) -> Coalesced<S> {
        self.connection(stream, PREFACE_BYTES)
    }

    /// Wraps the client's end of a connection.
    pub(crate) fn client<S>(&self, stream: S) -> Coalesced<S> {
        self.connection(stream, 0)
    }

    fn connection<S>(&self, stream: S, preface_bytes: usize) -> Coalesced<S> {
        let mut connections = self.0.lock();
        let number = connections.n_made;
        connections.n_made = number.wrapping_add(1);
        let frames = Arc::new(Mutex::new(ConnectionFrames::new(number, preface_bytes)));
        connections.open.retain(|(_, frames)| frames.strong_count() > 0);
        connections.open.push((number, Arc::downgrade(&frames)));
        Coalesced { stream, frames }
    }

    /// Wraps the body of a request.
    pub(crate) fn request<B>(&self, request: Request<B>) -> Request<CoalescedBody<B>> {
        let (mut head, body) = request.into_parts();
        let body = self.body(&mut head.headers, body);
        Request::from_parts(head, body)
    }

    /// Wraps the body that has arrived with these headers.
    pub(crate) fn body<B>(&self, headers: &mut HeaderMap, body: B) -> CoalescedBody<B> {
        let stream = take_tag(headers).and_then(|tag| {
            let connections = self.0.lock();
            let found = connections.open.iter().find(|(number, _)| *number == tag.connection);
            Some((found?.1.upgrade()?, tag.stream))
        });
        let body = CoalescedBody { body, stream };
        body.report(BodyReaderState::Busy);
        body
    }
}

fn take_tag(headers: &mut HeaderMap) -> Option<Tag> {
    let Entry::Occupied(tags) = headers.entry(const { HeaderName::from_static(TAG_NAME) }) else {
        return None;
    };
    // The other side may have sent a field of this name, too.
    Tag::parse(tags.remove_entry_mult().1.last()?.as_bytes())
}

/// A connection whose short incoming DATA frames are merged. Writes aren't changed.
#[derive(Debug)]
pub(crate) struct Coalesced<S> {
    stream: S,
    frames: Arc<Mutex<ConnectionFrames>>,
}

impl<S: AsyncRead + Unpin> AsyncRead for Coalesced<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let n_before = buffer.filled().len();
        while !self.frames.lock().deliver(buffer, context.waker()) {
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            if buffer.filled().len() == n_before {
                break;
            }
            let n_unchanged = self.frames.lock().receive_in_place(&buffer.filled()[n_before..]);
            buffer.set_filled(n_before + n_unchanged);
            if n_unchanged > 0 {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalesced<S> {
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

/// A body that tells its connection when it waits for data.
#[derive(Debug, Default)]
pub(crate) struct CoalescedBody<B> {
    body: B,
    stream: Option<(Arc<Mutex<ConnectionFrames>>, u32)>,
}

impl<B> CoalescedBody<B> {
    fn report(&self, reader: BodyReaderState) {
        if let Some((frames, id)) = &self.stream {
            frames.lock().set_reader(*id, reader);
        }
    }
}

impl<B: Body + Unpin> Body for CoalescedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if frame.is_pending() {
            self.report(BodyReaderState::Waiting);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<B> Drop for CoalescedBody<B> {
    fn drop(&mut self) {
        self.report(BodyReaderState::Absent);
    }
}

#[cfg(test)]
mod tests;
