//! A new record, and the rules for records that the command line, the server and the client share: which partition a
//! record goes to, which timestamps a topic accepts, and what a filter matches.

#[cfg(feature = "directory")]
pub(crate) mod filter;
#[cfg(feature = "directory")]
mod json_escapes;
#[cfg(feature = "directory")]
pub(crate) mod json_key;
#[cfg(feature = "directory")]
mod literals;
mod new_record;
#[cfg(feature = "directory")]
pub(crate) mod partitioner;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(feature = "directory")]
pub(crate) mod time_rules;
#[cfg(feature = "text")]
pub(crate) mod time_span;
#[cfg(feature = "directory")]
pub(crate) mod topic_rules;

pub(crate) use new_record::AROUND_RECORD;
pub use new_record::{NewRecord, TopicRecord};
