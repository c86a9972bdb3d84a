//! Decodes zstd, for HTTP and Kafka: one frame after the other, with their checksums verified and their memory limited.

use std::io::{self, Read};

use ruzstd::decoding::errors::FrameDecoderError::ReadFrameHeaderError;
use ruzstd::decoding::errors::ReadFrameHeaderError::{BadMagicNumber, SkipFrame};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The largest window that senders may use (RFC 9659). A frame that declares its length uses that as its window, so a
/// longer limit on bodies allows larger windows.
const MAX_WINDOW_BYTES: u64 = 8 << 20;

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
            Err(ReadFrameHeaderError(SkipFrame { length, .. })) => {
                let rest = self.rest.get(length as usize..);
                self.rest = rest.ok_or_else(|| invalid("a frame ends too early"))?;
            }
            Err(ReadFrameHeaderError(BadMagicNumber(_))) => {
                return Err(invalid("it doesn't start as zstd does"));
            }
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
