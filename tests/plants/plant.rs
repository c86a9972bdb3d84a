//! Chooses the planted bug. Only the copy of the sources that `tests/plants/copy` makes has this module.

use std::sync::LazyLock;

/// Whether the program has the bug of `tests/plants/NAME.patch`: the environment variable `PROGLOG_PLANT` names it.
pub(crate) fn is_planted(name: &str) -> bool {
    static PLANTED: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("PROGLOG_PLANT").ok());
    PLANTED.as_deref() == Some(name)
}

/// Whether this is the first call in the process, so that a bug hits only one of its nodes.
pub(crate) fn is_first_time() -> bool {
    static HAS_HAPPENED: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
    !HAS_HAPPENED.swap(true, std::sync::atomic::Ordering::Relaxed)
}
