//! Every route of the registry, and its errors.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Client, list_of, record, start, with};
use crate::broker::support::{block_on, until};
use crate::servers::{Servers, proglog, program};

#[test]
fn a_schema_has_one_id_in_all_spellings_and_subjects() {
    let servers = start();
    let client = Client::of(&servers);
    assert_eq!(client.call("GET /subjects"), json!([]));
    let first = client.put("POST /subjects/orders-value/versions?normalize=False", &record("a"));
    let id = first["id"].as_u64().unwrap();
    let spaced =
        r#"{ "name": "R", "fields": [{"type": {"type": "int"}, "name": "a"}], "type": "record" }"#;
    let spaced = json!({"schema": spaced, "schemaType": "AVRO", "references": []});
    assert_eq!(client.put("POST /subjects/orders-value/versions", &spaced), first);
    assert_eq!(client.register("shop%2Fa.avsc", &spaced), id);
    let marked = format!("\u{feff}{}\r\n", spaced["schema"].as_str().unwrap());
    assert_eq!(client.register("orders-value", &json!({"schema": marked})), id);
    let second = client.register("orders-value", &record("a b?"));

    let version = with(with(record("a"), first.clone()), json!({"subject": "orders-value"}));
    assert_eq!(client.put("POST /subjects/orders-value", &spaced), version);
    assert_eq!(client.call("GET /subjects/orders-value/versions/1"), version);
    assert_eq!(client.call("GET /subjects/orders-value/versions/latest")["id"], second);
    assert_eq!(client.call("GET /subjects/orders-value/versions/1/schema")["name"], "R");
    assert_eq!(client.call("GET /subjects/orders-value/versions"), json!([1, 2]));
    let subjects = json!(["orders-value", "shop/a.avsc"]);
    assert_eq!(client.call("GET /subjects/"), subjects);
    assert_eq!(client.call("GET /subjects?offset=1&limit=-1"), json!(["shop/a.avsc"]));
    assert_eq!(client.call("GET /subjects?subjectPrefix=ord"), json!(["orders-value"]));

    let by_id = client.call(&format!("GET /schemas/ids/{id}?subject=dead-letters-value"));
    assert_eq!(by_id["schema"], record("a")["schema"]);
    let guid = first["guid"].as_str().unwrap();
    assert_eq!(client.call(&format!("GET /schemas/guids/{guid}")), by_id);
    assert_eq!(client.call(&format!("GET /schemas/ids/{id}/schema"))["name"], "R");
    assert_eq!(client.call(&format!("GET /schemas/ids/{id}/subjects")), subjects);
    let versions = client.call(&format!("GET /schemas/ids/{id}/versions?limit=1"));
    assert_eq!(versions, json!([{"subject": "orders-value", "version": 1}]));
    assert_eq!(client.call("GET /schemas")[0], version);
    assert_eq!(client.call("GET /schemas?latestOnly=true")[0]["id"], second);
    assert_eq!(client.call("GET /schemas/types"), json!(["AVRO", "PROTOBUF", "JSON"]));
    assert_eq!(client.call("GET /contexts"), json!(["."]));
    assert_eq!(client.n_records(), 3);
}

/// Records carry these ids, so no version may derive others.
#[test]
fn the_id_of_a_schema_never_changes() {
    let servers = start();
    let client = Client::of(&servers);
    let proto = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message M {}"});
    let ids = [
        client.register("a", &record("a")),
        client.register("b", &list_of("a")),
        client.register("c", &proto),
        client.register("d", &json!({"schemaType": "JSON", "schema": "{}"})),
    ];
    assert_eq!(ids, [681_497_585, 899_671_046, 597_709_837, 344_681_027]);
}

