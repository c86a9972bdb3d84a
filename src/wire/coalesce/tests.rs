//! hyper on both ends of a connection, with and without merging.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, duplex};
use tokio::time::sleep;

use super::{CoalescedBody, Coalescer};

/// `h2` closes a connection with this window after 257 unread frames of one byte.
const WINDOW_BYTES: u32 = 128 << 10;
const N_FRAMES: usize = 2000;

/// Responds with frames of one byte, a millisecond apart, and leaves the stream open.
fn server() -> DuplexStream {
    let (near, far) = duplex(1 << 16);
    let respond = service_fn(async |_| {
        let frames = stream::iter(0..N_FRAMES).then(async |number| {
            sleep(Duration::from_millis(1)).await;
            Ok::<_, Infallible>(Frame::data(Bytes::from(vec![number as u8])))
        });
        Ok::<_, Infallible>(Response::new(StreamBody::new(frames.chain(stream::once(pending())))))
    });
    let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    tokio::spawn(server.serve_connection(TokioIo::new(far), respond));
    near
}

async fn client(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> SendRequest<Empty<Bytes>> {
    let mut client = Builder::new(TokioExecutor::new());
    client.initial_connection_window_size(WINDOW_BYTES);
    let (requests, connection) = client.handshake(TokioIo::new(stream)).await.expect("HTTP/2");
    tokio::spawn(connection);
    requests
}

async fn get(
    requests: &mut SendRequest<Empty<Bytes>>,
    coalescer: &Coalescer,
) -> CoalescedBody<Incoming> {
    let request = Request::get("http://server/").body(Empty::new()).expect("a request");
    let (mut head, body) = requests.send_request(request).await.expect("a response").into_parts();
    let body = coalescer.body(&mut head.headers, body);
    assert!(head.headers.keys().all(|name| name == "date"), "{:?}", head.headers);
    body
}

async fn read_all(mut body: CoalescedBody<Incoming>) -> hyper::Result<()> {
    let mut bytes = Vec::new();
    while bytes.len() < N_FRAMES {
        bytes.extend(body.frame().await.expect("no end")?.into_data().expect("data"));
    }
    assert!(bytes.into_iter().eq((0..N_FRAMES).map(|number| number as u8)));
    Ok(())
}

/// If this fails after an upgrade of `h2`, merging may no longer be needed.
#[tokio::test(start_paused = true)]
async fn h2_closes_a_connection_with_many_short_unread_frames() {
    let mut requests = client(server()).await;
    let body = get(&mut requests, &Coalescer::default()).await;
    sleep(Duration::from_secs(60)).await;
    let error = read_all(body).await.expect_err("the connection is closed");
    assert!(format!("{error:?}").contains("too_many_data_frames"), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_is_not_read_loses_nothing_and_delays_no_other() {
    let coalescer = Coalescer::default();
    let mut requests = client(coalescer.client(server())).await;
    let unread = get(&mut requests, &coalescer).await;
    let read = get(&mut requests, &coalescer).await;
    let both = async { read_all(read).await.and(read_all(unread).await) };
    let both = tokio::time::timeout(Duration::from_secs(60), both).await;
    both.expect("nothing is held back from a reader that waits").expect("the connection lasts");
}
