//! Replays the requests that tools send, as their source code makes them, and checks the fields that they then read.
//!
//! The sources were those of Confluent's Terraform provider in August 2026, of Kafbat in July 2026, and of AKHQ in
//! February 2025.

use serde_json::{Value, json};

use super::{Client, record, start, with};
use crate::broker::support::block_on;
use crate::servers::Servers;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

fn client<'a>(servers: &'a Servers, content_type: &str, accept: &str) -> Client<'a> {
    let headers = format!("Content-Type: {content_type}\r\nAccept: {accept}\r\n");
    Client { headers, ..Client::of(servers) }
}

#[test]
fn the_bare_address_answers_health_checks_browsers_and_the_originals_clients() {
    let get = |servers: &Servers, headers: &str, body: &str| {
        block_on(servers.call(0, "GET /", headers, body)).unwrap()
    };
    let servers = start();
    let of_java = "Accept: text/html, image/gif, image/jpeg, */*; q=0.2\r\n";
    for headers in ["", "Accept: */*\r\n", &format!("Accept: {MEDIA_TYPE}\r\n"), of_java] {
        assert_eq!(get(&servers, headers, ""), (200, "{}".to_owned()), "{headers}");
    }
    assert!(get(&servers, "Accept: text/html\r\n", "").1.contains("<html"));
    Client::of(&servers).put("POST /", &json!({"record": {"value": "aGk="}}));
    assert!(get(&servers, "", "{}").1.contains("aGk="));
    assert_eq!(get(&servers, "", " ").0, 400);

    assert_eq!(get(&block_on(Servers::standalone(&[])), "", "").0, 400);
}

#[test]
fn the_health_checks_of_other_registries_pass_only_with_the_flag() {
    let with_flag = start();
    let without = block_on(Servers::standalone(&[]));
    for (line, status_without) in [
        ("HEAD /", 405),
        ("OPTIONS /", 405),
        ("HEAD /subjects", 404),
        ("HEAD /config/", 404),
        ("GET /status/ready", 404),
        ("HEAD /_health", 404),
        ("GET /v1/metadata/id", 404),
    ] {
        let status = |servers: &Servers| block_on(servers.call(0, line, "", "")).unwrap().0;
        assert_eq!([status(&with_flag), status(&without)], [200, status_without], "{line}");
    }
    assert_eq!(Client::of(&with_flag).call("GET /_health")["schema_registry_ready"], true);
}

#[test]
fn terraform_creates_reads_and_destroys_a_schema() {
    let servers = start();
    let client = client(&servers, MEDIA_TYPE, &format!("{MEDIA_TYPE},application/json"));
    let plain = with(record("a"), json!({"schemaType": "AVRO", "references": []}));
    let empty_blocks = json!({
        "ruleSet": {"domainRules": [], "migrationRules": [], "encodingRules": []},
        "metadata": {"tags": {}, "properties": {}, "sensitive": []},
    });
    for (subject, schema) in [("a", plain.clone()), ("b", with(plain.clone(), empty_blocks))] {
        let test = format!("POST /compatibility/subjects/{subject}/versions?verbose=true");
        assert_eq!(client.put(&test, &schema), json!({"is_compatible": true, "messages": []}));
        let id = client.register(subject, &schema);
        assert_eq!(client.call(&format!("GET /subjects/{subject}/versions/latest"))["id"], id);
        assert_eq!(client.call(&format!("GET /schemas?subjectPrefix={subject}"))[0]["id"], id);
        let all = client.call("GET /schemas?deleted=false&latestOnly=true&subjectPrefix=");
        assert_eq!(all[0]["schema"], schema["schema"]);

        let lookup = format!("POST /subjects/{subject}?normalize=true");
        assert_eq!(client.put(&lookup, &with(plain.clone(), json!({"ruleSet": {}})))["id"], id);
        for permanent in [false, true] {
            let line = format!("DELETE /subjects/{subject}/versions/1?permanent={permanent}");
            assert_eq!(client.call(&line), 1);
        }
        client.fails(&format!("GET /subjects/{subject}/versions/latest"), 40401);
    }
}

