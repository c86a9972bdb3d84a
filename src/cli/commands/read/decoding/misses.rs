//! Bounds the lookups of ids that turn out to be unknown. Binary keys and values can begin like any number of ids.

use std::time::{Duration, Instant};

use crate::decoding::{Framed, Side};

/// The failed lookups that one period allows: for keys that may be numbers, for other keys, and likewise for values.
/// The four kinds are counted apart, so that binary keys don't keep the values from being decoded.
const ALLOWED: [u32; 4] = [20, 50, 20, 100];

pub(super) struct Misses {
    period: Duration,
    since: Instant,
    left: [u32; 4],
}

impl Misses {
    pub(super) fn per(period: Duration) -> Misses {
        Misses { period, since: Instant::now(), left: ALLOWED }
    }

    /// Begins a new period if that is due, and returns whether it was.
    pub(super) fn renew(&mut self) -> bool {
        let is_due = self.since.elapsed() >= self.period;
        if is_due {
            *self = Misses::per(self.period);
        }
        is_due
    }

    pub(super) const fn allow(&self, framed: &Framed<'_>) -> bool {
        self.left[kind(framed)] > 0
    }

    pub(super) const fn add(&mut self, framed: &Framed<'_>) {
        self.left[kind(framed)] -= 1;
    }
}

const fn kind(framed: &Framed<'_>) -> usize {
    match framed.side {
        Side::Key if framed.may_be_number => 0,
        Side::Key => 1,
        Side::Value if framed.may_be_number => 2,
        Side::Value => 3,
    }
}
