//! Record tags. A restored log keeps its id, so only the content of a record can show a poller that it has another log.

use std::fmt;

use crate::error::StableCode;
use crate::service::{LogHandle, Offset, Record, ServiceError};

/// The tag of a record, written as 16 hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tag(u64);

impl Tag {
    pub(super) fn of(record: &Record) -> Tag {
        Tag(record.borrowed().tag())
    }

    pub(super) fn parse(text: &str) -> Result<Tag, String> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let tag = if is_hex { u64::from_str_radix(text, 16).ok() } else { None };
        tag.map(Tag).ok_or_else(|| "a tag has 16 hex digits, as a record's field `tag`".to_owned())
    }

    /// The tag of the record at `offset`; `None` if that was removed, lost, damaged or aborted.
    pub(super) async fn at(log: &LogHandle, offset: Offset) -> Result<Option<Tag>, ServiceError> {
        match log.read(offset).await {
            Ok(record) => Ok(Some(Tag::of(&record))),
            Err(error) if error.removed_before().is_some() => Ok(None),
            Err(ServiceError {
                code:
                    StableCode::Lost | StableCode::Corrupt | StableCode::Compacted | StableCode::Aborted,
                ..
            }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether the log has another record at `offset`, or ends before it.
    pub(super) async fn is_replaced(
        self,
        log: &LogHandle,
        offset: Offset,
    ) -> Result<bool, ServiceError> {
        match Tag::at(log, offset).await {
            Err(ServiceError { code: StableCode::OffsetOutOfRange, .. }) => Ok(true),
            found => Ok(found?.is_some_and(|tag| tag != self)),
        }
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
