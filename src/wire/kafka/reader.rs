//! Reads the fields of a request or a response, in either encoding.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};

/// The most elements that all arrays of a request may have together. The request's length isn't enough of a limit,
/// because a decoded element may take far more memory than its bytes.
const REQUEST_LIMIT: (usize, Malformed) =
    (100_000, Malformed("its arrays have more than 100000 elements"));

/// The same for a response. It suffices for the metadata of 140,000 partitions with three replicas.
const RESPONSE_LIMIT: (usize, Malformed) =
    (1_000_000, Malformed("its arrays have more than 1000000 elements"));

/// Why a request can't be decoded. The text completes a message such as "a request is malformed: ...".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) &'static str);

pub(crate) type Decoded<T> = Result<T, Malformed>;

/// A list of topics, each with its name and one `T` for each partition.
pub(crate) type Topics<T> = Vec<(String, Vec<T>)>;

/// The keys that occur more than once. Kafka rejects each entry of a request that has such a key.
pub(crate) fn repeated<K: Copy + Ord>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(*key)).collect()
}

/// Sorts topics and their partitions, and lists each only once.
pub(crate) fn merged(topics: Topics<i32>) -> BTreeMap<String, BTreeSet<i32>> {
    let mut merged: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    for (name, indexes) in topics {
        merged.entry(name).or_default().extend(indexes);
    }
    merged
}

pub(super) const TRUNCATED: Malformed = Malformed("it ends in the middle of a field");
const LONG_VARINT: Malformed = Malformed("a varint has more than 32 bits");

pub(super) fn varint(rest: &mut impl Buf) -> Decoded<u32> {
    let mut number = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = rest.try_get_i8().map_err(|_| TRUNCATED)?;
        number |= u64::from(byte.cast_unsigned() & 0x7f) << shift;
        if byte >= 0 {
            return u32::try_from(number).map_err(|_| LONG_VARINT);
        }
    }
    Err(LONG_VARINT)
}

/// Reads a request field by field. A null in a field that must not be null is read as an empty value.
#[derive(Debug)]
pub(crate) struct Reader {
    rest: Bytes,
    pub(crate) version: i16,
    is_flexible: bool,
    n_elements: usize,
    /// The most elements, and the error beyond that.
    limit: (usize, Malformed),
}

impl Reader {
    pub(crate) const fn new(rest: Bytes) -> Reader {
        Reader { rest, version: 0, is_flexible: false, n_elements: 0, limit: REQUEST_LIMIT }
    }

    pub(super) const fn of_response(rest: Bytes, version: i16) -> Reader {
        Reader { rest, version, is_flexible: false, n_elements: 0, limit: RESPONSE_LIMIT }
    }

    /// Finishes the header, and switches to the encoding of the body. The client id, which is read before this call,
    /// always has the classic encoding.
    pub(crate) fn begin_body(&mut self, is_flexible: bool) -> Decoded<()> {
        self.is_flexible = is_flexible;
        self.end()
    }

    /// Ends a structure by skipping its tagged fields. None of those that Kafka defines is needed.
    pub(super) fn end(&mut self) -> Decoded<()> {
        let n_fields = if self.is_flexible { self.varint()? } else { 0 };
        // The count needs no check: each field takes at least two bytes, so a false count soon runs out of input.
        for _ in 0..n_fields {
            let _tag = self.varint()?;
            let length = self.varint()?;
            self.rest.advance(self.check_length(length.into())?.unwrap_or(0));
        }
        Ok(())
    }

    fn varint(&mut self) -> Decoded<u32> {
        varint(&mut self.rest)
    }

    /// The number of elements in all arrays that were read so far.
    pub(crate) const fn n_elements(&self) -> usize {
        self.n_elements
    }

    pub(crate) fn i8(&mut self) -> Decoded<i8> {
        self.rest.try_get_i8().map_err(|_| TRUNCATED)
    }

    pub(crate) fn i16(&mut self) -> Decoded<i16> {
        self.rest.try_get_i16().map_err(|_| TRUNCATED)
    }

    pub(crate) fn i32(&mut self) -> Decoded<i32> {
        self.rest.try_get_i32().map_err(|_| TRUNCATED)
    }

    pub(crate) fn i64(&mut self) -> Decoded<i64> {
        self.rest.try_get_i64().map_err(|_| TRUNCATED)
    }

    pub(crate) fn bool(&mut self) -> Decoded<bool> {
        Ok(self.i8()? != 0)
    }

    pub(crate) fn uuid(&mut self) -> Decoded<u128> {
        self.rest.try_get_u128().map_err(|_| TRUNCATED)
    }

    /// Reads a field that exists from this version on. In older versions it returns the default value.
    pub(crate) fn since<T: Default>(
        &mut self,
        version: i16,
        read: impl FnOnce(&mut Reader) -> Decoded<T>,
    ) -> Decoded<T> {
        if self.version >= version { read(self) } else { Ok(T::default()) }
    }

