//! Keeps files open for a thread that must not wait for the disk. Closing the last handle of a removed file frees its
//! blocks, so another thread has to do that.

use std::ops::Deref;
use std::sync::Arc;
use std::thread;

/// A shared value. If this turns out to be the last reference, a new thread drops the value.
pub(in crate::log) struct DroppedElsewhere<T: Send + 'static>(Option<Arc<T>>);

impl<T: Send + 'static> DroppedElsewhere<T> {
    pub(in crate::log) const fn new(value: Arc<T>) -> Self {
        DroppedElsewhere(Some(value))
    }
}

impl<T: Send + 'static> Deref for DroppedElsewhere<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only `drop` takes the value")
    }
}

impl<T: Send + 'static> Drop for DroppedElsewhere<T> {
    fn drop(&mut self) {
        if let Some(last) = self.0.take().and_then(Arc::into_inner) {
            // Without a thread, the value is dropped here after all.
            let _ = thread::Builder::new().name("proglog-close".to_owned()).spawn(|| drop(last));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};
    use std::thread::ThreadId;

    use super::*;

    struct Reporter(Sender<ThreadId>);

    impl Drop for Reporter {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).expect("the test waits");
        }
    }

    #[test]
    fn the_last_reference_is_dropped_on_another_thread() {
        let (sender, dropped_on) = channel();
        drop(DroppedElsewhere::new(Arc::new(Reporter(sender))));
        assert_ne!(dropped_on.recv().expect("a thread"), thread::current().id());
    }
}
