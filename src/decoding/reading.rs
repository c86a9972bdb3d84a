//! What a schema makes of some bytes, and the choices that a reader has about it.

use std::sync::Arc;

use super::error::DecodeError;
use super::side::Side;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Style {
    /// Whether Protobuf's fields are printed even if they have their default value.
    pub(crate) prints_defaults: bool,
    /// Whether the dates, times and decimals of Debezium and Kafka Connect are printed like Avro's own.
    pub(crate) has_debezium_types: bool,
    /// Whether the JSON is searched. A search has to see the defaults even if they aren't printed.
    pub(crate) is_searched: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Reading {
    pub(super) json: Vec<u8>,
    /// For a search: the JSON with the defaults that `json` leaves out.
    pub(super) with_defaults: Option<Vec<u8>>,
    /// The full name of the Avro record or the Protobuf message.
    pub(super) type_name: Option<Arc<str>>,
    pub(super) branches: Vec<Branch>,
    /// Why a field of the JSON has bytes in place of its content.
    pub(super) warning: Option<DecodeError>,
    pub(super) caveats: Vec<Caveat>,
}

/// What a reader should know about JSON in which nothing has stayed bytes. Each message is about that key or value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub(crate) enum Caveat {
    #[error("its field {number} is left out, since {message} has reserved that number")]
    ReservedField { number: u32, message: Arc<str> },
    #[error(
        "it may be a number such as Java's Long instead, since it has eight bytes and its schema \
         isn't known to belong to this topic's {}s",
        .0.name()
    )]
    MayBeNumber(Side),
    #[error("it is shown as {shown}, but may be {other}, since {reason}")]
    MayBeOther { shown: Arc<str>, other: Arc<str>, reason: &'static str },
}

/// The type of a nested value in an Avro union of several records, which their JSON doesn't tell apart.
#[derive(Debug)]
pub(super) struct Branch {
    /// Where the value is, as a JSON pointer.
    pub(super) pointer: String,
    pub(super) type_name: Arc<str>,
}
