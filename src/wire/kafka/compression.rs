//! Decompresses the records of a batch, up to a limit.

use std::io;

use super::error_code::{Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE};
use crate::locks::Mutex;
use crate::log::{BatchCodec, batch_decoders};
use crate::zstd::Zstd;

/// The most bytes to which a batch is decompressed in advance. With default settings, clients make no larger batches.
pub(crate) const MAX_AHEAD_BYTES: usize = 1 << 20;

/// Decompresses with the codec of this number, 1 to 4.
pub(super) fn decompress(codec: i16, bytes: &[u8], max_bytes: usize) -> Result<Vec<u8>, Failure> {
    let codec = BatchCodec::with_number(codec.cast_unsigned().into())
        .ok_or_else(|| UNSUPPORTED_COMPRESSION_TYPE.because("use gzip, snappy, lz4 or zstd"))?;
    let mut result = decompress_as_stored(codec, bytes, max_bytes);
    let is_undecided = |error: &io::Error| error.kind() != io::ErrorKind::FileTooLarge;
    if codec == BatchCodec::Zstd && result.as_ref().is_err_and(is_undecided) {
        // Only this slower decoder tells a damaged batch from one that is too large.
        let mut plain = Vec::new();
        let decoder = &mut Zstd::with_any_window(bytes, max_bytes);
        let read = batch_decoders::read_limited(decoder, max_bytes, &mut plain);
        plain.shrink_to_fit();
        result = read.map(|()| plain);
    }
    result.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => too_large(max_bytes),
        _ => INVALID_RECORD.because(format!("the batch can't be decompressed: {error}")),
    })
}

/// Decompresses with the decoder that expands a stored batch. For zstd, that accepts less than [`decompress`] does.
pub(super) fn decompress_as_stored(
    codec: BatchCodec,
    bytes: &[u8],
    max_bytes: usize,
) -> io::Result<Vec<u8>> {
    // zstd allocates all of `max_bytes`, which few batches need.
    if codec == BatchCodec::Zstd
        && let Some(plain) = with_decompressed(codec, bytes, <[u8]>::to_vec)
    {
        return if plain.len() > max_bytes {
            Err(io::ErrorKind::FileTooLarge.into())
        } else {
            Ok(plain)
        };
    }
    let mut plain = Vec::new();
    batch_decoders::decompress(codec, bytes, max_bytes, &mut plain)?;
    plain.shrink_to_fit();
    Ok(plain)
}

/// Calls `work` with the decompressed records, if they have at most [`MAX_AHEAD_BYTES`]. Their buffer is reused,
/// because a new one would take fresh pages from the system each time, which costs more than a copy.
pub(super) fn with_decompressed<T>(
    codec: BatchCodec,
    bytes: &[u8],
    work: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    const MAX_IDLE: usize = 4;
    static IDLE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

    let mut plain = IDLE.lock().pop().unwrap_or_default();
    let result = batch_decoders::decompress(codec, bytes, MAX_AHEAD_BYTES, &mut plain);
    let output = result.ok().map(|()| work(&plain));
    let mut idle = IDLE.lock();
    if idle.len() < MAX_IDLE {
        idle.push(plain);
    }
    output
}

pub(super) fn too_large(max_bytes: usize) -> Failure {
    MESSAGE_TOO_LARGE.because(format!(
        "the batch has more than {max_bytes} bytes when it is uncompressed: lower batch.size"
    ))
}

#[cfg(all(test, feature = "zstd"))]
mod tests {
    use std::io::Read;

    use super::*;

    fn decode_quickly(frame: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
        let mut plain = Vec::new();
        batch_decoders::decompress(BatchCodec::Zstd, frame, max_bytes, &mut plain)
            .ok()
            .map(|()| plain)
    }

    /// Up to 3,000 bytes that compress about as well as text does.
    fn sample(random: &mut fastrand::Rng) -> Vec<u8> {
        let words = (0..random.usize(1..300)).map(|_| format!("word-{} ", random.u16(..300)));
        words.collect::<String>().into_bytes()
    }

    #[test]
    fn data_that_is_longer_than_the_reused_buffer_is_decoded_whole() {
        for n_bytes in [1 << 20, (1 << 20) + 1, 7, 3 << 20, 0] {
            let plain = Vec::from_iter((0..n_bytes).map(|n: usize| (n / 1000) as u8));
            let frame = ::zstd::stream::encode_all(&plain[..], 1).unwrap();
            assert!(decompress(4, &frame, 4 << 20).ok() == Some(plain), "{n_bytes} bytes");
        }
    }

    #[test]
    fn the_quick_decoder_agrees_with_the_other_on_mutated_frames_and_keeps_its_limit() {
        let random = &mut fastrand::Rng::with_seed(81);
        let mut n_compared = 0;
        for round in 0..2_000 {
            let plain = sample(random);
            let mut frame = ::zstd::bulk::compress(&plain, 3).unwrap();
            assert_eq!(decode_quickly(&frame, plain.len()).as_ref(), Some(&plain));
            assert_eq!(decode_quickly(&frame, plain.len() - 1), None);
            let position = random.usize(..frame.len());
            match random.u8(..8) {
                0 => frame.truncate(position),
                1 => frame.extend_from_within(..),
                _ => frame[position] ^= 1_u8 << random.u8(..8),
            }
            let max_bytes = random.usize(..4 * plain.len());
            let Some(quick) = decode_quickly(&frame, max_bytes) else { continue };
            assert!(quick.len() <= max_bytes, "round {round}");
            let mut slow = Vec::new();
            let limit = max_bytes as u64;
            if Zstd::new(&frame, limit).take(limit + 1).read_to_end(&mut slow).is_ok() {
                assert_eq!(quick, slow, "round {round}");
                n_compared += 1;
            }
        }
        assert!(n_compared > 100, "only {n_compared} frames were compared");
    }
}
