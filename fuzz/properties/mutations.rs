//! Tries mutations of the seeds, so that these targets run in every test run, without a fuzzer.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use fastrand::Rng;

use super::playback::play_back;

/// Plays back the inputs of a target, and tries this many mutations of its seeds. `target` returns whether its input
/// was accepted, and some have to be: the checks of the others end early.
fn try_mutations(name: &str, n_inputs: usize, target: impl Fn(&[u8]) -> bool) {
    play_back(name, |bytes| _ = target(bytes));
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/seeds").join(name);
    let files = fs::read_dir(folder).expect("seeds").map(|entry| entry.expect("an entry").path());
    let mut seeds = Vec::from_iter(files.map(|path| fs::read(path).expect("a seed")));
    seeds.sort();
    let seed = std::env::var("PROGLOG_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    let random = &mut Rng::with_seed(seed);
    let mut n_accepted = 0;
    for _ in 0..n_inputs {
        let mut input = seeds[random.usize(..seeds.len())].clone();
        for _ in 0..random.usize(1..=2) {
            let other = &seeds[random.usize(..seeds.len())];
            mutate(&mut input, other, random);
        }
        let Ok(is_accepted) = catch_unwind(AssertUnwindSafe(|| target(&input))) else {
            panic!("PROGLOG_SEED={seed} fails with the input {}", input.escape_ascii());
        };
        n_accepted += usize::from(is_accepted);
    }
    assert!((1..n_inputs).contains(&n_accepted), "{n_accepted} of {n_inputs} inputs were accepted");
}

/// Changes or removes a byte, or inserts a part of `other`.
fn mutate(input: &mut Vec<u8>, other: &[u8], random: &mut Rng) {
    let at = random.usize(..=input.len());
    let from = random.usize(..other.len());
    match (random.u8(..6), input.get(at).copied()) {
        (0, Some(byte)) => input[at] = byte ^ (1_u8 << random.u8(..8)),
        (1, Some(byte)) => input[at] = byte.wrapping_add_signed(random.i8(-2..=2)),
        (2, Some(_)) => input[at] = [0, 1, 0x7F, 0x80, 0xFF][random.usize(..5)],
        (3, Some(_)) => input[at] = other[from],
        (4, Some(_)) => _ = input.remove(at),
        _ => {
            let part = other[from..].iter().take(random.usize(1..=16));
            input.splice(at..at, part.copied());
        }
    }
}

#[test]
fn frames_of_http2() {
    try_mutations("http2", 300, super::http2);
}

#[test]
fn limits_of_grpc_messages() {
    try_mutations("grpc_message", 40, super::grpc_message);
}

#[test]
fn grpc_timeouts() {
    try_mutations("grpc_timeout", 2000, super::grpc_timeout);
}

#[test]
fn accept_headers() {
    try_mutations("accept", 2000, super::accept);
}

#[test]
fn hosts_and_origins() {
    try_mutations("origin", 2000, super::origin);
}

#[test]
fn bodies_to_split() {
    try_mutations("split", 2000, super::split);
}

#[test]
fn patterns_of_subscriptions() {
    try_mutations("pattern", 100, super::pattern);
}

#[test]
fn steps_of_a_restore() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    try_mutations("restore", 100, |bytes| super::restore(scratch.path(), bytes));
}

#[test]
fn journals() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    try_mutations("journal", 300, |bytes| super::journal(scratch.path(), bytes));
}

#[test]
fn protobuf_files_that_import_each_other() {
    try_mutations("linking", 200, super::decoding::linking);
}

#[test]
fn schemas_of_a_registry() {
    try_mutations("schemas", 300, super::schemas::schemas);
}
