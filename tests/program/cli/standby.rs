//! A copy's time: which commands print, inherit and remove it, and how `backup --follow` reports its age.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStderr, Stdio};
use std::time::Duration;

use proglog::log::{Append, CatalogReader, Log, LogName};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::broker::support::{Guarded, block_on};
use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, promote};
use crate::servers::Servers;
use crate::waiting::poll_until;

const PAUSE: Duration = Duration::from_millis(50);

/// What `info` says about a directory as a copy.
fn stated(place: &Place, dir: &str) -> Value {
    let info = place.run_bare(&format!("-d {dir} info --output json")).success();
    serde_json::from_str::<Value>(&info).expect("JSON")["backup"].take()
}

/// Times of this format sort like text.
fn time(place: &Place, dir: &str) -> String {
    stated(place, dir)["as_of"].as_str().expect("a time").to_owned()
}

/// A source with two topics, and its backup `copy`.
fn backed_up() -> Place {
    let place = Place::new();
    for topic in ["orders", "clicks"] {
        place.run(&format!("topics create {topic}")).success();
        place.run_with(&format!("append --topic {topic}"), b"1\n").success();
    }
    place.run("backup copy").success();
    place
}

/// A running `backup --follow` with metrics.
struct Follower {
    child: Child,
    said: BufReader<ChildStderr>,
    address: String,
}

impl Follower {
    fn start(place: &Place, flags: &str) -> Follower {
        let words = format!("backup copy --follow --metrics-addr 127.0.0.1:0{flags}");
        let mut command = place.command(words.split(' '));
        let mut child = command.stdout(Stdio::null()).spawn().expect("proglog starts");
        let said = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut follower = Follower { child, said, address: String::new() };
        let line = follower.wait_for_line("http://");
        follower.address = line.split('/').nth(2).expect("an address").to_owned();
        follower
    }

    fn wait_for_line(&mut self, words: &str) -> String {
        let mut lines = self.said.by_ref().lines().map_while(Result::ok);
        lines.find(|line| line.contains(words)).expect(words)
    }

    fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("a connection");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: standby\r\n\r\n").expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("text");
        response
    }

    fn metric(&self, name: &str) -> f64 {
        let scrape = self.get("/metrics");
        let prefix = format!("proglog_backup_{name} ");
        let value = scrape.lines().find_map(|line| line.strip_prefix(&prefix));
        value.expect(&scrape).parse().expect("a number")
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// One scrape of a follower.
pub(crate) fn metrics() -> String {
    let place = backed_up();
    let response = Follower::start(&place, "").get("/metrics");
    response.split_once("\r\n\r\n").expect("a body").1.to_owned()
}

#[test]
fn commands_print_the_time_and_the_stalled_logs_and_copies_inherit_them() {
    let place = backed_up();
    let whole = time(&place, "copy");
    place.run("backup copy --exclude clicks").success();
    let expected = json!({"as_of": whole, "stalled": ["clicks"]});
    assert_eq!(stated(&place, "copy"), expected);

    place.run_bare("-d copy backup second").success();
    assert_eq!(stated(&place, "second"), expected);
    for words in ["-d copy info", "-d copy verify", "-d new restore second", "-d new verify --all"]
    {
        let run = place.run_bare(words);
        let said = [run.stderr.clone(), run.success()].concat();
        assert!(said.contains(&whole) && said.contains("clicks has stalled"), "{words}: {said}");
    }
    assert_eq!(stated(&place, "new"), expected);
}

#[test]
fn a_copy_that_gets_a_writer_loses_its_time_and_its_backups_are_current() {
    let place = backed_up();
    for writer in ["serve", "append", "append --topic orders"] {
        place.run_bare("-d copy backup own").success();
        let old = time(&place, "own");
        fs::remove_dir_all(place.log()).expect("removed");
        fs::rename(place.log().with_file_name("own"), place.log()).expect("renamed");
        promote(place.log());

        let said = match writer {
            "serve" => place.serve().stop(Signal::TERM).1,
            _ => place.run_with(writer, b"2\n").stderr,
        };
        assert!(said.contains(&old), "{writer}: {said}");
        assert_eq!(stated(&place, "log"), Value::Null);
        let later = format!("after-{}", writer.len());
        place.run(&format!("backup {later}")).success();
        assert!(time(&place, &later) > old, "{writer}");
    }
}

#[test]
fn a_copy_has_no_time_unless_its_source_is_known_to_be_current() {
    let place = backed_up();
    let unknown = json!({"as_of": null, "stalled": []});

    // A server's files may be an old snapshot.
    place.run_bare("-d restored restore log").success();
    assert_eq!(stated(&place, "restored"), unknown);

    place.run_bare("-d node restore copy").success();
    let said = place.run_bare("-d node promote --yes --node-name a").stderr;
    assert!(said.contains(&time(&place, "copy")), "{said}");
    assert_eq!(stated(&place, "node"), Value::Null);
    place.run_bare("-d node backup of-node").success();
    assert_eq!(stated(&place, "of-node"), unknown);

    let file = place.log().with_file_name("copy/logs/as-of");
    let text = fs::read_to_string(&file).expect("a file");
    fs::write(&file, text.replace("time 1", "time 2")).expect("written");
    assert_eq!(stated(&place, "copy"), unknown);
    place.run_bare("-d copy verify").success();

    // Older versions make backups without the file.
    fs::remove_file(&file).expect("removed");
    place.run_bare("-d copy backup of-older").success();
    assert_eq!(stated(&place, "of-older"), unknown);
}

#[test]
fn a_narrowed_copy_says_what_it_leaves_out() {
    let place = backed_up();
    for (dir, flags, words) in [
        ("a", "--exclude clicks", "without the log clicks"),
        ("b", "--log orders", "for orders only"),
    ] {
        place.run(&format!("backup {dir} {flags}")).success();
        let said = place.run_bare(&format!("-d {dir} info")).success();
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn a_copy_of_only_the_default_log_has_a_time() {
    let place = Place::new();
    place.run_with("append", b"1\n").success();
    place.run("backup copy").success();
    let first = time(&place, "copy");
    place.run_bare("-d restored restore copy").success();
    assert_eq!(time(&place, "restored"), first);
    place.run("backup copy").success();
    assert!(time(&place, "copy") > first);

    // A backup without a time, as older versions make it, is current once it has had a writer.
    fs::remove_dir_all(place.log().with_file_name("copy/logs")).expect("removed");
    place.run_bare("-d copy append").success();
    place.run_bare("-d copy backup second").success();
    assert!(time(&place, "second") > first);
}

#[test]
fn the_first_append_of_the_library_removes_the_time() {
    let place = backed_up();
    let old = time(&place, "copy");
    for (dir, is_named) in [("default", false), ("named", true)] {
        place.run_bare(&format!("-d {dir} restore copy")).success();
        let root = place.log().with_file_name(dir);
        let reader = CatalogReader::open(&root).expect("a directory");
        let name =
            if is_named { LogName::new("orders").expect("a name") } else { LogName::default() };
        let path = reader.path_of(reader.load().expect("a catalog").get(&name).expect("a log"));
        let log = Log::open_default(path).expect("a log");
        log.append(&Append::new(&[])).expect_err("an empty batch");
        assert_eq!(time(&place, dir), old);

        log.append_value("own").expect("appended");
        assert_eq!(stated(&place, dir), Value::Null);
        drop(log);
        place.run_bare(&format!("-d {dir} backup of-{dir}")).success();
        assert!(time(&place, &format!("of-{dir}")) > old);
    }
}

#[test]
fn a_directory_becomes_a_new_node_unless_it_has_stored_something() {
    let init = "cluster init --node-name a --first-offset 7";
    for flags in ["", "--retain-bytes 1GiB --kafka-addr 127.0.0.1:0"] {
        let place = Place::new();
        let server = place.serve_with(&format!("--scrub-interval 1s {flags}"));
        poll_until("the scrub has saved", PAUSE, || place.log().join("logs/scrub.json").exists());
        server.stop(Signal::TERM);
        assert_eq!(place.log().join("logs/catalog").exists(), !flags.is_empty());
        place.run("backup copy").success();
        place.run_bare("-d restored restore copy").success();
        promote(place.log().with_file_name("restored"));
        for dir in ["log", "restored"] {
            place.run_bare(&format!("-d {dir} {init}")).success();
            assert_eq!(stated(&place, dir), Value::Null);
            let verified = place.run_bare(&format!("-d {dir} verify"));
            assert_eq!(verified.exit, Some(0), "{}", verified.stdout);
        }
    }

    for change in ["logs create orders", "cursors set mailer 0"] {
        let place = Place::new();
        place.run("append").success();
        place.run(change).success();
        assert_fails(place.run(init), 1, "holds records");
        assert!(place.log().join("logs/catalog").exists(), "{change}");
    }
}

#[test]
fn a_server_whose_records_were_all_removed_keeps_its_offsets_as_a_node() {
    let place = Place::new();
    place.run_with("append", b"1\n2\n").success();
    place.run("truncate --before end").success();
    let server = place.serve_with("--scrub-interval 1s");
    poll_until("the scrub has saved", PAUSE, || place.log().join("logs/scrub.json").exists());
    server.stop(Signal::TERM);
    let said = place.run("cluster init --node-name a --output json").success();
    assert_eq!(serde_json::from_str::<Value>(&said).expect("JSON")["first_offset"], 2);
}

#[test]
fn a_topic_that_the_source_has_deleted_has_not_stalled() {
    let place = backed_up();
    place.run("topics delete clicks --yes").success();
    for flags in ["", " --log orders", " --exclude clicks"] {
        let before = time(&place, "copy");
        place.run(&format!("backup copy{flags}")).success();
        assert!(time(&place, "copy") > before, "{flags}");
        let text = fs::read_to_string(place.log().with_file_name("copy/logs/as-of"));
        assert!(text.expect("a file").contains("deleted clicks\n"), "{flags}");
    }
}

#[test]
fn a_follower_serves_its_age_and_names_no_topic() {
    let place = backed_up();
    let follower = Follower::start(&place, " --exclude clicks");
    poll_until("a log has stalled", PAUSE, || follower.metric("stalled_logs") > 0.0);
    let age = follower.metric("age_seconds");
    poll_until("the age rises", PAUSE, || follower.metric("age_seconds") > age + 1.0);
    assert!(!follower.get("/metrics").contains("clicks"));
    assert!(follower.get("/").starts_with("HTTP/1.1 404"));
    drop(follower);

    fs::remove_file(place.log().with_file_name("copy/logs/as-of")).expect("removed");
    let follower = Follower::start(&place, " --exclude clicks");
    assert!(follower.get("/metrics").contains("proglog_backup_age_seconds +Inf\n"));
    drop(follower);

    let follower = Follower::start(&place, "");
    poll_until("the copy has a time", PAUSE, || follower.metric("age_seconds").is_finite());
    let first = time(&place, "copy");
    poll_until("an idle source keeps the copy young", PAUSE, || time(&place, "copy") > first);
}

/// A server with the topic `orders`, which is all that the user `backup` may read, and the flags of root and that user.
fn guarded(place: &Place) -> (Guarded, [String; 2]) {
    let server = Guarded::start(
        "p, root, *, admin\np, root, *, produce\np, root, *, consume\np, backup, orders, consume\n",
    );
    let logins = ["root", "backup"].map(|who| server.flags(who));
    place.run_bare(&format!("topics create orders {}", logins[0])).success();
    (server, logins)
}

#[test]
fn a_backup_of_everything_fails_while_the_acl_hides_a_topic() {
    let place = Place::new();
    let (_server, [root, user]) = guarded(&place);
    let back_up = |flags: &str| place.run_bare(&format!("backup {flags} {user}"));
    // The default log is hidden, too, but has no records.
    back_up("copy").success();
    let whole = time(&place, "copy");

    place.run_bare(&format!("topics create payments {root}")).success();
    for flags in ["copy", "copy --accept-loss", "copy --exclude payments", "first"] {
        assert_fails(back_up(flags), 1, "--visible-only");
    }
    assert!(!back_up("copy").stderr.contains("payments"));
    let expected = json!({"as_of": whole, "stalled": [], "lacks_hidden_logs": true});
    assert_eq!(stated(&place, "copy"), expected);
    back_up("one --log orders").success();

    let restored = place.run_bare("-d restored restore first");
    assert!(restored.stderr.contains("warning: the copy lacks the logs"), "{}", restored.stderr);
    restored.success();
    for dir in ["first", "restored"] {
        assert_fails(place.run_bare(&format!("-d {dir} promote --yes")), 3, "ACL has hidden");
        place.run_bare(&format!("-d {dir} promote --yes --accept-loss")).success();
    }

    back_up("copy --visible-only").success();
    assert!(time(&place, "copy") > whole);
    place.run_bare("-d copy promote --yes").success();
}

#[test]
fn the_gap_of_a_promotion_does_not_make_an_empty_default_log_count_as_hidden() {
    let place = Place::new();
    place.run("topics create orders").success();
    let policy = "p, root, *, produce\np, backup, orders, consume\n";
    let server = Guarded::start_by(policy, |flags| {
        let mut servers = Servers::stopped_standalone(flags);
        let dir = servers.log_dir(0);
        place.run(&format!("backup {}", dir.display())).success();
        place.run_bare(&format!("-d {} promote --yes", dir.display())).success();
        servers.start_one(0);
        block_on(servers.wait_for_status(0, "/readyz", 200));
        servers
    });
    let back_up = || place.run_bare(&format!("backup copy {}", server.flags("backup")));
    back_up().success();

    place.run_with(&format!("append {}", server.flags("root")), b"hidden\n").success();
    assert_fails(back_up(), 1, "--visible-only");
}

#[test]
fn a_follower_goes_on_while_the_acl_hides_records_and_counts_that_as_stalled() {
    let place = Place::new();
    let (_server, [root, user]) = guarded(&place);
    let follower = Follower::start(&place, &format!(" {user}"));
    poll_until("the copy has a time", PAUSE, || follower.metric("age_seconds").is_finite());
    assert!(follower.metric("stalled_logs") < 1.0);

    place.run_with(&format!("append {root}"), b"hidden\n").success();
    poll_until("it has stalled", PAUSE, || follower.metric("stalled_logs") > 0.0);
    place.run_with(&format!("append --topic orders {root}"), b"new\n").success();
    let copied = || place.run_bare("-d copy read --topic orders").stdout;
    poll_until("it goes on", PAUSE, || copied() == "new\n");
}

#[test]
fn metrics_need_a_follower_and_a_free_port() {
    let place = backed_up();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let words = format!("backup other --metrics-addr {}", taken.local_addr().expect("an address"));
    assert_fails(place.run(&words), 2, "needs --follow");
    assert_fails(place.run(&format!("{words} --follow")), 1, "can't listen");
    assert_fails(place.run_bare(&format!("{words} --follow --kafka 127.0.0.1:1")), 2, "no time");
    assert!(!place.log().with_file_name("other").exists());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_warns_while_its_source_hangs() {
    let place = backed_up();
    let server = place.serve();
    let before = time(&place, "copy");
    let mut follower = Follower::start(&place, &format!(" --server {}", server.grpc));
    poll_until("a pass has ended", PAUSE, || time(&place, "copy") > before);

    server.signal(Signal::STOP);
    follower.wait_for_line("the copy is behind");
    assert!(follower.metric("age_seconds") >= 30.0);
    server.signal(Signal::CONT);
    follower.wait_for_line("has caught up");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_is_cut_off_never_advances_the_time() {
    let servers = Servers::start().await;
    servers.run(0, "topics create orders").await.expect("created");
    for is_leader in [true, false] {
        servers.append(&["record"]).await;
        let leader = servers.leader().await;
        let asked = if is_leader { leader } else { (leader + 1) % 3 };
        let place = Place::new();
        let follower = Follower::start(&place, &format!(" --server {}", servers.grpc[asked]));
        poll_until("the copy has a time", PAUSE, || follower.metric("age_seconds").is_finite());

        let others = || (0..3).filter(|number| *number != asked);
        others().for_each(|number| servers.signal(number, Signal::STOP));
        // A source that sent its catalog without a quorum would keep the copy young for good.
        poll_until("the copy grows old", PAUSE, || follower.metric("age_seconds") > 10.0);
        let held = time(&place, "copy");
        poll_until("it stays old", PAUSE, || follower.metric("age_seconds") > 15.0);
        assert_eq!(time(&place, "copy"), held);

        others().for_each(|number| servers.signal(number, Signal::CONT));
        poll_until("the time advances again", PAUSE, || time(&place, "copy") > held);
    }
}
