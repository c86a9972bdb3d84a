//! Decompresses the records of a Kafka producer's batch, up to a limit. Every build has these decoders, so that it can
//! read every log. A longer result fails with `FileTooLarge`.

use std::io::{self, Read};

/// Java's clients write snappy in the xerial format: these magic bytes, two version numbers, and then blocks.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";

pub(crate) fn read_limited(decoder: &mut dyn Read, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    decoder.take(max_bytes as u64 + 1).read_to_end(&mut out)?;
    if out.len() > max_bytes { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(out) }
}

pub(crate) fn gzip(bytes: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    read_limited(&mut flate2::bufread::MultiGzDecoder::new(bytes), max_bytes)
}

pub(crate) fn lz4(bytes: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    read_limited(&mut lz4_flex::frame::FrameDecoder::new(bytes), max_bytes)
}

pub(crate) fn snappy(bytes: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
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