    /// Reads a length or a count, and returns `None` for null. In the classic encoding, `classic` reads the number.
    fn length<N: Into<i64>>(
        &mut self,
        classic: impl FnOnce(&mut Reader) -> Decoded<N>,
    ) -> Decoded<Option<usize>> {
        let length =
            if self.is_flexible { i64::from(self.varint()?) - 1 } else { classic(self)?.into() };
        self.check_length(length)
    }

    fn check_length(&self, length: i64) -> Decoded<Option<usize>> {
        match usize::try_from(length) {
            Ok(length) if length <= self.rest.len() => Ok(Some(length)),
            Ok(_) => Err(Malformed("a length or a count exceeds the bytes that remain")),
            Err(_) if length == -1 => Ok(None),
            Err(_) => Err(Malformed("a length or a count is negative")),
        }
    }

    /// Reads length-prefixed bytes without copying: they share the request's buffer.
    pub(crate) fn bytes(&mut self) -> Decoded<Bytes> {
        let length = self.length(Reader::i32)?;
        Ok(self.rest.split_to(length.unwrap_or(0)))
    }

    pub(crate) fn nullable_string(&mut self) -> Decoded<Option<String>> {
        let Some(length) = self.length(Reader::i16)? else { return Ok(None) };
        // A longer string wouldn't fit the classic encoding, in which groups are stored. Kafka has the same limit.
        if length > i16::MAX as usize {
            return Err(Malformed("a string has more than 32767 bytes"));
        }
        let text = str::from_utf8(&self.rest[..length]).map(str::to_owned);
        self.rest.advance(length);
        text.map(Some).map_err(|_| Malformed("a string isn't UTF-8"))
    }

    pub(crate) fn string(&mut self) -> Decoded<String> {
        Ok(self.nullable_string()?.unwrap_or_default())
    }

    /// An array of numbers or strings.
    pub(crate) fn nullable_values<T>(
        &mut self,
        mut read: impl FnMut(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Option<Vec<T>>> {
        let Some(count) = self.length(Reader::i32)? else { return Ok(None) };
        self.n_elements += count;
        if self.n_elements > self.limit.0 {
            return Err(self.limit.1);
        }
        (0..count).map(|_| read(self)).collect::<Decoded<_>>().map(Some)
    }

    pub(crate) fn values<T>(
        &mut self,
        read: impl FnMut(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Vec<T>> {
        Ok(self.nullable_values(read)?.unwrap_or_default())
    }

    /// An array of structures. `read` has to read all their fields.
    pub(crate) fn nullable_array<T>(
        &mut self,
        mut read: impl FnMut(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Option<Vec<T>>> {
        self.nullable_values(|reader| {
            let element = read(reader)?;
            reader.end()?;
            Ok(element)
        })
    }

    pub(crate) fn array<T>(
        &mut self,
        read: impl FnMut(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Vec<T>> {
        Ok(self.nullable_array(read)?.unwrap_or_default())
    }

    pub(crate) fn topics<T>(
        &mut self,
        read: impl Fn(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Topics<T>> {
        self.array(|reader| Ok((reader.string()?, reader.array(&read)?)))
    }

    /// Topics, each with the numbers of partitions.
    pub(crate) fn partition_numbers(&mut self) -> Decoded<Option<Topics<i32>>> {
        self.nullable_array(|reader| Ok((reader.string()?, reader.values(Reader::i32)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a flexible body that is one array of structures, each with a string.
    fn names(body: &[u8]) -> Decoded<Vec<String>> {
        let mut reader = Reader::new([&[0], body].concat().into());
        reader.begin_body(true)?;
        reader.array(Reader::string)
    }

    #[test]
    fn tagged_fields_are_skipped_unless_they_are_cut() {
        let body = b"\x03\x02a\x02\x07\x03xyz\x80\x01\x00\x02b\x00";
        assert_eq!(names(body), Ok(vec!["a".to_owned(), "b".to_owned()]));
        for length in 0..body.len() {
            assert!(names(&body[..length]).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn a_compact_length_or_count_that_lies_is_rejected() {
        let lies: [&[u8]; 3] =
            [b"\xff\xff\xff\xff\x0f", b"\xff\xff\xff\xff\x10", b"\x80\x80\x80\x80\x80\x00"];
        // Before the count of the array, a string's length, the count of tagged fields, and the length of one.
        let starts: [&[u8]; 4] = [b"", b"\x02", b"\x02\x01", b"\x02\x01\x01\x00"];
        for (start, lie) in starts.iter().flat_map(|start| lies.map(|lie| (start, lie))) {
            assert!(names(&[start, lie, &[0; 64]].concat()).is_err(), "{start:?}, {lie:?}");
        }
    }

    #[test]
    fn a_compact_string_is_no_longer_than_a_classic_one() {
        let of = |length: &[u8], n_bytes| [b"\x02", length, &vec![b'a'; n_bytes], b"\0"].concat();
        assert!(names(&of(b"\x80\x80\x02", 32_767)).is_ok());
        assert!(names(&of(b"\x81\x80\x02", 32_768)).is_err());
    }
}
