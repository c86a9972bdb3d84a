//! docs/reference/metrics.md has every metric that servers show, with its help text.

use std::collections::{BTreeMap, BTreeSet};

use super::{Markdown, names};

/// The labels that the page leaves out: that of a histogram's buckets, and the one that depends on the build.
const UNLISTED_LABELS: [&str; 2] = ["le", "revision"];

#[derive(Default)]
struct Metric<'a> {
    help: &'a str,
    kind: &'a str,
    labels: BTreeSet<&'a str>,
}

/// Returns the metrics of scrapes in the classic format, by name.
fn parse(scrapes: &str) -> BTreeMap<&str, Metric<'_>> {
    let mut metrics = BTreeMap::<&str, Metric<'_>>::new();
    for family in scrapes.split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (name, help) = lines.next().and_then(|line| line.split_once(' ')).expect("a help");
        let metric = metrics.entry(name).or_default();
        metric.help = help;
        metric.kind = lines.next().and_then(|line| line.rsplit(' ').next()).expect("a type");
        for (_, labels) in lines.filter_map(|series| series.split_once('{')) {
            let labels = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0));
            metric.labels.extend(labels.filter(|label| !UNLISTED_LABELS.contains(label)));
        }
    }
    metrics
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_has_every_metric() {
    let scrapes = crate::telemetry::scrapes_with_all_metrics().await;
    let rows = parse(&scrapes).into_iter().map(|(name, metric)| {
        [names([name]), metric.kind.to_owned(), names(metric.labels), metric.help.to_owned()]
    });
    let mut page = Markdown::default();
    page.heading(2, "All metrics");
    page.table(["name", "type", "labels", "meaning"], rows.collect());
    page.assert_is_page("metrics.md");
}
