//! Decodes `Content-Encoding: deflate`. The standard means zlib's format, but some clients send raw deflate data
//! without the zlib header, so this reads both.
//!
//! flate2's own reader isn't used, because it accepts a truncated body as complete.

use std::io::{self, Read};

use flate2::{Decompress, FlushDecompress, Status};

/// Decodes `rest`.
pub(super) struct Inflate<'a> {
    rest: &'a [u8],
    state: Decompress,
    is_done: bool,
}

impl<'a> Inflate<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Inflate<'a> {
        let state = Decompress::new(has_zlib_header(compressed));
        Inflate { rest: compressed, state, is_done: false }
    }
}

/// Checks the first two bytes: they name the method, and together are a multiple of 31 (RFC 1950).
fn has_zlib_header(compressed: &[u8]) -> bool {
    matches!(compressed, [method, flags, ..]
        if method & 0x0F == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31))
}

impl Read for Inflate<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.is_done {
            return Ok(0);
        }
        let n_in = self.state.total_in();
        let n_out = self.state.total_out();
        let status = self.state.decompress(self.rest, out, FlushDecompress::None)?;
        let n_in = (self.state.total_in() - n_in) as usize;
        let n_out = (self.state.total_out() - n_out) as usize;
        self.rest = &self.rest[n_in..];
        self.is_done = status == Status::StreamEnd;
        if self.is_done && !self.rest.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "there are bytes after its end",
            ));
        }
        if !self.is_done && n_out == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it ends too early"));
        }
        Ok(n_out)
    }
}
