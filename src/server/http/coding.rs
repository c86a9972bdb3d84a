//! Decompresses bodies with a `Content-Encoding`. The limits on bodies apply before and after.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use flate2::{Decompress, FlushDecompress, Status};
use hyper::HeaderMap;
use hyper::header::{CONTENT_ENCODING, TRANSFER_ENCODING};
use tokio::task::spawn_blocking;

use super::body::{BodyLimits, RequestBody, UnreadBody};
use super::request_error::RequestError;
use crate::zstd::Zstd;

/// How a body is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coding {
    Identity,
    Gzip,
    Deflate,
    Zstd,
}

const EXPECTED: &str = "it with gzip, zstd or deflate, or uncompressed, without a Content-Encoding";

/// How much is decompressed at a time. Memory is reserved in steps of this size.
const STEP_BYTES: usize = 64 << 10;

/// Rejects a body with any transfer coding but `chunked`. hyper undoes only that one, and would pass on the rest as the
/// body's content.
pub(super) fn check_transfer(headers: &HeaderMap) -> Result<(), RequestError> {
    let fields = headers.get_all(TRANSFER_ENCODING).iter();
    let names = fields.flat_map(|field| field.as_bytes().split(|byte| *byte == b','));
    let is_coding = |name: &&[u8]| !name.is_empty() && !name.eq_ignore_ascii_case(b"identity");
    // hyper has checked that the last coding is `chunked`.
    if names.map(<[u8]>::trim_ascii).filter(is_coding).count() <= 1 {
        return Ok(());
    }
    Err(RequestError::UnsupportedMediaType {
        reason: "its Transfer-Encoding has more than `chunked`".to_owned(),
        expected: "it with `Transfer-Encoding: chunked`, and name its compression in Content-Encoding",
    })
}

impl Coding {
    /// Reads the headers. An empty value counts as no header.
    pub(super) fn of(headers: &HeaderMap) -> Result<Coding, RequestError> {
        let mut found = Coding::Identity;
        for field in headers.get_all(CONTENT_ENCODING) {
            for name in String::from_utf8_lossy(field.as_bytes()).split(',') {
                let coding = Coding::named(name.trim())?;
                if coding == Coding::Identity {
                    continue;
                }
                if found != Coding::Identity {
                    let reason = "the Content-Encoding says that it was compressed more than once";
                    return Err(unsupported(reason.to_owned()));
                }
                found = coding;
            }
        }
        Ok(found)
    }

    /// Reads a whole body, and decompresses it.
    pub(super) async fn read_body(
        self,
        limits: &BodyLimits,
        body: UnreadBody,
    ) -> Result<RequestBody, RequestError> {
        let body = limits.read(body).await?;
        if self == Coding::Identity || body.bytes.is_empty() {
            return Ok(body);
        }
        // A small body can take long to decompress, and blocks its thread meanwhile. The task owns the permit, since it
        // keeps running after the client has disconnected.
        let permit = Arc::clone(&limits.decompressors).acquire_owned().await;
        let limits = limits.clone();
        let decompressed = spawn_blocking(move || {
            let _permit = permit;
            self.decompress(body, &limits)
        });
        // An error means that the decoder panicked. Another attempt would fail, too.
        decompressed.await.unwrap_or(Err(RequestError::Panicked))
    }

    fn named(name: &str) -> Result<Coding, RequestError> {
        match name.to_ascii_lowercase().as_str() {
            "" | "identity" => Ok(Coding::Identity),
            "gzip" | "x-gzip" => Ok(Coding::Gzip),
            "deflate" => Ok(Coding::Deflate),
            "zstd" => Ok(Coding::Zstd),
            _ => Err(unsupported(format!("the Content-Encoding `{name}` is not supported"))),
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Coding::Identity => "identity",
            Coding::Gzip => "gzip",
            Coding::Deflate => "deflate",
            Coding::Zstd => "zstd",
        }
    }

    /// Replaces the bytes of a body. Its reservation grows: a second one could deadlock with the first.
    fn decompress(
        self,
        mut body: RequestBody,
        limits: &BodyLimits,
    ) -> Result<RequestBody, RequestError> {
        let bytes = &std::mem::take(&mut body.bytes)[..];
        match self {
            Coding::Identity => self.read(bytes, body, limits),
            Coding::Gzip => self.read(MultiGzDecoder::new(bytes), body, limits),
            Coding::Deflate => self.read(Inflate::new(bytes), body, limits),
            Coding::Zstd => self.read(Zstd::new(bytes, limits.max_bytes), body, limits),
        }
    }

    fn read(
        self,
        mut decompressed: impl Read,
        mut held: RequestBody,
        limits: &BodyLimits,
    ) -> Result<RequestBody, RequestError> {
        let mut bytes = Vec::new();
        let mut step = vec![0; STEP_BYTES];
        loop {
            let n_bytes = match decompressed.read(&mut step) {
                Ok(0) => break,
                Ok(n_bytes) => n_bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(self.broken(&error)),
            };
            if (bytes.len() + n_bytes) as u64 > limits.max_bytes {
                return Err(RequestError::BodyTooLarge { max: limits.max_bytes });
            }
            limits.reserve(&mut held, n_bytes)?;
            bytes.extend_from_slice(&step[..n_bytes]);
        }
        held.bytes = Bytes::from(bytes);
        Ok(held)
    }

    fn broken(self, error: &io::Error) -> RequestError {
        let reason = format!("it isn't {}, as the Content-Encoding says: {error}", self.name());
        RequestError::Malformed { reason, expected: EXPECTED }
    }
}

fn unsupported(reason: String) -> RequestError {
    RequestError::UnsupportedMediaType { reason, expected: EXPECTED }
}

/// Decodes `Content-Encoding: deflate`. The standard means zlib's format, but some clients send raw deflate data
/// without the zlib header, so this reads both.
///
/// flate2's own reader isn't used, because it accepts a truncated body as complete.
struct Inflate<'a> {
    rest: &'a [u8],
    state: Decompress,
    is_done: bool,
}

impl<'a> Inflate<'a> {
    fn new(compressed: &'a [u8]) -> Inflate<'a> {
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
            let reason = "there are bytes after its end";
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        if !self.is_done && n_out == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it ends too early"));
        }
        Ok(n_out)
    }
}
