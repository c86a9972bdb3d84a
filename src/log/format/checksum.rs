//! CRC-32C (Castagnoli), the checksum of all frames. See RFC 3720, appendix B.4.

#[cfg(target_arch = "x86_64")]
mod lanes;
pub(in crate::log) mod splicing;

use crc_fast::{CrcAlgorithm, Digest};

/// Computes the checksum of `bytes`.
#[inline]
pub(in crate::log) fn of(bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if let Some(checksum) = lanes::extend(0, bytes) {
        return checksum;
    }
    crc_fast::crc32_iscsi(bytes)
}

/// Extends `before`, the checksum of the bytes so far (0 if there are none), to cover `bytes` as well.
#[inline]
pub(crate) fn extend(before: u32, bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if let Some(checksum) = lanes::extend(before, bytes) {
        return checksum;
    }
    extend_portably(before, bytes)
}

/// [`extend`] for any CPU.
fn extend_portably(before: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!before));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 3720, appendix B.4, and the check value that catalogues of checksums
    /// list.
    #[test]
    fn checksums_are_those_of_the_standard() {
        let ascending: Vec<u8> = (0..32).collect();
        assert_eq!(of(b"123456789"), 0xE306_9283);
        assert_eq!(of(&[0; 32]), 0x8A91_36AA);
        assert_eq!(of(&[0xFF; 32]), 0x62A8_AB43);
        assert_eq!(of(&ascending), 0x46DD_794E);
    }

    /// Tests every way to compute a checksum, whichever this machine uses.
    #[test]
    fn another_implementation_agrees_for_any_length() {
        let bytes: Vec<u8> = (0..20_000_u32).map(|n| ((n * n) >> 5) as u8).collect();
        // Miri takes minutes for all of them.
        let step = if cfg!(miri) { 149 } else { 1 };
        for n_bytes in (0..1100).chain(6100..6400).chain([12_288, 20_000]).step_by(step) {
            let bytes = &bytes[..n_bytes];
            let expected = crc32c::crc32c(bytes);
            assert_eq!(of(bytes), expected, "{n_bytes} bytes");
            assert_eq!(crc_fast::crc32_iscsi(bytes), expected, "{n_bytes} bytes");
            #[cfg(target_arch = "x86_64")]
            assert_eq!(lanes::by_instruction(0, bytes), Some(expected), "{n_bytes} bytes in lanes");
        }
    }

    #[test]
    fn pieces_give_the_checksum_of_the_whole() {
        let bytes: Vec<u8> = (0..5000_u32).map(|n| ((n * n) >> 3) as u8).collect();
        for cut in [0, 1, 7, 255, 256, 1024, 4999, 5000] {
            let (first, second) = bytes.split_at(cut);
            assert_eq!(extend(extend(0, first), second), of(&bytes), "cut at {cut}");
            assert_eq!(extend_portably(of(first), second), of(&bytes), "cut at {cut}");
            #[cfg(target_arch = "x86_64")]
            assert_eq!(lanes::by_instruction(of(first), second), Some(of(&bytes)), "cut at {cut}");
        }
    }
}
