//! A histogram of durations in bounded memory, however many there are. A quantile is at most 1 % too high.

use std::time::Duration;

const SIGNIFICANT_DIGITS: u8 = 2;

/// Counts nanoseconds, and grows with the longest duration.
#[derive(Clone, Debug)]
pub(crate) struct Histogram(hdrhistogram::Histogram<u64>);

impl Default for Histogram {
    fn default() -> Self {
        Histogram(hdrhistogram::Histogram::new(SIGNIFICANT_DIGITS).expect("a valid precision"))
    }
}

impl Histogram {
    pub(crate) fn record(&mut self, duration: Duration) {
        self.0 += duration.as_nanos() as u64;
    }

    pub(crate) fn merge(&mut self, other: &Histogram) {
        self.0 += &other.0;
    }

    /// The duration that a `share` (0 to 1) of all durations doesn't exceed.
    pub(crate) fn quantile(&self, share: f64) -> Duration {
        Duration::from_nanos(self.0.value_at_quantile(share))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_close_from_above() {
        let mut low = Histogram::default();
        let mut high = Histogram::default();
        for micros in 1..=500 {
            low.record(Duration::from_micros(micros));
            high.record(Duration::from_micros(500 + micros));
        }
        low.merge(&high);
        for (share, micros) in [(0.5, 500), (0.99, 990), (0.999, 999), (1.0, 1000)] {
            let exact = Duration::from_micros(micros);
            let found = low.quantile(share);
            assert!(found >= exact && found <= exact.mul_f64(1.01), "{share}: {found:?}");
        }
        assert_eq!(Histogram::default().quantile(0.5), Duration::ZERO);
    }
}
