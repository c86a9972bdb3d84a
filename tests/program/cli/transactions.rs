//! `transactions list` and `abort`, in a directory and on a server.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput};
use crate::kafka::{Commit, Member, Record, Transactional, code};
use crate::servers::Servers;
use crate::serving::Serving;

/// A server whose log `t` has these records, each with the key `k`:
///
/// | offset | 0 | 1 | 2 | 3 | 4 | 5 |
/// | --- | --- | --- | --- | --- | --- | --- |
/// | value | plain | aborted | committed | aborted | open | behind |
pub(crate) struct Scene {
    pub(crate) place: Place,
    pub(crate) server: Serving,
    /// Has the id `shop`, and the open transaction.
    pub(crate) producer: Transactional,
}

impl Scene {
    pub(crate) fn new() -> Scene {
        let place = Place::new();
        place.run("topics create t").success();
        place.run_with("--log t append --key k", b"plain").success();
        let server = place.serve_with("--kafka-addr 127.0.0.1:0");
        let producer = Transactional::start(&kafka(&server), "shop");
        let mut scene = Scene { place, server, producer };
        for value in ["aborted", "committed", "aborted"] {
            scene.send(value);
            assert_eq!(scene.producer.try_end(value == "committed"), Some(Ok(())));
        }
        scene.send("open");
        let append = format!("--log t append --key k --expect-offset 5{}", scene.to_server());
        scene.place.run_with(&append, b"behind").success();
        scene
    }

    pub(crate) fn send(&mut self, value: &str) {
        let record = Record { key: Some(b"k".to_vec()), ..Record::of(value.as_bytes()) };
        self.producer.send_records("t", 0, &[record]).expect("appended");
    }

    pub(crate) fn to_server(&self) -> String {
        format!(" --server {}", self.server.grpc)
    }

    /// The flags for the directory, and those for the server.
    pub(crate) fn targets(&self) -> [String; 2] {
        [String::new(), self.to_server()]
    }
}

fn kafka(server: &Serving) -> String {
    server.kafka.expect("an address").to_string()
}

