//! Collectors: metrics whose values other layers know. They are read at each scrape.

use std::borrow::Borrow;
use std::fmt::{self, Debug, Formatter};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;

/// Reads a current value.
pub(super) type Probe<T> = Box<dyn Fn() -> T + Send + Sync>;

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

impl<F> Collector for FnCollector<F>
where
    F: Fn(&mut DescriptorEncoder<'_>) -> fmt::Result + Send + Sync + 'static,
{
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        (self.0)(&mut encoder)
    }
}

impl<F> Debug for FnCollector<F> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("FnCollector")
    }
}

/// Writes one gauge.
pub(super) fn gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: f64,
) -> fmt::Result {
    // The registry ends the help of other metrics with a full stop, so this one gets one, too.
    let help = format!("{help}.");
    let encoder = encoder.encode_descriptor(name, &help, None, MetricType::Gauge)?;
    ConstGauge::new(value).encode(encoder)
}

/// Writes one counter. The encoder appends `_total` to its name.
pub(super) fn counter(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: f64,
) -> fmt::Result {
    let help = format!("{help}.");
    let encoder = encoder.encode_descriptor(name, &help, None, MetricType::Counter)?;
    ConstCounter::new(value).encode(encoder)
}

pub(super) type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Writes a family, unless it has no series.
pub(super) fn family<'a, L: Borrow<Labels<'a>>>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    series: impl Iterator<Item = (L, u64)>,
    kind: MetricType,
) -> fmt::Result {
    let mut series = series.peekable();
    let help = format!("{help}.");
    if series.peek().is_none() {
        return Ok(());
    }
    let mut encoder = encoder.encode_descriptor(name, &help, None, kind)?;
    let write = |encoder: &mut MetricEncoder<'_>, value: u64| match kind {
        MetricType::Counter => encoder.encode_counter::<NoLabelSet, _, u64>(&value, None),
        _ => encoder.encode_gauge(&(value as f64)),
    };
    series.try_for_each(|(labels, value)| {
        let labels: &Labels<'a> = labels.borrow();
        match labels.is_empty() {
            true => write(&mut encoder, value),
            false => write(&mut encoder.encode_family(labels)?, value),
        }
    })
}

// The buckets that all histograms of durations share.

/// The buckets' upper bounds in seconds, from the latency of a memory copy to the latency of a failing disk.
const BOUNDS: [f64; 17] = [
    0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0,
    2.5, 5.0, 10.0,
];

/// Creates a histogram of seconds.
pub(super) fn histogram() -> Histogram {
    Histogram::new(BOUNDS)
}
