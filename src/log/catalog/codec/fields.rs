//! Reads the kinds of fields that several messages of the catalog have.

use crate::log::format::message::{DecodeError, MALFORMED, MessageReader};
use crate::log::types::LogName;

pub(in crate::log) fn read_name(message: &mut MessageReader<'_>) -> Result<LogName, DecodeError> {
    LogName::new(text(message, 2)?).map_err(|_| MALFORMED)
}

pub(in crate::log) fn text<'a>(
    message: &mut MessageReader<'a>,
    field: u8,
) -> Result<&'a str, DecodeError> {
    str::from_utf8(message.bytes(field)?.ok_or(MALFORMED)?).map_err(|_| MALFORMED)
}

pub(in crate::log) fn repeated<'a, T>(
    message: &mut MessageReader<'a>,
    field: u8,
    read: impl Fn(&mut MessageReader<'a>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    std::iter::from_fn(|| message.message(field, &read).transpose()).collect()
}
