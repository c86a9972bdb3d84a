//! What a pass learns about Kafka before it reads any partition: the topics, their settings, and the groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::super::session::Options;
use super::errors;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::client::kafka::{
    Cluster, Groups, KafkaClient, KafkaError, KafkaErrorKind, Setting, Topic,
};
use crate::log::{LogId, LogName};

/// With `--follow`, how often settings and groups are read again. For a large cluster, that takes much longer than
/// asking for the ends of all partitions.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// No record is copied while the groups are read, so the interval is at least this many times as long as that took.
const REFRESH_FACTOR: u32 = 10;

/// The name and the id of a topic.
type TopicKey = (String, Option<u128>);

/// The cluster that is copied.
pub(super) struct Source<'a> {
    client: &'a KafkaClient,
    options: &'a Options,
    /// The id that the cluster had at the start of the run; empty if it tells none.
    pub(super) cluster_id: String,
    settings: BTreeMap<TopicKey, Result<Arc<[Setting]>, KafkaError>>,
    pub(super) groups: Groups,
    /// Why the last refresh has got no groups at all.
    pub(super) groups_error: Option<KafkaError>,
    refreshed_at: Option<Instant>,
    refresh_interval: Duration,
}

/// The topics of one pass.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) cluster_id: String,
    /// The selected topics that can be copied.
    pub(super) topics: Vec<SourceTopic>,
    /// The selected topics that can't, each with the reason.
    pub(super) failed: Vec<(LogName, Failure)>,
    /// The error if a topic has a name that no log can have.
    pub(super) bad_name: Option<Failure>,
    /// Whether the settings and the groups were read again.
    pub(super) is_refreshed: bool,
}

pub(super) struct SourceTopic {
    pub(super) name: LogName,
    pub(super) topic: Topic,
    pub(super) settings: Arc<[Setting]>,
}

impl SourceTopic {
    /// The id of a partition's log. It is derived from the topic's id, so the catalog tells which topic a log copies.
    pub(super) fn log_id(&self, partition: u32) -> LogId {
        let identity = format!("{}/{:032x}/{partition}", self.name, self.topic.id.unwrap_or(0));
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, identity.as_bytes());
        let id = LogId(digest.as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes)));
        // With this checksum, the topic follows the codec of its producers, like any new one.
        id.with_checksum_of(&self.name)
    }
}