#[test]
fn protobuf_is_found_and_returned_as_a_text_or_as_a_descriptor() {
    let servers = start();
    let client = Client::of(&servers);
    let proto = |schema: &Value| json!({"schemaType": "PROTOBUF", "schema": schema});
    let text = json!("syntax = \"proto3\"; message M { int32 count = 1; }");
    let id = client.register("text", &proto(&text));
    assert_eq!(client.call(&format!("GET /schemas/ids/{id}"))["schema"], text);
    let descriptor = &client.call(&format!("GET /schemas/ids/{id}?format=serialized"))["schema"];
    assert_ne!(*descriptor, text);
    assert_eq!(client.register("text", &proto(descriptor)), id);
    client.register("descriptor", &proto(descriptor));
    let printed = client.put("POST /subjects/descriptor", &proto(&text));
    assert!(printed["schema"].as_str().unwrap().contains("int32 count = 1"), "{printed}");

    let with_option = json!(text.as_str().unwrap().replace("= 1", "= 1 [deprecated = true]"));
    assert_eq!(client.put("POST /subjects/text", &proto(&with_option))["id"], id);
    assert_ne!(client.register("text", &proto(&with_option)), id);
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    let servers = start();
    let client = Client::of(&servers);
    assert_eq!(client.call("GET /config"), json!({"compatibilityLevel": "BACKWARD"}));
    client.register("s", &record("a"));
    client.register("s", &record("a? b?"));
    client.fails("GET /config/s", 40408);
    assert_eq!(client.call("GET /config/s?defaultToGlobal=true")["compatibilityLevel"], "BACKWARD");
    // A required field breaks the reader that has it, unless the writer has the field, too.
    let schemas = ["a c", "a b", "b?"].map(record);
    for (level, expected) in [
        ("NONE", [true, true, true]),
        ("BACKWARD", [false, true, true]),
        ("BACKWARD_TRANSITIVE", [false, false, true]),
        ("FORWARD", [true, true, true]),
        ("FORWARD_TRANSITIVE", [true, true, false]),
        ("FULL", [false, true, true]),
        ("FULL_TRANSITIVE", [false, false, false]),
    ] {
        let set = json!({"compatibility": level});
        assert_eq!(client.put("PUT /config/s", &set), set);
        let test =
            |it| client.put("POST /compatibility/subjects/s/versions", it)["is_compatible"] == true;
        assert_eq!(schemas.each_ref().map(test), expected, "{level}");
    }
    let test = |version: &str| {
        client.put(&format!("POST /compatibility/subjects/s/versions/{version}"), &schemas[1])
    };
    assert_eq!(test("latest"), json!({"is_compatible": true}));
    assert!(test("1?verbose=True")["messages"][0].as_str().unwrap().contains("version 1"));
    let message = client.rejects("POST /subjects/s/versions", &schemas[1], 409);
    assert!(message.contains("FULL_TRANSITIVE") && message.contains('b'), "{message}");

    assert_eq!(client.call("DELETE /config/s")["compatibilityLevel"], "FULL_TRANSITIVE");
    client.put("PUT /config", &json!({"compatibility": "none", "normalize": true}));
    client.register("s", &schemas[0]);
    assert_eq!(
        client.call("DELETE /config"),
        json!({"compatibilityLevel": "NONE", "normalize": true})
    );
    client.rejects("POST /subjects/s/versions", &record("d"), 409);
}

