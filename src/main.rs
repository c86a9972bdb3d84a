//! `proglog`, the program. All of its code is in the library's `cli`.
//!
//! The program uses the system allocator: mimalloc and jemalloc save little CPU time, and only for gRPC, and mimalloc
//! retains more memory with many slow readers.

use std::process::ExitCode;

fn main() -> ExitCode {
    proglog::cli::main()
}
