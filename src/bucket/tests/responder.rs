//! An HTTP server on loopback that sends scripted responses, and records the requests.

use std::sync::Arc;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::bucket::{Bucket, BucketUrl};
use crate::locks::Mutex;

pub(super) const KEY_ID: &str = "MADEUPKEYID";
pub(super) const SECRET: &str = "made/up+secret";
pub(super) const TOKEN: &str = "madeUpSessionToken";
pub(super) const ETAG: &str = "etag: \"v1\"\r\n";

/// In place of a response, this resets the connection.
pub(super) const RESET: &[u8] = b"";

/// A request that has arrived.
#[derive(Clone, Debug)]
pub(super) struct Request {
    /// The method and the target, such as `GET /backups/prod/root`.
    pub(super) line: String,
    headers: Vec<String>,
    pub(super) body: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Responder {
    pub(super) endpoint: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

/// `headers` consists of whole lines.
pub(super) fn response(status: u16, headers: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let body = body.as_ref();
    let head = format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n{headers}\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

pub(super) fn written() -> Vec<u8> {
    response(200, ETAG, "")
}

pub(super) fn error(status: u16, code: &str) -> Vec<u8> {
    response(status, "", format!("<Error><Code>{code}</Code><Message>No.</Message></Error>"))
}

impl Request {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub(super) async fn read(stream: &mut BufReader<TcpStream>) -> Request {
        let mut lines = Vec::new();
        while lines.last().is_none_or(|line: &String| !line.is_empty()) {
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            lines.push(line.trim_end().to_owned());
        }
        let line = lines.remove(0).replace(" HTTP/1.1", "");
        let mut request = Request { line, headers: lines, body: Vec::new() };
        request.body =
            vec![0; request.header("content-length").map_or(0, |it| it.parse().unwrap())];
        stream.read_exact(&mut request.body).await.unwrap();
        request
    }
}

impl Responder {
    /// Leaves the connections to the test.
    pub(super) async fn manual() -> (Responder, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        (Responder { endpoint, requests: Arc::default() }, listener)
    }

    /// Sends one response for each request. The request after the last response waits forever.
    pub(super) async fn start(responses: impl IntoIterator<Item = Vec<u8>>) -> Responder {
        let (responder, listener) = Responder::manual().await;
        let requests = Arc::clone(&responder.requests);
        let mut responses = Vec::from_iter(responses).into_iter();
        tokio::spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let request = Request::read(&mut stream).await;
                requests.lock().push(request);
                match responses.next() {
                    Some(response) if response == RESET => {
                        SockRef::from(stream.get_ref()).set_linger(Some(Duration::ZERO)).unwrap();
                    }
                    Some(response) => stream.write_all(&response).await.unwrap(),
                    None => std::future::pending().await,
                }
            }
        });
        responder
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }

    /// Opens a client with these variables. All of its endpoints are this server, whatever it takes its keys from.
    pub(super) fn open(
        &self,
        url: &str,
        variables: &[(&str, &str)],
    ) -> Result<Arc<Bucket>, String> {
        let endpoint = &*self.endpoint;
        let own = [
            ("AWS_ENDPOINT_URL", endpoint),
            ("AWS_ENDPOINT_URL_STS", endpoint),
            ("AWS_METADATA_ENDPOINT", endpoint),
            // A proxy that is never used keeps the client from using the one in the machine's environment.
            ("AWS_PROXY_URL", endpoint),
            ("AWS_PROXY_EXCLUDES", "127.0.0.1"),
        ];
        let own = own.iter().filter(|(name, _)| variables.iter().all(|(given, _)| given != name));
        let all =
            own.chain(variables).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Bucket::open(&BucketUrl::parse(url).unwrap(), all, false)
    }

    /// A client of `s3://backups/prod` with made-up keys.
    pub(super) fn client(&self) -> Arc<Bucket> {
        let keys = [
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET),
            ("AWS_SESSION_TOKEN", TOKEN),
        ];
        self.open("s3://backups/prod", &keys).unwrap()
    }
}
