//! The topic `_schemas`, when it is moved in, compacted, restored, damaged or set up wrongly.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Client, list_of, record, start, with};
use crate::broker::support::{block_on, until};
use crate::kafka::{Batch, Connection, Record, code};
use crate::servers::{Servers, program};

/// Runs a command on a directory, and returns whether it has succeeded.
fn run_on(dir: &Path, words: &str, input: &str) -> bool {
    let mut command = assert_cmd::Command::new(program());
    command.arg("-d").arg(dir).args(words.split(' ')).write_stdin(input);
    command.output().expect("it runs").status.success()
}

/// A record of another registry, whose key has its fields in another order.
fn version(subject: &str, id: u32, schema: Value) -> (Value, Value) {
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1});
    (key, with(schema, json!({"subject": subject, "version": 1, "id": id})))
}

/// A stopped server whose topic has these records.
fn moved_in(records: &[(Value, Value)]) -> Servers {
    let servers = Servers::stopped_standalone(&["--registry"]);
    let line = |(key, value): &(Value, Value)| {
        format!("{}\n", json!({"key": key.to_string(), "text": value.to_string()}))
    };
    let lines = String::from_iter(records.iter().map(line));
    let dir = servers.log_dir(0);
    assert!(run_on(&dir, "topics create _schemas --compact --retain-deletes 1ms", ""));
    assert!(run_on(&dir, "append --topic _schemas --format json", &lines));
    servers
}

fn started(servers: Servers) -> Servers {
    block_on(servers.start_first(1))
}

/// The segments of the only named log.
fn stores(dir: &Path) -> Vec<PathBuf> {
    let entries =
        |dir: &Path| fs::read_dir(dir).into_iter().flatten().map(|it| it.expect("an entry").path());
    let files = entries(&dir.join("logs")).flat_map(|log| Vec::from_iter(entries(&log)));
    files.filter(|file| file.extension().is_some_and(|it| it == "store")).collect()
}

