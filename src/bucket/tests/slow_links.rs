//! Only a transfer that makes no progress times out. The tests move the runtime's clock between their socket calls.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::yield_now;
use tokio::time;

use super::responder::{Request, Responder, response};
use crate::log::copies::bucket::ObjectKey;

async fn accept(listener: TcpListener) -> BufReader<TcpStream> {
    let (stream, _) = listener.accept().await.unwrap();
    stream.set_nodelay(true).unwrap();
    BufReader::new(stream)
}

/// Lets the client's tasks, which run on the same thread, handle what has happened by each second.
async fn let_seconds_pass(n_seconds: u64) {
    time::pause();
    for _ in 0..n_seconds {
        time::advance(Duration::from_secs(1)).await;
        yield_now().await;
    }
    time::resume();
}

#[tokio::test]
async fn a_download_may_trickle_for_minutes() {
    let (server, listener) = Responder::manual().await;
    let download = tokio::spawn(async move { server.client().get(ObjectKey::Root, None).await });
    let mut stream = accept(listener).await;
    Request::read(&mut stream).await;
    let whole = response(200, "", [7; 20]);
    stream.write_all(&whole[..whole.len() - 20]).await.unwrap();
    for _ in 0..20 {
        let_seconds_pass(10).await;
        stream.write_all(&[7]).await.unwrap();
    }
    assert_eq!(download.await.unwrap().unwrap()[..], [7; 20]);
}

#[tokio::test]
async fn a_download_that_stalls_times_out() {
    let (server, listener) = Responder::manual().await;
    let download = tokio::spawn(async move { server.client().get(ObjectKey::Root, None).await });
    let mut stream = accept(listener).await;
    Request::read(&mut stream).await;
    let whole = response(200, "", [7]);
    stream.write_all(&whole[..whole.len() - 1]).await.unwrap();
    let_seconds_pass(60).await;
    let failure = download.await.unwrap().unwrap_err();
    assert!(failure.to_string().contains("no response within 30 s"), "{failure}");
}

#[tokio::test]
async fn the_time_for_a_response_begins_when_the_upload_is_sent() {
    let (server, listener) = Responder::manual().await;
    let upload =
        tokio::spawn(async move { server.client().put(ObjectKey::Root, vec![7; 16 << 20]).await });
    let mut stream = accept(listener).await;
    stream.fill_buf().await.unwrap();
    let_seconds_pass(1000).await;
    assert!(!upload.is_finished());
    assert!(Request::read(&mut stream).await.body == vec![7; 16 << 20]);
    let_seconds_pass(1000).await;
    assert!(upload.is_finished());
    let failure = upload.await.unwrap().unwrap_err();
    assert!(failure.to_string().contains("no response within"), "{failure}");
}
