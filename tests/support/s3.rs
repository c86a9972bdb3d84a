//! A small S3 server on loopback, in the test's process, whose requests can be made to fail, hang or take effect late.
//!
//! It has one bucket, and serves the four requests that proglog sends. It doesn't check signatures. An object's name is
//! its whole key, such as `PREFIX/root`. The methods are `GET`, `PUT`, `LIST` (with the prefix as its name) and `DELETE`.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const BUCKET: &str = "tests";

/// The most objects on a page of a listing. S3 has 1,000, which few tests would reach.
const PAGE_LEN: usize = 50;

/// What goes wrong with one request. The client retries some of these, and each attempt is a request of its own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// The request has no effect, and gets this status. The client retries 5xx for some seconds, but not 403.
    Status(u16),
    /// The request has no effect, and gets no response for as long as the client waits.
    Hang,
    /// The request is served after this time.
    Delay(Duration),
    /// The request takes effect, and the connection is closed without a response.
    LoseResponse,
    /// The connection is closed at once, and the request takes effect after this time.
    Late(Duration),
    /// The response arrives in ten parts, spread over this time.
    Trickle(Duration),
    /// The response says that there is no such object.
    Missing,
    /// A bit in the middle of the response's body is flipped.
    Damage,
}

/// Gives a command these `AWS_*` variables, and none of those that the test has inherited.
pub(crate) fn set_aws_variables(command: &mut Command, variables: &[(&str, String)]) {
    let names = std::env::vars_os().map(|(name, _)| name);
    for name in names.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_")) {
        command.env_remove(name);
    }
    command.envs(variables.iter().cloned());
}

type Faults = Box<dyn FnMut(&str, &str) -> Option<Fault> + Send>;

/// The server. It stops when it is dropped.
pub(crate) struct S3 {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    objects: Mutex<Objects>,
    requests: Mutex<Vec<(String, String)>>,
    faults: Mutex<Option<Faults>>,
    is_stopped: AtomicBool,
}

impl S3 {
    pub(crate) fn start() -> S3 {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let s3 = S3 { address: listener.local_addr().expect("an address"), shared: Arc::default() };
        let shared = Arc::clone(&s3.shared);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if shared.is_stopped.load(Ordering::SeqCst) {
                    break;
                }
                let shared = Arc::clone(&shared);
                // A client that is killed leaves a broken connection, which is no failure of this server.
                thread::spawn(move || drop(shared.serve(stream)));
            }
        });
        s3
    }

    /// The variables that lead a client here. The keys are made up.
    pub(crate) fn env(&self) -> Vec<(&'static str, String)> {
        vec![
            ("AWS_ENDPOINT_URL", format!("http://{}", self.address)),
            ("AWS_ACCESS_KEY_ID", "made-up-key".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "made-up-secret".to_owned()),
        ]
    }

    pub(crate) fn url(&self, prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}")
    }

    /// Stores an object without a request.
    pub(crate) fn insert(&self, name: &str, content: Vec<u8>) {
        let mut objects = self.shared.objects.lock().expect("a lock");
        objects.n_writes += 1;
        let etag = format!("\"{:032x}\"", objects.n_writes);
        objects.by_name.insert(name.to_owned(), (etag, content));
    }

    /// The names of all objects, in order.
    pub(crate) fn names(&self) -> Vec<String> {
        self.shared.objects.lock().expect("a lock").by_name.keys().cloned().collect()
    }

    /// The bytes of all objects, one after the other.
    pub(crate) fn contents(&self) -> Vec<u8> {
        let objects = self.shared.objects.lock().expect("a lock");
        objects.by_name.values().flat_map(|(_, content)| content).copied().collect()
    }

    pub(crate) fn remove(&self, name: &str) {
        let removed = self.shared.objects.lock().expect("a lock").by_name.remove(name);
        assert!(removed.is_some(), "the bucket has no object {name}");
    }

    /// The method and name of each request so far, also of those that met a fault. A deletion has an entry per object.
    pub(crate) fn requests(&self) -> Vec<(String, String)> {
        self.shared.requests.lock().expect("a lock").clone()
    }

    /// Chooses the fault of each further request by its method and name. All requests wait while `choose` runs.
    pub(crate) fn set_faults(
        &self,
        choose: impl FnMut(&str, &str) -> Option<Fault> + Send + 'static,
    ) {
        *self.shared.faults.lock().expect("a lock") = Some(Box::new(choose));
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::SeqCst);
        // The listener notices the flag at its next connection.
        drop(TcpStream::connect(self.address));
    }
}

