//! A nested Protobuf message keeps its index under the id that its producer gets, and no producer is stopped for that.
//! `tests/system/registry/nested_messages.py` checks the same with real serializers.

use serde_json::{Value, json};

use super::{Client, proto3, start, with};
use crate::broker::support::{block_on, until};
use crate::servers::Servers;

const MAP_FIRST: &str = "message Event { map<string, string> tags = 1; \
                         message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } }";
const MAP_LAST: &str = "message Event { message Paid { int32 paid = 1; } \
                        message Refunded { int32 refunded = 1; } map<string, string> tags = 1; }";

fn protobuf(schema: &Value) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": schema})
}

/// What Python's serializer sends for a text.
fn descriptor(client: &Client<'_>, text: &str) -> Value {
    let id = client.register("compiled", &proto3(text));
    protobuf(&client.call(&format!("GET /schemas/ids/{id}?format=serialized"))["schema"])
}

fn text_of(client: &Client<'_>, id: u64) -> Value {
    protobuf(&client.call(&format!("GET /schemas/ids/{id}"))["schema"])
}

/// The message in `Event` that Java's client takes for this index.
fn as_java_counts(client: &Client<'_>, id: u64, index: usize) -> String {
    let schema = text_of(client, id);
    let mut declarations = schema["schema"].as_str().expect("a text").split("message ").skip(2);
    declarations.nth(index).expect("a message").split(' ').next().expect("a name").to_owned()
}

fn n_warnings(servers: &Servers, subject: &str) -> usize {
    let said = servers.said(0);
    said.lines().filter(|it| it.contains("count nested") && it.contains(subject)).count()
}

#[test]
fn the_text_of_a_descriptor_has_its_indexes_and_its_id() {
    let servers = start();
    let client = Client::of(&servers);
    let id = client.register("events", &descriptor(&client, MAP_FIRST));
    assert_eq!(as_java_counts(&client, id, 1), "Paid");
    let text = text_of(&client, id);
    assert_eq!(client.register("events", &text), id);
    assert_eq!(client.put("POST /subjects/events", &text)["id"], id);
    until("the warning", || (n_warnings(&servers, "events") == 1).then_some(()));

    // A later version needs no placeholder, although no message may be removed.
    client.put("PUT /config", &json!({"compatibility": "FULL"}));
    client.register("printed", &text);
    for subject in ["events", "printed"] {
        client.register(subject, &proto3(&MAP_LAST.replace("tags = 1;", "tags = 1; bool b = 2;")));
    }
}

#[test]
fn a_schema_with_other_indexes_than_the_latest_version_gets_its_own() {
    let servers = start();
    let client = Client::of(&servers);
    let of_python = descriptor(&client, MAP_FIRST);
    for (subject, text) in [("first", MAP_FIRST), ("last", MAP_LAST)] {
        let text_id = client.register(subject, &proto3(text));
        let id = client.register(subject, &of_python);
        assert_eq!(as_java_counts(&client, id, 1), "Paid");
        assert_eq!(client.register(subject, &proto3(text)), text_id);
        assert_eq!(client.register(subject, &of_python), id);
        assert_eq!(client.call(&format!("GET /subjects/{subject}/versions")), json!([1, 2]));
    }

    let id = client.register("equal", &proto3(MAP_LAST));
    assert_eq!(client.register("equal", &descriptor(&client, MAP_LAST)), id);
    assert_eq!(n_warnings(&servers, "equal"), 0);
}

#[test]
fn a_producer_that_cannot_get_a_version_of_its_own_goes_on_with_a_warning() {
    let servers = start();
    let client = Client::of(&servers);
    let of_python = descriptor(&client, MAP_FIRST);
    let subjects = ["superseded", "frozen", "imported", "pinned", "expiring"];
    let [id, ..] = subjects.map(|subject| client.register(subject, &proto3(MAP_FIRST)));
    client.register("superseded", &proto3(&format!("{MAP_FIRST} message Other {{}}")));
    client.put("PUT /mode/frozen", &json!({"mode": "READONLY"}));
    client.put("PUT /mode/imported?force=true", &json!({"mode": "IMPORT"}));

    for subject in subjects {
        let more = if subject == "pinned" { json!({"version": 1}) } else { json!({}) };
        if subject == "expiring" {
            block_on(servers.run(0, "topics set _schemas --retain-age 1h --yes")).unwrap();
        }
        for _ in 0..2 {
            assert_eq!(client.register(subject, &with(of_python.clone(), more.clone())), id);
        }
        until("the warning", || (n_warnings(&servers, subject) == 1).then_some(()));
    }
}

#[test]
fn a_lookup_prefers_the_version_with_its_indexes() {
    let servers = start();
    let client = Client::of(&servers);
    // Karapace stores a descriptor in this way, with the entry in its place.
    let of_karapace = MAP_FIRST.replace(
        "map<string, string> tags = 1;",
        "repeated TagsEntry tags = 1; message TagsEntry { string key = 1; string value = 2; }",
    );
    let fitting = client.register("events", &proto3(&of_karapace));
    let other = client.register("events", &proto3(MAP_FIRST));
    let of_python = descriptor(&client, MAP_FIRST);
    assert_eq!(client.put("POST /subjects/events", &of_python)["id"], fitting);
    assert_eq!(n_warnings(&servers, "events"), 0);

    client.call("DELETE /subjects/events/versions/1");
    assert_eq!(client.put("POST /subjects/events", &of_python)["id"], other);
    until("the warning", || (n_warnings(&servers, "events") == 1).then_some(()));
}
