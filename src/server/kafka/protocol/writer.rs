//! Writes the fields of a response.

use super::error_code::{ErrorCode, Failure, NONE};

/// A response, from its length on.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
    pub(crate) version: i16,
    pub(crate) first_error: ErrorCode,
    /// Whether a producer retries after any of its errors.
    pub(crate) causes_retry: bool,
}

impl Writer {
    /// A writer without a header.
    pub(crate) fn bare() -> Writer {
        Writer {
            bytes: Vec::with_capacity(128),
            version: 0,
            first_error: NONE,
            causes_retry: false,
        }
    }

    pub(crate) fn response(correlation_id: i32, version: i16) -> Writer {
        let mut writer = Writer { version, ..Writer::bare() };
        writer.i32(0).i32(correlation_id);
        writer
    }

    /// Sets the length of the response.
    pub(crate) fn finish(&mut self) -> &[u8] {
        self.set_length_at(0);
        &self.bytes
    }

    /// Overwrites the `i32` at `at` with the number of bytes after it.
    pub(crate) fn set_length_at(&mut self, at: usize) {
        let length = (self.bytes.len() - at - 4) as u32;
        self.bytes[at..at + 4].copy_from_slice(&length.to_be_bytes());
    }

    pub(crate) fn raw(&mut self, bytes: &[u8]) -> &mut Writer {
        self.bytes.extend_from_slice(bytes);
        self
    }

    pub(crate) fn i8(&mut self, number: i8) -> &mut Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i16(&mut self, number: i16) -> &mut Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i32(&mut self, number: i32) -> &mut Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i64(&mut self, number: i64) -> &mut Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn bool(&mut self, flag: bool) -> &mut Writer {
        self.i8(flag.into())
    }

    /// Writes fields that exist from this version on.
    pub(crate) fn since(
        &mut self,
        version: i16,
        write: impl FnOnce(&mut Writer) -> &mut Writer,
    ) -> &mut Writer {
        if self.version >= version { write(self) } else { self }
    }

    /// The throttle time, which exists from this version on. There are no quotas.
    pub(crate) fn throttle(&mut self, version: i16) -> &mut Writer {
        self.since(version, |out| out.i32(0))
    }

    pub(crate) fn error(&mut self, code: ErrorCode) -> &mut Writer {
        if self.first_error == NONE {
            self.first_error = code;
        }
        self.causes_retry |= code.is_retried();
        self.i16(code.number)
    }

    /// The error code of a result.
    pub(crate) fn outcome<T, E: Clone + Into<ErrorCode>>(
        &mut self,
        result: &Result<T, E>,
    ) -> &mut Writer {
        self.error(result.as_ref().err().cloned().map_or(NONE, Into::into))
    }

    /// The error message of a result.
    pub(crate) fn message<T>(&mut self, result: &Result<T, Failure>) -> &mut Writer {
        self.nullable_string(result.as_ref().err().and_then(|failure| failure.message.as_deref()))
    }

    /// Cuts off what the length can't express. Only a message that quotes a request can be that long.
    pub(crate) fn string(&mut self, text: &str) -> &mut Writer {
        let text = &text[..text.floor_char_boundary(i16::MAX as usize)];
        self.i16(text.len() as i16).raw(text.as_bytes())
    }

    pub(crate) fn nullable_string(&mut self, text: Option<&str>) -> &mut Writer {
        match text {
            Some(text) => self.string(text),
            None => self.i16(-1),
        }
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Writer {
        self.count(bytes.len()).raw(bytes)
    }

    /// Begins an array.
    pub(crate) fn count(&mut self, count: usize) -> &mut Writer {
        self.i32(count as i32)
    }

    pub(crate) fn array<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut write: impl FnMut(&mut Writer, T) -> &mut Writer,
    ) -> &mut Writer {
        let elements = elements.into_iter();
        self.count(elements.len());
        elements.fold(self, |out, element| write(out, element))
    }
}

#[cfg(test)]
mod tests {
    use super::super::error_code::{REQUEST_TIMED_OUT, UNKNOWN_TOPIC_OR_PARTITION};
    use super::*;

    #[test]
    fn a_retry_is_noticed_behind_another_error() {
        let mut out = Writer::bare();
        assert!(!out.error(UNKNOWN_TOPIC_OR_PARTITION).causes_retry);
        assert!(out.error(REQUEST_TIMED_OUT).error(NONE).causes_retry);
    }
}
