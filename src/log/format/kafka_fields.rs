//! Reads the fields of the records in a Kafka batch. Produce, a backup of Kafka and stored batches all parse records
//! here, and each applies its own rules to the fields.

/// The error says what is wrong with a record.
pub(crate) type Parsed<T> = Result<T, &'static str>;

pub(crate) const MALFORMED: &str = "is malformed";

/// The fields of one record. Its timestamp and its offset are relative to those of its batch.
pub(crate) struct RecordFields<'a, const SHORTEST: bool> {
    pub(crate) attributes: u8,
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) n_headers: usize,
    /// The rest of the record. The caller reads the headers from it, and checks that nothing remains.
    pub(crate) rest: Fields<'a, SHORTEST>,
}

/// The unread bytes of a batch or of a record. With `SHORTEST`, a number is malformed unless it has its shortest form.
#[derive(Clone, Debug)]
pub(crate) struct Fields<'a, const SHORTEST: bool = false>(pub(crate) &'a [u8]);

impl<'a, const SHORTEST: bool> Fields<'a, SHORTEST> {
    /// Reads the next record of a batch, up to its headers. If `expected_delta` is given, the record must have that
    /// offset within the batch.
    #[inline(always)]
    pub(crate) fn record(
        &mut self,
        expected_delta: Option<i64>,
    ) -> Parsed<RecordFields<'a, SHORTEST>> {
        let Some(&[attributes, ref bytes @ ..]) = self.bytes()? else { return Err(MALFORMED) };
        let mut rest = Fields::<SHORTEST>(bytes);
        let timestamp_delta = rest.varint()?;
        let offset_delta = rest.varint()?;
        if expected_delta.is_some_and(|expected| expected != offset_delta) {
            return Err("has the wrong offset");
        }

        let key = rest.bytes()?;
        let value = rest.bytes()?;
        let n_headers = usize::try_from(rest.varint()?).map_err(|_| MALFORMED)?;
        Ok(RecordFields { attributes, timestamp_delta, offset_delta, key, value, n_headers, rest })
    }

    /// Reads the name and the value of a header.
    #[inline]
    pub(crate) fn header(&mut self) -> Parsed<(&'a [u8], Option<&'a [u8]>)> {
        Ok((self.bytes()?.ok_or(MALFORMED)?, self.bytes()?))
    }

    /// Like [`Fields::header`], if the name is UTF-8.
    #[inline(always)]
    pub(crate) fn text_header(&mut self) -> Parsed<(&'a str, Option<&'a [u8]>)> {
        let name = str::from_utf8(self.bytes()?.ok_or(MALFORMED)?);
        Ok((name.map_err(|_| "has a header whose name isn't UTF-8")?, self.bytes()?))
    }

    /// Reads length-prefixed bytes. Returns `None` for null.
    #[inline(always)]
    fn bytes(&mut self) -> Parsed<Option<&'a [u8]>> {
        let length = match self.varint()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| MALFORMED)?,
        };
        self.0.split_off(..length).map(Some).ok_or(MALFORMED)
    }

    /// Reads a signed number in zigzag encoding.
    #[inline(always)]
    fn varint(&mut self) -> Parsed<i64> {
        // Nearly all numbers of a record take one or two bytes.
        let (zigzag, rest) = match self.0 {
            [low @ 0..0x80, rest @ ..] => (u64::from(*low), rest),
            [low, high @ 1..0x80, rest @ ..] => {
                (u64::from(low & 0x7F) | (u64::from(*high) << 7), rest)
            }
            _ => self.long_varint()?,
        };
        self.0 = rest;
        Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    /// Returns an unsigned number of several bytes, and the bytes after it.
    #[inline(always)]
    fn long_varint(&self) -> Parsed<(u64, &'a [u8])> {
        let mut rest = self.0;
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *rest.split_off_first().ok_or(MALFORMED)?;
            number |= u64::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                let has_spare_bits = byte == 0 || (shift == 63 && byte > 1);
                return if SHORTEST && has_spare_bits {
                    Err(MALFORMED)
                } else {
                    Ok((number, rest))
                };
            }
        }
        Err(MALFORMED)
    }
}