#[test]
fn a_copied_topic_is_served_as_it_is_and_nothing_is_guessed() {
    let rules = json!({"ruleSet": {"domainRules": [{"name": "encrypt"}]}, "unknown": 5});
    let (key, value) = version("loser", 9, record("z"));
    let servers = started(moved_in(&[
        version("plain", 7, record("a")),
        version("one", 1, record("b")),
        version("two", 1, record("c")),
        version("broken", 2, json!({"schema": "{"})),
        version("ruled", 3, with(record("d"), rules.clone())),
        version("unreadable", 8, json!({"schema": 5})),
        version("cycle", 4, list_of("cycle")),
        version(":.staging:plain", 7, record("e")),
        version("hidden", 5, record("f")),
        (json!({"keytype": "DELETE_SUBJECT", "subject": "hidden"}), json!({"version": 1})),
        version("cleared", 6, with(record("g"), json!({"deleted": true}))),
        (json!({"keytype": "CLEAR_SUBJECT", "subject": "cleared"}), json!({"subject": "cleared"})),
        (with(key, json!({"seq": 0})), value),
    ]));
    let client = Client::of(&servers);
    let schema = |query: &str| client.call(&format!("GET /schemas/ids/{query}"))["schema"].clone();
    let spaced = json!({"schema": format!(" {}", record("a")["schema"].as_str().unwrap())});
    assert_eq!(client.register("new", &spaced), 7);
    assert_eq!(schema("7"), record("a")["schema"]);
    assert_eq!(schema("7?subject=:.staging:plain"), record("e")["schema"]);
    assert_eq!(client.call("GET /contexts"), json!([".", ".staging"]));

    let message = client.fails("GET /schemas/ids/1", 50001);
    assert!(message.contains("'one'") && message.contains("'two'"), "{message}");
    assert_eq!(schema("1?subject=two"), record("c")["schema"]);
    assert_ne!(client.register("three", &record("b")), 1);

    assert_eq!(schema("2"), "{");
    assert!(client.rejects("POST /subjects/broken/versions", &record("a"), 409).contains("NONE"));
    assert!(
        client.rejects("POST /subjects/x/versions", &list_of("cycle"), 42201).contains("cycle")
    );
    assert_eq!(client.call("GET /subjects?deletedOnly=true"), json!(["hidden"]));
    client.fails("GET /schemas/ids/6", 40403);
    client.fails("GET /schemas/ids/9", 40403);
    assert_eq!(client.put("POST /subjects/unreadable/versions", &record("a"))["version"], 2);
    until("a warning", || servers.said(0).contains("ignores 2 of the schemas").then_some(()));

    assert_eq!(client.register("ruled", &with(record("d"), rules.clone())), 3);
    assert_ne!(client.register("free", &record("d")), 3);
    client.rejects("POST /subjects/ruled/versions", &record("d e?"), 42205);
    client.put("PUT /mode/a", &json!({"mode": "IMPORT"}));
    client.rejects("POST /subjects/a/versions", &with(record("d"), json!({"id": 3})), 42205);
    client.call("DELETE /subjects/ruled");
    assert_eq!(client.call("GET /schemas/ids/3")["ruleSet"], rules["ruleSet"]);
    let last = block_on(servers.run(0, "read --topic _schemas")).unwrap();
    assert!(last.lines().last().unwrap().contains(r#""unknown":5"#), "{last}");
}

#[test]
fn compaction_brings_back_nothing_that_was_deleted() {
    let level = json!({"keytype": "CONFIG", "magic": 0, "subject": null});
    let records = [version("old", 7, record("a")), (level, json!({"compatibilityLevel": "NONE"}))];
    let mut servers = started(moved_in(&records));
    let client = Client::of(&servers);
    for line in ["DELETE /subjects/old", "DELETE /subjects/old?permanent=true", "DELETE /config"] {
        client.call(line);
    }
    client.register("kept", &record("b"));
    servers.end(0, Signal::TERM);
    let dir = servers.log_dir(0);
    until("the delete markers are purged", || {
        assert!(run_on(&dir, "pack", ""));
        let has_marker = |file| fs::read(file).unwrap().windows(12).any(|it| it == b"proglog-null");
        (!stores(&dir).into_iter().any(has_marker)).then_some(())
    });
    let servers = started(servers);
    let client = Client::of(&servers);
    assert_eq!(client.call("GET /subjects?deleted=true"), json!(["kept"]));
    assert_eq!(client.call("GET /config")["compatibilityLevel"], "BACKWARD");
}

#[test]
fn a_running_registry_follows_a_restore_and_gives_a_forgotten_id_back() {
    let servers = start();
    let client = Client::of(&servers);
    let run = |words: &str| block_on(servers.run(0, words)).unwrap();
    let backup = servers.log_dir(1).display().to_string();
    let early = client.register("early", &record("a"));
    run(&format!("backup {backup}"));
    let late = client.register("late", &record("b"));
    run("topics delete _schemas --yes");
    client.fails(&format!("GET /schemas/ids/{early}"), 40403);

    // A producer registers before the operator restores the topic.
    let meanwhile = client.register("meanwhile", &record("c"));
    run(&format!(
        "topics restore _schemas --from {backup} --replace --skip-offsets 100 --gap-in _schemas"
    ));
    assert_eq!(client.call("GET /subjects"), json!(["early", "meanwhile"]));
    assert_eq!(client.register("meanwhile", &record("c")), meanwhile);
    client.fails(&format!("GET /schemas/ids/{late}"), 40403);
    assert_eq!(client.register("late", &record("b")), late);

    // This time the producer's schema takes the place of one that the backup has.
    run("topics delete _schemas --yes");
    let newer = client.register("early", &record("a b?"));
    let replace = format!("topics restore _schemas --from {backup} --replace");
    for words in [format!("{replace} --dry-run"), replace] {
        let said = block_on(servers.run(0, &words)).unwrap_err();
        assert!(said.contains("version 1 of the subject \"early\""), "{said}");
    }
    run("topics delete _schemas --yes");
    run(&format!("topics restore _schemas --from {backup}"));
    assert_eq!(client.register("early", &record("a b?")), newer);
    assert_eq!(client.call("GET /subjects/early/versions/1")["id"], early);
}

#[test]
fn damage_is_never_not_found_until_its_loss_is_accepted() {
    let records = [("first", 1), ("damaged", 2), ("last", 3)];
    let servers = moved_in(&records.map(|(name, id)| version(name, id, record(name))));
    let dir = servers.log_dir(0);
    let store = stores(&dir).remove(0);
    let mut bytes = fs::read(&store).unwrap();
    let position = bytes.windows(7).position(|it| it == b"damaged").unwrap();
    bytes[position] ^= 1;
    fs::write(&store, bytes).unwrap();

    let mut servers = started(servers);
    let client = Client::of(&servers);
    client.call("GET /schemas/ids/3");
    assert_eq!(client.register("first", &record("first")), 1);
    for line in [
        "GET /schemas/ids/2",
        "GET /subjects",
        "GET /subjects/damaged/versions/1",
        "DELETE /subjects/last",
    ] {
        assert!(client.fails(line, 50001).contains("is damaged"), "{line}");
    }
    client.rejects("POST /subjects/new/versions", &record("a"), 50001);
    let (_, metrics) = block_on(servers.get(0, "/metrics")).unwrap();
    assert!(metrics.contains("proglog_registry_incomplete 1"), "{metrics}");

    servers.end(0, Signal::TERM);
    run_on(&dir, "repair --topic _schemas --yes --accept-loss", "");
    let servers = started(servers);
    let client = Client::of(&servers);
    client.fails("GET /schemas/ids/2", 40403);
    client.register("new", &record("a"));
}

#[test]
fn a_topic_that_could_lose_schemas_gets_none_until_its_remedy_is_applied() {
    let servers = block_on(Servers::standalone(&["--registry", "--retain-age", "7d"]));
    let client = Client::of(&servers);
    block_on(servers.run(0, "topics create _schemas --partitions 2")).unwrap();
    for cause in ["partition", "retention"] {
        let message = client.rejects("POST /subjects/s/versions", &record("a"), 50001);
        assert!(message.contains(cause), "{message}");
        let remedy = message.split('`').nth(1).unwrap().strip_prefix("proglog ").unwrap();
        block_on(servers.run(0, remedy)).unwrap();
    }
    client.register("s", &record("a"));
}

#[test]
fn a_full_disk_stops_only_changes() {
    let mut servers = moved_in(&[version("s", 1, record("a"))]);
    servers.flags[0].extend(["--disk-high", "2", "--disk-low", "1"].map(String::from));
    servers.start_one(0);
    block_on(servers.wait_for_status(0, "/v1/logs/_schemas", 200));
    let client = Client::of(&servers);
    assert_eq!(client.register("s", &record("a")), 1);
    assert!(client.rejects("POST /subjects/s/versions", &record("a b?"), 50001).contains("full"));
    assert_eq!(client.call("GET /subjects/s/versions"), json!([1]));
}

#[test]
fn no_client_can_append_to_the_topic() {
    let servers = start();
    let client =
        Client { headers: "Content-Type: application/json\r\n".into(), ..Client::of(&servers) };
    client.register("s", &record("a"));
    let records = json!({"records": [{"key": "k", "text": "v"}]});
    for route in ["logs", "topics"] {
        let (status, problem) =
            client.send(&format!("POST /v1/{route}/_schemas/records"), &records);
        assert_eq!((status, &problem["code"]), (409, &json!("topic_reserved")));
    }
    let mut append = assert_cmd::Command::new(program());
    append.args(["append", "--topic", "_schemas", "--key", "k", "--server", &servers.grpc[0]]);
    let output = append.write_stdin("v\n").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("schema registry"), "{output:?}");
    let batch = Batch::of(&[Record::of(b"v")]).encode();
    let produced = Connection::to(&servers.kafka[0]).produce("_schemas", &batch);
    assert_eq!(produced, Err(code::INVALID_TOPIC_EXCEPTION));
    assert_eq!(client.n_records(), 1);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_node_knows_a_new_id_and_one_without_a_leader_never_says_not_found() {
    let mut servers = Servers::stopped(&[]);
    servers.flags[..2].fill(vec!["--registry".to_owned()]);
    let mut servers = block_on(servers.start_first(3));
    until("the note", || {
        let status = block_on(servers.run(0, "cluster status")).ok()?;
        status.contains("c serves clients without --registry").then_some(())
    });
    let id = Client { node: 1, ..Client::of(&servers) }.register("s", &record("a"));
    Client::of(&servers).call(&format!("GET /schemas/ids/{id}"));
    servers.end(1, Signal::KILL);
    servers.end(2, Signal::KILL);
    let client = Client::of(&servers);
    client.call(&format!("GET /schemas/ids/{id}"));
    assert_eq!(client.send("GET /schemas/ids/1", &Value::Null).0, 500);
}
