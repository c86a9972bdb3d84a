//! Every route of the registry for a stranger, another team, a consumer, a producer and an admin.

use serde_json::{Value, json};

use super::{Client, list_of, proto3, record, with};
use crate::broker::support::{Guarded, block_on};
use crate::servers::Servers;

const POLICY: &str = "p, root, *, admin\np, root, *, produce\n\
                      p, consumer, pay, consume\np, producer, pay, produce\np, admin, pay, admin\n\
                      p, other, pay-roll, produce\np, other, pay-roll, consume\np, other, pay-roll, admin\n";

const CALLERS: [&str; 5] = ["stranger", "other", "consumer", "producer", "admin"];
const READERS: &str = "consumer producer";

fn start() -> Guarded {
    Guarded::start_by(POLICY, |flags| {
        block_on(Servers::standalone(&[flags, &["--registry"]].concat()))
    })
}

fn log_in<'a>(server: &'a Guarded, who: &str) -> Client<'a> {
    let headers = format!("Authorization: Bearer {}\r\n", server.token(who));
    Client { headers, ..Client::of(&server.servers) }
}

/// Who may make a request about the subject `pay-value`. `None` stands for all who have logged in.
fn allowed(method: &str, path: &str) -> Option<&'static str> {
    let is_global = !path.contains('{');
    match method {
        "GET" if is_global => None,
        "GET" => Some(READERS),
        "POST" if path == "/subjects/{subject}/versions" => Some("producer"),
        "POST" => Some(READERS),
        _ if is_global => Some(""),
        _ => Some("admin"),
    }
}

#[test]
fn each_route_needs_its_permission_on_the_topic_of_its_subject() {
    let server = start();
    let root = log_in(&server, "root");
    let anonymous = Client::of(&server.servers);
    let callers = CALLERS.map(|who| (who, log_in(&server, who)));
    let registered = root.put("POST /subjects/pay-value/versions", &record("a"));
    let api = root.call("GET /openapi.json");
    let mut routes = Vec::new();
    for (path, methods) in api["paths"].as_object().unwrap() {
        let own = methods.as_object().unwrap().iter().filter(|(_, it)| it["tags"][0] == "registry");
        routes.extend(own.map(|(method, _)| (method.to_uppercase(), path)));
    }
    assert_eq!(routes.len(), 31);
    routes.sort_by_key(|(method, _)| (method == "DELETE", method != "PUT"));

    for (method, path) in routes {
        let line = format!("{method} {path}")
            .replace("{subject}", "pay-value")
            .replace("{version}", "1")
            .replace("{id}", &registered["id"].to_string())
            .replace("{guid}", registered["guid"].as_str().unwrap());
        let body = match &*method {
            "POST" if path == "/subjects/{subject}/versions" => record("a b?"),
            "POST" => record("a"),
            "PUT" if path.starts_with("/mode") => json!({"mode": "READWRITE"}),
            "PUT" => json!({"compatibility": "FULL"}),
            _ => Value::Null,
        };
        anonymous.rejects(&line, &body, 40101);
        for (who, caller) in &callers {
            if allowed(&method, path).is_some_and(|names| !names.contains(who)) {
                caller.rejects(&line, &body, 40301);
                continue;
            }
            let (status, response) = caller.send(&line, &body);
            // An earlier deletion has removed what a later one names.
            assert!(
                status == 200 || (status == 404 && method == "DELETE"),
                "{who}: {line}: {response}"
            );
            if ["/subjects", "/schemas"].contains(&path.as_str()) {
                assert_eq!(response != json!([]), READERS.contains(who), "{who}: {response}");
            }
        }
    }
    anonymous.fails("GET /associations/resources/-/pay", 404);
    assert!(server.servers.said(0).contains("subject=\"admin\""));
}

#[test]
fn the_bare_address_needs_a_login_but_no_rule() {
    let server = start();
    let stranger = log_in(&server, "stranger");
    assert_eq!(stranger.call("GET /"), json!({}));
    assert_eq!(stranger.send("GET /", &json!({"offset": 0})).0, 403);
    let anonymous = Client::of(&server.servers);
    assert_eq!(anonymous.send("GET /", &Value::Null).0, 401);
    assert_eq!(anonymous.call("GET /status/ready"), json!({}));
}

