//! Decompresses the records of a batch, up to a limit.

use std::io;

use super::error_code::{Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE};
use crate::log::{BatchCodec, batch_decoders};
use crate::zstd::{REUSED_BYTES, Zstd, decode_quickly, with_decoded};

/// The most bytes to which a batch is decompressed in advance. With default settings, clients make no larger batches.
pub(crate) const MAX_AHEAD_BYTES: usize = REUSED_BYTES;

/// Decompresses with the codec of this number, 1 to 4.
pub(super) fn decompress(codec: i16, bytes: &[u8], max_bytes: usize) -> Result<Vec<u8>, Failure> {
    let decompressed = match codec {
        1 => batch_decoders::gzip(bytes, max_bytes),
        2 => batch_decoders::snappy(bytes, max_bytes),
        3 => batch_decoders::lz4(bytes, max_bytes),
        4 => match decode_quickly(bytes, max_bytes) {
            Some(plain) => Ok(plain),
            None => batch_decoders::read_limited(
                &mut Zstd::with_any_window(bytes, max_bytes),
                max_bytes,
            ),
        },
        _ => return Err(UNSUPPORTED_COMPRESSION_TYPE.because("use gzip, snappy, lz4 or zstd")),
    };
    decompressed.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => too_large(max_bytes),
        _ => INVALID_RECORD.because(format!("the batch can't be decompressed: {error}")),
    })
}

/// Calls `work` with the decompressed records, if they have at most [`MAX_AHEAD_BYTES`]. Only the decoders with which a
/// log expands stored batches are tried, so whatever they accept here can be read later.
pub(super) fn with_decompressed<T>(
    codec: BatchCodec,
    bytes: &[u8],
    work: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    let plain = match codec {
        BatchCodec::Gzip => batch_decoders::gzip(bytes, MAX_AHEAD_BYTES),
        BatchCodec::Snappy => batch_decoders::snappy(bytes, MAX_AHEAD_BYTES),
        BatchCodec::Lz4 => batch_decoders::lz4(bytes, MAX_AHEAD_BYTES),
        BatchCodec::Zstd => return with_decoded(bytes, work),
    };
    plain.ok().map(|plain| work(&plain))
}

pub(super) fn too_large(max_bytes: usize) -> Failure {
    MESSAGE_TOO_LARGE.because(format!(
        "the batch has more than {max_bytes} bytes when it is uncompressed: lower batch.size"
    ))
}
