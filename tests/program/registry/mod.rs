//! The schema registry of `serve --registry`. The checks of each type of schema have unit tests.
//!
//! - `api`: every route, and its errors
//! - `access`: every route with an ACL
//! - `indexes`: nested Protobuf messages, which clients count in two ways
//! - `reviving`: the way back for schemas that were deleted for good
//! - `spellings`: schemas that other tools have printed again
//! - `tools`: the requests of health checks, Terraform's provider, Kafbat and AKHQ
//! - `storage`: the topic `_schemas`, when it is moved in, compacted, restored, damaged or set up wrongly

mod access;
mod api;
mod indexes;
mod reviving;
mod spellings;
mod storage;
mod tools;

use serde_json::{Value, json};

use crate::broker::support::block_on;
use crate::servers::Servers;

/// A client of one server.
struct Client<'a> {
    servers: &'a Servers,
    node: usize,
    headers: String,
}

fn start() -> Servers {
    block_on(Servers::standalone(&["--registry"]))
}

/// An Avro record with fields of the type `int`. Those whose names end in `?` have a default.
fn record(fields: &str) -> Value {
    let field = |name: &str| match name.strip_suffix('?') {
        Some(name) => json!({"name": name, "type": "int", "default": 0}),
        None => json!({"name": name, "type": "int"}),
    };
    let fields = Vec::from_iter(fields.split(' ').map(field));
    json!({"schema": json!({"type": "record", "name": "R", "fields": fields}).to_string()})
}

/// An Avro schema that uses the record in version 1 of `subject`.
fn list_of(subject: &str) -> Value {
    let references = json!([{"name": "R", "subject": subject, "version": 1}]);
    json!({"schema": r#"{"type":"array","items":"R"}"#, "references": references})
}

fn proto3(body: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\"; {body}")})
}

/// The value with some more fields.
fn with(mut value: Value, more: Value) -> Value {
    value.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
    value
}

impl Client<'_> {
    fn of(servers: &Servers) -> Client<'_> {
        Client { servers, node: 0, headers: String::new() }
    }

    fn send(&self, line: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = block_on(self.servers.call(self.node, line, &self.headers, &body));
        let (status, text) = response.expect("a response");
        (status, serde_json::from_str(&text).unwrap_or_else(|_| panic!("{line}: {text}")))
    }

    #[track_caller]
    fn put(&self, line: &str, body: &Value) -> Value {
        let (status, response) = self.send(line, body);
        assert_eq!(status, 200, "{line}: {response}");
        response
    }

    #[track_caller]
    fn call(&self, line: &str) -> Value {
        self.put(line, &Value::Null)
    }

    #[track_caller]
    fn register(&self, subject: &str, body: &Value) -> u64 {
        self.put(&format!("POST /subjects/{subject}/versions"), body)["id"].as_u64().expect("an id")
    }

    /// Returns the message.
    #[track_caller]
    fn rejects(&self, line: &str, body: &Value, code: u32) -> String {
        let (status, error) = self.send(line, body);
        assert_eq!(error["error_code"], code, "{line}: {error}");
        assert!(code.to_string().starts_with(&status.to_string()), "{line}: {status}");
        error["message"].as_str().expect("a message").to_owned()
    }

    #[track_caller]
    fn fails(&self, line: &str, code: u32) -> String {
        self.rejects(line, &Value::Null, code)
    }

    /// The end of the topic.
    fn n_records(&self) -> Value {
        self.call("GET /v1/logs/_schemas")["next_offset"].clone()
    }
}

pub(crate) async fn metrics() -> String {
    let servers = Servers::standalone(&["--registry"]).await;
    servers.wait_for_status(0, "/metrics", 200).await
}
