//! Version 1 of the HTTP interface.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::http::request::Builder;
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proglog::log::{CursorUpdate, Expected, LogSettings};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::{
    Ack, Coded, Conditions, Cursor, Feature, Groups, Interface, Sender, Setting, Summary, Tail,
    Target, Topics, block_on, from_numbers, lacking, to_numbers,
};

pub(crate) struct Http {
    address: String,
}

/// Begins a request. Parameters without a value are left out.
pub(super) fn request(method: &str, path: &str, parameters: &[(&str, Option<String>)]) -> Builder {
    let given =
        parameters.iter().filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    let query = Vec::from_iter(given).join("&");
    let uri = if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") };
    Request::builder().method(method).uri(uri).header("host", "localhost")
}

/// Begins a request for `rest` below a log. The default log's records are reached by their own routes.
fn about(method: &str, log: &Target, rest: &str, parameters: &[(&str, Option<String>)]) -> Builder {
    let path = match rest {
        _ if !log.is_default_log() || log.id.is_some() => {
            format!("/v1/logs/{}{rest}", escape(&log.name))
        }
        "/truncate" => "/v1/log/truncate".to_owned(),
        _ if rest.starts_with("/records") => format!("/v1{rest}"),
        _ => format!("/v1/logs/{}{rest}", log.name),
    };
    request(method, &path, &[parameters, &[("log_id", log.id.clone())]].concat())
}

