//! Reads the fields of a request.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};

/// The most elements of all arrays in a request. An element may take far more memory than bytes.
const MAX_ELEMENTS: usize = 100_000;

/// Why bytes aren't a request, as a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) &'static str);

pub(crate) type Decoded<T> = Result<T, Malformed>;

/// Something of each partition, under the name of its topic.
pub(crate) type Topics<T> = Vec<(String, Vec<T>)>;

/// The keys that occur more than once. Kafka rejects each entry of a request that has such a key.
pub(crate) fn repeated<K: Copy + Ord>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(*key)).collect()
}

const TRUNCATED: Malformed = Malformed("it ends within a field");

/// The rest of a request. Where the protocol allows no null, null counts as empty.
#[derive(Debug)]
pub(crate) struct Reader {
    rest: Bytes,
    pub(crate) version: i16,
    n_elements: usize,
}

impl Reader {
    pub(crate) const fn new(rest: Bytes) -> Reader {
        Reader { rest, version: 0, n_elements: 0 }
    }

    /// The elements of all arrays that were read.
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

    /// A field that exists from this version on.
    pub(crate) fn since<T: Default>(
        &mut self,
        version: i16,
        read: impl FnOnce(&mut Reader) -> Decoded<T>,
    ) -> Decoded<T> {
        if self.version >= version { read(self) } else { Ok(T::default()) }
    }

    /// Checks a length or a count, which is -1 for null.
    fn length(&self, length: i32) -> Decoded<Option<usize>> {
        match usize::try_from(length) {
            Ok(length) if length <= self.rest.len() => Ok(Some(length)),
            Ok(_) => Err(Malformed("a length or a count exceeds the bytes that remain")),
            Err(_) if length == -1 => Ok(None),
            Err(_) => Err(Malformed("a length or a count is negative")),
        }
    }

    /// Reads length-prefixed bytes without copying: they share the request's buffer.
    pub(crate) fn bytes(&mut self) -> Decoded<Bytes> {
        let length = self.i32()?;
        Ok(self.rest.split_to(self.length(length)?.unwrap_or(0)))
    }

    pub(crate) fn nullable_string(&mut self) -> Decoded<Option<String>> {
        let length = self.i16()?;
        let Some(length) = self.length(length.into())? else { return Ok(None) };
        let text = str::from_utf8(&self.rest[..length]).map(str::to_owned);
        self.rest.advance(length);
        text.map(Some).map_err(|_| Malformed("a string isn't UTF-8"))
    }

    pub(crate) fn string(&mut self) -> Decoded<String> {
        Ok(self.nullable_string()?.unwrap_or_default())
    }

    pub(crate) fn nullable_array<T>(
        &mut self,
        mut read: impl FnMut(&mut Reader) -> Decoded<T>,
    ) -> Decoded<Option<Vec<T>>> {
        let count = self.i32()?;
        let Some(count) = self.length(count)? else { return Ok(None) };
        self.n_elements += count;
        if self.n_elements > MAX_ELEMENTS {
            return Err(Malformed("its arrays have more than 100000 elements"));
        }
        (0..count).map(|_| read(self)).collect::<Decoded<_>>().map(Some)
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
}
