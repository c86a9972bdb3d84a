//! Stolen time: the time in which the hypervisor ran other machines while this one had work to do. It slows work for
//! two processors down more than work for one.

use std::fs;

/// Ticks of all processors since the system started; see `/proc/stat` in proc(5).
pub(crate) struct Ticks {
    all: u64,
    stolen: u64,
}

impl Ticks {
    /// Returns `None` if the system doesn't count them.
    pub(crate) fn now() -> Option<Ticks> {
        let text = fs::read_to_string("/proc/stat").ok()?;
        let ticks: Vec<u64> =
            text.lines().next()?.split_whitespace().skip(1).map_while(|n| n.parse().ok()).collect();
        // User, nice, system, idle, waiting, two kinds of interrupts, stolen. The first two include guests.
        Some(Ticks { all: ticks.get(..8)?.iter().sum(), stolen: *ticks.get(7)? })
    }

    /// Returns the share of the time since `self` that was stolen.
    pub(crate) fn stolen_since(&self) -> Option<f64> {
        let now = Ticks::now()?;
        // Some kinds are estimates, and may decrease a little.
        let all = now.all.saturating_sub(self.all);
        let stolen = now.stolen.saturating_sub(self.stolen);
        Some(stolen as f64 / all.max(1) as f64)
    }
}
