//! The fields of Kafka's messages: `Fields` writes those of a request, and `Response` reads those of a response.

use bytes::{Buf, Bytes};

/// The fields of a request, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fields(pub(crate) Vec<u8>);

impl Fields {
    pub(crate) fn raw(mut self, bytes: &[u8]) -> Fields {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(crate) fn i8(self, number: i8) -> Fields {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i16(self, number: i16) -> Fields {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i32(self, number: i32) -> Fields {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn i64(self, number: i64) -> Fields {
        self.raw(&number.to_be_bytes())
    }

    pub(crate) fn string(self, text: &str) -> Fields {
        self.i16(text.len() as i16).raw(text.as_bytes())
    }

    /// A string of fewer than 127 bytes in the flexible encoding.
    pub(crate) fn compact(self, text: &str) -> Fields {
        self.i8(i8::try_from(text.len() + 1).expect("a short string")).raw(text.as_bytes())
    }

    pub(crate) fn nullable_string(self, text: Option<&str>) -> Fields {
        match text {
            Some(text) => self.string(text),
            None => self.i16(-1),
        }
    }

    pub(crate) fn bytes(self, bytes: &[u8]) -> Fields {
        self.i32(bytes.len() as i32).raw(bytes)
    }

    pub(crate) fn array<T>(self, items: &[T], write: impl Fn(Fields, &T) -> Fields) -> Fields {
        items.iter().fold(self.i32(items.len() as i32), write)
    }

    /// Begins an array of one topic with one partition, up to that partition's index.
    pub(crate) fn partition(self, topic: &str, index: i32) -> Fields {
        self.i32(1).string(topic).i32(1).i32(index)
    }
}

/// The unread rest of a response. Reading past its end panics.
#[derive(Debug)]
pub(crate) struct Response(pub(crate) Bytes);

impl Response {
    pub(crate) fn skip(&mut self, n_bytes: usize) -> &mut Response {
        self.0.advance(n_bytes);
        self
    }

    pub(crate) fn skip_throttle_time(&mut self) -> &mut Response {
        self.skip(4)
    }

    /// Skips the counterpart of [`Fields::partition`].
    pub(crate) fn skip_partition(&mut self) -> &mut Response {
        assert_eq!(self.i32(), 1, "one topic");
        self.string();
        assert_eq!(self.i32(), 1, "one partition");
        self.skip(4)
    }

    pub(crate) fn i16(&mut self) -> i16 {
        self.0.get_i16()
    }

    pub(crate) fn i32(&mut self) -> i32 {
        self.0.get_i32()
    }

    pub(crate) fn i64(&mut self) -> i64 {
        self.0.get_i64()
    }

    /// Reads an error code.
    pub(crate) fn outcome(&mut self) -> Result<(), i16> {
        match self.i16() {
            0 => Ok(()),
            code => Err(code),
        }
    }

    /// Reads a string. Null counts as empty, as it does for bytes and arrays.
    pub(crate) fn string(&mut self) -> String {
        let length = self.i16().max(0) as usize;
        String::from_utf8(self.0.split_to(length).to_vec()).expect("UTF-8")
    }

    pub(crate) fn bytes(&mut self) -> Vec<u8> {
        let length = self.i32().max(0) as usize;
        self.0.split_to(length).to_vec()
    }

    pub(crate) fn array<T>(&mut self, mut read: impl FnMut(&mut Response) -> T) -> Vec<T> {
        (0..self.i32()).map(|_| read(self)).collect()
    }
}
