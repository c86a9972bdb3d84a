//! What one run of a piece of work took.

use std::time::Duration;

use crate::profile::{Profile, Recording};

/// The rate of a run, and how long single calls took if they were measured.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// Records a second.
    pub(crate) rate: f64,
    n_records: u64,
    latencies: Vec<Duration>,
    /// Seconds that a server spends in user mode for each record.
    pub(crate) user_time: f64,
    /// Seconds of processor time for each record: of the threads that call a log, and of all threads.
    pub(crate) cpu_times: Option<[f64; 2]>,
    pub(crate) profile: Option<Profile>,
}

impl Outcome {
    pub(crate) fn of_records(n_records: u64, elapsed: Duration) -> Outcome {
        let rate = n_records as f64 / elapsed.as_secs_f64();
        Outcome {
            rate,
            n_records,
            latencies: Vec::new(),
            user_time: 0.0,
            cpu_times: None,
            profile: None,
        }
    }

    /// The outcome of calls that took so long each, and `elapsed` together.
    pub(crate) fn of_calls(
        mut latencies: Vec<Duration>,
        batch: usize,
        elapsed: Duration,
    ) -> Outcome {
        latencies.sort_unstable();
        let n_records = (latencies.len() * batch) as u64;
        Outcome { latencies, ..Outcome::of_records(n_records, elapsed) }
    }

    pub(crate) fn without_latencies(self) -> Outcome {
        Outcome { latencies: Vec::new(), ..self }
    }

    pub(crate) fn without_cpu_times(self) -> Outcome {
        Outcome { cpu_times: None, ..self }
    }

    pub(crate) fn with_cpu_times(self, callers: Duration, all: Duration) -> Outcome {
        let each = |time: Duration| time.as_secs_f64() / self.n_records as f64;
        Outcome { cpu_times: Some([each(callers), each(all)]), ..self }
    }

    pub(crate) fn with_user_time(self, time: Duration) -> Outcome {
        Outcome { user_time: time.as_secs_f64() / self.n_records as f64, ..self }
    }

    /// Ends the recording of this run, if there is one, and adds its profile.
    pub(crate) fn with_profile(self, recording: Option<Recording>, servers: &[u32]) -> Outcome {
        let profile = recording.map(|recording| recording.finish(servers, self.n_records));
        Outcome { profile, ..self }
    }

    /// The latency at this quantile.
    pub(crate) fn quantile(&self, share: f64) -> Option<Duration> {
        let at = (self.latencies.len() as f64 * share) as usize;
        self.latencies.get(at.min(self.latencies.len().saturating_sub(1))).copied()
    }
}

/// The median of several runs.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