#[test]
fn a_one_of_evolves_if_its_types_have_a_constant_tag_with_a_default() {
    let servers = start();
    let client = Client::of(&servers);
    // Each type is a tag, and may have an optional property after a `+`.
    let events = |tag: &dyn Fn(&str) -> Value, types: &str| {
        let mut schema = json!({"oneOf": [], "$defs": {}});
        for name in types.split(' ') {
            let (name, more) = name.split_once('+').unwrap_or((name, "note"));
            let properties =
                json!({"kind": tag(name), "note": {"type": "string"}, more: {"type": "string"}});
            let event =
                json!({"type": "object", "additionalProperties": false, "properties": properties});
            schema["$defs"][name] = event;
            schema["$defs"][format!("{name}-tag")] = json!({"const": name});
            schema["oneOf"]
                .as_array_mut()
                .unwrap()
                .push(json!({"$ref": format!("#/$defs/{name}")}));
        }
        json!({"schemaType": "JSON", "schema": schema.to_string()})
    };
    type Tag<'a> = &'a dyn Fn(&str) -> Value;
    let tags: [(Tag<'_>, bool); 7] = [
        (&|name| json!({"const": name, "default": name}), true),
        (&|name| json!({"enum": [name], "default": name}), true),
        (&|name| json!({"$ref": format!("#/$defs/{name}-tag"), "default": name}), true),
        (&|name| json!({"const": name}), false),
        (&|name| json!({"const": name, "default": null}), false),
        (&|name| json!({"enum": [name, name.to_uppercase()], "default": name}), false),
        (&|_| json!({"const": "same", "default": "same"}), false),
    ];
    for (number, (tag, is_told_apart)) in tags.into_iter().enumerate() {
        client.register(&number.to_string(), &events(tag, "paid sent"));
        let line = format!("POST /compatibility/subjects/{number}/versions");
        let test = |types| client.put(&line, &events(tag, types))["is_compatible"] == true;
        assert_eq!(test("paid sent returned"), is_told_apart, "{}", tag("paid"));
        assert_eq!(test("sent paid+coupon"), is_told_apart, "{}", tag("paid"));
        assert!(!is_told_apart || !test("paid returned"), "{}", tag("paid"));
    }

    // By default, pydantic's objects are open. A new type is safe only for new readers.
    let open = |types| {
        let schema = events(tags[0].0, types)["schema"].as_str().unwrap().to_owned();
        let schema = schema.replace(r#""additionalProperties":false"#, r#""required":["note"]"#);
        json!({"schemaType": "JSON", "schema": schema})
    };
    client.register("open", &open("paid sent"));
    client.register("open", &open("paid sent returned"));
    client.put("PUT /config/open", &json!({"compatibility": "FORWARD"}));
    client.rejects("POST /subjects/open/versions", &open("paid sent returned lost"), 409);
    client.register("open", &open("paid returned"));

    let many = Vec::from_iter((0..=200).map(|number| format!("type{number}")));
    for n_types in [200, 201] {
        client.register("many", &events(tags[0].0, &many[..n_types].join(" ")));
    }
}

#[test]
fn a_version_is_deleted_softly_first_and_never_while_it_is_referenced() {
    let servers = start();
    let client = Client::of(&servers);
    let id = client.register("part", &record("a"));
    let user = client.register("whole", &list_of("part"));
    assert_eq!(client.call("GET /subjects/part/versions/1/referencedby"), json!([user]));
    assert!(client.fails("DELETE /subjects/part", 42206).contains("'whole'"));
    client.fails("DELETE /subjects/whole?permanent=true", 40405);
    client.fails("DELETE /subjects/whole/versions/1?permanent=true", 40407);
    assert_eq!(client.call("DELETE /subjects/whole/versions/latest"), 1);
    client.fails("DELETE /subjects/whole/versions/1", 40406);

    client.put("PUT /config/part", &json!({"compatibility": "NONE"}));
    assert_eq!(client.call("DELETE /subjects/part"), json!([1]));
    client.fails("GET /config/part", 40408);
    client.fails("DELETE /subjects/part", 40404);
    client.fails("GET /subjects/part/versions", 40401);
    client.rejects("POST /subjects/other/versions", &list_of("part"), 42201);
    assert_eq!(client.call("GET /subjects"), json!([]));
    assert_eq!(client.call("GET /subjects?deleted=true"), json!(["part", "whole"]));
    assert_eq!(client.put("POST /subjects/part?deleted=true", &record("a"))["deleted"], true);
    client.call(&format!("GET /schemas/ids/{id}"));

    client.fails("DELETE /subjects/part?permanent=true", 42206);
    client.call("DELETE /subjects/whole/versions/1?permanent=true");
    client.fails(&format!("GET /schemas/ids/{user}"), 40403);
    assert_eq!(client.register("part", &record("a")), id);
    assert_eq!(client.call("GET /subjects/part/versions"), json!([2]));
    assert_eq!(client.call("GET /subjects/part/versions?deletedOnly=true"), json!([1]));
    let said = servers.said(0);
    for line in
        ["soft-deleted detail=\"part: versions [1]\"", "for good", "compatibilityLevel=NONE"]
    {
        assert!(said.contains(line), "{line}: {said}");
    }
}

#[test]
fn an_import_chooses_its_id_and_a_read_only_subject_changes_nothing() {
    let servers = start();
    let client = Client::of(&servers);
    let mode = |mode: &str| json!({"mode": mode});
    let import =
        |fields, id: i64, version: i64| with(record(fields), json!({"id": id, "version": version}));
    let register = "POST /subjects/s/versions";
    assert_eq!(client.call("GET /mode"), mode("READWRITE"));
    client.fails("GET /mode/s", 40409);
    client.rejects(register, &import("a", 1, 1), 42205);
    client.put("PUT /mode/s", &mode("IMPORT"));
    assert_eq!(client.register("s", &import("a", 1, 5)), 1);
    assert_eq!(client.register("s", &import("a", 1, 5)), 1);
    for taken in [
        import("b", 1, 6),
        import("b", 2, 5),
        import("b", 0, 6),
        import("b", 1 << 31, 6),
        record("b"),
    ] {
        client.rejects(register, &taken, 42205);
    }
    assert_eq!(client.call("DELETE /mode/s"), mode("IMPORT"));
    assert_eq!(client.register("other", &record("a")), 1);
    client.rejects("PUT /mode", &mode("IMPORT"), 42205);
    client.put("PUT /mode?force=true", &mode("IMPORT"));

    client.put("PUT /mode", &mode("READONLY"));
    assert_eq!(client.register("s", &record("a")), 1);
    client.rejects(register, &record("a b?"), 42205);
    client.rejects("PUT /config/s", &json!({"compatibility": "NONE"}), 42205);
    client.fails("DELETE /subjects/s", 42205);
    client.call("DELETE /mode");
    assert_eq!(client.put(register, &record("a b?"))["version"], 6);
}

#[test]
fn bad_input_gets_an_error_of_the_api_and_stores_nothing() {
    let servers = start();
    let client = Client::of(&servers);
    client.register("s", &record("a"));
    let deep = format!("{}\"int\"{}", r#"{"type":"array","items":"#.repeat(5000), "}".repeat(5000));
    let many = vec![json!({"name": "R", "subject": "s", "version": 1}); 501];
    for schema in [
        Value::Null,
        json!([]),
        json!({"schema": 1}),
        json!({"schema": "{"}),
        json!({"schema": deep}),
        json!({"schema": format!("\"int\"{}", " ".repeat(4 << 20))}),
        json!({"schema": "\"int\"", "schemaType": "XML"}),
        json!({"schema": "\"int\"", "references": many}),
        json!({"schema": "\"int\"", "metadata": vec![json!({}); 250_000]}),
        with(list_of("s"), json!({"schemaType": "JSON"})),
        list_of("new"),
    ] {
        let message = client.rejects("POST /subjects/new/versions", &schema, 42201);
        assert!(message.starts_with("Invalid schema") && message.len() < 1000, "{message}");
    }
    let rules = json!({"ruleSet": {"domainRules": [{"name": "encrypt"}]}});
    client.rejects("POST /subjects/s/versions", &with(record("a"), rules), 42205);
    client.rejects("POST /subjects/:.other:s/versions", &record("a"), 42208);
    client.rejects("POST /subjects/a%0Ab/versions", &record("a"), 42208);
    client.rejects("POST /subjects/s", &json!({"schema": "{"}), 42201);
    client.rejects("POST /subjects/s", &record("b"), 40403);
    client.rejects("POST /subjects/new", &record("a"), 40401);
    client.rejects("PUT /config", &json!({"compatibility": "SOME"}), 42203);
    client.rejects("PUT /config", &json!({"alias": "s"}), 42205);
    client.rejects("PUT /mode", &json!({"mode": "SOME"}), 42204);
    for (line, code) in [
        ("PUT /config", 400),
        ("GET /subjects?limit=all", 400),
        ("GET /subjects/s/versions/0", 42202),
        ("GET /subjects/s/versions/2", 40402),
        ("GET /schemas/ids/99999999999", 40403),
        ("GET /schemas/guids/none", 40403),
        ("DELETE /subjects/new", 40401),
        ("GET /subjects/s/metadata", 404),
        ("GET /associations/resources/-/orders", 404),
        ("PATCH /config", 405),
    ] {
        client.fails(line, code);
    }
    assert_eq!(client.n_records(), 1);
}

#[test]
fn decoding_top_and_the_metrics_know_the_registry() {
    let servers = start();
    let client =
        Client { headers: "Content-Type: application/json\r\n".into(), ..Client::of(&servers) };
    let id = client.register("orders-value", &record("a"));
    block_on(servers.run(0, "topics create orders")).unwrap();
    let framed = STANDARD.encode([&id.to_be_bytes()[3..], &[14]].concat());
    let value = json!({"records": [{"value": framed}]});
    assert_eq!(client.send("POST /v1/logs/orders/records", &value).0, 201);
    assert_eq!(block_on(servers.run(0, "read --topic orders --decode")).unwrap(), "{\"a\":7}\n");
    let read = client.call("GET /v1/logs/orders/records/0?decode=true");
    assert_eq!(read["decoded"]["value"], json!({"a": 7}));

    let top = ["top", "--http", &servers.http[0], "--count", "1", "--output", "json"];
    until("top shows the schema", || {
        let line: Value = serde_json::from_str(&block_on(proglog(&top)).unwrap()).unwrap();
        (line["registry"] == json!({"subjects": 1, "versions": 1})).then_some(())
    });
}

#[test]
fn only_the_flag_turns_it_on_and_dev_passes_its_url_on() {
    let servers = block_on(Servers::standalone(&[]));
    assert_eq!(Client::of(&servers).send("GET /subjects", &Value::Null).1["code"], "no_such_path");
    let mut dev = assert_cmd::Command::new(program());
    dev.args(["dev", "--registry", "--output", "json", "--", "printenv", "SCHEMA_REGISTRY_URL"]);
    let printed = String::from_utf8(dev.unwrap().stdout).unwrap();
    let (ready, url) = printed.trim().split_once('\n').unwrap();
    let ready: Value = serde_json::from_str(ready).unwrap();
    assert_eq!(url, format!("http://{}", ready["http"].as_str().unwrap()));
    assert_eq!(ready["registry"], url);
}
