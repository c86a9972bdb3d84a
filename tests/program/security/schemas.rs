//! Anyone can write any id into a record, and learns nothing from that about the schemas of other topics.

use serde_json::{Value, json};

use crate::broker::support::{Guarded, block_on, until};
use crate::cli::decoding::{framed, schema_line};
use crate::servers::{Servers, proglog};

const POLICY: &str = "p, root, *, admin\np, root, *, produce\np, root, *, consume\n\
                      p, ann, pay, consume\np, bob, pay, consume\np, bob, _schemas, consume\n";

fn http(server: &Guarded, node: usize, who: &str, line: &str, body: &str) -> Value {
    let token = server.token(who);
    let headers = format!(
        "Authorization: Bearer {token}\r\nContent-Type: application/json\r\nAccept: application/json\r\n"
    );
    until(line, || {
        let (status, text) = block_on(server.servers.call(node, line, &headers, body))?;
        (status < 300).then(|| serde_json::from_str(&text).expect("a valid result"))
    })
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_schema_of_another_topic_needs_permission_for_all_schemas() {
    let server = Guarded::start_by(POLICY, |flags| block_on(Servers::with_kafka(3, flags)));
    let append = |topic: &str, records: &[String]| {
        http(&server, 0, "root", &format!("PUT /v1/topics/{topic}"), r#"{"partitions":1}"#);
        let body = format!("{{\"records\":[{}]}}", records.join(","));
        http(&server, 0, "root", &format!("POST /v1/logs/{topic}/records"), &body);
    };
    let secret = r#"{"type":"enum","name":"E","symbols":["secret"]}"#;
    let schemas = [
        schema_line("hidden-value", 1, "\"int\""),
        schema_line("pay-value", 1, "\"int\""),
        schema_line("pay-roll-value", 2, secret),
    ];
    append("_schemas", &schemas);
    append("pay", &[1, 2, 3].map(|id| json!({"value": framed(id, &[0])}).to_string()));

    for (node, route) in [(1, "logs"), (2, "topics")] {
        let read = |who: &str, query: &str| {
            let line = format!("GET /v1/{route}/pay/records?decode=true{query}");
            until("three records", || {
                let all = http(&server, node, who, "GET /v1/logs/pay/records", "");
                (all["next_offset"] == 3).then_some(())
            });
            http(&server, node, who, &line, "")["records"].clone()
        };
        let of_ann = read("ann", "");
        assert_eq!(of_ann[0]["decoded"]["value_schema"]["subject"], "pay-value");
        // A schema that is hidden looks like one that doesn't exist.
        let hidden = of_ann[1]["decoded"].to_string();
        assert!(hidden.contains("permission to consume _schemas"), "{hidden}");
        assert_eq!(hidden.replace('2', "3"), of_ann[2]["decoded"].to_string());
        assert_eq!(read("ann", "&grep=secret"), json!([]));
        assert_eq!(read("bob", "&grep=secret")[0]["decoded"]["value"], "secret");
    }
    let single = http(&server, 1, "ann", "GET /v1/logs/pay/records/1?decode=true", "");
    assert!(single["decoded"]["value_error"].is_string(), "{single}");

    let read = |who: &str| {
        let words = format!("read --topic pay --decode --grep secret {}", server.flags(who));
        block_on(proglog(&Vec::from_iter(words.split(' '))))
    };
    assert!(read("ann").is_err_and(|said| said.contains("can't read the schemas in _schemas")));
    // The search prints its match, and then fails, since nobody has the schema of the third record.
    let said = read("bob").unwrap_err();
    assert!(said.starts_with("\"secret\"\n"), "{said}");
    assert!(said.contains("1 record couldn't be decoded"), "{said}");
}
