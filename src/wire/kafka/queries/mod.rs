//! The requests that proglog sends as a client of Kafka, each with the decoding of its response. Only those for ACL
//! rules and users change anything.
//!
//! The versions of each request range from one that Kafka 2.1 has to one that Kafka 4 has.

pub(crate) mod acls;
pub(crate) mod groups;
pub(crate) mod partitions;
mod query;
pub(crate) mod session;
pub(crate) mod topics;
pub(crate) mod users;

pub(crate) use query::{Query, decode_response, encode_request};
