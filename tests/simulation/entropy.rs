//! Random numbers and clocks of the system, as a simulation has them. This program's own functions stand in for those
//! of the C library, which the standard library and others call. Threads without a simulation get the real ones.
#![expect(unsafe_code, reason = "C functions take pointers")]

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use rustix::rand::GetRandomFlags;
use rustix::time::ClockId;

use crate::random::Random;

/// The time at which all simulations begin, in Unix seconds. Records must not be from the future.
const BEGIN_S: i64 = 1_700_000_000;

thread_local! {
    /// Whether this thread has read the real clock, as the test runner's has. It then keeps the real clock and random
    /// numbers. All other threads belong to the simulation: a pass of the packer has one, for which the nodes wait.
    static IS_OUTSIDE: Cell<bool> = const { Cell::new(false) };
}

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
/// The state of the random numbers.
static SEED: AtomicU64 = AtomicU64::new(0);
static ELAPSED_US: AtomicU64 = AtomicU64::new(0);

fn is_simulated() -> bool {
    if !HAS_BEGUN.load(Relaxed) {
        IS_OUTSIDE.set(true);
    }
    !IS_OUTSIDE.get()
}

/// Runs a simulation on a new thread. Many parts of a program draw random numbers once a thread, so each simulation
/// needs its own.
pub(crate) fn simulate<T: Send>(seed: u64, run: impl FnOnce() -> T + Send) -> T {
    IS_OUTSIDE.set(true);
    SEED.store(seed, Relaxed);
    HAS_BEGUN.store(true, Relaxed);
    std::thread::scope(|scope| match scope.spawn(run).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

/// Sets how long the simulation has lasted.
pub(crate) fn set_elapsed(elapsed: Duration) {
    ELAPSED_US.store(elapsed.as_micros() as u64, Relaxed);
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
    if !is_simulated() {
        return match rustix::rand::getrandom(bytes, GetRandomFlags::empty()) {
            Ok(n_drawn) => n_drawn as isize,
            Err(_) => -1,
        };
    }
    let mut random = Random::new(SEED.load(Relaxed));
    for word in bytes.chunks_mut(8) {
        word.copy_from_slice(&random.number().to_le_bytes()[..word.len()]);
    }
    SEED.store(random.number(), Relaxed);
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
    let now = if is_simulated() {
        let elapsed = Duration::from_micros(ELAPSED_US.load(Relaxed));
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
