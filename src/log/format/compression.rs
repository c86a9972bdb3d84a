//! The compression of a pack's blocks: zstd at level 1, if this build has the feature `zstd`.

#[cfg(feature = "zstd")]
pub(in crate::log) use with_zstd::{compress, decompress};
#[cfg(not(feature = "zstd"))]
pub(in crate::log) use without_zstd::{compress, decompress};

#[cfg(feature = "zstd")]
mod with_zstd {
    use std::cell::RefCell;

    use ::zstd::zstd_safe::{CCtx, DCtx};

    use crate::log::types::CorruptReason;

    /// Higher levels save a few percent of a 32 KiB block, at half the speed.
    const LEVEL: i32 = 1;

    thread_local! {
        static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
        static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
    }

    /// `None` if the result wouldn't be shorter.
    pub(in crate::log) fn compress(bytes: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::with_capacity(bytes.len());
        COMPRESSOR.with_borrow_mut(|context| context.compress(&mut out, bytes, LEVEL)).ok()?;
        (out.len() < bytes.len()).then_some(out)
    }

    /// Decodes exactly `n_bytes`, and allocates no more.
    pub(in crate::log) fn decompress(
        data: &[u8],
        n_bytes: usize,
    ) -> Result<Vec<u8>, CorruptReason> {
        let mut out = Vec::with_capacity(n_bytes);
        match DECOMPRESSOR.with_borrow_mut(|context| context.decompress(&mut out, data)) {
            Ok(n_decoded) if n_decoded == n_bytes => Ok(out),
            _ => Err(CorruptReason::Malformed("a block that zstd can't decode")),
        }
    }
}

#[cfg(not(feature = "zstd"))]
mod without_zstd {
    use crate::log::types::CorruptReason;

    pub(in crate::log) const fn compress(_: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// The block is intact, so it must not look like damage, which a repair would discard.
    pub(in crate::log) const fn decompress(_: &[u8], _: usize) -> Result<Vec<u8>, CorruptReason> {
        Err(CorruptReason::Newer)
    }
}
