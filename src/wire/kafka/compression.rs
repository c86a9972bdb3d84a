//! Decompresses the records of a batch, up to a limit.

use std::io::{self, Read};

use super::error_code::{Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE};
use crate::zstd::{Zstd, decode_quickly};

/// Java's clients write snappy in the xerial format: these magic bytes, two version numbers, and then blocks.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";

/// Decompresses with the codec of this number, 1 to 4.
pub(super) fn decompress(codec: i16, bytes: &[u8], max_bytes: usize) -> Result<Vec<u8>, Failure> {
    let limited = |decoder: &mut dyn Read| {
        let mut out = Vec::new();
        decoder.take(max_bytes as u64 + 1).read_to_end(&mut out)?;
        if out.len() > max_bytes { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(out) }
    };
    let decompressed = match codec {
        1 => limited(&mut flate2::bufread::MultiGzDecoder::new(bytes)),
        2 => snappy(bytes, max_bytes),
        3 => limited(&mut lz4_flex::frame::FrameDecoder::new(bytes)),
        4 => decode_quickly(bytes, max_bytes)
            .map_or_else(|| limited(&mut Zstd::with_any_window(bytes, max_bytes)), Ok),
        _ => return Err(UNSUPPORTED_COMPRESSION_TYPE.because("use gzip, snappy, lz4 or zstd")),
    };
    decompressed.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => too_large(max_bytes),
        _ => INVALID_RECORD.because(format!("the batch can't be decompressed: {error}")),
    })
}

pub(super) fn too_large(max_bytes: usize) -> Failure {
    MESSAGE_TOO_LARGE.because(format!(
        "the batch has more than {max_bytes} bytes when it is uncompressed: lower batch.size"
    ))
}

fn snappy(bytes: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    let mut add_block = |block: &[u8]| {
        let start = out.len();
        let n_bytes = snap::raw::decompress_len(block)?;
        if n_bytes > max_bytes - start {
            return Err(io::Error::from(io::ErrorKind::FileTooLarge));
        }
        out.resize(start + n_bytes, 0);
        Ok(snap::raw::Decoder::new().decompress(block, &mut out[start..]).map(drop)?)
    };
    let Some(mut rest) = bytes.strip_prefix(XERIAL_MAGIC).and_then(|rest| rest.get(8..)) else {
        return add_block(bytes).map(|()| out);
    };
    while !rest.is_empty() {
        let split = rest.split_first_chunk();
        let split = split
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
        let (block, after) = split.ok_or(io::ErrorKind::UnexpectedEof)?;
        add_block(block)?;
        rest = after;
    }
    Ok(out)
}