pub(super) fn escape(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

fn text(number: Option<u64>) -> Option<String> {
    number.map(|number| number.to_string())
}

fn collect(body: Incoming) -> Bytes {
    block_on(body.collect()).expect("a whole body").to_bytes()
}

fn json_of(body: &[u8]) -> Value {
    serde_json::from_slice(body).expect("JSON")
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().expect("a number")
}

pub(super) fn string(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

fn value_of(record: &Value) -> Vec<u8> {
    match record["text"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => STANDARD.decode(string(&record["value"])).expect("base64"),
    }
}

fn summary(log: Value) -> Summary {
    let settings = &log["settings"];
    let age_ms = settings["retain_age"].as_str().map(|age| {
        age.strip_suffix("ms").and_then(|ms| ms.parse().ok()).expect("an age in milliseconds")
    });
    let [retain, segment, record] =
        ["retain_bytes", "segment_bytes", "max_record_bytes"].map(|name| settings[name].as_u64());
    Summary {
        name: string(&log["name"]),
        id: string(&log["log_id"]),
        settings: from_numbers([age_ms, retain, segment, record]),
        bounds: (number(&log["lowest_offset"]), number(&log["next_offset"])),
    }
}

fn settings_document(settings: LogSettings) -> Value {
    let [age_ms, retain_bytes, segment_bytes, max_record_bytes] = to_numbers(settings);
    json!({
        "retain_age": age_ms.map(|ms| format!("{ms}ms")),
        "retain_bytes": retain_bytes,
        "segment_bytes": segment_bytes,
        "max_record_bytes": max_record_bytes,
    })
}

fn about_topic(method: &str, name: &str) -> Builder {
    request(method, &format!("/v1/topics/{}", escape(name)), &[])
}

fn cursor(cursor: &Value) -> Cursor {
    Cursor {
        name: string(&cursor["name"]),
        offset: number(&cursor["offset"]),
        lag: number(&cursor["lag"]),
        note: string(&cursor["note"]),
        hold: cursor["hold"].as_bool().expect("a boolean"),
    }
}

/// Reads the data of the next event; `None` once the stream has ended.
fn next_event(body: &mut Incoming, received: &mut Vec<u8>) -> Option<Value> {
    loop {
        while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = received.drain(..=end).collect();
            if let Some(data) = line.strip_prefix(b"data: ") {
                return Some(json_of(data));
            }
        }
        received.extend(block_on(body.frame())?.ok()?.into_data().ok()?);
    }
}

impl Http {
    pub(crate) fn new(address: &str) -> Http {
        Http { address: address.to_owned() }
    }

    /// Sends a request on a new connection, and returns the body of a successful response.
    pub(super) fn send(&self, request: Builder, body: String) -> Coded<Incoming> {
        let request = request.body(Full::new(Bytes::from(body))).expect("a request");
        let response = block_on(async {
            let stream = TcpStream::connect(&self.address).await.expect("connected");
            let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
            let (mut sender, connection) = handshake.await.expect("HTTP");
            tokio::spawn(connection);
            sender.send_request(request).await.expect("a response")
        });
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        Err(string(&json_of(&collect(response.into_body()))["code"]))
    }

    fn accept(&self, request: Builder, media_type: &str) -> Coded<Incoming> {
        self.send(request.header("accept", media_type), String::new())
    }

    pub(super) fn get(&self, request: Builder) -> Coded<Value> {
        Ok(json_of(&collect(self.accept(request, "application/json")?)))
    }

    pub(super) fn submit(&self, request: Builder, document: &Value) -> Coded<Value> {
        let request = request.header("content-type", "application/json");
        Ok(json_of(&collect(self.send(request, document.to_string())?)))
    }

    /// Flushes the server's bucket, and checks that this record has left the disk.
    pub(crate) fn evict(&self, log: &Target, offset: u64) {
        self.submit(request("POST", "/v1/bucket/flush", &[]), &json!({})).expect("flushed");
        let log = self.get(about("GET", log, "", &[])).expect("the log");
        let first_local = log.get("first_local_offset").unwrap_or(&log["lowest_offset"]);
        assert!(number(first_local) > offset, "offset {offset} isn't evicted: {log}");
    }
}

impl Interface for Http {
    fn lacks(&self) -> &'static [(Feature, &'static str)] {
        &[(Feature::AtomicCursors, "a request sets one cursor")]
    }

    fn groups(&self) -> &dyn Groups {
        self
    }

    fn append(&self, log: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let expected = [("expect_offset", text(conditions.expected_offset))];
        let mut request = about("POST", log, "/records", &expected);
        request = match conditions.sender {
            Some(Sender::Producer { id, epoch, sequence }) => request
                .header("x-proglog-producer", id)
                .header("x-proglog-epoch", epoch)
                .header("x-proglog-sequence", sequence),
            Some(Sender::Key(key)) => request.header("idempotency-key", key),
            None => request,
        };
        if let Some(offset) = conditions.not_before {
            request = request.header("x-proglog-not-before", offset);
        }
        let records = values.iter().map(|value| json!({"value": STANDARD.encode(value)}));
        let response = self.submit(request, &json!({"records": Vec::from_iter(records)}))?;
        let offsets = (number(&response["first_offset"]), number(&response["last_offset"]));
        Ok(Ack { offsets, is_duplicate: response["duplicate"] == true })
    }

    fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        let request = about("GET", log, &format!("/records/{offset}"), &[]);
        Ok(collect(self.accept(request, "application/octet-stream")?).to_vec())
    }

    fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let request = about("GET", log, "/records", &[("offset", Some(format!("{from}:{to}")))]);
        let body = collect(self.accept(request, "application/x-ndjson")?);
        let records = body.split_inclusive(|byte| *byte == b'\n').map(json_of);
        Ok(records.map(|record| (number(&record["offset"]), value_of(&record))).collect())
    }

    /// An event stream. It has no event for an error, so this connects again when it ends, as a browser does.
    fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
        let log = log.clone();
        let connect = move |offset| {
            let request = about("GET", &log, "/records", &[("offset", text(Some(offset)))]);
            self.accept(request, "text/event-stream")
        };
        let mut body = connect(from).expect("a stream");
        let mut received = Vec::new();
        let mut next = from;
        Box::new(move || {
            let Some(record) = next_event(&mut body, &mut received) else {
                return Err(connect(next).expect_err("the stream has ended for a reason"));
            };
            next += 1;
            Ok(value_of(&record))
        })
    }

    /// A long poll.
    fn wait_for(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        let parameters = [("offset", text(Some(offset))), ("wait", Some("50s".to_owned()))];
        Ok(value_of(&self.get(about("GET", log, "/records", &parameters))?["records"][0]))
    }

    fn bounds(&self, log: &Target) -> Coded<(u64, u64)> {
        let is_plain = log.is_default_log() && log.id.is_none();
        let request =
            if is_plain { request("GET", "/v1/log", &[]) } else { about("GET", log, "", &[]) };
        let log = self.get(request)?;
        Ok((number(&log["lowest_offset"]), number(&log["next_offset"])))
    }

    fn truncate(&self, log: &Target, before: u64) -> Coded<u64> {
        let request = about("POST", log, "/truncate", &[]);
        Ok(number(&self.submit(request, &json!({"before": before}))?["lowest_offset"]))
    }

    fn create(&self, name: &str, settings: LogSettings) -> Coded<Summary> {
        let document = settings_document(settings);
        self.submit(about("PUT", &Target::named(name), "", &[]), &document).map(summary)
    }

    fn describe(&self, name: &str) -> Coded<Summary> {
        self.get(about("GET", &Target::named(name), "", &[])).map(summary)
    }

    fn page(&self, after: Option<&str>, limit: u32) -> (Vec<String>, Option<String>) {
        let parameters = [("after", after.map(escape)), ("limit", Some(limit.to_string()))];
        let page = self.get(request("GET", "/v1/logs", &parameters)).expect("logs");
        let names = page["logs"].as_array().expect("a list").iter().map(|log| string(&log["name"]));
        (names.collect(), page["next_after"].as_str().map(str::to_owned))
    }

    fn configure(&self, log: &Target, Setting(name, value): Setting) -> Coded<Summary> {
        self.submit(about("PATCH", log, "", &[]), &json!({name: value})).map(summary)
    }

    fn delete(&self, log: &Target) -> Coded<()> {
        self.send(about("DELETE", log, "", &[]), String::new()).map(drop)
    }

    fn topics(&self) -> &dyn Topics {
        self
    }

    fn cursors(&self, log: &Target, only: Option<&str>) -> Coded<Vec<Cursor>> {
        if let Some(name) = only {
            let request = about("GET", log, &format!("/cursors/{}", escape(name)), &[]);
            return Ok(vec![cursor(&self.get(request)?)]);
        }
        let list = self.get(about("GET", log, "/cursors", &[]))?;
        Ok(list["cursors"].as_array().expect("a list").iter().map(cursor).collect())
    }

    fn set_cursors(&self, updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
        let [(log, update)] = updates else { lacking(Feature::AtomicCursors) };
        let expected = match update.expected {
            Expected::Absent => Some("none".to_owned()),
            Expected::At(offset) => Some(offset.to_string()),
            _ => None,
        };
        let rest = format!("/cursors/{}", escape(&update.name));
        let request = about("PUT", log, &rest, &[("expect_offset", expected)]);
        let document = json!({"offset": update.offset.0, "note": update.note, "hold": update.hold});
        Ok(vec![cursor(&self.submit(request, &document)?)])
    }

    fn delete_cursor(&self, log: &Target, name: &str, expected: Option<u64>) -> Coded<()> {
        let rest = format!("/cursors/{}", escape(name));
        let request = about("DELETE", log, &rest, &[("expect_offset", text(expected))]);
        self.send(request, String::new()).map(drop)
    }
}

