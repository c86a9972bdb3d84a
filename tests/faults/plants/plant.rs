//! Chooses the planted bug. Only the copy of the sources that `tests/faults/plants/copy` makes has this module.

use std::sync::LazyLock;

/// May follow the name of the bug.
const WITH_CHECKS: &str = "+checks";

static PLANTED: LazyLock<Option<String>> = LazyLock::new(|| std::env::var("PROGLOG_PLANT").ok());

/// Whether the program has the bug of `NAME.patch`: the environment variable `PROGLOG_PLANT` names it.
pub(crate) fn is_planted(name: &str) -> bool {
    PLANTED.as_deref().map(|bug| bug.trim_end_matches(WITH_CHECKS)) == Some(name)
}

/// Whether the program checks its own invariants. With a bug it does so only on request, because the checks would keep
/// a harness from showing that it notices the bug by itself.
pub(crate) fn checks_itself() -> bool {
    PLANTED.as_deref().is_none_or(|bug| bug.ends_with(WITH_CHECKS))
}

macro_rules! debug_assert {
    ($($all:tt)*) => { if crate::plant::checks_itself() { std::debug_assert!($($all)*) } };
}

macro_rules! debug_assert_eq {
    ($($all:tt)*) => { if crate::plant::checks_itself() { std::debug_assert_eq!($($all)*) } };
}

/// Whether this is the first call in the process, so that a bug hits only one of its nodes.
pub(crate) fn is_first_time() -> bool {
    static HAS_HAPPENED: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
    !HAS_HAPPENED.swap(true, std::sync::atomic::Ordering::Relaxed)
}
