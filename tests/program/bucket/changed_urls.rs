//! A start with another `--bucket`, or without one, is a problem until an operator confirms it.

use super::support::{Server, assert_fails, exit, lines};

/// A server with five records. It uploads them when it stops, and evicts none.
fn with_records() -> Server {
    let server = Server::start();
    server.append(0..5);
    server
}

/// Restarts the server with another bucket, or without one.
fn restart(server: &mut Server, url: Option<&str>) {
    server.stop();
    let flags = &mut server.servers.flags[0];
    for name in ["--bucket", "--local-age"] {
        if let Some(at) = flags.iter().position(|flag| flag == name) {
            flags.drain(at..at + 2);
        }
    }
    if let Some(url) = url {
        flags.extend(["--bucket", url, "--local-age", "1ms"].map(str::to_owned));
    }
    server.start_again();
}

fn has_alert(server: &Server) -> bool {
    let (_, metrics) = server.call("GET /metrics", "", "");
    let mut values = metrics.lines().filter_map(|it| it.strip_prefix("proglog_bucket_problems "));
    values.any(|value| !value.starts_with('0'))
}

fn has_evicted(server: &Server) -> bool {
    server.document("/v1/logs/t")["first_local_offset"].as_u64() > Some(0)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn another_prefix_is_a_problem_across_restarts_until_it_is_confirmed() {
    let mut server = with_records();
    let other = server.s3.url("other");
    for _ in 0..2 {
        restart(&mut server, Some(&other));
        let flushed = server.on_server("bucket flush");
        assert_eq!(flushed.exit, Some(exit::FAILED));
        assert!(flushed.stdout.contains(&server.url), "{}", flushed.stdout);
        assert!(has_alert(&server) && !has_evicted(&server));
    }
    assert!(server.servers.said(0).contains("proglog bucket confirm"));
    server.on_server("bucket confirm").success();
    restart(&mut server, Some(&other));
    server.on_server("bucket flush").success();
    assert!(!has_alert(&server) && has_evicted(&server));
}

#[test]
fn a_confirmation_reports_that_the_bucket_lacks_packs() {
    let mut server = Server::stopped_with_evicted();
    server.packs().iter().for_each(|name| server.s3.remove(name));
    server.start_again();
    let confirmed = server.on_server("bucket confirm");
    assert_eq!(confirmed.exit, Some(exit::FAILED));
    assert!(confirmed.stdout.contains("has lost objects"), "{}", confirmed.stdout);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_corrected_prefix_continues_the_real_backup() {
    let mut server = with_records();
    let real = server.url.clone();
    restart(&mut server, Some(&format!("{real}x")));
    server.append(5..8);
    server.flush();
    restart(&mut server, Some(&real));
    server.on_server("bucket flush").success();
    server.run(&format!("--dir copy restore {real}")).success();
    assert_eq!(server.run("--dir copy --log t read").success(), lines(0..8));
}

#[test]
fn no_bucket_can_be_confirmed_once_no_record_is_evicted() {
    let mut server = Server::with_evicted();
    let url = server.url.clone();
    restart(&mut server, None);
    assert!(server.servers.said(0).contains("runs without --bucket"));
    assert_fails(server.on_server("bucket confirm"), exit::PRECONDITION, "evicted records");
    server.on_server("--log t truncate --before 10").success();
    assert_fails(server.on_server("bucket status"), exit::PRECONDITION, &url);
    assert!(has_alert(&server));

    server.on_server("bucket confirm").success();
    restart(&mut server, None);
    assert!(!has_alert(&server));
    restart(&mut server, Some(&url));
    server.on_server("bucket flush").success();
}
