//! Waits for conditions, on threads and in async code. Simulations have a clock of their own.

use std::time::{Duration, Instant};

/// The time after which a test stops waiting, and fails. A busy machine must fit into it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(240);

/// The patience for what a server does at once, but would also do after a minute, such as closing an idle connection or
/// starting the packer. A longer wait would hide a lost wake-up.
pub(crate) const SHORT_PATIENCE: Duration = Duration::from_secs(30);

/// Repeats `attempt` until it succeeds. If that takes too long, the test fails with the last error.
#[track_caller]
pub(crate) fn retry<T>(
    what: &str,
    pause: Duration,
    patience: Duration,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> T {
    let begun = Instant::now();
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(last) => {
                assert!(begun.elapsed() < patience, "{what}: not within {patience:?} {last}")
            }
        }
        std::thread::sleep(pause);
    }
}

/// Waits until a condition holds that is cheap to ask for.
#[track_caller]
pub(crate) fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    poll_until(what, Duration::from_millis(1), condition);
}

/// Like [`wait_until`], with another pause between two looks.
#[track_caller]
pub(crate) fn poll_until(what: &str, pause: Duration, mut condition: impl FnMut() -> bool) {
    retry(what, pause, PATIENCE, || condition().then_some(()).ok_or_else(String::new));
}

/// Waits until `condition` returns something.
pub(crate) async fn until<T>(what: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = condition().await {
            return found;
        }
        assert!(begun.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
