//! Metrics, traces and the log of calls: what a running server shows is what the alerts and the dashboard name.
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

use crate::cli::transactions::Scene;
use crate::nodes::Nodes;
use names::{mentioned_in, shown_in};
use support::{scrape, start, use_all};

const ALERTS: &str = include_str!("../../../deploy/helm/proglog/files/alerts.yml");
const DASHBOARD: &str = include_str!("../../../deploy/helm/proglog/files/dashboard.json");

/// Scrapes a server after one request of each kind, servers with transactions, a bucket or damage, and a cluster node.
pub(crate) async fn scrapes_with_all_metrics() -> String {
    let (_dir, server) = start();
    use_all(&server).await;
    let mut scrapes = scrape(server.http, "*/*").await.text;
    server.stop().await;
    let scene = Scene::new();
    scrapes.push_str(&scrape(scene.server.http, "*/*").await.text);
    scrapes.push_str(&with_bucket::metrics().await);
    scrapes.push_str(&crate::health::scrub::metrics_with_damage().await);
    scrapes.push_str(&crate::restoring::space::metrics_with_abandoned_restore().await);
    scrapes.push_str(&crate::registry::metrics().await);
    scrapes.push_str(&crate::cli::standby::metrics());
    let nodes = Nodes::bootstrap(&["a"]).await;
    nodes.leader().await;
    scrapes.push_str(&nodes.scrape(0));
    scrapes
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_and_dashboard_speak_of_what_is_shown() {
    let shown = shown_in(&scrapes_with_all_metrics().await);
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
    let (_dir, server) = start();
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
    let (_dir, server) = start();
    use_all(&server).await;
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
