//! Backups of servers and directories with transactions. `src/backup/tests` has crashes, gaps and races.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use proglog::testing::wire::v1::logs_client::LogsClient;
use proglog::testing::wire::v1::{CatalogPart, GetCatalogRequest, ReadFramesRequest};
use rustix::process::Signal;

use crate::broker::restarts::start_cluster;
use crate::broker::support::{GROUP, Guarded, TOPIC, block_on, until};
use crate::cli::support::{RunOutput, promote, unmark};
use crate::kafka::{Commit, Connection, Member, Transactional, code};
use crate::servers::{Servers, program};

const OTHER: &str = "other";

/// What [`fill`] has committed: the records of both topics, and the group's offset.
const COMMITTED: &str = "first | first | 1";

pub(super) fn run(words: &str) -> RunOutput {
    let mut command = Command::new(program());
    RunOutput::of(
        command.args(words.split(' ')).stdin(Stdio::null()).output().expect("proglog runs"),
    )
}

pub(super) fn run_in(dir: &Path, words: &str) -> RunOutput {
    run(&format!("-d {} {words}", dir.display()))
}

fn read(dir: &Path) -> String {
    let values = [TOPIC, OTHER].map(|log| run_in(dir, &format!("--log {log} read")).success());
    let cursor = run_in(dir, &format!("--log {OTHER} cursors list --output json")).success();
    let cursor: serde_json::Value = serde_json::from_str(&cursor).expect("one cursor");
    let cursor = cursor["offset"].to_string();
    let parts = values.iter().chain([&cursor]).map(|text| Vec::from_iter(text.lines()).join(" "));
    Vec::from_iter(parts).join(" | ")
}

/// The transactional ids of a directory, each with its state.
fn ids(dir: &Path) -> Vec<String> {
    let describe = |line: &str| {
        let id: serde_json::Value = serde_json::from_str(line).expect(line);
        ["id", "state"].map(|name| id[name].as_str().expect(name)).join(" ")
    };
    run_in(dir, "transactions list --all --output json").success().lines().map(describe).collect()
}

/// Aborts a transaction, and commits one that lies behind an open one in [`TOPIC`]. Returns the open one.
fn fill(address: &str) -> Transactional {
    Connection::to(address).create_topic(OTHER, 1, &[]).expect("created");
    let mut slow = Transactional::start(address, "slow");
    let mut app = Transactional::start(address, "app");
    app.send(OTHER, 0, &["aborted"]).and_then(|_| app.abort()).expect("aborted");
    slow.send(TOPIC, 0, &["slow"]).expect("sent");
    for topic in [TOPIC, OTHER] {
        app.send(topic, 0, &["first"]).expect("sent");
    }
    app.send_offset(&Member::outside(GROUP), &Commit::new(OTHER, 0, 1)).expect("sent");
    app.commit().expect("committed");
    slow
}

/// A standalone server after [`fill`], and a place for copies.
struct Source {
    server: Servers,
    slow: Transactional,
    copies: tempfile::TempDir,
}

