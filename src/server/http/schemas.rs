//! Schemas for the OpenAPI description of JSON, most of which is read and written without a type of its own.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

/// A record as JSON. Its value is in `text` if it is UTF-8, otherwise in `value` as base64.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what text::json_record reads and writes")]
pub(super) struct JsonRecord {
    /// In a topic: the partition that the record is in, or that it has to go to.
    partition: Option<u32>,
    /// The offset of the record. Ignored in an append.
    offset: Option<u64>,
    /// The time of the record, in RFC 3339; by default that of the append. An append may also have a date as in an
    /// e-mail header, or a Unix time in seconds, milliseconds, microseconds or nanoseconds. The server picks the unit
    /// that gives a time between 1973 and 2100, or else microseconds.
    timestamp: Option<String>,
    /// The time that the producer gave the record, in Unix milliseconds, or -1 for none. Left out if `timestamp` says the same.
    created_ms: Option<i64>,
    /// The term in a replicated log. Left out if it is 0, ignored in an append.
    term: Option<u64>,
    /// The type of the record. Left out if it is 0.
    r#type: Option<u32>,
    key: Option<JsonKey>,
    /// The headers, in the order in which they were appended.
    headers: Option<Vec<JsonHeader>>,
    /// The value, if it is UTF-8.
    text: Option<String>,
    /// The value in base64, if it isn't UTF-8; `null` for a null value of Kafka.
    value: Option<String>,
    /// With `tags=true`: a hash of the record, for the parameter `previous`. Ignored in an append.
    tag: Option<String>,
    /// With `locate_match=true`: the start and the end of the first match, in bytes of the value, or of its JSON if it
    /// was decoded. Ignored in an append.
    r#match: Option<Vec<u64>>,
    decoded: Option<Decoded>,
}

/// With `decode`: a key and a value that name a schema. Ignored in an append.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what decoding::Decoded writes")]
pub(super) struct Decoded {
    /// The key as JSON; with `decode=text`, as a string that holds that JSON.
    key: Option<serde_json::Value>,
    /// The full name of the key's Avro record or Protobuf message.
    key_type: Option<String>,
    /// The types in the key's nested unions of several Avro records, by JSON pointer.
    key_branches: Option<BTreeMap<String, String>>,
    /// What the key's JSON lacks, or what else its bytes may mean.
    key_warning: Option<String>,
    key_schema: Option<SchemaName>,
    /// Why the key can't be decoded.
    key_error: Option<String>,
    /// The value as JSON; with `decode=text`, as a string that holds that JSON.
    value: Option<serde_json::Value>,
    /// The full name of the value's Avro record or Protobuf message.
    value_type: Option<String>,
    /// The types in the value's nested unions of several Avro records, by JSON pointer.
    value_branches: Option<BTreeMap<String, String>>,
    /// What the value's JSON lacks, or what else its bytes may mean.
    value_warning: Option<String>,
    value_schema: Option<SchemaName>,
    /// Why the value can't be decoded.
    value_error: Option<String>,
}

/// A schema in the topic `_schemas`.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what decoding::Decoded writes")]
pub(super) struct SchemaName {
    id: u32,
    /// AVRO, PROTOBUF or JSON.
    r#type: String,
    subject: String,
    version: i32,
}

/// The key of a record.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes what text::json_record reads and writes")]
pub(super) enum JsonKey {
    /// The key's bytes, if they are UTF-8.
    Text(String),
    /// A key that isn't UTF-8.
    Bytes {
        /// The key's bytes in base64.
        value: String,
    },
}

/// Raw bytes.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[expect(dead_code, reason = "describes a body")]
pub(super) struct RawBytes(Vec<u8>);

/// A header of a record: a name, and a value that may be any bytes.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what text::json_record reads and writes")]
pub(super) struct JsonHeader {
    /// The name. Several headers may have the same.
    name: String,
    /// The header's value, if it is UTF-8.
    text: Option<String>,
    /// The header's value in base64, if it isn't UTF-8; `null` for a null value of Kafka.
    value: Option<String>,
}

/// Records to be appended together.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what text::json_record reads")]
pub(super) struct NewRecords {
    records: Vec<JsonRecord>,
}

/// Some records, and the offset of the next page.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what v1::page writes")]
pub(super) struct Page {
    records: Vec<JsonRecord>,
    /// Records in the range of the page that can't be read any more. Left out if there are none.
    missing: Option<Vec<Missing>>,
    /// The `offset` for the next page.
    next_offset: u64,
    /// With a filter: whether the range has records that this request hasn't scanned.
    more: Option<bool>,
    /// If it has: the offset before which the range ends.
    end_offset: Option<u64>,
    /// With `decode` and a filter: how many of the scanned records couldn't be decoded. Left out if there are none.
    undecoded: Option<u64>,
}

/// Some records of a topic, merged by time, and where the next page begins.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what v1::topic_list writes")]
pub(super) struct TopicPage {
    records: Vec<JsonRecord>,
    /// Records that can't be read any more. Left out if there are none.
    missing: Option<Vec<Missing>>,
    /// The parameter `resume` for the next page, or to poll for new records.
    resume: String,
    /// Whether the range has records that this request hasn't scanned.
    more: bool,
    /// With `decode` and a filter: how many of the scanned records couldn't be decoded. Left out if there are none.
    undecoded: Option<u64>,
}

/// Records that can't be read any more.
#[derive(Serialize, ToSchema)]
pub(super) struct Missing {
    /// The offset of the first missing record.
    pub(super) first_offset: u64,
    /// The offset after the last missing record.
    pub(super) end_offset: u64,
    /// Why they are missing, for people.
    pub(super) reason: String,
    /// Whether a repair has removed them. If not, they are damaged.
    pub(super) lost: bool,
    /// In a topic: the partition that they were in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) partition: Option<u32>,
}
