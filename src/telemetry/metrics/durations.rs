//! The buckets that all histograms of durations share.

use prometheus_client::metrics::histogram::Histogram;

/// The buckets' upper bounds in seconds, from the latency of a memory copy to the latency of a failing disk.
const BOUNDS: [f64; 17] = [
    0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0,
    2.5, 5.0, 10.0,
];

/// Creates a histogram of seconds.
pub(super) fn histogram() -> Histogram {
    Histogram::new(BOUNDS)
}
