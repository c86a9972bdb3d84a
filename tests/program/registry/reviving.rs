//! `topics restore _schemas --replace` names the schemas that were deleted for good, and its commands bring them back.

use std::process::{Command, Output};

use serde_json::{Value, json};

use super::{Client, list_of, record, start};
use crate::broker::support::block_on;
use crate::servers::{Servers, program};

fn back_up(servers: &Servers) {
    block_on(servers.run(0, &format!("backup {}", servers.log_dir(1).display())))
        .expect("a backup");
}

fn delete_for_good(client: &Client<'_>, path: &str) {
    client.call(&format!("DELETE /subjects/{path}"));
    client.call(&format!("DELETE /subjects/{path}?permanent=true"));
}

fn restore(servers: &Servers, flags: &[&str]) -> Output {
    let mut command = Command::new(program());
    command.args(["topics", "restore", "_schemas", "--replace", "--server", &servers.grpc[0]]);
    command.arg("--from").arg(servers.log_dir(1)).args(flags).output().expect("proglog runs")
}

/// Runs the commands as they are printed, and checks that nothing is missing then.
fn follow(servers: &Servers, printed: &Output) {
    let text = String::from_utf8_lossy(&printed.stdout);
    let (_, script) = text.split_once("and run:\n").unwrap_or_else(|| panic!("{printed:?}"));
    let mut shell = Command::new("sh");
    shell.env("SCHEMA_REGISTRY_URL", format!("http://{}", servers.http[0]));
    let done = shell.args(["-euc", script]).output().expect("sh runs");
    assert!(done.status.success(), "{script}: {done:?}");

    let again = restore(servers, &[]);
    assert!(again.status.success(), "{again:?}");
    assert!(String::from_utf8_lossy(&again.stdout).contains("nothing to restore"), "{again:?}");
}

#[test]
#[ignore = "needs curl; the job registry runs it"]
fn deleted_subjects_come_back_as_they_were() {
    for has_backup_run_since in [false, true] {
        let servers = start();
        let client = Client::of(&servers);
        let odd = "it%27s%20%24%28false%29%2F%C3%A4";
        let text = json!({"type": "string", "title": "'$(false)' \\ \u{9b}\u{1b} 😀"}).to_string();
        client.register(odd, &json!({"schemaType": "JSON", "schema": text}));
        client.put("PUT /mode/part", &json!({"mode": "IMPORT"}));
        client.register("part", &super::with(record("a"), json!({"id": 7})));
        client.call("DELETE /mode/part");
        client.register("part", &record("a b?"));
        client.register("a-list", &list_of("part"));
        client.register("kept", &record("c"));
        let before = client.call("GET /schemas");
        back_up(&servers);
        for subject in [odd, "a-list", "part"] {
            delete_for_good(&client, subject);
        }
        if has_backup_run_since {
            back_up(&servers);
        }

        let n_records = client.n_records();
        let printed = restore(&servers, &[]);
        assert_eq!(printed.status.code(), Some(5), "{printed:?}");
        let text = String::from_utf8_lossy(&printed.stdout);
        assert!(text.contains("version 1 of \"part\", with the id 7\n"), "{text}");
        assert!(!text.contains("kept") && !text.contains("nothing to restore"), "{text}");
        let accepted = restore(&servers, &["--accept-loss", "--output", "json"]);
        assert!(accepted.status.success(), "{accepted:?}");
        let document: Value = serde_json::from_slice(&accepted.stdout).unwrap();
        assert_eq!(document["missing_schemas"].as_array().unwrap().len(), 4, "{document}");
        assert_eq!(client.n_records(), n_records);

        follow(&servers, &printed);
        assert_eq!(client.call("GET /schemas"), before);
        client.register("part", &record("a b? c?"));
    }
}

#[test]
#[ignore = "needs curl; the job registry runs it"]
fn old_ids_come_back_beside_what_producers_have_registered_since() {
    let servers = start();
    let client = Client::of(&servers);
    let old = client.register("part", &record("a"));
    let middle = client.register("part", &record("a b?"));
    let newest = client.register("part", &record("a b? c?"));
    let list = client.register("list", &list_of("part"));
    back_up(&servers);
    for subject in ["list", "part"] {
        delete_for_good(&client, subject);
    }
    client.register("part", &record("a b? c?"));
    let new_list = client.register("list", &list_of("part"));

    follow(&servers, &restore(&servers, &[]));
    assert_eq!(client.call("GET /subjects/part/versions/latest")["id"], newest);
    assert_eq!(client.call("GET /subjects/list/versions/latest")["id"], new_list);
    assert_eq!(
        client.call(&format!("GET /schemas/ids/{middle}"))["schema"],
        record("a b?")["schema"]
    );
    let used = &client.call(&format!("GET /schemas/ids/{list}"))["references"][0]["version"];
    assert_eq!(client.call(&format!("GET /subjects/part/versions/{used}?deleted=true"))["id"], old);
}

#[test]
#[ignore = "needs curl; the job registry runs it"]
fn a_replacement_names_what_it_does_not_bring_back() {
    let servers = start();
    let client = Client::of(&servers);
    // The first schema gets a segment of its own, so that a truncation can remove it.
    let long = json!({"type": "string", "title": "x".repeat(2000)}).to_string();
    client.register("truncated", &json!({"schemaType": "JSON", "schema": long}));
    block_on(servers.run(0, "topics set _schemas --segment-bytes 1KiB")).unwrap();
    client.register("s", &record("a"));
    client.register("s", &record("a b?"));
    client.call("DELETE /subjects/s/versions/1");
    let before = client.call("GET /schemas?deleted=true");
    back_up(&servers);
    client.call("DELETE /subjects/s/versions/1?permanent=true");
    block_on(servers.run(0, "truncate --log _schemas --before 1")).unwrap();

    let [tried, printed] = [&["--dry-run"][..], &[]].map(|flags| restore(&servers, flags));
    for output in [&tried, &printed] {
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains("has 1 schema that"), "{output:?}");
    }
    follow(&servers, &printed);
    assert_eq!(client.call("GET /schemas?deleted=true"), before);
}
