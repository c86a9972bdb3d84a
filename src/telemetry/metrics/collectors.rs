//! Collectors: metrics whose values other layers know. They are read at each scrape.

use std::fmt::{self, Debug, Formatter};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::histogram::Histogram;

/// The offsets and the size of a log at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogFigures {
    /// The log start offset.
    pub lowest_offset: u64,
    /// The offset the next append will get.
    pub next_offset: u64,
    /// The number of segments.
    pub n_segments: u64,
    /// Bytes of all frames.
    pub store_bytes: u64,
    /// Whether appends are accepted.
    pub is_writable: bool,
}

/// A collector that calls a function at each scrape.
pub(super) struct FnCollector<F>(pub(super) F);

impl<F: Fn(&mut Scrape<'_>) -> fmt::Result + Send + Sync + 'static> Collector for FnCollector<F> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        (self.0)(&mut Scrape(encoder))
    }
}

impl<F> Debug for FnCollector<F> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("FnCollector")
    }
}

pub(super) type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Writes the metrics of a collector.
pub(super) struct Scrape<'a>(DescriptorEncoder<'a>);

impl Scrape<'_> {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.gauges(name, help, &[(Labels::new(), value)], |value| Some(*value))
    }

    /// Writes a gauge that is 1 or 0.
    pub(super) fn flag(&mut self, name: &str, help: &str, is_set: bool) -> fmt::Result {
        self.gauge(name, help, is_set.into())
    }

    /// The encoder appends `_total` to the name of a counter.
    pub(super) fn counter(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, MetricType::Counter, vec![(&Labels::new(), value)], |to, value| {
            to.encode_counter::<NoLabelSet, _, u64>(&value, None)
        })
    }

    /// Writes a gauge for each item that has a value.
    pub(super) fn gauges<T>(
        &mut self,
        name: &str,
        help: &str,
        items: &[(Labels<'_>, T)],
        value: impl Fn(&T) -> Option<f64>,
    ) -> fmt::Result {
        let series = items.iter().filter_map(|(labels, it)| Some((labels, value(it)?))).collect();
        self.family(name, help, MetricType::Gauge, series, |to, value: f64| to.encode_gauge(&value))
    }

    /// Writes a counter for each item.
    pub(super) fn counters<T>(
        &mut self,
        name: &str,
        help: &str,
        items: &[(Labels<'_>, T)],
        value: impl Fn(&T) -> u64,
    ) -> fmt::Result {
        let series = items.iter().map(|(labels, it)| (labels, value(it))).collect();
        self.family(name, help, MetricType::Counter, series, |to, value: u64| {
            to.encode_counter::<NoLabelSet, _, u64>(&value, None)
        })
    }

    /// Writes nothing if there is no series.
    fn family<V>(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        series: Vec<(&Labels<'_>, V)>,
        write: impl Fn(&mut MetricEncoder<'_>, V) -> fmt::Result,
    ) -> fmt::Result {
        if series.is_empty() {
            return Ok(());
        }
        // The registry ends the help of other metrics with a full stop, so this one gets one, too.
        let help = format!("{help}.");
        let mut encoder = self.0.encode_descriptor(name, &help, None, kind)?;
        series.into_iter().try_for_each(|(labels, value)| match labels.is_empty() {
            true => write(&mut encoder, value),
            false => write(&mut encoder.encode_family(labels)?, value),
        })
    }
}

/// The buckets' upper bounds in seconds, from the latency of a memory copy to the latency of a failing disk.
const BOUNDS: [f64; 17] = [
    0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0,
    2.5, 5.0, 10.0,
];

/// Creates a histogram of seconds. All histograms of durations share their buckets.
pub(super) fn histogram() -> Histogram {
    Histogram::new(BOUNDS)
}