impl Topics for Http {
    fn create_topic(&self, name: &str, n_partitions: u32, settings: LogSettings) -> Coded<()> {
        let mut document = settings_document(settings);
        document["partitions"] = n_partitions.into();
        self.submit(about_topic("PUT", name), &document).map(drop)
    }

    fn grow_topic(&self, name: &str, n_partitions: u32) -> Coded<()> {
        self.submit(about_topic("PATCH", name), &json!({"partitions": n_partitions})).map(drop)
    }

    fn configure_topic(&self, name: &str, Setting(setting, value): Setting) -> Coded<()> {
        self.submit(about_topic("PATCH", name), &json!({setting: value})).map(drop)
    }

    fn delete_topic(&self, name: &str) -> Coded<()> {
        self.send(about_topic("DELETE", name), String::new()).map(drop)
    }

    fn n_partitions(&self, name: &str) -> Coded<u32> {
        Ok(number(&self.get(about_topic("GET", name))?["partitions"]) as u32)
    }

    /// In short pages.
    fn topic_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        let mut after = None;
        loop {
            let parameters = [("after", after), ("limit", text(Some(20)))];
            let page = self.get(request("GET", "/v1/topics", &parameters)).expect("topics");
            let topics = page["topics"].as_array().expect("a list");
            names.extend(topics.iter().map(|topic| string(&topic["name"])));
            after = page["next_after"].as_str().map(escape);
            if after.is_none() {
                return names;
            }
        }
    }
}
