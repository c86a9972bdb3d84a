//! The data on the screen: the last sample, the rates since the one before, and their history.

use std::collections::VecDeque;
use std::time::Duration;

use super::rates::{Flow, Rates};
use super::sample::Sample;
use super::sampler::SampleResult;
use super::source::WatchTarget;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::Scope;
use crate::text::time::now_us;

/// The length of the history. No terminal has more columns.
const HISTORY: usize = 512;

/// Everything that is drawn or printed.
#[derive(Debug)]
pub(super) struct View {
    pub(super) target: WatchTarget,
    pub(super) scope: Scope,
    pub(super) interval: Duration,
    /// When the last sample was taken, in Unix microseconds.
    pub(super) at_us: u64,
    /// The last sample that didn't fail.
    pub(super) sample: Option<Sample>,
    pub(super) rates: Option<Rates>,
    /// Why the last sample failed, if it did.
    pub(super) trouble: Option<Failure>,
    /// Records per second in each interval, the newest last.
    pub(super) appends: VecDeque<u64>,
    pub(super) reads: VecDeque<u64>,
}

impl View {
    pub(super) fn new(target: WatchTarget, scope: Scope, interval: Duration) -> View {
        View {
            target,
            scope,
            interval,
            at_us: now_us(),
            sample: None,
            rates: None,
            trouble: None,
            appends: VecDeque::new(),
            reads: VecDeque::new(),
        }
    }

    /// Adds the next sample, or its failure.
    pub(super) fn take(&mut self, taken: SampleResult) {
        self.at_us = now_us();
        let had_sample = self.sample.is_some();
        match taken {
            Ok(now) => {
                let before = self.sample.as_ref();
                self.rates = before.and_then(|before| Rates::between(before, &now));
                // The server that has responded replaces a list of servers.
                if let WatchTarget::Http(shown) | WatchTarget::Grpc(shown) = &mut self.target
                    && let Some(responder) = &now.address
                {
                    shown.clone_from(responder);
                }
                self.sample = Some(now);
                self.trouble = None;
            }
            Err(failure) => {
                self.rates = None;
                self.trouble = Some(failure);
            }
        }
        if had_sample {
            let rates = self.rates.as_ref();
            remember(&mut self.appends, rates.map(|rates| rates.appends));
            remember(&mut self.reads, rates.and_then(|rates| rates.reads));
        }
    }
}

fn remember(history: &mut VecDeque<u64>, flow: Option<Flow>) {
    if history.len() == HISTORY {
        history.pop_front();
    }
    history.push_back(flow.map_or(0, |flow| flow.records_per_s.round() as u64));
}

/// Samples for tests.
#[cfg(test)]
pub(super) mod testing {
    use std::time::Instant;

    use super::super::latency::{Bucket, Buckets};
    use super::super::sample::{Counters, Disk, Health, ServerMetrics};
    use super::*;

    pub(in super::super) fn of_directory() -> Sample {
        Sample {
            at: Instant::now(),
            address: None,
            health: Health::good("open"),
            offsets: Some((10, 1_234_567)),
            committed: None,
            n_segments: 3,
            bytes: 5 << 20,
            appended: Some(Counters { records: 1_234_567, bytes: Some(0) }),
            by_topic: Some([].into()),
            disk: Some(Disk { used_ratio: 0.42, free_bytes: 7 << 30, high_ratio: None }),
            server: None,
        }
    }

    pub(in super::super) fn of_server() -> Sample {
        let buckets = buckets(0);
        Sample {
            health: Health::of_server(None),
            committed: Some(1_234_567),
            disk: Some(Disk { used_ratio: 0.42, free_bytes: 7 << 30, high_ratio: Some(0.95) }),
            server: Some(ServerMetrics {
                read: Some(Counters { records: 5, bytes: Some(50) }),
                append_latency: buckets.clone(),
                fsync_latency: buckets.clone(),
                read_latency: buckets,
                http_connections: 1,
                grpc_connections: 2,
                registry: None,
                started_s: Some(1.0),
            }),
            ..of_directory()
        }
    }

    /// A second later, with 500 appends that took a millisecond at most.
    pub(in super::super) fn later(before: &Sample) -> Sample {
        let mut now = before.clone();
        now.at += Duration::from_secs(1);
        now.offsets = now.offsets.map(|(lowest, next)| (lowest, next + 500));
        now.appended = now.appended.map(|Counters { records, bytes }| Counters {
            records: records + 500,
            bytes: bytes.map(|bytes| bytes + 1024 * 1024),
        });
        if let Some(by_topic) = &mut now.by_topic {
            *by_topic.entry("clicks".to_owned()).or_default() += 100;
            *by_topic.entry("orders".to_owned()).or_default() += 400;
        }
        if let Some(server) = &mut now.server {
            server.append_latency = buckets(500);
        }
        now
    }

    fn buckets(count: u64) -> Buckets {
        let bounds = [(0.001, count), (f64::INFINITY, count)];
        Buckets::new(bounds.map(|(upper_s, count)| Bucket { upper_s, count }).to_vec())
    }

    pub(in super::super) fn view_of(sample: Sample) -> View {
        let target = match sample.server {
            Some(_) => WatchTarget::Http("log.example:8080".to_owned()),
            None => WatchTarget::Directory("/var/lib/proglog".into()),
        };
        let mut view = View::new(target, Scope::Unnamed, Duration::from_secs(1));
        let next = later(&sample);
        view.take(Ok(sample));
        view.take(Ok(next));
        view
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{later, of_server, view_of};
    use super::*;
    use crate::error::StableCode;

    fn gone() -> Failure {
        Failure::new(StableCode::Unavailable, "can't reach it")
    }

    #[test]
    fn a_server_that_goes_away_and_comes_back_is_shown_as_such() {
        let mut view = view_of(of_server());
        assert!(view.rates.is_some() && view.trouble.is_none());
        view.take(Err(gone()));
        assert!(view.rates.is_none() && view.trouble.is_some());
        let last = view.sample.clone().expect("what was seen last stays");
        view.take(Ok(later(&last)));
        assert!(view.rates.is_some() && view.trouble.is_none());
        assert_eq!(view.appends, [500, 0, 500]);
    }

    #[test]
    fn the_history_is_bounded() {
        let mut view = view_of(of_server());
        for _ in 0..2 * HISTORY {
            view.take(Err(gone()));
        }
        assert_eq!((view.appends.len(), view.reads.len()), (HISTORY, HISTORY));
    }
}
