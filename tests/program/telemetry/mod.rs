//! Metrics, traces and the log of calls: what a running server shows is what the documentation, the alerts and the
//! dashboard name.
//!
//! - `traces`: what `proglog serve` sends to a collector
//! - `call_log`: the line that it writes about each gRPC call
//! - here: metrics
//!
//! `collector` receives traces, `names` finds metrics in texts, and `support` has a server with metrics. `with_bucket`
//! scrapes a server that has a bucket.

mod call_log;
mod collector;
mod names;
mod support;
mod traces;
mod with_bucket;

use std::collections::BTreeSet;

use crate::cli::transactions::Scene;
use crate::nodes::Nodes;
use names::{mentioned_in, shown_in};
use support::{Server, scrape};

const ALERTS: &str = include_str!("../../../deploy/helm/proglog/files/alerts.yml");
const DASHBOARD: &str = include_str!("../../../deploy/helm/proglog/files/dashboard.json");
const DOCUMENTATION: &str = include_str!("../../../docs/reference/metrics.md");

/// Returns all metrics of a server after one request of each kind, those of a server with transactions, a
/// bucket or damage, and those of a cluster node.
async fn all_shown() -> BTreeSet<String> {
    let server = Server::start().await;
    server.use_all().await;
    let mut shown = shown_in(&scrape(server.http, "*/*").await.text);
    server.stop().await;
    let scene = Scene::new();
    shown.extend(shown_in(&scrape(scene.server.http, "*/*").await.text));
    shown.extend(shown_in(&with_bucket::metrics().await));
    shown.extend(shown_in(&crate::health::scrub::metrics_with_damage().await));
    let nodes = Nodes::bootstrap(&["a"]).await;
    nodes.leader().await;
    shown.extend(shown_in(&nodes.scrape(0)));
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn the_documentation_lists_exactly_what_is_shown() {
    let listed = DOCUMENTATION.lines().filter_map(|line| line.strip_prefix("| `"));
    let listed: Vec<_> = listed.filter_map(|line| line.split('`').next()).collect();
    let names: BTreeSet<String> = listed.iter().map(|name| (*name).to_owned()).collect();
    assert_eq!(names.len(), listed.len(), "one of them is listed twice");
    assert_eq!(names, all_shown().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_and_dashboard_speak_of_what_is_shown() {
    let shown = all_shown().await;
    for (file, text, at_least) in [("alerts", ALERTS, 7), ("dashboard", DASHBOARD, 15)] {
        let mentioned = mentioned_in(text);
        assert!(mentioned.len() >= at_least, "{file}: {mentioned:?}");
        let unknown: Vec<_> = mentioned.difference(&shown).collect();
        assert!(unknown.is_empty(), "{file}: {unknown:?}");
    }
}

#[test]
fn the_dashboard_is_json_with_a_query_in_each_panel() {
    let dashboard: serde_json::Value = serde_json::from_str(DASHBOARD).expect("JSON");
    for panel in dashboard["panels"].as_array().expect("panels") {
        let targets = panel["targets"].as_array().expect("targets");
        assert!(!targets.is_empty() && targets.iter().all(|target| target["expr"].is_string()));
    }
}

#[tokio::test]
async fn the_format_is_the_one_that_is_accepted() {
    let server = Server::start().await;
    let classic = scrape(server.http, "text/plain").await;
    assert_eq!(classic.content_type, "text/plain; version=0.0.4; charset=utf-8");
    assert!(classic.text.contains("# TYPE proglog_append_records_total counter\n"));
    let prometheus = "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5";
    let open = scrape(server.http, prometheus).await;
    assert_eq!(open.content_type, "application/openmetrics-text; version=1.0.0; charset=utf-8");
    assert!(open.text.contains("# TYPE proglog_append_records counter\n"));
    assert!(open.text.ends_with("# EOF\n"));
    server.stop().await;
}

#[tokio::test]
async fn a_request_is_counted_by_route_method_and_code() {
    let server = Server::start().await;
    server.use_all().await;
    let shown = scrape(server.http, "*/*").await.text;
    for labels in [
        "protocol=\"http\",method=\"POST /v1/records\",code=\"201\"",
        "protocol=\"http\",method=\"GET /v1/records/{offset}\",code=\"200\"",
        "protocol=\"http\",method=\"other /v1/log\",code=\"405\"",
        "protocol=\"http\",method=\"unknown\",code=\"404\"",
        "protocol=\"grpc\",method=\"log.v1.Log/Produce\",code=\"OK\"",
        "protocol=\"grpc\",method=\"log.v1.Log/Consume\",code=\"OUT_OF_RANGE\"",
        "protocol=\"grpc\",method=\"log.v1.Log/ConsumeStream\",code=\"CANCELLED\"",
    ] {
        let line = format!("proglog_requests_total{{{labels}}} 1");
        assert!(shown.lines().any(|shown| shown == line), "{line} isn't in\n{shown}");
    }
    server.stop().await;
}