impl Source {
    fn start() -> Source {
        let server = block_on(Servers::standalone(&[]));
        Connection::to(&server.kafka[0]).create_topic(TOPIC, 1, &[]).expect("created");
        Source {
            slow: fill(&server.kafka[0]),
            server,
            copies: tempfile::tempdir().expect("a place"),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.copies.path().join(name)
    }

    fn back_up(&self, to: &Path, flags: &str) -> RunOutput {
        run(&format!("backup {} --server {}{flags}", to.display(), self.server.grpc[0]))
    }
}

pub(super) fn back_up(from: &Path, to: &Path) -> RunOutput {
    run_in(from, &format!("backup {}", to.display()))
}

/// Restores a backup into a directory beside it.
pub(super) fn restore(backup: &Path) -> PathBuf {
    let dir = backup.with_extension("restored");
    run_in(&dir, &format!("restore {}", backup.display())).success();
    run_in(&dir, "verify --all").success();
    dir
}

fn start(server: &mut Servers) {
    server.start_one(0);
    block_on(server.wait_for_status(0, "/readyz", 200));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_of_a_server_of_its_directory_or_of_a_backup_is_a_cut() {
    let mut source = Source::start();
    let copies = ["of-server", "of-directory", "of-backup"].map(|name| source.path(name));
    let back_up_all = |source: &Source| {
        source.back_up(&copies[0], "").success();
        back_up(&source.server.log_dir(0), &copies[1]).success();
        back_up(&copies[0], &copies[2]).success();
    };
    back_up_all(&source);
    for copy in &copies {
        assert_eq!(read(copy), " | first | 1");
        run_in(copy, "verify --all").success();
        let restored = restore(copy);
        assert_eq!(read(&restored), COMMITTED);
        assert_eq!(ids(&restored), ["app committed", "slow aborted"]);
    }

    // Commands that append nothing leave a backup as it is, and a commit needs no new frame to be copied.
    run_in(&copies[0], &format!("--log {TOPIC} pack --compress")).success();
    run_in(&copies[0], "logs create scratch").success();
    run_in(&copies[0], "logs delete scratch --yes").success();
    source.slow.commit().expect("committed");
    back_up_all(&source);
    copies.iter().for_each(|copy| assert_eq!(read(copy), "slow first | first | 1"));
    copies.iter().for_each(|copy| assert_eq!(ids(copy), ["app committed", "slow committed"]));

    // The restored directory has equal frames, but has aborted that transaction.
    let mismatch = back_up(&copies[0].with_extension("restored"), &copies[0]);
    assert_eq!(mismatch.exit, Some(5), "{}", mismatch.stderr);
    assert!(mismatch.stderr.contains("the other has aborted it"), "{}", mismatch.stderr);
    assert!(mismatch.stderr.contains("transactions in this log"), "{}", mismatch.stderr);
}

#[test]
fn a_backup_continues_from_its_own_restore() {
    let source = Source::start();
    let copy = source.path("copy");
    source.back_up(&copy, "").success();
    back_up(&restore(&copy), &copy).success();
    assert_eq!(read(&copy), COMMITTED);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn whatever_appends_to_an_unmarked_backup_first_aborts_its_open_transactions() {
    let source = Source::start();
    let mut standby = Servers::stopped_standalone(&[]);
    source.back_up(&standby.log_dir(0), "").success();
    unmark(&standby.log_dir(0));
    start(&mut standby);
    assert_eq!(source.slow.reconnected(&standby.kafka[0]).commit(), Err(code::PRODUCER_FENCED));
    assert_eq!(read(&standby.log_dir(0)), COMMITTED);
    // The marks are gone, so a restart keeps the server's own open transaction.
    let mut app = Transactional::start(&standby.kafka[0], "app");
    app.send(TOPIC, 0, &["second"]).expect("sent");
    standby.end(0, Signal::KILL);
    start(&mut standby);
    app.reconnected(&standby.kafka[0]).commit().expect("committed");
    assert_eq!(read(&standby.log_dir(0)), "first second | first | 1");

    let appended = source.path("appended");
    source.back_up(&appended, "").success();
    unmark(&appended);
    let input = source.path("input");
    std::fs::write(&input, "plain\n").expect("written");
    run_in(&appended, &format!("--log {TOPIC} append {}", input.display())).success();
    assert_eq!(read(&appended), "first plain | first | 1");

    let node = source.path("node");
    source.back_up(&node, "").success();
    unmark(&node);
    run_in(&node, "cluster init --node-name a").success();
    assert_eq!(run_in(&node, &format!("--log {TOPIC} read")).success(), "first\n");
    let of_node = source.path("of-node");
    back_up(&node, &of_node).success();
    assert_eq!(ids(&of_node), ["app committed", "slow aborted"]);
}

#[test]
fn a_restored_server_confirms_no_transaction_that_may_be_lost() {
    let mut source = Source::start();
    let copy = source.path("copy");
    source.slow.commit().expect("committed");
    source.back_up(&copy, "").success();
    // The backup lacks a transaction of the epoch that it has, and those of the following epochs.
    source.slow.send(TOPIC, 0, &["lost"]).expect("sent");
    let later = [(); 2].map(|()| Transactional::start(&source.server.kafka[0], "slow"));

    let mut restored = Servers::stopped_standalone(&[]);
    run_in(&restored.log_dir(0), &format!("restore {}", copy.display())).success();
    promote(restored.log_dir(0));
    start(&mut restored);
    // They stay fenced when new producers have taken the id.
    for _ in 0..3 {
        for old in later.iter().chain([&source.slow]) {
            let mut old = old.reconnected(&restored.kafka[0]);
            assert_eq!(old.commit(), Err(code::PRODUCER_FENCED));
            assert_eq!(old.add(TOPIC, 0), Err(code::PRODUCER_FENCED));
        }
        let mut new = Transactional::start(&restored.kafka[0], "slow");
        new.send(TOPIC, 0, &["new"]).and_then(|_| new.commit()).expect("committed");
    }
    assert_eq!(read(&restored.log_dir(0)), "slow first new new new | first | 1");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_gets_the_ids_that_the_acl_allows_and_says_if_there_are_more() {
    let server = Guarded::start(
        "p, root, *, admin\np, root, *, produce\np, all, *, consume\n\
         p, ann, mine, consume\np, ann, transaction:id-99, consume\n",
    );
    let mut kafka = server.login("root");
    kafka.create_topic("mine", 1, &[]).expect("created");
    // The ids take two messages.
    for number in 0..260 {
        let mut app =
            Transactional::try_start(kafka, &format!("id-{number}"), 600_000).expect("started");
        if number == 99 {
            app.send("mine", 0, &["value"]).and_then(|_| app.commit()).expect("committed");
        }
        kafka = app.connection;
    }
    for (who, n_ids) in [("all", 260), ("ann", 1)] {
        let copy = tempfile::tempdir().expect("a place");
        let flags = server.flags(who);
        let ran = run(&format!("backup {} {flags} --output json", copy.path().display()));
        assert_eq!(ran.stderr.contains("the ACL hides them"), who == "ann", "{}", ran.stderr);
        assert_eq!(ran.success().contains("may_lack_transactional_ids"), who == "ann");
        // A later run removes none of the ids that are hidden from it.
        run(&format!("backup {} {}", copy.path().display(), server.flags("ann"))).success();
        let ids = ids(copy.path());
        assert_eq!((ids.len(), &*ids[n_ids - 1]), (n_ids, "id-99 committed"));
    }
}

#[test]
fn a_backup_fails_if_the_acl_hides_a_log_that_it_has_copied_before() {
    let server = Guarded::start("p, root, *, admin\np, all, *, consume\np, ann, mine, consume\n");
    let mut kafka = server.login("root");
    for topic in ["mine", "theirs"] {
        kafka.create_topic(topic, 1, &[]).expect("created");
    }
    let copy = tempfile::tempdir().expect("a place");
    let back_up = |who, flags| {
        run(&format!("backup {} {} {flags}", copy.path().display(), server.flags(who)))
    };
    back_up("all", "--quiet").success();
    let ran = back_up("ann", "--quiet --output json");
    assert_eq!(ran.exit, Some(1), "{}", ran.stderr);
    assert!(ran.stderr.contains("theirs wasn't copied"), "{}", ran.stderr);
    assert_eq!(back_up("ann", "--visible-only").exit, Some(1));
    for flag in ["--exclude theirs", "--accept-loss"] {
        assert_eq!(back_up("ann", flag).exit, Some(1));
    }
    back_up("ann", "--visible-only --exclude theirs").success();
    back_up("ann", "--visible-only --accept-loss").success();
}

#[test]
fn a_backup_says_which_logs_are_not_part_of_its_cut() {
    let source = Source::start();
    for (flags, words) in [
        (format!(" --exclude {OTHER}"), format!("leaves out: {OTHER}")),
        (format!(" --log {TOPIC}"), format!("all logs outside of {TOPIC}")),
    ] {
        let ran = source.back_up(&source.path(&flags.replace(' ', "")), &flags);
        assert!(ran.exit == Some(0) && ran.stderr.contains(&words), "{}", ran.stderr);
    }
    assert_eq!(source.back_up(&source.path("all"), "").stderr, "");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_gets_all_cursors_of_a_log_although_they_take_several_messages() {
    let source = Source::start();
    let mut kafka = Connection::to(&source.server.kafka[0]);
    for number in 0..300 {
        kafka
            .commit(&Member::outside(&format!("g{number}")), Commit::new(TOPIC, 0, 0))
            .expect("stored");
    }
    source.back_up(&source.path("copy"), "").success();
    let words = format!("--log {TOPIC} cursors list --output json");
    let list = |dir: &Path| run_in(dir, &words).success();
    assert!(list(&source.path("copy")).contains("g299"));
    assert_eq!(list(&source.path("copy")), list(&source.server.log_dir(0)));
}

#[test]
fn only_pruning_forgets_the_offsets_of_a_deleted_group() {
    let source = Source::start();
    let mut kafka = Connection::to(&source.server.kafka[0]);
    for (group, flags) in [("first", ""), ("pruned", " --prune"), ("second", "")] {
        kafka.commit(&Member::outside(group), Commit::new(OTHER, 0, 2)).expect("stored");
        source.back_up(&source.path("copy"), flags).success();
        kafka.delete_group(group).expect("deleted");
        source.back_up(&source.path("copy"), flags).success();
    }
    let kept = std::fs::read_to_string(source.path("copy/logs/deleted-cursors")).expect("a file");
    let kept = kept.lines().map(|line| line.parse::<serde_json::Value>().expect("JSON"));
    let kept = kept.map(|it| format!("{} {} {}", it["log"], it["cursor"], it["offset"]));
    assert_eq!(Vec::from_iter(kept), [r#""other" "first" 2"#, r#""other" "second" 2"#]);
}

#[test]
fn the_catalog_has_only_the_logs_that_the_caller_may_consume() {
    let server =
        Guarded::start("p, root, *, admin\np, ann, mine, consume\np, ann, other, produce\n");
    for topic in ["hidden", "mine", OTHER] {
        server.login("root").create_topic(topic, 1, &[]).expect("created");
    }
    let mut request = tonic::Request::new(GetCatalogRequest::default());
    let token = format!("Bearer {}", server.token("ann")).parse().expect("a header");
    request.metadata_mut().insert("authorization", token);
    block_on(async {
        let endpoint =
            tonic::transport::Endpoint::new(format!("http://{}", server.servers.grpc[0]));
        let channel = endpoint.expect("an address").connect().await.expect("a server");
        let mut client = tonic::client::Grpc::new(channel);
        client.ready().await.expect("a connection");
        let path = "/log.v1.Logs/GetCatalog".parse().expect("a path");
        let codec = tonic_prost::ProstCodec::<_, CatalogPart>::default();
        let mut parts =
            client.server_streaming(request, path, codec).await.expect("a stream").into_inner();
        assert_eq!(parts.message().await.expect("a message").expect("a log").log, "mine");
        assert_eq!(parts.message().await.expect("the end"), None);
    });

    let copy = tempfile::tempdir().expect("a place");
    let ran = run(&format!("backup {} {}", copy.path().display(), server.flags("ann")));
    assert!(ran.exit == Some(1) && ran.stderr.contains("other wasn't copied"), "{}", ran.stderr);
    assert!(ran.stdout.starts_with("mine: "), "{}", ran.stdout);
}

#[test]
fn an_older_backup_program_gets_no_frames_of_transactions() {
    let source = Source::start();
    let read = |end_offset| {
        block_on(async {
            let address = format!("http://{}", source.server.grpc[0]);
            let request =
                ReadFramesRequest { log: OTHER.to_owned(), end_offset, ..Default::default() };
            LogsClient::connect(address).await.expect("a server").read_frames(request).await
        })
    };
    assert!(read(0).is_ok());
    assert!(read(1).expect_err("a rejection").message().contains("has records of transactions"));
}

#[test]
fn a_copy_through_kafkas_protocol_has_the_committed_records_below_the_stable_offset() {
    let mut source = Source::start();
    let copy = source.path("copy");
    let words = format!("backup {} --kafka {}", copy.display(), source.server.kafka[0]);
    assert!(run(&words).success().contains("open transaction"));
    assert_eq!(read(&copy), " | first | 1");
    assert_eq!(run(&format!("{words} --final")).exit, Some(5));

    // Each topic now ends with an aborted record.
    for topic in [TOPIC, OTHER] {
        source.slow.send(topic, 0, &["aborted"]).expect("sent");
    }
    source.slow.abort().expect("aborted");
    run(&format!("{words} --final")).success();
    assert_eq!(read(&copy), COMMITTED);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_of_a_cluster_or_of_a_nodes_directory_is_a_cut() {
    let (mut servers, leader) = start_cluster(&["--election-timeout=4s"]);
    let follower = (leader + 1) % servers.grpc.len();
    let mut slow = fill(&servers.kafka[leader]);
    let copies = tempfile::tempdir().expect("a place");
    let [of_cluster, of_node] = ["cluster", "node"].map(|name| copies.path().join(name));
    let words = format!("backup {} --server {}", of_cluster.display(), servers.grpc[follower]);
    run(&words).success();
    assert_eq!(read(&restore(&of_cluster)), COMMITTED);

    // A node that stops writes a checkpoint. What follows is only in its frames and its WAL.
    servers.end(follower, Signal::TERM);
    servers.start_one(follower);
    slow.send(OTHER, 0, &["slow"]).and_then(|_| slow.commit()).expect("committed");
    until("a backup", || run(&words).exit.filter(|exit| *exit == 0));
    assert_eq!(read(&of_cluster), "slow first | first slow | 1");
    assert_eq!(ids(&of_cluster), ["app committed", "slow committed"]);
    back_up(&servers.log_dir(follower), &of_node).success();
    let found = read(&restore(&of_node));
    assert!([COMMITTED, &read(&of_cluster)].contains(&&*found), "{found}");
}
