//! Writes the fields of a response or a request, in either encoding.

use std::fmt::Display;
use std::io::IoSlice;
use std::ops::Range;

use super::error_code::{ErrorCode, Failure, NONE};
use super::spare_buffers::SPARE_BUFFERS;

/// Once a response has this many rejections to log, a further one is logged only if its error code is new.
const MAX_REJECTIONS: usize = 16;

/// Builds a response, including its length prefix.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
    attached: Vec<Attached>,
    pub(crate) version: i16,
    is_flexible: bool,
    /// The code for the metrics: the first error that is the server's fault, or else the first of any kind.
    pub(crate) main_error: ErrorCode,
    /// True if any failure in the response is transient, so that the client will retry.
    pub(crate) causes_retry: bool,
    /// The failures to log, each with the resource that it is about.
    pub(crate) rejections: Vec<(String, Failure)>,
}

/// A buffer that is sent without being copied.
#[derive(Clone, Debug)]
struct Attached {
    /// Where it belongs in [`Writer::bytes`].
    position: usize,
    buffer: Vec<u8>,
    /// The parts of the buffer that are sent.
    pieces: Vec<Range<usize>>,
}

impl Writer {
    /// A writer of the classic encoding, without a header.
    pub(crate) fn bare() -> Writer {
        Writer {
            bytes: Vec::with_capacity(128),
            attached: Vec::new(),
            version: 0,
            is_flexible: false,
            main_error: NONE,
            causes_retry: false,
            rejections: Vec::new(),
        }
    }

    /// A writer with the header of the response to a request.
    pub(crate) fn response(correlation_id: i32, version: i16, is_flexible: bool) -> Writer {
        let mut writer = Writer { version, is_flexible, ..Writer::bare() };
        writer.i32(0).i32(correlation_id).end();
        writer
    }

    /// Switches to this version and encoding for the body, which may differ from those of the header.
    pub(super) fn with_body(self, version: i16, is_flexible: bool) -> Writer {
        Writer { version, is_flexible, ..self }
    }

    pub(crate) fn n_bytes(&self) -> usize {
        let pieces = self.attached.iter().flat_map(|it| &it.pieces);
        self.bytes.len() + pieces.map(Range::len).sum::<usize>()
    }

    /// Ends the response, and sets its length.
    pub(crate) fn finish(&mut self) -> &Writer {
        self.end();
        let length = (self.n_bytes() - 4) as u32;
        self.bytes[..4].copy_from_slice(&length.to_be_bytes());
        self
    }

