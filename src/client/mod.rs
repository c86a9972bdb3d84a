//! The client: appends to the log of a server and reads from it, over gRPC.
//!
//! ```no_run
//! use proglog::client::{Client, ClientConfig, RecordsOptions};
//! use proglog::service::{Batch, NewRecord, Offset};
//!
//! # async fn example() -> Result<(), proglog::client::ClientError> {
//! let client = Client::connect("localhost:8400", ClientConfig::default()).await?;
//! let appended = client.append(Batch::of(NewRecord::new("hello"))).await?;
//! assert_eq!(client.read(appended.first_offset).await?.value, "hello");
//!
//! let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
//! let mut records = client.records(Offset(0), options);
//! while let Some(chunk) = records.next_chunk().await? {
//!     println!("{} records", chunk.records.len());
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Client::log`] chooses a named log, and [`Client::set_cursor`] stores how far a consumer has come. A
//! [`TopicProducer`] appends to the partitions of a topic.
//!
//! Invariants
//! - Reads are retried until the retry deadline. So are appends, which are idempotent.
//! - A client of a named log is bound to the log's id, so no retry reaches a log that was deleted and created again.
//! - If it can't be known whether a batch was appended, the error is [`ClientError::OutcomeUnknown`]. All other errors
//!   mean that it wasn't, with one exception: the server's disk failed.
//! - Records of two logs are never mixed. After reconnecting, a stream rereads the last record that it returned, and
//!   ends with `log_replaced` if the server has a different one at that offset.
//! - Every wait has a deadline, except that for records that don't exist yet.

mod address;
mod admin;
mod append;
mod attempt;
mod backoff;
mod calls;
mod config;
mod connection;
mod dialer;
mod error;
pub(crate) mod http;
pub(crate) mod identity_provider;
pub(crate) mod kafka;
mod records;
pub(crate) mod schema_registry;
mod servers;
mod status;
mod token;
mod wrong_port;

pub use crate::records::TopicRecord;
pub use crate::records::filter::{BadPattern, RecordFilter};
pub use crate::records::partitioner::Partitioner;
pub use crate::security::PasswordError;
pub(crate) use address::authority;
pub use append::appender::{Appender, PendingOffset};
pub use append::topic_producer::{
    FailedPartition, PartitionAppended, TopicAppendError, TopicProducer, TopicProducerConfig,
};
pub use calls::Client;
pub use config::{AppenderConfig, ClientConfig, RetryConfig};
pub(crate) use connection::LogCalls;
pub use error::{ClientError, Refusal};
pub(crate) use records::CatalogVersion;
pub use records::{Records, RecordsOptions};
pub(crate) use servers::connect_directly;
pub use status::LogStatus;
pub use token::{BadToken, Token};
pub(crate) use wrong_port::{EXPECTS_TLS, expects_tls};
