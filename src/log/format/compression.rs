//! The compression of a pack's blocks with zstd.
//!
//! With the feature `zstd`, the C library compresses and decodes. A build without it compresses nothing, and decodes
//! with the crate `ruzstd`, so that every build can read every log.

#[cfg(all(test, feature = "zstd"))]
mod tests;

use crate::log::types::CorruptReason;

#[cfg(feature = "zstd")]
pub(in crate::log) use with_c_library::{compress_block, decode};
#[cfg(not(feature = "zstd"))]
pub(in crate::log) use with_ruzstd::decode;

/// Whether this build can compress blocks.
pub(in crate::log) const CAN_COMPRESS: bool = cfg!(feature = "zstd");

/// What both decoders report for data that is damaged, or that doesn't decode to the expected length.
const UNDECODABLE: CorruptReason = CorruptReason::Malformed("a block that zstd can't decode");

/// How hard zstd looks for repetitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Effort {
    /// For data that somebody waits for.
    Low = 1,
    /// The default level of the program `zstd`, and of Kafka's producers, whose batches a block may replace.
    #[default]
    Usual = 3,
}

/// Compresses with low effort. `None` if the result wouldn't be shorter.
pub(in crate::log) fn compress(bytes: &[u8]) -> Option<Vec<u8>> {
    compress_block(bytes, Effort::Low).filter(|compressed| compressed.len() < bytes.len())
}

/// Decodes exactly `n_bytes`.
pub(in crate::log) fn decompress(data: &[u8], n_bytes: usize) -> Result<Vec<u8>, CorruptReason> {
    let mut out = Vec::with_capacity(n_bytes);
    decode(data, n_bytes, &mut out).ok_or(UNDECODABLE)?;
    if out.len() == n_bytes { Ok(out) } else { Err(UNDECODABLE) }
}

/// Returns `None`, so that the block is stored raw.
#[cfg(not(feature = "zstd"))]
pub(in crate::log) const fn compress_block(_: &[u8], _: Effort) -> Option<Vec<u8>> {
    None
}

#[cfg(feature = "zstd")]
mod with_c_library {
    use std::cell::RefCell;

    use ::zstd::zstd_safe::{CCtx, DCtx, compress_bound};

    use super::Effort;

    thread_local! {
        static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
        static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
    }

    /// The result may be longer than `bytes`.
    pub(in crate::log) fn compress_block(bytes: &[u8], effort: Effort) -> Option<Vec<u8>> {
        let mut out = Vec::with_capacity(compress_bound(bytes.len()));
        COMPRESSOR
            .with_borrow_mut(|context| context.compress(&mut out, bytes, effort as i32))
            .ok()?;
        Some(out)
    }

    /// Decodes at most `max_bytes` into the empty `out`, and allocates no more.
    pub(in crate::log) fn decode(data: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Option<()> {
        out.reserve_exact(max_bytes);
        DECOMPRESSOR.with_borrow_mut(|context| context.decompress(out, data)).ok()?;
        (out.len() <= max_bytes).then_some(())
    }
}

#[cfg(any(test, not(feature = "zstd")))]
mod with_ruzstd {
    use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
    use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

    /// Decodes at most `max_bytes` into the empty `out`. The decoder has a buffer of its own, so this needs a small
    /// multiple of `max_bytes` in memory, whatever the data declares or would decode to.
    pub(in crate::log) fn decode(
        mut data: &[u8],
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        // A pack's block is written as one zstd frame, but the C library accepts several.
        while !data.is_empty() {
            decode_frame(&mut data, max_bytes - out.len(), out)?;
        }
        Some(())
    }

    /// Takes one zstd frame from `data`, and appends its content to `out`. Returns `None` if the frame is damaged, or
    /// has more than `max_bytes` of content.
    fn decode_frame(data: &mut &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Option<()> {
        // A decoder that is reused allocates the whole window that a frame declares. A new one grows with its output,
        // so the window needs no limit.
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(u64::MAX);
        match decoder.init(&mut *data) {
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => {
                *data = data.get(length as usize..)?;
                return Some(());
            }
            begun => begun.ok()?,
        }
        // Decoding stops at most one zstd block, which has up to 128 KiB, beyond the limit.
        let limit = BlockDecodingStrategy::UptoBytes(max_bytes + 1);
        let is_finished = decoder.decode_blocks(data, limit).ok()?;
        let n_decoded = decoder.can_collect();
        // The size is 0 if the frame declares none.
        let has_declared_size = [0, n_decoded as u64].contains(&decoder.content_size());
        if !is_finished || n_decoded > max_bytes || !has_declared_size {
            return None;
        }
        decoder.collect_to_writer(out).ok()?;
        let checksum = decoder.get_checksum_from_data();
        (checksum.is_none() || checksum == decoder.get_calculated_checksum()).then_some(())
    }
}