impl Shared {
    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut reader = BufReader::new(&stream);
        let apply = |request| self.objects.lock().expect("a lock").apply(request);
        while let Some(request) = Request::read(&mut reader)? {
            if self.is_stopped.load(Ordering::SeqCst) {
                break;
            }
            let response = match self.record(&request) {
                None => apply(request),
                Some(Fault::Status(status)) => Response::new(status, Vec::new()),
                Some(Fault::Hang) => return io::copy(&mut reader, &mut io::sink()).map(drop),
                Some(Fault::Delay(delay)) => {
                    thread::sleep(delay);
                    apply(request)
                }
                Some(Fault::Trickle(time)) => {
                    let bytes = apply(request).encode();
                    for part in bytes.chunks(bytes.len().div_ceil(10)) {
                        thread::sleep(time / 10);
                        (&stream).write_all(part)?;
                    }
                    continue;
                }
                Some(Fault::Missing) => Response::error(404, "NoSuchKey"),
                Some(Fault::Damage) => apply(request).damaged(),
                Some(Fault::LoseResponse) => {
                    apply(request);
                    break;
                }
                Some(Fault::Late(delay)) => {
                    drop(stream.shutdown(Shutdown::Both));
                    thread::sleep(delay);
                    apply(request);
                    break;
                }
            };
            (&stream).write_all(&response.encode())?;
        }
        Ok(())
    }

    /// Adds a request to the list, and returns its fault.
    fn record(&self, request: &Request) -> Option<Fault> {
        let entries = request.names.iter().map(|name| (request.method.clone(), name.clone()));
        self.requests.lock().expect("a lock").extend(entries);
        self.faults.lock().expect("a lock").as_mut()?(&request.method, request.names.first()?)
    }
}

#[derive(Default)]
struct Objects {
    /// The ETag and the content of each object.
    by_name: BTreeMap<String, (String, Vec<u8>)>,
    n_writes: u64,
}

impl Objects {
    fn apply(&mut self, request: Request) -> Response {
        match &*request.method {
            _ if request.bucket != BUCKET => Response::error(404, "NoSuchBucket"),
            "GET" => self.get(&request),
            "PUT" => self.put(request),
            "LIST" => self.list(&request),
            "DELETE" => self.delete(&request),
            _ => Response::error(400, "NotImplemented"),
        }
    }

    fn get(&self, request: &Request) -> Response {
        let Some((etag, bytes)) = self.by_name.get(&request.names[0]) else {
            return Response::error(404, "NoSuchKey");
        };
        let Some(range) = request.fields.get("range") else {
            return Response::new(200, bytes.clone()).with("ETag", etag);
        };
        let (first, last) = range.trim_start_matches("bytes=").split_once('-').expect("a range");
        let first: usize = first.parse().expect("a number");
        if first >= bytes.len() {
            return Response::error(416, "InvalidRange");
        }
        let last = last.parse().unwrap_or(usize::MAX).min(bytes.len() - 1);
        Response::new(206, bytes[first..=last].to_vec())
            .with("ETag", etag)
            .with("Content-Range", &format!("bytes {first}-{last}/{}", bytes.len()))
    }

    fn put(&mut self, request: Request) -> Response {
        let old = self.by_name.get(&request.names[0]).map(|(etag, _)| etag);
        let wanted = request.fields.get("if-match");
        if wanted.is_some() && old.is_none() {
            return Response::error(404, "NoSuchKey");
        }
        if old.is_some() && request.fields.contains_key("if-none-match")
            || wanted.is_some() && wanted != old
        {
            return Response::error(412, "PreconditionFailed");
        }
        self.n_writes += 1;
        let etag = format!("\"{:032x}\"", self.n_writes);
        let response = Response::new(200, Vec::new()).with("ETag", &etag);
        self.by_name.insert(request.names[0].clone(), (etag, request.body));
        response
    }

