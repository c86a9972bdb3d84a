//! Locks that ignore poisoning: a panic in one thread doesn't make every later user of the lock panic.
//!
//! The types wrap the standard library's locks and return its guards, so fairness and auto traits are the same.

use std::sync::PoisonError;
pub(crate) use std::sync::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};

/// Defines `Mutex` and `Condvar` around those of the crate `$source`: `std`, or `shuttle` for its scheduler.
macro_rules! mutex_and_condvar {
    ($source:ident) => {
        #[derive(Debug, Default)]
        pub(crate) struct Mutex<T>($source::sync::Mutex<T>);

        impl<T> Mutex<T> {
            pub(crate) const fn new(value: T) -> Self {
                Mutex($source::sync::Mutex::new(value))
            }

            pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
                self.0.lock().unwrap_or_else(PoisonError::into_inner)
            }

            /// Like `lock`, but first calls `recover` if a thread has ever panicked while it held the lock.
            pub(crate) fn lock_or_recover(&self, recover: fn(&mut T)) -> MutexGuard<'_, T> {
                self.0.lock().unwrap_or_else(|mut poisoned| {
                    recover(poisoned.get_mut());
                    poisoned.into_inner()
                })
            }

            /// For optional work, which is skipped if the lock is held or poisoned.
            pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
                self.0.try_lock().ok()
            }

            pub(crate) fn into_inner(self) -> T {
                self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
            }
        }

        #[derive(Debug, Default)]
        pub(crate) struct Condvar($source::sync::Condvar);

        impl Condvar {
            pub(crate) fn notify_one(&self) {
                self.0.notify_one();
            }

            pub(crate) fn notify_all(&self) {
                self.0.notify_all();
            }

            pub(crate) fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
                self.0.wait(guard).unwrap_or_else(PoisonError::into_inner)
            }

            pub(crate) fn wait_while<'a, T>(
                &self,
                guard: MutexGuard<'a, T>,
                condition: impl FnMut(&mut T) -> bool,
            ) -> MutexGuard<'a, T> {
                self.0.wait_while(guard, condition).unwrap_or_else(PoisonError::into_inner)
            }

            pub(crate) fn wait_timeout<'a, T>(
                &self,
                guard: MutexGuard<'a, T>,
                timeout: std::time::Duration,
            ) -> MutexGuard<'a, T> {
                self.0.wait_timeout(guard, timeout).unwrap_or_else(PoisonError::into_inner).0
            }

            pub(crate) fn wait_timeout_while<'a, T>(
                &self,
                guard: MutexGuard<'a, T>,
                timeout: std::time::Duration,
                condition: impl FnMut(&mut T) -> bool,
            ) -> MutexGuard<'a, T> {
                let waited = self.0.wait_timeout_while(guard, timeout, condition);
                waited.unwrap_or_else(PoisonError::into_inner).0
            }
        }
    };
}
#[cfg(feature = "shuttle")]
pub(crate) use mutex_and_condvar;

mutex_and_condvar!(std);

#[derive(Debug, Default)]
pub(crate) struct RwLock<T>(std::sync::RwLock<T>);

impl<T> RwLock<T> {
    pub(crate) const fn new(value: T) -> Self {
        RwLock(std::sync::RwLock::new(value))
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a writer has the lock, or waits for it. A reader that holds it for long asks this to make way.
    #[cfg(feature = "program")]
    pub(crate) fn has_writer(&self) -> bool {
        matches!(self.0.try_read(), Err(std::sync::TryLockError::WouldBlock))
    }

    /// For optional work, which is skipped if the lock is held or poisoned.
    pub(crate) fn try_write(&self) -> Option<RwLockWriteGuard<'_, T>> {
        self.0.try_write().ok()
    }
}