fn objects(output: RunOutput) -> Vec<Value> {
    output.success().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

fn ids(place: &Place, flags: &str) -> Vec<String> {
    let listed = objects(place.run(&format!("transactions list --output json {}", flags.trim())));
    listed.iter().map(|it| it["id"].as_str().expect("an id").to_owned()).collect()
}

#[test]
fn a_list_shows_what_an_open_transaction_holds_back() {
    let mut scene = Scene::new();
    scene.producer.send_offset(&Member::outside("g"), &Commit::new("t", 0, 1)).expect("pending");
    Transactional::start(&kafka(&scene.server), "idle\x1b[2J\nforged");
    for to in scene.targets() {
        let run = |words: &str| scene.place.run(&format!("transactions list{words}{to}"));
        let [open] = &*objects(run(" --output json")) else { panic!("not one transaction") };
        assert_eq!((&open["id"], &open["state"]), (&json!("shop"), &json!("open")));
        assert_eq!(open["producer_id"], scene.producer.producer.0);
        assert_eq!(open["logs"], json!([{"name": "t", "offset": 4}]));
        assert_eq!(open["groups"], json!(["g"]));
        let table = run(" --all").success();
        assert!(table.lines().count() == 3 && !table.contains('\x1b'), "{table}");
        assert!(table.contains(" empty ") && table.contains(" t:4 "), "{table}");
        assert_eq!(ids(&scene.place, &format!("s*p --all{to}")), ["shop"]);
    }
}

#[test]
fn an_abort_frees_the_readers_and_fences_the_producer() {
    let mut scene = Scene::new();
    let to = scene.to_server();
    let run = |words: &str| scene.place.run(&format!("{words}{to}"));
    run("transactions abort shop").success();
    assert_eq!(run("--log t read").success(), "plain\ncommitted\nbehind\n");
    assert_eq!(scene.producer.add("t", 0), Err(code::PRODUCER_FENCED));
    assert_fails(run("transactions abort shop"), 5, &format!("`proglog transactions list{to}`"));
    assert_fails(run("transactions abort nobody"), 5, "no transactional id");
}

#[test]
fn a_directory_takes_an_abort_only_without_its_server() {
    let Scene { place, server, producer } = Scene::new();
    let hint = "`proglog transactions abort --server 127.0.0.1:8400 shop`";
    assert_fails(place.run("transactions abort shop"), 6, hint);
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    place.run_with("--log t append --expect-offset 6", b"offline").success();
    assert_eq!(place.run("--log t read").success(), "plain\ncommitted\n");
    place.run("transactions abort shop").success();
    assert_eq!(place.run("--log t read").success(), "plain\ncommitted\nbehind\noffline\n");
    let server = place.serve_with("--kafka-addr 127.0.0.1:0");
    assert_eq!(producer.reconnected(&kafka(&server)).add("t", 0), Err(code::PRODUCER_FENCED));
}

#[test]
fn a_long_list_has_each_id_once() {
    let place = Place::new();
    let server = place.serve_with("--kafka-addr 127.0.0.1:0");
    let address = kafka(&server);
    let expected = Vec::from_iter((0..1001).map(|number| format!("id-{number:04}")));
    std::thread::scope(|scope| {
        for part in expected.chunks(64) {
            scope.spawn(|| part.iter().for_each(|id| drop(Transactional::start(&address, id))));
        }
    });
    assert_eq!(ids(&place, &format!("--all --server {}", server.grpc)), expected);
}

#[test]
fn a_caller_sees_and_aborts_only_its_own_ids() {
    let Scene { place, server, .. } = Scene::new();
    Transactional::start(&kafka(&server), "other").send("t", 0, &["open"]).expect("appended");
    server.stop(Signal::TERM);
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
    place.write("token.key", &key.serialize_pem(), 0o600);
    place.write("token.pub", &key.public_key_pem(), 0o644);
    for name in ["app", "operator"] {
        let issue = format!("token issue --sub {name} --ttl 1h --key token.key --aud log");
        place.write(name, &place.run_bare(&issue).success(), 0o600);
    }
    let rules = "p, app, transaction:shop, produce\np, operator, transaction:other, admin\n";
    place.write("policy.csv", rules, 0o600);
    let server =
        place.serve_with("--token-key token.pub --token-audience log --acl-policy-file policy.csv");
    let to = |name: &str| format!("--server {} --token-file {name}", server.grpc);
    assert_eq!(ids(&place, &to("operator")), ["other"]);
    let listed = objects(place.run(&format!("transactions list --output json {}", to("app"))));
    let [own] = &*listed else { panic!("{listed:?}") };
    assert_eq!((&own["id"], &own["logs"]), (&json!("shop"), &json!([])), "it may not see the log");
    let abort = |id: &str, name| place.run(&format!("transactions abort {id} {}", to(name)));
    for (id, name) in [("shop", "app"), ("shop", "operator"), ("absent", "operator")] {
        assert_fails(abort(id, name), 1, "permission");
    }
    abort("other", "operator").success();
    assert_eq!(ids(&place, &to("app")), ["shop"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn a_follower_lists_and_aborts_and_its_directory_does_not() {
    let servers = Servers::with_kafka(3, &["--election-timeout=4s"]).await;
    let leader = servers.leader().await;
    let follower = (leader + 1) % 3;
    servers.run(leader, "topics create t").await.expect("a topic");
    let mut producer = Transactional::start(&servers.kafka[leader], "shop");
    producer.send("t", 0, &["open"]).expect("appended");
    servers.call(follower, "POST /v1/logs/t/records", "", "behind").await.expect("a response");
    assert!(servers.run(follower, "transactions list").await.expect("a list").contains(" t:0 "));
    assert_eq!(servers.run(follower, "--log t read").await.as_deref(), Ok(""));
    let on_disk = format!("-d {} transactions abort shop", servers.log_dir(follower).display());
    assert_fails(Place::new().run_bare(&on_disk), 5, "ask a running node");
    servers.run(follower, "transactions abort shop").await.expect("an abort");
    assert_eq!(servers.run(follower, "--log t read").await.as_deref(), Ok("behind\n"));
    assert_eq!(producer.add("t", 0), Err(code::PRODUCER_FENCED));
}
