//! Writes the fields of a response.

use std::fmt::Display;

use super::error_code::{ErrorCode, Failure, NONE};

/// Beyond this many rejections in a response, only the first of each code is logged.
const MAX_REJECTIONS: usize = 16;

/// A response, from its length on.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
    pub(crate) version: i16,
    /// The code for the metrics: the first error that is the server's fault, or else the first of any kind.
    pub(crate) main_error: ErrorCode,
    /// Whether any of its failures is transient.
    pub(crate) causes_retry: bool,
    /// The failures to log, each with the resource that it is about.
    pub(crate) rejections: Vec<(String, Failure)>,
}

impl Writer {
    /// A writer without a header.
    pub(crate) fn bare() -> Writer {
        Writer {
            bytes: Vec::with_capacity(128),
            version: 0,
            main_error: NONE,
            causes_retry: false,
            rejections: Vec::new(),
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

    /// Writes an error code that isn't logged.
    pub(crate) fn error(&mut self, code: ErrorCode) -> &mut Writer {
        if self.main_error == NONE || (code.is_server_fault() && !self.main_error.is_server_fault())
        {
            self.main_error = code;
        }
        self.i16(code.number)
    }

    /// Writes the error code of a result, and keeps its reason for the server's log.
    pub(crate) fn outcome<T>(
        &mut self,
        resource: impl Display,
        result: &Result<T, Failure>,
    ) -> &mut Writer {
        let Err(failure) = result else { return self.error(NONE) };
        self.causes_retry |= failure.is_transient;
        let has_room = self.rejections.len() < MAX_REJECTIONS
            || self.rejections.iter().all(|(_, earlier)| earlier.code != failure.code);
        if failure.message.is_some() && has_room {
            let rejection = (resource.to_string(), failure.clone());
            if !self.rejections.contains(&rejection) {
                self.rejections.push(rejection);
            }
        }
        self.error(failure.code)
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
        let failed = |code: ErrorCode| Err::<(), _>(code.into());
        assert!(!out.outcome("a", &failed(UNKNOWN_TOPIC_OR_PARTITION)).causes_retry);
        assert!(out.outcome("b", &failed(REQUEST_TIMED_OUT)).error(NONE).causes_retry);
        assert_eq!(out.main_error, REQUEST_TIMED_OUT);
    }
}
