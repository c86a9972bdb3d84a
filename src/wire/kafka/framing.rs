//! Decides whether every consumer can decompress the bytes that a producer has sent.
//!
//! The server's decoders accept more than those of clients do, such as several frames in a row, or a frame without its
//! end. This file accepts only what the common producers write.

use super::batch_header::take;
use crate::log::BatchCodec;

/// The start of snappy in the xerial format: magic bytes, the version, and the oldest version that can read it.
pub(super) const XERIAL_HEADER: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

/// The base 2 logarithm of the largest window of zstd that all decoders have to support (RFC 8878), which is 8 MiB.
const MAX_WINDOW_LOG: u8 = 23;

/// Whether `bytes` have the usual framing. The server has already decompressed them, to `plain_bytes`.
pub(super) fn is_usual(codec: BatchCodec, bytes: &[u8], plain_bytes: usize) -> bool {
    let is_usual = match codec {
        BatchCodec::Gzip => Some(is_one_gzip_member(bytes, plain_bytes)),
        BatchCodec::Snappy => is_usual_snappy(bytes),
        BatchCodec::Lz4 => is_one_lz4_frame(bytes),
        BatchCodec::Zstd => is_one_zstd_frame(bytes, plain_bytes),
    };
    is_usual == Some(true)
}

/// A member ends with its checksum and its length. If the last one has all the content, any other one is empty, and
/// ends with zeros that the magic bytes of the next follow.
fn is_one_gzip_member(bytes: &[u8], plain_bytes: usize) -> bool {
    bytes.ends_with(&(plain_bytes as u32).to_le_bytes())
        && memchr::memmem::find(bytes, b"\0\0\0\0\0\0\0\0\x1F\x8B").is_none()
}

/// librdkafka writes one raw block, and Java the xerial format. All clients read both.
fn is_usual_snappy(bytes: &[u8]) -> Option<bool> {
    if !bytes.starts_with(&XERIAL_HEADER[..8]) {
        return Some(true);
    }
    let mut rest = bytes.strip_prefix(XERIAL_HEADER)?;
    while !rest.is_empty() {
        let length = u32::from_be_bytes(take(&mut rest)?);
        if snap::raw::decompress_len(rest.split_off(..length as usize)?).ok()? == 0 {
            return Some(false);
        }
    }
    Some(true)
}

fn is_one_lz4_frame(bytes: &[u8]) -> Option<bool> {
    let mut rest = bytes.strip_prefix(b"\x04\x22\x4D\x18")?;
    let [flags, _block_size] = take(&mut rest)?;
    let if_flag = |flag: u8, n_bytes: usize| if flags & flag == 0 { 0 } else { n_bytes };
    // The size of the content, and the checksum of the header.
    rest.split_off(..if_flag(0x08, 8) + 1)?;
    loop {
        let header = u32::from_le_bytes(take(&mut rest)?);
        match header & 0x7FFF_FFFF {
            0 if header == 0 => break,
            // Such a block may be empty, which some decoders take for the end.
            0 | 1 if header != 0x8000_0001 => return Some(false),
            length => rest.split_off(..length as usize + if_flag(0x10, 4))?,
        };
    }
    // Version 1, independent blocks, and no dictionary. Only the checksum of the content may follow.
    Some(flags & 0xE3 == 0x60 && rest.len() == if_flag(0x04, 4))
}

fn is_one_zstd_frame(bytes: &[u8], plain_bytes: usize) -> Option<bool> {
    let mut rest = bytes.strip_prefix(b"\x28\xB5\x2F\xFD")?;
    let [flags] = take(&mut rest)?;
    // A single segment has no window of its own, but always the size of its content.
    let is_single_segment = flags & 0x20 != 0;
    let [window] = if is_single_segment { [0] } else { take(&mut rest)? };
    let declared_bytes = match flags >> 6 {
        0 if !is_single_segment => plain_bytes as u64,
        0 => u8::from_le_bytes(take(&mut rest)?).into(),
        1 => u64::from(u16::from_le_bytes(take(&mut rest)?)) + 256,
        2 => u32::from_le_bytes(take(&mut rest)?).into(),
        _ => u64::from_le_bytes(take(&mut rest)?),
    };

    loop {
        let [low, middle, high] = take(&mut rest)?;
        let header = u32::from_le_bytes([low, middle, high, 0]);
        let repeats_one_byte = header & 0x06 == 0x02;
        rest.split_off(..if repeats_one_byte { 1 } else { header as usize >> 3 })?;
        if header & 1 != 0 {
            break;
        }
    }

    let checksum_bytes = if flags & 0x04 == 0 { 0 } else { 4 };
    let has_no_dictionary_or_reserved_bit = flags & 0x0B == 0;
    Some(
        has_no_dictionary_or_reserved_bit
            && window <= (MAX_WINDOW_LOG - 10) << 3
            && declared_bytes == plain_bytes as u64
            && rest.len() == checksum_bytes,
    )
}
