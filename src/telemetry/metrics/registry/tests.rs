//! The text that metrics are rendered to.

use std::time::Duration;

use super::*;
use crate::telemetry::{Appends, LagFigures, PeerFigures, Protocol};

fn rendered(metrics: &Metrics) -> String {
    metrics.render(ExpositionFormat::Classic)
}

/// Whether a line of the text is this one.
fn has(metrics: &Metrics, line: &str) -> bool {
    rendered(metrics).lines().any(|there| there == line)
}

#[test]
fn a_bucket_holds_durations_up_to_its_bound() {
    let metrics = Metrics::new();
    for ns in [0, 100_000, 100_001, 60_000_000_000] {
        metrics.log.synced(Duration::from_nanos(ns));
    }
    let text = metrics.render(ExpositionFormat::Classic);
    let buckets =
        text.lines().filter_map(|line| line.strip_prefix("proglog_fsync_duration_seconds_bucket"));
    let buckets: String =
        buckets.map(|bucket| bucket.replace("{le=\"", " ").replace("\"} ", ":")).collect();
    assert_eq!(
        buckets,
        " 0.00005:1 0.0001:2 0.00025:3 0.0005:3 0.001:3 0.0025:3 0.005:3 0.01:3 0.025:3 0.05:3 0.1:3 0.25:3 \
         0.5:3 1.0:3 2.5:3 5.0:3 10.0:3 +Inf:4"
    );
}

#[test]
fn each_instance_has_its_own_numbers() {
    let one = Metrics::new();
    let other = Metrics::new();
    let mut appends = Appends::default();
    appends.note(3, 30, 0);
    one.log.appended(&appends);
    assert!(has(&one, "proglog_append_records_total 3"));
    assert!(has(&one, "proglog_append_bytes_total 30"));
    assert!(has(&other, "proglog_append_records_total 0"));
}

#[tokio::test]
async fn named_metrics_come_alone_and_visit_the_logs_only_if_needed() {
    let metrics = Metrics::new();
    let visits = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&visits);
    metrics.watch_log_set(move || {
        *counted.lock() += 1;
        None
    });
    let named = async |name: &str| {
        metrics.scrape(ExpositionFormat::OpenMetrics, &[name.into()]).await.expect("a thread")
    };
    let histogram = named("proglog_batch_records").await;
    assert!(histogram.contains("proglog_batch_records_sum 0.0\n"), "{histogram}");
    let others = histogram.lines().filter(|line| !line.contains("proglog_batch_records"));
    assert_eq!(Vec::from_iter(others), ["# EOF"]);
    assert_eq!(*visits.lock(), 0);
    let counter = named("proglog_append_records_total").await;
    assert!(counter.ends_with("counter\nproglog_append_records_total 0\n# EOF\n"), "{counter}");
    assert_eq!(*visits.lock(), 1);
    assert_eq!(named("proglog_batch").await, "# EOF\n");
}

#[test]
fn a_connection_counts_until_it_is_dropped() {
    let metrics = Metrics::new();
    assert!(has(&metrics, "proglog_connections{protocol=\"http\"} 0"));
    let connection = metrics.requests.connections_of(Protocol::Http).connected();
    assert!(has(&metrics, "proglog_connections{protocol=\"http\"} 1"));
    assert!(has(&metrics, "proglog_connections{protocol=\"grpc\"} 0"));
    drop(connection);
    assert!(has(&metrics, "proglog_connections{protocol=\"http\"} 0"));
}

#[test]
fn requests_with_different_labels_are_counted_apart() {
    let metrics = Metrics::new();
    let route = metrics.requests.of_route(("GET", "/v1/log"), "200");
    route.answered("200");
    route.answered("200");
    metrics.requests.of(Protocol::Grpc, "unknown", "OK").answered("UNIMPLEMENTED");
    route.took(Duration::from_millis(2));
    for line in [
        "proglog_requests_total{protocol=\"http\",method=\"GET /v1/log\",code=\"200\"} 2",
        "proglog_requests_total{protocol=\"grpc\",method=\"unknown\",code=\"UNIMPLEMENTED\"} 1",
        "proglog_request_duration_seconds_bucket{le=\"0.001\",protocol=\"http\",method=\"GET /v1/log\"} 0",
        "proglog_request_duration_seconds_bucket{le=\"0.0025\",protocol=\"http\",method=\"GET /v1/log\"} 1",
    ] {
        assert!(has(&metrics, line), "{line}\n{}", rendered(&metrics));
    }
}

