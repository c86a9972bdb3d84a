//! The last check before retention, packing or eviction deletes records. Unlike assertions, it runs in every build.

use std::sync::OnceLock;

/// The first failure that was reported. It shows a bug in this program, so it lasts as long as the process.
static FIRST_REPORTED: OnceLock<UnsafeRemoval> = OnceLock::new();

/// A removal would have lost records, and was left undone. The caller reports that, and goes on with other logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a safety check has kept the records, because {0}. This is probably a bug in proglog")]
pub(crate) struct UnsafeRemoval(&'static str);

impl UnsafeRemoval {
    /// Makes the failure a problem in the server's status and metrics.
    pub(crate) fn report(self) {
        let _ = FIRST_REPORTED.set(self);
    }

    #[cfg(feature = "program")]
    pub(crate) fn first_reported() -> Option<UnsafeRemoval> {
        FIRST_REPORTED.get().copied()
    }
}

/// Fails unless the removal `is_safe`. `otherwise` says what is wrong then.
pub(crate) fn check_removal(is_safe: bool, otherwise: &'static str) -> Result<(), UnsafeRemoval> {
    if is_safe { Ok(()) } else { Err(UnsafeRemoval(otherwise)) }
}
