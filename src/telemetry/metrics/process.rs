//! The metrics of the process, with the names that all Prometheus clients use. Only Linux has them all.

use std::time::{SystemTime, UNIX_EPOCH};
use std::{fmt, fs};

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use super::collectors::Scrape;
use crate::locks::Mutex;
use crate::platform::uptime;

/// Reads the metrics of this process.
#[derive(Debug, Default)]
pub(super) struct ProcessCollector {
    /// The start time that was shown last, in seconds since 1970.
    shown_start: Mutex<Option<f64>>,
}

/// The change of the computed start time, in seconds, from which on the new value is shown: the clock was set. Smaller
/// changes come from the inaccuracy of two clocks, and would look like a restart.
const MIN_START_CHANGE: f64 = 1.0;

/// The values from `/proc/self/stat` that are shown.
struct Stat {
    cpu_seconds: f64,
    /// The time from boot to the start of the process.
    start_seconds: f64,
    resident_bytes: f64,
}

impl ProcessCollector {
    pub(super) fn encode(&self, out: &mut Scrape<'_>) -> fmt::Result {
        if let Some(stat) = fs::read_to_string("/proc/self/stat").ok().as_deref().and_then(parse) {
            out.counter("process_cpu_seconds", "User and system CPU time", stat.cpu_seconds)?;
            out.gauge("process_resident_memory_bytes", "Resident memory", stat.resident_bytes)?;
            if let Some(seconds) = self.started(stat.start_seconds) {
                let help = "When the process was started, in seconds since 1970";
                out.gauge("process_start_time_seconds", help, seconds)?;
            }
        }
        if let Ok(files) = fs::read_dir("/proc/self/fd") {
            // One of the file descriptors is open only for this listing.
            let n_open = files.count().saturating_sub(1) as f64;
            out.gauge("process_open_fds", "Open file descriptors", n_open)?;
        }
        let max = getrlimit(Resource::Nofile).current;
        max.map_or(Ok(()), |max| {
            out.gauge("process_max_fds", "Limit on open file descriptors", max as f64)
        })
    }

    /// Computes when the process was started, in seconds since 1970, from the system's uptime at that time.
    fn started(&self, start_uptime: f64) -> Option<f64> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_secs_f64();
        let computed = now - (uptime()?.as_secs_f64() - start_uptime);
        let mut shown = self.shown_start.lock();
        if shown.is_none_or(|shown| (shown - computed).abs() >= MIN_START_CHANGE) {
            *shown = Some(computed);
        }
        *shown
    }
}

/// Parses `/proc/self/stat`. The numbers of fields are those of proc(5), from 1. The second field, the name, may
/// contain spaces.
fn parse(stat: &str) -> Option<Stat> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    let fields: Vec<&str> = after_name.split(' ').collect();
    let field = |number: usize| fields.get(number - 3)?.trim_end().parse::<f64>().ok();
    let ticks = clock_ticks_per_second() as f64;
    Some(Stat {
        cpu_seconds: (field(14)? + field(15)?) / ticks,
        start_seconds: field(22)? / ticks,
        resident_bytes: field(24)? * page_size() as f64,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_after_any_name() {
        let fields = (3..=52).map(|number| number.to_string()).collect::<Vec<_>>().join(" ");
        let stat = parse(&format!("1 (a ) b) {fields}\n")).expect("parsed");
        let ticks = clock_ticks_per_second() as f64;
        assert_eq!(stat.cpu_seconds, 29.0 / ticks);
        assert_eq!(stat.start_seconds, 22.0 / ticks);
        assert_eq!(stat.resident_bytes, 24.0 * page_size() as f64);
        assert!(parse("1 (a) S 1").is_none());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_start_is_the_present_less_the_age() {
        let process = ProcessCollector::default();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs_f64();
        let uptime = uptime().expect("a clock").as_secs_f64();
        let started = process.started(uptime - 100.0).expect("a start");
        assert!((now - 100.0 - started).abs() < 0.5, "{started}, now {now}");
        assert_eq!(process.started(uptime - 100.1), Some(started), "a small change isn't shown");
        let after_a_change = process.started(uptime - 200.0).expect("a start");
        assert!((now - 200.0 - after_a_change).abs() < 0.5, "{after_a_change}, now {now}");
    }
}
