//! Copies the topics of a Kafka cluster with their offsets, settings and groups' offsets.
//!
//! `pass` runs one pass. It learns from `source` what Kafka has, and gives each `partition` to `check` and `transfer`,
//! which run in `workers`. `settings` and `groups` translate what goes into the catalog, and `removed` handles the
//! topics that Kafka has deleted. At the end of a run, `summary` compares both sides, and `final_check` judges that.

mod check;
pub(crate) mod final_check;
mod groups;
mod notes;
mod partition;
mod pass;
mod removed;
mod settings;
mod source;
mod summary;
mod transfer;
mod workers;

pub(crate) use self::pass::KafkaPass;
pub(crate) use self::source::SourceCluster;
pub(crate) use self::summary::{ComparedGroup, ComparedPartition, ComparedTopic, Comparison};
pub(crate) use self::workers::Workers;
