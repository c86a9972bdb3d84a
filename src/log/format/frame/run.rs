//! Verifies the checksums of many consecutive frames with one CRC, which is several times faster for short frames.
//!
//! The CRC's register has the same content after every intact frame. The next frame begins with four zeros, and
//! [`RESIDUE`] in their place sets the register back to its initial value. So the CRC of all frames is `RESIDUE` if each
//! has the right checksum, and never if exactly one hasn't. Several wrong ones cancel with a chance of 2^-32.
//!
//! That says nothing about the order of the frames, so each still has to be decoded, and its offset checked.

use super::layout::{CHECKSUM_BYTES, PREFIX_BYTES, TAG_CRC};
use crate::log::format::checksum;
use crate::log::format::protobuf::put_array;

/// The CRC-32C of any bytes that are followed by their own CRC-32C.
const RESIDUE: u32 = 0x4867_4BC7;

/// Finds the whole frames with a checksum at the start of `bytes`, and sets `ends` to where each one ends. Returns
/// whether there are any, and all their checksums hold. The bytes are the same afterwards.
pub(in crate::log) fn verify_run(bytes: &mut [u8], ends: &mut Vec<u32>) -> bool {
    ends.clear();
    let mut start = 0;
    while let Some(end) = end_of_frame(bytes, start) {
        put_array(&mut bytes[start..], RESIDUE.to_le_bytes());
        ends.push(end);
        start = end as usize;
    }
    let Some((_, later_starts)) = ends.split_last() else { return false };

    // The register has its initial value before the first frame.
    put_array(bytes, [0; 4]);
    let is_intact = checksum::of(&bytes[..start]) == RESIDUE;
    for start in later_starts {
        put_array(&mut bytes[*start as usize..], [0; 4]);
    }
    is_intact
}

/// Where the frame at `start` ends, if it is whole, begins with four zeros, and ends in a checksum.
#[inline(always)]
fn end_of_frame(bytes: &[u8], start: usize) -> Option<u32> {
    let (prefix, rest) = bytes.get(start..)?.split_first_chunk::<{ PREFIX_BYTES as usize }>()?;
    let length = u32::try_from(u64::from_be_bytes(*prefix)).ok()? as usize;
    let [TAG_CRC, ..] = rest.get(..length)?.last_chunk::<{ 1 + CHECKSUM_BYTES }>()? else {
        return None;
    };
    u32::try_from(start + prefix.len() + length).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::frame::{self, Stamp};
    use crate::log::format::record::NewRecord;
    use crate::log::types::Offset;

    #[test]
    fn every_flipped_bit_of_a_run_is_found() {
        let mut run = Vec::new();
        let mut true_ends = Vec::new();
        for offset in 0..20 {
            let stamp = Stamp { offset: Offset(offset), timestamp_us: Some(1), ..Stamp::default() };
            frame::encode(&mut run, &NewRecord::new(&vec![7; 7 * offset as usize]), &stamp);
            true_ends.push(run.len() as u32);
        }
        let mut ends = Vec::new();
        assert!(verify_run(&mut run, &mut ends));
        assert_eq!(ends, true_ends);

        for bit in 0..8 * run.len() {
            let mut damaged = run.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let before = damaged.clone();
            // A damaged length or tag may end the run early. The frames before it are intact then.
            if verify_run(&mut damaged, &mut ends) {
                assert!(ends.iter().all(|end| *end as usize <= bit / 8), "bit {bit} is MISSED");
            }
            assert!(damaged == before, "bit {bit}: the bytes have CHANGED");
        }
    }
}
