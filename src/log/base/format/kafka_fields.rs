//! Reads the fields of the records in a Kafka batch.

/// The error says what is wrong with a record.
pub(crate) type Parsed<T> = Result<T, &'static str>;

pub(crate) const MALFORMED: &str = "is malformed";

/// The unread bytes of a batch or of a record.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    /// A signed number in zigzag encoding.
    #[inline]
    pub(crate) fn varint(&mut self) -> Parsed<i64> {
        let mut number = 0_u64;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first().ok_or(MALFORMED)?;
            self.0 = rest;
            number |= u64::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                return Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
            }
        }
        Err(MALFORMED)
    }

    /// Reads length-prefixed bytes. Returns `None` for null.
    #[inline]
    pub(crate) fn bytes(&mut self) -> Parsed<Option<&'a [u8]>> {
        let length = match self.varint()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| MALFORMED)?,
        };
        self.0.split_off(..length).map(Some).ok_or(MALFORMED)
    }
}
