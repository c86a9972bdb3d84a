//! Rates and latencies between two samples.

use serde::Serialize;

use super::latency::{Buckets, Quantiles};
use super::sample::{Counters, Sample, ServerMetrics};

/// How many of the busiest topics are listed.
const MAX_TOPICS: usize = 10;

/// The rates and latencies between two samples. A field is `None` if the source doesn't report it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rates {
    pub(super) appends: Flow,
    pub(super) reads: Option<Flow>,
    pub(super) append_latency: Option<Quantiles>,
    pub(super) fsync_latency: Option<Quantiles>,
    pub(super) read_latency: Option<Quantiles>,
    /// The busiest topics, with the highest rate first.
    pub(super) topics: Option<Vec<TopicRate>>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct TopicRate {
    pub(super) topic: String,
    pub(super) append_records_per_s: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Flow {
    pub(super) records_per_s: f64,
    pub(super) bytes_per_s: Option<f64>,
}

impl Rates {
    /// `None` if the counters have started again in between, because then a difference has no meaning.
    pub(super) fn between(before: &Sample, now: &Sample) -> Option<Rates> {
        let seconds = now.at.checked_duration_since(before.at)?.as_secs_f64();
        if seconds <= 0.0 {
            return None;
        }
        let mut appends = Flow::between(&before.appended?, &now.appended?, seconds)?;
        let mut topics = topic_rates(before, now, seconds);
        if let Some(topics) = &mut topics {
            appends.raise_to(topics.iter().map(|topic| topic.append_records_per_s).sum());
            topics.truncate(MAX_TOPICS);
        }

        let metrics = before.server.as_ref().zip(now.server.as_ref());
        // Each server and each of its processes has its own counters, so samples of different ones can't be compared.
        if let Some((earlier, later)) = metrics
            && (before.address != now.address || earlier.started_s != later.started_s)
        {
            return None;
        }
        let read = metrics.and_then(|(earlier, later)| earlier.read.zip(later.read));
        let latency = |buckets: fn(&ServerMetrics) -> &Buckets| {
            metrics.and_then(|(earlier, later)| buckets(later).quantiles_since(buckets(earlier)))
        };
        Some(Rates {
            appends,
            reads: read.and_then(|(before, now)| Flow::between(&before, &now, seconds)),
            append_latency: latency(|it| &it.append_latency),
            fsync_latency: latency(|it| &it.fsync_latency),
            read_latency: latency(|it| &it.read_latency),
            topics,
        })
    }
}

/// The topics that have got records, with the highest rate first.
fn topic_rates(before: &Sample, now: &Sample, seconds: f64) -> Option<Vec<TopicRate>> {
    let before = before.by_topic.as_ref()?;
    let rate = |(topic, n_records): (&String, &u64)| {
        let n_new = n_records.saturating_sub(before.get(topic).copied().unwrap_or(0));
        let append_records_per_s = n_new as f64 / seconds;
        (n_new > 0).then(|| TopicRate { topic: topic.clone(), append_records_per_s })
    };
    let mut topics = Vec::from_iter(now.by_topic.as_ref()?.iter().filter_map(rate));
    topics.sort_by(|one, other| other.append_records_per_s.total_cmp(&one.append_records_per_s));
    Some(topics)
}

impl Flow {
    /// A node's counters have only the appends that it has acknowledged itself, but its logs grow by those of all nodes.
    fn raise_to(&mut self, records_per_s: f64) {
        if records_per_s > self.records_per_s {
            if self.records_per_s == 0.0 {
                self.bytes_per_s = None;
            }
            self.records_per_s = records_per_s;
        }
    }

    fn between(before: &Counters, now: &Counters, seconds: f64) -> Option<Flow> {
        let a_second = |before: u64, now: u64| Some(now.checked_sub(before)? as f64 / seconds);
        Some(Flow {
            records_per_s: a_second(before.records, now.records)?,
            bytes_per_s: match before.bytes.zip(now.bytes) {
                Some((before, now)) => Some(a_second(before, now)?),
                None => None,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::view::testing::{of_directory, of_server};
    use super::*;

    const TWO_SECONDS: Duration = Duration::from_secs(2);

    #[test]
    fn a_rate_is_a_difference_a_second() {
        let before = of_server();
        let mut now = before.clone();
        now.at += TWO_SECONDS;
        now.appended.as_mut().expect("counters").records += 10;
        let rates = Rates::between(&before, &now).expect("rates");
        assert_eq!(rates.appends, Flow { records_per_s: 5.0, bytes_per_s: Some(0.0) });
        assert_eq!(rates.reads, Some(Flow { records_per_s: 0.0, bytes_per_s: Some(0.0) }));
        assert_eq!(rates.append_latency, None, "nothing of that kind was seen");
    }

    #[test]
    fn a_node_that_only_replicates_shows_the_growth_of_its_logs() {
        let before = of_server();
        let by_topic = Some([("orders".to_owned(), 10)].into());
        let now = Sample { at: before.at + TWO_SECONDS, by_topic, ..before.clone() };
        let rates = Rates::between(&before, &now).expect("rates");
        assert_eq!(rates.appends, Flow { records_per_s: 5.0, bytes_per_s: None });
    }

    #[test]
    fn a_directory_has_no_rate_of_reads() {
        let before = of_directory();
        let mut now = before.clone();
        now.at += TWO_SECONDS;
        let rates = Rates::between(&before, &now).expect("rates");
        assert_eq!((rates.reads, rates.append_latency), (None, None));
    }

    #[test]
    fn another_process_has_no_rate_yet() {
        let before = of_server();
        let mut now = before.clone();
        now.at += TWO_SECONDS;
        now.server.as_mut().expect("a server").started_s = Some(7.0);
        assert_eq!(Rates::between(&before, &now), None);
        let other = Sample { address: Some("another".to_owned()), at: now.at, ..before.clone() };
        assert_eq!(Rates::between(&before, &other), None);
    }

    #[test]
    fn what_was_undone_or_took_no_time_has_no_rate() {
        let before = of_directory();
        assert_eq!(Rates::between(&before, &before), None);
        let mut now = before.clone();
        now.at += TWO_SECONDS;
        now.appended.as_mut().expect("counters").records -= 1;
        assert_eq!(Rates::between(&before, &now), None);
    }
}
