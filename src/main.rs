//! `proglog`, the program. This file configures glibc's allocator and name services, and calls the library's `cli`.
//!
//! The program uses the system allocator: mimalloc and jemalloc save little CPU time, and only for gRPC, and mimalloc
//! retains more memory with many slow readers.

use std::process::ExitCode;

fn main() -> ExitCode {
    // A static build passes its flag to this crate alone, so the library can't know of it.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        use_only_built_in_name_services();
    }
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    tune_malloc();
    proglog::cli::main()
}

/// Sets those parameters of glibc's allocator that the environment doesn't set.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "no safe crate that we use wraps this function of glibc")]
fn tune_malloc() {
    use std::ffi::c_int;

    const M_TRIM_THRESHOLD: c_int = -1;
    const M_MMAP_THRESHOLD: c_int = -3;
    const M_ARENA_MAX: c_int = -8;

    unsafe extern "C" {
        fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }

    let tunables = std::env::var("GLIBC_TUNABLES").unwrap_or_default();
    for (parameter, value, tunable, variable) in [
        // By default there are eight arenas for each core, and each keeps the memory that its threads have freed. So
        // the same load would take many times the memory on a large machine.
        (M_ARENA_MAX, 4, "malloc.arena_max=", "MALLOC_ARENA_MAX"),
        // An arena keeps the buffers of a few large requests. Otherwise it would return them to the kernel, and the
        // next request would cause a page fault for each page.
        (M_MMAP_THRESHOLD, 4 << 20, "malloc.mmap_threshold=", "MALLOC_MMAP_THRESHOLD_"),
        (M_TRIM_THRESHOLD, 8 << 20, "malloc.trim_threshold=", "MALLOC_TRIM_THRESHOLD_"),
    ] {
        if !tunables.contains(tunable) && std::env::var_os(variable).is_none() {
            // SAFETY: The call only stores a number, and no other thread runs yet.
            unsafe { mallopt(parameter, value) };
        }
    }
}

/// Makes glibc ignore `/etc/nsswitch.conf`, and use only the services that are built into it since version 2.34.
///
/// A static glibc would load the modules that the file names, such as systemd's `myhostname`. They bring the host's own
/// C library into the process, and crash it.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "no crate wraps this function of glibc")]
fn use_only_built_in_name_services() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }

    // The program looks up hosts, and its user if `HOME` isn't set. A dependency may ask for the others.
    let from_files =
        [c"passwd", c"group", c"initgroups", c"shadow", c"networks", c"protocols", c"services"];
    let databases = from_files.map(|database| (database, c"files"));
    for (database, services) in databases.into_iter().chain([(c"hosts", c"files dns")]) {
        // SAFETY: Both strings are static and end with a zero byte, and no other thread runs yet. The call fails only
        // for an unknown database or without memory, and then changes nothing.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}