#[test]
fn terraform_sets_levels_and_modes_but_nothing_that_would_be_ignored() {
    let servers = start();
    let client = client(&servers, MEDIA_TYPE, MEDIA_TYPE);
    let level = json!({"compatibility": "FULL", "compatibilityGroup": ""});
    for path in ["/config/s", "/config"] {
        let put = format!("PUT {path}");
        let get = format!("GET {path}?defaultToGlobal=false");
        assert_eq!(client.put(&put, &level), json!({"compatibility": "FULL"}));
        assert_eq!(client.call(&get), json!({"compatibilityLevel": "FULL"}));
        client.put(&put, &json!({"compatibility": "", "alias": "", "normalize": true}));
        assert_eq!(client.call(&get), json!({"compatibilityLevel": "FULL", "normalize": true}));
        for setting in [
            json!({"compatibilityGroup": "application.major.version"}),
            json!({"alias": "other"}),
            json!({"validateFields": true}),
            json!({"defaultMetadata": {"properties": {"owner": ""}}}),
        ] {
            client.rejects(&put, &with(level.clone(), setting), 42205);
        }
    }
    client.call("DELETE /config/s");
    client.fails("GET /config/s?defaultToGlobal=false", 40408);

    let mode = json!({"mode": "READONLY"});
    assert_eq!(client.put("PUT /mode/s?force=false", &mode), mode);
    assert_eq!(client.call("GET /mode/s?defaultToGlobal=true"), mode);
    client.call("DELETE /mode/s");
    assert_eq!(client.put("PUT /mode?force=false", &mode), client.call("GET /mode"));
}

#[test]
fn kafbat_and_akhq_manage_a_subject() {
    let servers = start();
    let kafbat = (client(&servers, "application/json", "application/json"), json!("AVRO"));
    let akhq = (client(&servers, MEDIA_TYPE, "text/html, image/gif, */*; q=0.2"), Value::Null);
    for (subject, (client, schema_type)) in [("kafbat", kafbat), ("akhq", akhq)] {
        let schema =
            |fields| with(record(fields), json!({"schemaType": schema_type, "references": null}));
        let latest = format!("GET /subjects/{subject}/versions/latest?deleted=false");
        client.fails(&latest, 40401);
        let id = client.register(subject, &schema("a"));
        assert_eq!(client.call(&latest)["id"], id);
        assert_eq!(
            client.call("GET /subjects?deleted=false&subjectPrefix=&limit="),
            json!([subject])
        );
        let holders = client.call(&format!("GET /schemas/ids/{id}/versions"));
        assert_eq!(holders, json!([{"subject": subject, "version": 1}]));

        let level = format!("GET /config/{subject}?defaultToGlobal=true");
        assert_eq!(client.call(&level), client.call("GET /config"));
        let full = json!({"compatibility": "FULL"});
        assert_eq!(client.put(&format!("PUT /config/{subject}"), &full), full);
        assert_eq!(client.call(&level)["compatibilityLevel"], "FULL");
        let test = format!("POST /compatibility/subjects/{subject}/versions/latest?verbose=true");
        assert_eq!(client.put(&test, &schema("b"))["is_compatible"], false);
        client.rejects(&format!("POST /subjects/{subject}/versions"), &schema("b"), 409);

        client.register(subject, &schema("a b?"));
        assert_eq!(client.call(&format!("GET /subjects/{subject}/versions")), json!([1, 2]));
        assert_eq!(
            client.call(&format!("DELETE /subjects/{subject}/versions/latest?permanent=false")),
            2
        );
        assert_eq!(client.call(&format!("DELETE /subjects/{subject}?permanent=false")), json!([1]));
    }
}
