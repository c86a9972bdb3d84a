//! What proxies send in place of a response: error pages, and responses that are cut off.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proglog::client::{Client, RecordsOptions};
use proglog::service::Offset;
use tokio::net::TcpListener;
use tonic::body::Body;

use crate::client::fake_service::Fake;
use crate::client::server::{batch, patient};

/// Status, content type and body.
type Page = (u16, &'static str, &'static [u8]);

const LOST_SERVER: [Page; 6] = [
    (502, "text/html", b"<html>Bad Gateway</html>"),
    (503, "text/plain", b""),
    (504, "application/grpc", b"\0\0\0\0\0"),
    (429, "text/plain", b"slow down"),
    (200, "application/grpc", b""),
    (200, "application/grpc", b"\0\0\0\0\x09half"),
];

/// Passes each call to a server, and replaces its response if a page is queued. Lookups are exempt.
#[derive(Clone, Default)]
struct Proxy {
    server: Fake,
    pages: Arc<Mutex<VecDeque<Page>>>,
}

impl Proxy {
    async fn client(&self) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let proxy = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let proxy = proxy.clone();
                let service = service_fn(move |request| proxy.clone().respond(request));
                let connection = http2::Builder::new(TokioExecutor::new());
                tokio::spawn(connection.serve_connection(TokioIo::new(stream), service));
            }
        });
        Client::connect(&address.to_string(), patient()).await.expect("a proxy")
    }

    async fn respond(self, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let is_lookup =
            matches!(request.uri().path(), "/log.v1.Logs/ListLogs" | "/log.v1.Log/GetServers");
        let response = self.server.respond(request.map(Body::new)).await;
        if is_lookup {
            return response;
        }
        let page = self.pages.lock().expect("no panic").pop_front();
        let Some((status, content_type, body)) = page else { return response };
        let page = Response::builder().status(status).header("content-type", content_type);
        Ok(page.body(Body::new(Full::new(Bytes::from(body)))).expect("a response"))
    }

    fn show(&self, page: Page, n_times: usize) {
        self.pages.lock().expect("no panic").extend(vec![page; n_times]);
    }
}

#[tokio::test]
async fn reads_are_retried_while_a_proxy_has_lost_its_server() {
    let proxy = Proxy::default();
    let client = proxy.client().await;
    client.append(batch(&["a"], None)).await.expect("appended");
    for page in LOST_SERVER {
        proxy.show(page, 3);
        assert_eq!(client.read(Offset(0)).await.expect("a record").value, "a", "{page:?}");
        proxy.show(page, 3);
        let mut records = client.records(Offset(0), RecordsOptions::default());
        let chunk = records.next_chunk().await.expect("a server").expect("a chunk");
        assert_eq!(chunk.records.len(), 1, "{page:?}");
    }
}

#[tokio::test]
async fn an_append_whose_response_a_proxy_has_lost_is_not_duplicated() {
    for page in LOST_SERVER {
        let proxy = Proxy::default();
        let client = proxy.client().await;
        proxy.show(page, 1);
        let error = client.append(batch(&["a"], None)).await.expect_err("no response");
        assert_eq!(error.code(), "outcome_unknown", "{page:?}");
        client.info(&[]).await.expect("a new connection");
        proxy.show(page, 1);
        client.append(batch(&["b"], Some(1))).await.expect("found in the log");
        assert_eq!(proxy.server.values(), ["a", "b"], "{page:?}");
    }
}

#[tokio::test]
async fn other_pages_end_a_call_with_their_status() {
    let proxy = Proxy::default();
    let client = proxy.client().await;
    client.info(&[]).await.expect("a server");
    for status in [200, 301, 400, 401, 403, 404, 413, 500] {
        proxy.show((status, "text/html", b"<html></html>"), 100);
        let error = client.info(&[]).await.expect_err("a page").to_string();
        assert!(error.contains(&format!("responded with HTTP {status} ")), "{error}");
        proxy.pages.lock().expect("no panic").clear();
    }
}

#[tokio::test]
async fn a_stream_that_is_cut_whenever_it_is_idle_continues() {
    let server = Fake::default();
    let mut config = patient();
    config.retry.total = Duration::from_millis(150);
    let client = Client::connect(&server.serve().await.to_string(), config).await;
    let client = client.expect("a server");
    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut records = client.records(Offset(0), options);
    let cut_often = async {
        for is_last in [false, false, true] {
            server.followed.notified().await;
            // The idle time is what is tested.
            tokio::time::sleep(Duration::from_millis(200)).await;
            if is_last {
                client.append(batch(&["a"], None)).await.expect("appended");
            }
            server.cut.notify_one();
        }
    };
    let (chunk, ()) = tokio::join!(records.next_chunk(), cut_often);
    assert_eq!(chunk.expect("it still follows").expect("a chunk").records[0].value, "a");
}
