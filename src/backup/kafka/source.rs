//! What a pass learns about Kafka before it reads any partition: the topics, their settings, and the groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::groups::copied_names;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::observer::Observer;
use crate::backup::session::Options;
use crate::client::kafka::{
    Cluster, Groups, KafkaClient, KafkaError, KafkaErrorKind, KafkaSetting, KafkaTopic,
};
use crate::log::{Catalog, LogId, LogName};

/// With `--follow`, how often settings and groups are read again. For a large cluster, that takes much longer than
/// asking for the ends of all partitions.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// No record is copied while the groups are read, so the interval is at least this many times as long as that took.
const REFRESH_FACTOR: u32 = 10;

/// The name and the id of a topic.
type TopicKey = (String, Option<u128>);

/// The cluster that is copied.
pub(crate) struct SourceCluster<'a> {
    client: &'a KafkaClient,
    options: &'a Options,
    /// The id that the cluster had at the start of the run; empty if it tells none.
    pub(super) cluster_id: String,
    settings: BTreeMap<TopicKey, Result<Arc<[KafkaSetting]>, KafkaError>>,
    pub(super) groups: Groups,
    /// Why the last refresh has got no groups at all.
    pub(super) groups_error: Option<KafkaError>,
    refreshed_at: Option<Instant>,
    refresh_interval: Duration,
}

/// The topics of one pass.
#[derive(Default)]
pub(super) struct TopicListing {
    pub(super) cluster_id: String,
    /// The selected topics that can be copied.
    pub(super) topics: Vec<SourceTopic>,
    /// The selected topics that can't, each with the reason.
    pub(super) failed: Vec<(LogName, BackupError)>,
    /// The error if a topic has a name that no log can have.
    pub(super) bad_name: Option<BackupError>,
    /// Whether the settings and the groups were read again.
    pub(super) is_refreshed: bool,
}

pub(super) struct SourceTopic {
    pub(super) name: LogName,
    pub(super) topic: KafkaTopic,
    pub(super) settings: Arc<[KafkaSetting]>,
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

impl<'a> SourceCluster<'a> {
    /// Contacts the cluster. Fails if it has nothing to copy, unless the run `follows` and can wait for topics.
    pub(crate) fn new(
        client: &'a KafkaClient,
        options: &'a Options,
        follows: bool,
        observer: &dyn Observer,
    ) -> Result<SourceCluster<'a>, BackupError> {
        if let Some(log) = options.only.iter().chain(&options.excluded).find(|it| it.is_partition())
        {
            return Err(KafkaCopyError::OnePartition { log: log.clone() }.into());
        }

        let cluster = client.metadata()?;
        let is_listed = |name: &LogName| cluster.topics.iter().any(|it| it.name == name.as_str());
        for name in options.excluded.iter().filter(|name| !is_listed(&name.log)) {
            observer.note(&format!("--exclude {name} matches no topic"));
        }

        let source = SourceCluster {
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
            return Err(KafkaCopyError::NoTopics.into());
        }
        Ok(source)
    }

    /// Lists the topics. The groups are read here, before the ends of the partitions, so that no group's offset lies
    /// beyond the copy. `copy` is the catalog of the copy so far.
    pub(super) fn list(&mut self, copy: &Catalog) -> Result<TopicListing, BackupError> {
        let cluster = self.client.metadata()?;
        let is_refreshed = self.refreshed_at.is_none_or(|at| at.elapsed() >= self.refresh_interval);
        let cluster_id = cluster.id.clone().unwrap_or_default();
        let mut listing = TopicListing { cluster_id, is_refreshed, ..TopicListing::default() };
        if self.options.only.is_none() {
            let unnamed = cluster.topics.iter().find(|topic| name_of(topic).is_none());
            listing.bad_name = unnamed.map(|topic| bad_name(&topic.name));
        }
        let selected = self.select(cluster)?;
        if is_refreshed {
            self.read_groups(copy)?;
            self.settings.clear();
        }
        self.read_settings(selected.iter().map(|(_, topic)| topic))?;
        for (name, topic) in selected {
            let settings = self.settings.get(&(topic.name.clone(), topic.id)).cloned();
            match topic.error.clone().map(Err).or(settings) {
                Some(Ok(settings)) => listing.topics.push(SourceTopic { name, topic, settings }),
                Some(Err(error)) => listing.failed.push((name, error.into())),
                None => {}
            }
        }
        Ok(listing)
    }

    /// Fails only for a signal, because trouble with the groups must not keep records from being copied.
    fn read_groups(&mut self, copy: &Catalog) -> Result<(), BackupError> {
        let begun = Instant::now();
        let read = self.client.groups(&copied_names(copy, |log| self.options.selects(log)));
        self.refresh_interval = REFRESH_INTERVAL.max(begun.elapsed() * REFRESH_FACTOR);
        self.groups_error = read.as_ref().err().cloned();
        self.groups = match read {
            Ok(groups) => groups,
            Err(error) if error.kind == KafkaErrorKind::Interrupted => {
                return Err(error.into());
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
    fn select(&self, cluster: Cluster) -> Result<Vec<(LogName, KafkaTopic)>, BackupError> {
        let named = cluster.topics.into_iter().filter_map(|it| Some((name_of(&it)?, it)));
        let selected = named.filter(|(name, it)| !it.is_internal && self.options.selects(name));
        let selected = Vec::from_iter(selected);
        if !selected.is_empty() {
            return Ok(selected);
        }
        let Some(topic) = self.options.listed().cloned() else { return Ok(selected) };
        let asked = self.client.topics(&[topic.to_string()])?;
        let error = match asked.into_iter().find_map(|topic| topic.error) {
            Some(cause) => KafkaCopyError::UnreadableTopic { topic, cause },
            None => KafkaCopyError::UnselectedTopic { topic },
        };
        Err(error.into())
    }

    /// Reads the settings that aren't known yet.
    fn read_settings<'t>(
        &mut self,
        topics: impl Iterator<Item = &'t KafkaTopic>,
    ) -> Result<(), BackupError> {
        let keys = topics.filter(|topic| topic.error.is_none()).map(|it| (it.name.clone(), it.id));
        let unknown = Vec::from_iter(keys.filter(|key| !self.settings.contains_key(key)));
        if unknown.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(unknown.iter().map(|(name, _)| name.clone()));
        let read = self.client.settings(&names)?;
        self.settings.extend(unknown.into_iter().zip(read.into_iter().map(|it| it.map(Arc::from))));
        Ok(())
    }
}

fn name_of(topic: &KafkaTopic) -> Option<LogName> {
    LogName::parse_topic(&topic.name).ok().filter(|name| !name.is_default())
}

/// The error for a topic whose name no log can have. A broker may send a name of any length, so it is shortened.
fn bad_name(name: &str) -> BackupError {
    KafkaCopyError::BadTopicName { name: name.chars().take(300).collect() }.into()
}