    /// A page of a listing. Its token is the name of the next object.
    fn list(&self, request: &Request) -> Response {
        let prefix = &request.names[0];
        let from = request.fields.get("continuation-token").unwrap_or(prefix).clone();
        let mut objects =
            self.by_name.range(from..).take_while(|(name, _)| name.starts_with(prefix));
        let mut parts =
            Vec::from_iter(objects.by_ref().take(PAGE_LEN).map(|(name, (_, bytes))| {
                let time = "<LastModified>2020-01-01T00:00:00Z</LastModified>";
                format!("<Contents><Key>{name}</Key><Size>{}</Size>{time}</Contents>", bytes.len())
            }));
        parts.extend(
            objects
                .next()
                .map(|(name, _)| format!("<NextContinuationToken>{name}</NextContinuationToken>")),
        );
        Response::new(
            200,
            format!("<ListBucketResult>{}</ListBucketResult>", parts.concat()).into(),
        )
    }

    fn delete(&mut self, request: &Request) -> Response {
        let parts = Vec::from_iter(request.names.iter().map(|name| {
            self.by_name.remove(name);
            format!("<Deleted><Key>{name}</Key></Deleted>")
        }));
        Response::new(200, format!("<DeleteResult>{}</DeleteResult>", parts.concat()).into())
    }
}

struct Request {
    method: String,
    bucket: String,
    /// One name, unless the request deletes several objects.
    names: Vec<String>,
    /// The headers, by their names in lower case, and the parameters of the query.
    fields: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl Request {
    /// Returns `None` if the connection ends before the headers do.
    fn read(reader: &mut impl BufRead) -> io::Result<Option<Request>> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Ok(None);
            }
        }
        let words = Vec::from_iter(head.splitn(3, ' '));
        let (path, query) = words[1].split_once('?').unwrap_or((words[1], ""));
        let (bucket, name) = path[1..].split_once('/').unwrap_or((&path[1..], ""));
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let mut fields = BTreeMap::from_iter(
            headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())),
        );
        let parameters = query.split('&').filter_map(|pair| pair.split_once('='));
        fields.extend(parameters.map(|(name, value)| (name.to_owned(), unescape(value))));
        let mut body =
            vec![0; fields.get("content-length").map_or(0, |len| len.parse().expect("a number"))];
        reader.read_exact(&mut body)?;
        let (method, names) = match words[0] {
            "GET" if name.is_empty() => {
                ("LIST", vec![fields.get("prefix").cloned().unwrap_or_default()])
            }
            "POST" if query.starts_with("delete") => {
                ("DELETE", keys_in(&String::from_utf8_lossy(&body)))
            }
            method => (method, vec![unescape(name)]),
        };
        Ok(Some(Request {
            method: method.to_owned(),
            bucket: bucket.to_owned(),
            names,
            fields,
            body,
        }))
    }
}

fn keys_in(xml: &str) -> Vec<String> {
    xml.split("<Key>").filter_map(|part| Some(part.split_once("</Key>")?.0.to_owned())).collect()
}

/// Undoes the percent-encoding of ASCII characters.
fn unescape(text: &str) -> String {
    let mut parts = text.split('%');
    let mut plain = parts.next().expect("a part").to_owned();
    for part in parts {
        plain.push(u8::from_str_radix(&part[..2], 16).expect("hex digits").into());
        plain.push_str(&part[2..]);
    }
    plain
}

struct Response {
    head: String,
    body: Vec<u8>,
}

impl Response {
    fn new(status: u16, body: Vec<u8>) -> Response {
        Response {
            head: format!("HTTP/1.1 {status} Status\r\nContent-Length: {}\r\n", body.len()),
            body,
        }
    }

    fn error(status: u16, code: &str) -> Response {
        Response::new(status, format!("<Error><Code>{code}</Code></Error>").into())
    }

    fn with(self, name: &str, value: &str) -> Response {
        Response { head: format!("{}{name}: {value}\r\n", self.head), ..self }
    }

    fn damaged(mut self) -> Response {
        let middle = self.body.len() / 2;
        if let Some(byte) = self.body.get_mut(middle) {
            *byte ^= 1;
        }
        self
    }

    fn encode(&self) -> Vec<u8> {
        [self.head.as_bytes(), b"\r\n", &self.body].concat()
    }
}
