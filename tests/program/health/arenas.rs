//! The number of glibc's arenas, each of which keeps freed memory, doesn't grow with the number of threads.

use std::fs;
use std::process::Command;

use crate::serving::Serving;

/// Each arena but the first reserves this much address space, at a multiple of it.
const ARENA_BYTES: u64 = 64 << 20;

/// Starts a server with the workers of a large machine, and counts its arenas.
fn n_arenas(variables: &[(&str, &str)]) -> usize {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("--dir").arg(dir.path());
    command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    command.env_remove("MALLOC_ARENA_MAX").env_remove("GLIBC_TUNABLES");
    command.env("TOKIO_WORKER_THREADS", "32");
    let server = Serving::start(command.envs(variables.iter().copied()));
    let maps = fs::read_to_string(format!("/proc/{}/maps", server.pid().as_raw_nonzero()));
    let is_reserve = |line: &&str| {
        let end = line.split(['-', ' ']).nth(1).and_then(|end| u64::from_str_radix(end, 16).ok());
        line.contains(" ---p ") && end.is_some_and(|end| end % ARENA_BYTES == 0)
    };
    1 + maps.expect("the mappings").lines().filter(is_reserve).count()
}

#[test]
fn many_threads_share_few_arenas_unless_the_operator_asks_for_more() {
    assert!(n_arenas(&[]) <= 4);
    assert!(n_arenas(&[("MALLOC_ARENA_MAX", "16")]) > 4);
    assert!(n_arenas(&[("GLIBC_TUNABLES", "glibc.malloc.arena_max=16")]) > 4);
}