    /// All bytes in order, for a vectored write.
    pub(crate) fn parts(&self) -> Vec<IoSlice<'_>> {
        let mut parts = Vec::with_capacity(2 * self.attached.len() + 1);
        let mut start = 0;
        for Attached { position, buffer, pieces } in &self.attached {
            parts.push(IoSlice::new(&self.bytes[start..*position]));
            parts.extend(pieces.iter().map(|piece| IoSlice::new(&buffer[piece.clone()])));
            start = *position;
        }
        parts.push(IoSlice::new(&self.bytes[start..]));
        parts
    }

    /// Drops a response that was sent, and keeps its large buffers for later ones.
    pub(crate) fn recycle(self) {
        self.attached.into_iter().for_each(|it| SPARE_BUFFERS.give_back(it.buffer));
    }

    /// Ends a structure. In the flexible encoding, this writes an empty list of tagged fields.
    pub(crate) fn end(&mut self) -> &mut Writer {
        if self.is_flexible { self.i8(0) } else { self }
    }

    /// Ends a flexible structure with one tagged field, which holds an error code. The tag is below 128.
    pub(crate) fn end_with_tagged_error(&mut self, tag: u8, code: ErrorCode) -> &mut Writer {
        let n_fields = 1;
        let n_bytes = 2;
        self.raw(&[n_fields, tag, n_bytes]).i16(code.number)
    }

    /// Writes a compact length: a varint of the length plus one, since 0 stands for null.
    fn compact(&mut self, length: usize) -> &mut Writer {
        let mut rest = length + 1;
        while rest >= 0x80 {
            self.bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.raw(&[rest as u8])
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

    pub(crate) fn uuid(&mut self, id: u128) -> &mut Writer {
        self.raw(&id.to_be_bytes())
    }

    /// Writes fields that exist from this version on.
    pub(crate) fn since(
        &mut self,
        version: i16,
        write: impl FnOnce(&mut Writer) -> &mut Writer,
    ) -> &mut Writer {
        if self.version >= version { write(self) } else { self }
    }

    /// Writes the throttle time, which exists from this version on. It is always 0, because there are no quotas.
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
        if failure.message.is_some() && !failure.is_interruption && has_room {
            let rejection = (resource.to_string(), failure.clone());
            if !self.rejections.contains(&rejection) {
                self.rejections.push(rejection);
            }
        }
        self.error(failure.code)
    }

    /// Writes the error message of a result, or null if it has none.
    pub(crate) fn message<T>(&mut self, result: &Result<T, Failure>) -> &mut Writer {
        self.nullable_string(result.as_ref().err().and_then(|failure| failure.message.as_deref()))
    }

    /// Writes a string, truncated to the 32,767 bytes that the protocol allows. Only an error message that quotes a
    /// request can be that long.
    pub(crate) fn string(&mut self, text: &str) -> &mut Writer {
        let text = &text[..text.floor_char_boundary(i16::MAX as usize)];
        let out =
            if self.is_flexible { self.compact(text.len()) } else { self.i16(text.len() as i16) };
        out.raw(text.as_bytes())
    }

    pub(crate) fn nullable_string(&mut self, text: Option<&str>) -> &mut Writer {
        match text {
            Some(text) => self.string(text),
            None if self.is_flexible => self.i8(0),
            None => self.i16(-1),
        }
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Writer {
        self.count(bytes.len()).raw(bytes)
    }

    /// Like [`Writer::bytes`], but keeps the buffer instead of copying it. If there are `pieces`, only those are sent.
    pub(crate) fn owned_bytes(
        &mut self,
        mut buffer: Vec<u8>,
        mut pieces: Vec<Range<usize>>,
    ) -> &mut Writer {
        if buffer.is_empty() {
            return self.count(0);
        }
        if pieces.is_empty() {
            // The budget for responses counts only the length. A buffer that is nearly full isn't worth a reallocation.
            buffer.shrink_to(buffer.len() + buffer.len() / 16);
            pieces.push(0..buffer.len());
        }
        self.count(pieces.iter().map(Range::len).sum());
        self.attached.push(Attached { position: self.bytes.len(), buffer, pieces });
        self
    }

    /// Begins an array. If its elements are structures, each needs an [`Writer::end`].
    pub(crate) fn count(&mut self, count: usize) -> &mut Writer {
        if self.is_flexible { self.compact(count) } else { self.i32(count as i32) }
    }

    pub(crate) fn null_array(&mut self) -> &mut Writer {
        if self.is_flexible { self.i8(0) } else { self.i32(-1) }
    }

    /// An array of structures.
    pub(crate) fn array<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut write: impl FnMut(&mut Writer, T) -> &mut Writer,
    ) -> &mut Writer {
        self.values(elements, |out, element| write(out, element).end())
    }

    /// An array of numbers or strings.
    pub(crate) fn values<T>(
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
    fn buffers_that_are_not_copied_keep_their_place() {
        for is_flexible in [false, true] {
            let mut copying = Writer::response(7, 12, is_flexible);
            let mut keeping = copying.clone();
            for (number, n_bytes) in (1..).zip([100_000, 0, 10, 70_000, 50_000]) {
                copying.i32(-1).bytes(&vec![number; n_bytes]).end();
                keeping.i32(-1).owned_bytes(vec![number; n_bytes], Vec::new()).end();
            }
            copying.bytes(b"onetwo");
            keeping.owned_bytes(b"-one--two-".to_vec(), vec![1..4, 6..9]);
            copying.finish();
            keeping.finish();
            assert!(keeping.bytes.len() < 100);
            assert!(keeping.parts().iter().flat_map(|part| part.iter()).eq(&copying.bytes));
        }
    }

    #[test]
    fn a_retry_is_noticed_behind_another_error() {
        let mut out = Writer::bare();
        let failed = |code: ErrorCode| Err::<(), _>(code.into());
        assert!(!out.outcome("a", &failed(UNKNOWN_TOPIC_OR_PARTITION)).causes_retry);
        assert!(out.outcome("b", &failed(REQUEST_TIMED_OUT)).error(NONE).causes_retry);
        assert_eq!(out.main_error, REQUEST_TIMED_OUT);
    }
}
