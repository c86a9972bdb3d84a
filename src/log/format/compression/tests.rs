//! The C library and `ruzstd` have to decode the same blocks, and to reject the same ones.

use zstd::zstd_safe::{CCtx, CParameter};

use super::{UNDECODABLE, compress, decompress, with_ruzstd};
use crate::log::format::pack::{BlockHeader, BlockKind, HEAD_BYTES, split_frame};
use crate::log::types::CorruptReason;

fn decompress_in_rust(data: &[u8], n_bytes: usize) -> Result<Vec<u8>, CorruptReason> {
    let mut out = Vec::new();
    with_ruzstd::decode(data, n_bytes, &mut out).ok_or(UNDECODABLE)?;
    if out.len() == n_bytes { Ok(out) } else { Err(UNDECODABLE) }
}

/// The result that both decoders agree on.
#[track_caller]
fn decode(data: &[u8], n_bytes: usize) -> Result<Vec<u8>, CorruptReason> {
    let result = decompress(data, n_bytes);
    assert!(result == decompress_in_rust(data, n_bytes), "the decoders disagree");
    result
}

fn text(n_bytes: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(1);
    let lines = (0..).map(|n| format!("order {n} of customer {} was paid\n", random.u16(..)));
    lines.flat_map(String::into_bytes).take(n_bytes).collect()
}

/// The data and the decoded length of the first block of the golden pack.
fn golden_block() -> (&'static [u8], usize) {
    let store = include_bytes!("../../../../tests/data/packs-zstd/0.store");
    let (frame, _) = split_frame(&store[HEAD_BYTES as usize..]).expect("a frame");
    let (header, data) = BlockHeader::decode(frame).expect("a block");
    assert!(header.kind == BlockKind::Zstd);
    (data, header.decoded_bytes as usize)
}

/// A zstd frame without a declared length. Each of its zstd blocks repeats a zero for 128 KiB.
fn zeros(window_log: u8, n_blocks: usize) -> Vec<u8> {
    let header = [0x28, 0xb5, 0x2f, 0xfd, 0, (window_log - 10) << 3];
    [&header[..], &[2, 0, 0x10, 0].repeat(n_blocks - 1), &[3, 0, 0x10, 0]].concat()
}

#[test]
fn both_decoders_return_the_bytes_of_real_blocks() {
    let (data, n_bytes) = golden_block();
    assert_eq!(decode(data, n_bytes).map(|bytes| bytes.len()), Ok(n_bytes));
    // The longest is longer than a zstd block, and than the window of level 1.
    for n_bytes in [300, 33 << 10, 600 << 10] {
        let bytes = text(n_bytes);
        let data = compress(&bytes).expect("text shrinks");
        assert!(decode(&data, n_bytes) == Ok(bytes), "{n_bytes} bytes");
    }
}

#[test]
fn both_decoders_accept_several_frames_and_a_large_window() {
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7];
    let data = [&zeros(30, 1)[..], &skippable, &zeros(17, 2)].concat();
    assert!(decode(&data, 3 << 17) == Ok(vec![0; 3 << 17]));
}

#[test]
fn both_decoders_reject_a_truncated_block() {
    let (data, n_bytes) = golden_block();
    for len in 0..data.len() {
        assert_eq!(decode(&data[..len], n_bytes), Err(UNDECODABLE), "{len} bytes");
    }
}

#[test]
fn both_decoders_reject_a_damaged_block() {
    let bytes = text(1000);
    let intact = compress(&bytes).expect("text shrinks");
    for (what, position, bits) in [
        ("the magic number", 0, 1),
        ("the frame's declared length", 5, 1),
        ("the type of the zstd block", 7, 2),
    ] {
        let mut data = intact.clone();
        data[position] ^= bits;
        assert_eq!(decode(&data, bytes.len()), Err(UNDECODABLE), "{what}");
    }
    assert_eq!(decode(&[&intact[..], b"more bytes"].concat(), bytes.len()), Err(UNDECODABLE));
}

/// Packs have their own checksum, and so ask zstd for none. Here zstd's lets the decoders notice any changed byte.
#[test]
fn neither_decoder_returns_wrong_bytes_for_a_frame_with_a_checksum() {
    let bytes = text(1000);
    let mut context = CCtx::create();
    context.set_parameter(CParameter::ChecksumFlag(true)).expect("a parameter");
    let mut intact = Vec::with_capacity(bytes.len());
    context.compress2(&mut intact, &bytes).expect("text shrinks");
    assert_eq!(decode(&intact, bytes.len()).as_ref(), Ok(&bytes));
    for position in 0..intact.len() {
        let mut data = intact.clone();
        data[position] ^= 0x10;
        for decompress in [decompress, decompress_in_rust] {
            match decompress(&data, bytes.len()) {
                Ok(decoded) => assert_eq!(decoded, bytes, "byte {position}"),
                Err(reason) => assert_eq!(reason, UNDECODABLE, "byte {position}"),
            }
        }
    }
}

#[test]
fn both_decoders_reject_a_block_of_another_length() {
    let (data, n_bytes) = golden_block();
    for wrong in [0, n_bytes - 1, n_bytes + 1] {
        assert_eq!(decode(data, wrong), Err(UNDECODABLE), "{wrong} bytes");
    }
    // Each of these would decode to 12 GiB.
    for oversized in [zeros(17, 100_000), zeros(30, 100_000), zeros(17, 1).repeat(100_000)] {
        assert_eq!(decode(&oversized, 1 << 17), Err(UNDECODABLE));
    }
}
