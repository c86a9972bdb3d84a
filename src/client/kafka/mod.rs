//! A client that reads a Kafka cluster: its topics, their settings and committed records, and its groups' offsets.
//! All calls block.
//!
//! The client is built on `wire::kafka`, because no crate fits. `rdkafka` needs a C library. `rskafka` has
//! neither transactions nor groups' offsets. Both `rskafka` and `kafka-protocol` keep a record's headers in a map,
//! which loses repeated names, and `kafka-protocol` allocates whatever a count in a response claims.
//!
//! - `types`, `error`: what the calls take and return
//! - `properties`, `config`, `certificates`: the properties file of Kafka's tools or of kcat
//! - `flag_login`: TLS and the login by proglog's own flags, instead of that file
//! - `connection`, `token_command`: one connection to one broker
//! - `brokers`, `layout`, `retries`: the connections to a cluster, the leaders of partitions, and when to try again
//! - `groups`, `reading`: the operations
//! - `calls`, `access`: their blocking form, and the calls about ACL rules and users
//!
//! Invariants
//! - The client only reads, unless it is told to change ACL rules or users. It joins no group, and sends no request
//!   that could create a topic. FindCoordinator can create `__consumer_offsets`, so it is sent only for a group that is known
//!   to have had offsets.
//! - A denied or failed request is an error, and never an empty result.
//! - No message and no `Debug` output holds a password, a token or a key.
//! - The memory for records doesn't depend on the number of partitions or brokers.

mod access;
mod brokers;
mod calls;
mod certificates;
mod config;
mod connection;
mod error;
mod flag_login;
mod groups;
mod layout;
pub(crate) mod properties;
mod reading;
mod retries;
#[cfg(test)]
mod tests;
mod token_command;
mod types;

pub(crate) use access::BrokerSettings;
pub(crate) use calls::{Chunks, KafkaClient};
pub(crate) use config::KafkaConfig;
pub(crate) use error::{KafkaError, KafkaErrorKind};
pub(crate) use flag_login::{FlagCredentials, FlagLogin};
pub(crate) use types::{
    Cluster, CommittedOffset, Group, Groups, KafkaChunk, KafkaSetting, KafkaTopic, PartitionBounds,
    PartitionId, PartitionRange, SettingSource,
};

pub(crate) use crate::wire::kafka::consumed::{ConsumedBatch, ConsumedRecord};
