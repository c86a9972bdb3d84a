//! Decompresses the records of a Kafka producer's batch, up to a limit. Every build has these decoders, so that it can
//! read every log. A longer result fails with `FileTooLarge`, except that zstd reports it as invalid data.

use std::io::{self, Read};

use flate2::bufread::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;

use super::batch_codec::BatchCodec;
use super::compression;

/// Java's clients write snappy in the xerial format: these magic bytes, two version numbers, and then blocks.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";

/// Replaces the content of `out` with the records. A batch passes through this function before it is stored and
/// whenever it is expanded, so a log can read each batch that it has accepted.
pub(crate) fn decompress(
    codec: BatchCodec,
    bytes: &[u8],
    max_bytes: usize,
    out: &mut Vec<u8>,
) -> io::Result<()> {
    out.clear();
    match codec {
        BatchCodec::Gzip => read_limited(&mut MultiGzDecoder::new(bytes), max_bytes, out),
        BatchCodec::Snappy => snappy(bytes, max_bytes, out),
        BatchCodec::Lz4 => read_limited(&mut FrameDecoder::new(bytes), max_bytes, out),
        BatchCodec::Zstd => {
            compression::decode(bytes, max_bytes, out).ok_or(io::ErrorKind::InvalidData.into())
        }
    }
}

pub(crate) fn read_limited(
    from: &mut dyn Read,
    max_bytes: usize,
    out: &mut Vec<u8>,
) -> io::Result<()> {
    from.take(max_bytes as u64 + 1).read_to_end(out)?;
    if out.len() > max_bytes { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(()) }
}

fn snappy(bytes: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> io::Result<()> {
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
        return add_block(bytes);
    };
    while !rest.is_empty() {
        let split = rest.split_first_chunk();
        let split = split
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
        let (block, after) = split.ok_or(io::ErrorKind::UnexpectedEof)?;
        add_block(block)?;
        rest = after;
    }
    Ok(())
}