impl<'a> Source<'a> {
    /// Contacts the cluster. Fails if it has nothing to copy, unless the run `follows` and can wait for topics.
    pub(super) fn new(
        client: &'a KafkaClient,
        options: &'a Options,
        follows: bool,
        context: &Context,
    ) -> Result<Source<'a>, Failure> {
        if let Some(log) =
            options.only.iter().chain(&options.excluded).find(|it| it.partition_number() > 0)
        {
            let message = format!("{log} is one partition, and --kafka copies only whole topics");
            return Err(Failure::usage(message).hint(format!("name the topic {}", log.topic())));
        }
        let cluster = client.metadata().map_err(errors::failure)?;
        let is_listed = |name: &LogName| cluster.topics.iter().any(|it| it.name == name.as_str());
        for name in options.excluded.iter().filter(|name| !is_listed(name)) {
            context.note(&format!("--exclude {name} matches no topic"));
        }
        let source = Source {
            client,
            options,
            cluster_id: cluster.id.clone().unwrap_or_default(),
            settings: BTreeMap::new(),
            groups: Groups::default(),
            groups_error: None,
            refreshed_at: None,
            refresh_interval: REFRESH_INTERVAL,
        };
        if source.select(cluster)?.is_empty() && !follows {
            let message = "Kafka lists no topic to copy";
            return Err(Failure::new(Exit::Precondition, "no_such_topic", message).hint(
                "check --exclude, and that Kafka's ACL lets the user describe and read the topics",
            ));
        }
        Ok(source)
    }

    /// Lists the topics. The groups are read here, before the ends of the partitions, so that no group's offset lies
    /// beyond the copy.
    pub(super) fn list(&mut self) -> Result<Listing, Failure> {
        let cluster = self.client.metadata().map_err(errors::failure)?;
        let is_refreshed = self.refreshed_at.is_none_or(|at| at.elapsed() >= self.refresh_interval);
        let cluster_id = cluster.id.clone().unwrap_or_default();
        let mut listing = Listing { cluster_id, is_refreshed, ..Listing::default() };
        let unnamed = cluster.topics.iter().find(|topic| name_of(topic).is_none());
        listing.bad_name =
            unnamed.filter(|_| self.options.only.is_none()).map(|it| bad_name(&it.name));
        let selected = self.select(cluster)?;
        if is_refreshed {
            self.read_groups()?;
            self.settings.clear();
        }
        self.read_settings(selected.iter().map(|(_, topic)| topic))?;
        for (name, topic) in selected {
            let settings = self.settings.get(&(topic.name.clone(), topic.id)).cloned();
            match topic.error.clone().map(Err).or(settings) {
                Some(Ok(settings)) => listing.topics.push(SourceTopic { name, topic, settings }),
                Some(Err(error)) => listing.failed.push((name, errors::failure(error))),
                None => {}
            }
        }
        Ok(listing)
    }

    /// Fails only for a signal, because trouble with the groups must not keep records from being copied.
    fn read_groups(&mut self) -> Result<(), Failure> {
        let begun = Instant::now();
        let read = self.client.groups();
        self.refresh_interval = REFRESH_INTERVAL.max(begun.elapsed() * REFRESH_FACTOR);
        self.groups_error = read.as_ref().err().cloned();
        self.groups = match read {
            Ok(groups) => groups,
            Err(error) if error.kind == KafkaErrorKind::Interrupted => {
                return Err(errors::failure(error));
            }
            // Every group counts as hidden, so the copy keeps its offsets.
            Err(error) => Groups { groups: Vec::new(), maybe_hidden: Some(error) },
        };
        Ok(())
    }

    /// Notes that the backup has got the settings and the groups of a refreshed listing.
    pub(super) fn note_refreshed(&mut self) {
        self.refreshed_at = Some(Instant::now());
    }

    /// The topics to copy. Fails if `--log` names a topic that isn't among them.
    fn select(&self, cluster: Cluster) -> Result<Vec<(LogName, Topic)>, Failure> {
        let named = cluster.topics.into_iter().filter_map(|it| Some((name_of(&it)?, it)));
        let selected = Vec::from_iter(
            named.filter(|(name, it)| !it.is_internal && self.options.selects(name)),
        );
        let Some(only) = self.options.only.as_ref().filter(|_| selected.is_empty()) else {
            return Ok(selected);
        };
        let asked = self.client.topics(&[only.to_string()]).map_err(errors::failure)?;
        let mut failure = match asked.into_iter().find_map(|topic| topic.error) {
            Some(error) => errors::failure(error),
            None => Failure::usage("it is one of Kafka's internal topics, or is excluded"),
        };
        failure.message = format!("{only} can't be copied: {}", failure.message);
        Err(failure)
    }

    /// Reads the settings that aren't known yet.
    fn read_settings<'t>(
        &mut self,
        topics: impl Iterator<Item = &'t Topic>,
    ) -> Result<(), Failure> {
        let keys = topics.filter(|topic| topic.error.is_none()).map(|it| (it.name.clone(), it.id));
        let unknown = Vec::from_iter(keys.filter(|key| !self.settings.contains_key(key)));
        if unknown.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(unknown.iter().map(|(name, _)| name.clone()));
        let read = self.client.settings(&names).map_err(errors::failure)?;
        self.settings.extend(unknown.into_iter().zip(read.into_iter().map(|it| it.map(Arc::from))));
        Ok(())
    }
}

fn name_of(topic: &Topic) -> Option<LogName> {
    LogName::parse_topic(&topic.name).ok().filter(|name| !name.is_default())
}

/// Apache Kafka has the same rules for names as proglog, so only another implementation can have such a topic.
fn bad_name(name: &str) -> Failure {
    let name = String::from_iter(name.chars().take(300));
    let message = format!(
        "the topic \"{name}\" wasn't copied: a name must have 1 to 249 of the characters A-Z a-z 0-9 . _ -"
    );
    Failure::new(Exit::Failed, "bad_topic_name", message)
        .hint("copy its records to a topic with such a name, and delete it")
}
