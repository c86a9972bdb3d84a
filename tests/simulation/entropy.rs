//! Random numbers and clocks of the system, as a simulation has them. This program's own functions stand in for those
//! of the C library, which the standard library and others call. Threads without a simulation get the real ones.
#![expect(unsafe_code, reason = "C functions take pointers")]

use std::cell::Cell;
use std::time::Duration;

use rustix::rand::GetRandomFlags;
use rustix::time::ClockId;

use crate::random::Random;

/// The time at which all simulations begin, in Unix seconds. Records must not be from the future.
const BEGIN_S: i64 = 1_700_000_000;

thread_local! {
    /// The state of the random numbers, if this thread runs a simulation.
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Runs a simulation on a new thread. Many parts of a program draw random numbers once a thread, so each simulation
/// needs its own.
pub(crate) fn simulate<T: Send>(seed: u64, run: impl FnOnce() -> T + Send) -> T {
    let simulation = || {
        SEED.set(Some(seed));
        let result = run();
        SEED.set(None);
        result
    };
    std::thread::scope(|scope| match scope.spawn(simulation).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

/// Sets how long the simulation of this thread has lasted.
pub(crate) fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(elapsed);
}

/// SAFETY: as `getrandom` of the C library: the caller provides `n_bytes` that can be written.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, n_bytes: usize, _flags: u32) -> isize {
    if n_bytes == 0 {
        return 0;
    }
    // SAFETY: see above. Nothing is read from it.
    let bytes = unsafe {
        buffer.write_bytes(0, n_bytes);
        std::slice::from_raw_parts_mut(buffer, n_bytes)
    };
    let Some(seed) = SEED.get() else {
        return match rustix::rand::getrandom(bytes, GetRandomFlags::empty()) {
            Ok(n_drawn) => n_drawn as isize,
            Err(_) => -1,
        };
    };
    let mut random = Random::new(seed);
    for word in bytes.chunks_mut(8) {
        word.copy_from_slice(&random.number().to_le_bytes()[..word.len()]);
    }
    SEED.set(Some(random.number()));
    n_bytes as isize
}

/// `timespec` of the C library.
#[repr(C)]
struct Timespec {
    seconds: i64,
    nanoseconds: i64,
}

/// SAFETY: as `clock_gettime` of the C library: the caller provides a `timespec` that can be written.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: i32, time: *mut Timespec) -> i32 {
    let now = if SEED.get().is_some() {
        let elapsed = ELAPSED.get();
        Timespec {
            seconds: BEGIN_S + elapsed.as_secs() as i64,
            nanoseconds: elapsed.subsec_nanos().into(),
        }
    } else {
        // The numbers of Linux. Others aren't used by the standard library.
        let clock = if clock == 0 { ClockId::Realtime } else { ClockId::Monotonic };
        let now = rustix::time::clock_gettime(clock);
        Timespec { seconds: now.tv_sec, nanoseconds: now.tv_nsec }
    };
    // SAFETY: see above.
    unsafe { time.write(now) };
    0
}
