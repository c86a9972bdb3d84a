//! The known damage in the files that a server's next start needs, apart from the segments of its logs. It isn't saved,
//! because the scrub checks those files soon after each start.

use crate::locks::Mutex;
use crate::log::FileFault;

#[derive(Debug, Default)]
pub(crate) struct FileFaults(Mutex<Vec<FileFault>>);

impl FileFaults {
    pub(crate) fn all(&self) -> Vec<FileFault> {
        self.0.lock().clone()
    }

    /// Takes the result of a check, and logs what has changed.
    pub(crate) fn replace(&self, found: Vec<FileFault>) {
        let mut known = self.0.lock();
        for new in found.iter().filter(|new| known.iter().all(|old| old.path != new.path)) {
            tracing::error!("{}", new.message);
        }
        for old in known.iter().filter(|old| found.iter().all(|new| new.path != old.path)) {
            tracing::warn!("{} was damaged, and is now sound or gone", old.path.display());
        }
        *known = found;
    }
}