#[test]
fn whoever_may_read_a_version_may_find_it_and_learns_nothing_of_others() {
    let server = start();
    let root = log_in(&server, "root");
    let money = |fields: &str| proto3(&format!("message Money {{ int64 cents = 1; {fields} }}"));
    let importing = |name: &str, body: &str| {
        let references = json!([{"name": name, "subject": name, "version": 1}]);
        with(proto3(&format!("import \"{name}\"; {body}")), json!({"references": references}))
    };
    let line = importing("money.proto", "message Line { Money price = 1; }");
    let order = importing("line.proto", "message Order { Line line = 1; }");
    let readable = [("money.proto", money("")), ("line.proto", line), ("pay-value", order)];
    let ids = readable.each_ref().map(|(subject, schema)| root.register(subject, schema));
    let hidden = money("string unit = 2;");
    let hidden_id = root.register("money.proto", &hidden);
    root.register("foreign.proto", &money(""));

    for who in ["consumer", "producer"] {
        let caller = log_in(&server, who);
        for ((subject, schema), id) in readable.iter().zip(ids) {
            assert_eq!(caller.put(&format!("POST /subjects/{subject}"), schema)["id"], id);
            assert_eq!(caller.register(subject, schema), id);
            assert_eq!(caller.call(&format!("GET /schemas/ids/{id}/subjects")), json!([subject]));
        }
        caller.fails(&format!("GET /schemas/ids/{hidden_id}"), 40301);

        let unknown = importing("missing.proto", "message M {}");
        for route in ["", "/versions"] {
            let denial = |subject: &str, schema: &Value| {
                caller.rejects(&format!("POST /subjects/{subject}{route}"), schema, 40301)
            };
            let expected = denial("missing.proto", &money(""));
            assert_eq!(denial("foreign.proto", &money("")), expected);
            for schema in [&hidden, &money("bool new = 3;"), &money("{"), &unknown, &json!([])] {
                assert_eq!(denial("money.proto", schema), expected, "{schema}");
            }
        }
    }
    for route in ["", "/versions"] {
        let line = format!("POST /subjects/money.proto{route}");
        log_in(&server, "other").rejects(&line, &money(""), 40301);
    }
    assert_eq!(root.call("GET /subjects/money.proto/versions"), json!([1, 2]));
}

#[test]
fn a_reader_gets_the_references_but_a_producer_cannot_add_a_hidden_one() {
    let server = start();
    let [root, consumer, producer] =
        ["root", "consumer", "producer"].map(|who| log_in(&server, who));
    root.register("part", &record("a"));
    root.register("part", &record("a b?"));
    consumer.fails("GET /subjects/part/versions/1", 40301);
    for subject in ["part", "missing"] {
        producer.rejects("POST /subjects/pay-value/versions", &list_of(subject), 40301);
    }
    let id = root.register("pay-value", &list_of("part"));
    root.register("pay-roll-value", &list_of("part"));
    assert_eq!(producer.register("pay-value", &list_of("part")), id);
    consumer.call("GET /subjects/part/versions/1");
    consumer.fails("GET /subjects/part/versions/2", 40301);
    for name in ["latest", "-1"] {
        let line = format!("GET /subjects/part/versions/{name}");
        assert_eq!(consumer.call(&line)["version"], 1);
        assert_eq!(root.call(&line)["version"], 2);
        log_in(&server, "stranger").fails(&line, 40301);
    }
    assert_eq!(
        consumer.call("GET /subjects/part/versions/latest/schema")["fields"][1],
        Value::Null
    );
    assert_eq!(consumer.call(&format!("GET /schemas/ids/{id}/subjects")), json!(["pay-value"]));

    // kafkajs's client sends this after a first registration.
    producer.put("PUT /config/pay-value", &json!({"compatibility": "BACKWARD"}));
    producer.fails("GET /config/pay-value", 40408);
}
