//! Compresses the batches of a fetch response, at the fastest level and in the framing that Java's clients write.

use std::io::Write;

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::batch::RecordBatch;
use super::batch_header::{CHECKSUMMED_AT, HEADER_BYTES, seal};
use super::framing::XERIAL_HEADER;
use crate::log::BatchCodec;

/// Fewer bytes than this gain too little to be worth setting up an encoder.
pub(crate) const MIN_BYTES: usize = 512;

/// The size of a block of snappy, and of the sample that decides whether gzip is tried.
const BLOCK_BYTES: usize = 32 << 10;

/// Compresses a batch where it is, if it is uncompressed and gains from that. Returns its length afterwards.
pub(super) fn compress_batch(codec: BatchCodec, batch: &mut [u8]) -> usize {
    if RecordBatch::is_compressed_in(batch) {
        return batch.len();
    }
    let Some(compressed) = compress(codec, &batch[HEADER_BYTES..]) else { return batch.len() };

    let batch = &mut batch[..HEADER_BYTES + compressed.len()];
    batch[HEADER_BYTES..].copy_from_slice(&compressed);
    // The codec is in the second byte of the attributes, which are the first field that the checksum covers.
    batch[CHECKSUMMED_AT + 1] |= codec as u8;
    seal(batch);
    batch.len()
}

/// Returns `None` if the records should be sent as they are, because compressing them saves less than a sixteenth.
fn compress(codec: BatchCodec, records: &[u8]) -> Option<Vec<u8>> {
    if records.len() < MIN_BYTES {
        return None;
    }
    let compressed = match codec {
        BatchCodec::Gzip => {
            // The other codecs skip quickly over bytes that don't compress, but gzip is at its slowest there.
            compress(BatchCodec::Zstd, &records[..records.len().min(BLOCK_BYTES)])?;
            gzip(records)
        }
        BatchCodec::Snappy => snappy(records),
        BatchCodec::Lz4 => lz4(records),
        BatchCodec::Zstd => zstd(records),
    };
    compressed.filter(|compressed| compressed.len() < records.len() - records.len() / 16)
}

fn gzip(records: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(records).ok()?;
    encoder.finish().ok()
}

fn snappy(records: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = snap::raw::Encoder::new();
    let mut buffer = vec![0; snap::raw::max_compress_len(records.len().min(BLOCK_BYTES))];
    let mut out = XERIAL_HEADER.to_vec();
    for block in records.chunks(BLOCK_BYTES) {
        let n_bytes = encoder.compress(block, &mut buffer).ok()?;
        out.extend_from_slice(&(n_bytes as u32).to_be_bytes());
        out.extend_from_slice(&buffer[..n_bytes]);
    }
    Some(out)
}

fn lz4(records: &[u8]) -> Option<Vec<u8>> {
    // Java's clients can't read blocks that refer to earlier ones.
    let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(records).ok()?;
    encoder.finish().ok()
}

/// The frame declares the size of its content, so consumers allocate no more than that.
#[cfg(feature = "zstd")]
fn zstd(records: &[u8]) -> Option<Vec<u8>> {
    ::zstd::bulk::compress(records, 1).ok()
}

/// The fuzzer is built without the C library.
#[cfg(not(feature = "zstd"))]
const fn zstd(_: &[u8]) -> Option<Vec<u8>> {
    None
}
