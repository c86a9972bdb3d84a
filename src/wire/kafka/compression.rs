//! Decompresses the records of a batch, up to a limit.

use std::io;

use super::error_code::{Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE};
use crate::log::batch_decoders;
use crate::zstd::{Zstd, decode_quickly};

/// The records of a batch without compression.
pub(super) struct Decompressed {
    pub(super) plain: Vec<u8>,
    /// Whether the decoder with which the log expands a stored batch has done it. That isn't so if the C library of zstd
    /// has rejected the records, and only the other decoder has accepted them.
    pub(super) can_log_decode: bool,
}

/// Decompresses with the codec of this number, 1 to 4.
pub(super) fn decompress(
    codec: i16,
    bytes: &[u8],
    max_bytes: usize,
) -> Result<Decompressed, Failure> {
    let mut can_log_decode = true;
    let decompressed = match codec {
        1 => batch_decoders::gzip(bytes, max_bytes),
        2 => batch_decoders::snappy(bytes, max_bytes),
        3 => batch_decoders::lz4(bytes, max_bytes),
        4 => match decode_quickly(bytes, max_bytes) {
            Some(plain) => Ok(plain),
            None => {
                can_log_decode = false;
                batch_decoders::read_limited(
                    &mut Zstd::with_any_window(bytes, max_bytes),
                    max_bytes,
                )
            }
        },
        _ => return Err(UNSUPPORTED_COMPRESSION_TYPE.because("use gzip, snappy, lz4 or zstd")),
    };
    decompressed.map(|plain| Decompressed { plain, can_log_decode }).map_err(|error| {
        match error.kind() {
            io::ErrorKind::FileTooLarge => too_large(max_bytes),
            _ => INVALID_RECORD.because(format!("the batch can't be decompressed: {error}")),
        }
    })
}

pub(super) fn too_large(max_bytes: usize) -> Failure {
    MESSAGE_TOO_LARGE.because(format!(
        "the batch has more than {max_bytes} bytes when it is uncompressed: lower batch.size"
    ))
}
