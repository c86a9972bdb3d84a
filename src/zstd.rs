//! Decodes zstd, for HTTP and Kafka: one frame after the other, with their checksums verified and their memory limited.

use std::io::{self, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The largest window that senders may use (RFC 9659). A frame that declares its length uses that as its window, so a
/// longer limit on bodies allows larger windows.
const MAX_WINDOW_BYTES: u64 = 8 << 20;

/// Most senders don't declare the length, so data is decoded into a buffer of this size that is reused. A new buffer that
/// is large enough would take fresh pages from the system each time, which costs more than a copy.
pub(crate) const REUSED_BYTES: usize = 1 << 20;

/// Decodes with the C library, which is several times as fast as [`Zstd`]. It writes straight into a buffer, so no
/// window takes memory. Returns `None` if the data is damaged or has more than `max_bytes`: [`Zstd`] then says which.
#[cfg(feature = "zstd")]
pub(crate) fn decode_quickly(compressed: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let decoded = match with_decoded(compressed, <[u8]>::to_vec) {
        None if max_bytes > REUSED_BYTES => {
            let mut out = Vec::with_capacity(max_bytes);
            ::zstd::zstd_safe::decompress(&mut out, compressed).ok()?;
            out.shrink_to_fit();
            out
        }
        decoded => decoded?,
    };
    (decoded.len() <= max_bytes).then_some(decoded)
}

/// Like [`decode_quickly`] for at most [`REUSED_BYTES`], but lends them to `work` and makes no copy.
#[cfg(feature = "zstd")]
pub(crate) fn with_decoded<T>(compressed: &[u8], work: impl FnOnce(&[u8]) -> T) -> Option<T> {
    use ::zstd::zstd_safe::DCtx;

    use crate::locks::Mutex;

    const MAX_IDLE: usize = 4;

    static IDLE: Mutex<Vec<(DCtx<'static>, Vec<u8>)>> = Mutex::new(Vec::new());

    let idle = IDLE.lock().pop();
    let (mut context, mut buffer) =
        idle.unwrap_or_else(|| (DCtx::create(), Vec::with_capacity(REUSED_BYTES)));
    let result = context.decompress(&mut buffer, compressed).ok().map(|_| work(&buffer));
    let mut idle = IDLE.lock();
    if idle.len() < MAX_IDLE {
        idle.push((context, buffer));
    }
    result
}

/// Leaves all data to [`Zstd`], since this build lacks the C library.
#[cfg(not(feature = "zstd"))]
pub(crate) const fn decode_quickly(_: &[u8], _: usize) -> Option<Vec<u8>> {
    None
}

/// See [`decode_quickly`].
#[cfg(not(feature = "zstd"))]
pub(crate) fn with_decoded<T>(_: &[u8], _: impl FnOnce(&[u8]) -> T) -> Option<T> {
    None
}

/// Decodes `rest`.
pub(crate) struct Zstd<'a> {
    rest: &'a [u8],
    decoder: FrameDecoder,
    is_in_frame: bool,
    /// The limit on the output of a frame, if its window has none.
    max_frame_bytes: Option<usize>,
}

impl<'a> Zstd<'a> {
    pub(crate) fn new(compressed: &'a [u8], max_bytes: u64) -> Zstd<'a> {
        let mut decoder = FrameDecoder::new();
        decoder.set_max_window_size(MAX_WINDOW_BYTES.max(max_bytes));
        Zstd { rest: compressed, decoder, is_in_frame: false, max_frame_bytes: None }
    }

    /// Accepts any window: at its highest level, zstd declares 128 MiB for a stream of a few bytes. A frame with more
    /// than `max_bytes` of output fails with `FileTooLarge`.
    pub(crate) fn with_any_window(compressed: &'a [u8], max_bytes: usize) -> Zstd<'a> {
        Zstd { max_frame_bytes: Some(max_bytes), ..Zstd::new(compressed, u64::MAX) }
    }

    /// Starts the next frame, or skips one without data.
    fn begin_frame(&mut self) -> io::Result<()> {
        if self.max_frame_bytes.is_some() {
            // A decoder that is reused allocates the whole window. A new one grows with its output.
            self.decoder = FrameDecoder::new();
            self.decoder.set_max_window_size(u64::MAX);
        }
        match self.decoder.init(&mut self.rest) {
            Ok(()) => self.is_in_frame = true,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => {
                let rest = self.rest.get(length as usize..);
                self.rest = rest.ok_or_else(|| invalid("a frame ends too early"))?;
            }
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::BadMagicNumber(
                _,
            ))) => return Err(invalid("it doesn't start as zstd does")),
            Err(error) => return Err(io::Error::other(error)),
        }
        Ok(())
    }

    /// The decoder releases no output until its window is full, so a frame with any window is decoded in one step.
    fn decode_more(&mut self) -> io::Result<()> {
        let step = match self.max_frame_bytes {
            Some(max_bytes) => BlockDecodingStrategy::UptoBytes(max_bytes + 1),
            None => BlockDecodingStrategy::UptoBlocks(1),
        };
        let is_finished =
            self.decoder.decode_blocks(&mut self.rest, step).map_err(io::Error::other)?;
        if self.max_frame_bytes.is_some() && !is_finished {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(())
    }

    fn end_frame(&mut self) -> io::Result<()> {
        self.is_in_frame = false;
        let expected = self.decoder.get_checksum_from_data();
        if expected.is_some() && expected != self.decoder.get_calculated_checksum() {
            return Err(invalid("its checksum is wrong"));
        }
        Ok(())
    }
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

impl Read for Zstd<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.is_in_frame {
                let n_bytes = self.decoder.read(out)?;
                if n_bytes > 0 {
                    return Ok(n_bytes);
                }
                if self.decoder.is_finished() {
                    self.end_frame()?;
                    continue;
                }
                self.decode_more()?;
            } else if self.rest.is_empty() {
                return Ok(0);
            } else {
                self.begin_frame()?;
            }
        }
    }
}

#[cfg(all(test, feature = "zstd"))]
mod tests {
    use super::*;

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
            assert!(decode_quickly(&frame, 4 << 20) == Some(plain), "{n_bytes} bytes");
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
