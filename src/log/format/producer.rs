//! The producer of a batch, as the batch's first frame has it.

/// The bytes of field 11: the id, and the epoch in big-endian order.
const FIELD_BYTES: usize = 18;

/// Who appended a batch, and where it stands among that producer's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerStamp {
    pub(crate) id: [u8; 16],
    pub(crate) epoch: u16,
    pub(crate) sequence: u32,
}

impl ProducerStamp {
    pub(in crate::log) fn to_field(self) -> [u8; FIELD_BYTES] {
        let mut field = [0; FIELD_BYTES];
        field[..16].copy_from_slice(&self.id);
        field[16..].copy_from_slice(&self.epoch.to_be_bytes());
        field
    }

    /// `None` for fields that no version writes. They are no damage, since earlier versions accept them.
    pub(in crate::log) fn from_fields(field: &[u8], sequence: u64) -> Option<ProducerStamp> {
        let (id, epoch) = field.split_first_chunk()?;
        let epoch = u16::from_be_bytes(epoch.try_into().ok()?);
        Some(ProducerStamp { id: *id, epoch, sequence: sequence.try_into().ok()? })
    }
}