#[test]
fn collectors_read_their_values_at_each_scrape() {
    let metrics = Metrics::new();
    assert!(!rendered(&metrics).contains("proglog_tls_cert_expiry_seconds"));
    let n_asked = std::sync::atomic::AtomicU64::new(0);
    metrics.watch_denials(
        move || n_asked.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1,
        || 7,
    );
    metrics.watch_certificate(|| SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(1 << 31)));
    metrics.watch_peer_certificate(|| SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(9)));
    metrics.watch_log(|| Some(LogFigures { next_offset: 5, ..LogFigures::default() }));
    assert!(has(&metrics, "proglog_denied_total 1.0"), "{}", rendered(&metrics));
    assert!(has(&metrics, "proglog_denied_total 2.0"), "{}", rendered(&metrics));
    for line in [
        "proglog_unauthenticated_total 7.0",
        "proglog_tls_cert_expiry_seconds 2147483648.0",
        "proglog_peer_tls_cert_expiry_seconds 9.0",
        "proglog_next_offset 5.0",
    ] {
        assert!(has(&metrics, line), "{line}");
    }
}

#[test]
fn a_log_that_is_gone_shows_nothing() {
    let metrics = Metrics::new();
    metrics.watch_log(|| None);
    assert!(!rendered(&metrics).contains("proglog_next_offset"));
}

#[test]
fn peers_are_shown_by_name() {
    let metrics = Metrics::new();
    assert!(!rendered(&metrics).contains("proglog_raft_"));
    let b = PeerFigures { name: "b".to_owned(), is_shut_out: true, ..PeerFigures::default() };
    let lag = Some(LagFigures { n_records: 2, store_bytes: 70 });
    let last_contact = Duration::from_millis(1500);
    let c = PeerFigures { name: "c".to_owned(), last_contact, lag, is_shut_out: false };
    let stats = RaftFigures { n_leader_changes: 4, peers: vec![b, c], ..RaftFigures::default() };
    metrics.watch_raft(move || Some(stats.clone()));
    for line in [
        "proglog_raft_leader_changes_total 4.0",
        "proglog_raft_peer_shut_out{peer=\"b\"} 1.0",
        "proglog_raft_peer_shut_out{peer=\"c\"} 0.0",
        "proglog_raft_last_contact_seconds{peer=\"c\"} 1.5",
        "proglog_raft_peer_lag_records{peer=\"c\"} 2.0",
        "proglog_raft_peer_lag_bytes{peer=\"c\"} 70.0",
    ] {
        assert!(has(&metrics, line), "{line}\n{}", rendered(&metrics));
    }
    assert!(!rendered(&metrics).contains("proglog_raft_peer_lag_records{peer=\"b\"}"));
}

#[test]
fn the_disk_and_the_process_are_shown() {
    let metrics = Metrics::new();
    metrics.watch_disk(|| {
        Some(DiskFigures { free_bytes: 1, size_bytes: 4, used_ratio: 0.7, high_ratio: Some(0.95) })
    });
    let value = |name: &str| {
        let text = rendered(&metrics);
        let line = text.lines().find_map(|line| line.strip_prefix(&format!("{name} ")));
        line.unwrap_or_else(|| panic!("{name} in {text}")).parse::<f64>().expect("a number")
    };
    assert_eq!((value("proglog_disk_free_bytes"), value("proglog_disk_size_bytes")), (1.0, 4.0));
    assert_eq!(value("proglog_disk_used_ratio"), 0.7);
    assert_eq!(value("proglog_disk_high_ratio"), 0.95);
    assert!(value("process_resident_memory_bytes") > 1e5);
    assert!(value("process_open_fds") >= 3.0);
    assert!(value("process_max_fds") >= value("process_open_fds"));
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("a time");
    let age = now.as_secs_f64() - value("process_start_time_seconds");
    assert!((-2.0..86_400.0).contains(&age), "{age}");
    assert!(value("process_cpu_seconds_total") >= 0.0);
}

#[test]
fn open_metrics_ends_as_it_has_to() {
    let text = Metrics::new().render(ExpositionFormat::OpenMetrics);
    assert!(text.ends_with("# EOF\n"), "{text}");
    assert!(text.contains("# TYPE proglog_append_records counter\n"), "{text}");
}
