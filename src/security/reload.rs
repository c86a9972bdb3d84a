//! Hot reload: values that are built from files, and rebuilt when their contents change.
//!
//! The contents are compared, not times or inodes, so a change is noticed however a file is replaced: written
//! over, renamed, restored with its old time, or by swapping a symbolic link above it, as Kubernetes does. The
//! files have some kilobytes, so reading them each second costs little.
//!
//! Invariants
//! - Readers take no lock, and only see values that were built without an error.
//! - Files that can't be used change nothing, except as [`FileSource::build_remainder`] says. They are logged once, not
//!   at each poll, and so is their recovery.

use std::fmt::Display;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use tokio::time::{MissedTickBehavior, interval};

use crate::locks::Mutex;

/// Files that a value is built from.
pub(super) trait FileSource: Send + Sync + 'static {
    /// The files' content, and any metadata that affects the value, such as permissions.
    type Contents: PartialEq + Send;
    type Value: Send + Sync + 'static;
    type Error: Display;

    /// The value's name in logs, such as "the server's certificate".
    fn name(&self) -> &'static str;
    fn read(&self) -> Result<Self::Contents, Self::Error>;
    fn build(&self, contents: &Self::Contents) -> Result<Self::Value, Self::Error>;

    /// The value that remains if `build` has rejected the contents because something was removed from them. It is used
    /// only if the next poll finds the same contents, since a file is also empty while it is being written.
    fn build_remainder(&self, _contents: &Self::Contents) -> Option<Self::Value> {
        None
    }
}

/// The result of comparing files with the current value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reload {
    /// The files match the current value.
    Unchanged,
    /// The files were invalid at the last poll, and now match the current value again.
    Restored,
    /// The files changed since the last poll, and were loaded.
    Reloaded,
    /// The files can't be used, for this reason. The current value stays, except for keys that were removed.
    Refused(String),
}

/// The value of some files. [`LiveValue::reload_if_changed`] keeps it up to date.
pub(super) struct LiveValue<S: FileSource> {
    source: S,
    value: ArcSwap<S::Value>,
    /// Why the last poll couldn't use the files. It is apart from `history`, so that a stalled disk holds up no report.
    rejection: ArcSwapOption<String>,
    /// Locked while the files are read, which readers of the value don't wait for.
    history: Mutex<History<S::Contents>>,
}

struct History<C> {
    /// The contents that the current value was built from, unless it is a remainder.
    loaded: Option<C>,
    /// The outcome of the last poll, if the files couldn't be used.
    rejected: Option<BadContents<C>>,
}

struct BadContents<C> {
    /// `None` if the files couldn't be read.
    contents: Option<C>,
    reason: String,
    /// Whether a second poll has found the same contents.
    is_confirmed: bool,
}

impl<S: FileSource> LiveValue<S> {
    pub(super) fn load(source: S) -> Result<LiveValue<S>, S::Error> {
        let loaded = source.read()?;
        let value = ArcSwap::from_pointee(source.build(&loaded)?);
        let history = Mutex::new(History { loaded: Some(loaded), rejected: None });
        Ok(LiveValue { source, value, rejection: ArcSwapOption::empty(), history })
    }

    pub(super) const fn source(&self) -> &S {
        &self.source
    }

    /// The current value.
    pub(super) fn get(&self) -> Guard<Arc<S::Value>> {
        self.value.load()
    }

    /// Why the files can't be used, if the last poll has rejected them.
    pub(super) fn rejection(&self) -> Option<String> {
        self.rejection.load_full().map(|reason| String::clone(&reason))
    }

    /// Reads the files, and builds a new value if their contents changed. Blocks on the disk, so async code
    /// must not call it.
    pub(super) fn reload_if_changed(&self) -> Reload {
        let mut history = self.history.lock();
        let reload = self.poll(&mut history);
        self.rejection.store(history.rejected.as_ref().map(|bad| Arc::new(bad.reason.clone())));
        reload
    }

    fn poll(&self, history: &mut History<S::Contents>) -> Reload {
        let name = self.source.name();
        let contents = match self.source.read() {
            Ok(contents) => contents,
            Err(error) => return history.reject(name, None, error.to_string()),
        };
        if history.loaded.as_ref() == Some(&contents) {
            if history.rejected.take().is_none() {
                return Reload::Unchanged;
            }
            tracing::info!("{name}: the files are valid again, and unchanged");
            return Reload::Restored;
        }
        if let Some(rejected) = &mut history.rejected
            && rejected.contents.as_ref() == Some(&contents)
        {
            if !mem::replace(&mut rejected.is_confirmed, true)
                && let Some(value) = self.source.build_remainder(&contents)
            {
                self.value.store(Arc::new(value));
                history.loaded = None;
                let reason = &rejected.reason;
                tracing::warn!(
                    "{name}: {reason}; from now on, only the files that can be used count"
                );
            }
            return Reload::Refused(rejected.reason.clone());
        }
        match self.source.build(&contents) {
            Ok(value) => {
                self.value.store(Arc::new(value));
                *history = History { loaded: Some(contents), rejected: None };
                tracing::info!("{name}: reloaded the changed files");
                Reload::Reloaded
            }
            Err(error) => history.reject(name, Some(contents), error.to_string()),
        }
    }
}

impl<C> History<C> {
    fn reject(&mut self, name: &str, contents: Option<C>, reason: String) -> Reload {
        if self.rejected.as_ref().is_none_or(|rejected| rejected.reason != reason) {
            tracing::warn!("{name}: {reason}; keeping the previous version");
        }
        self.rejected = Some(BadContents { contents, reason: reason.clone(), is_confirmed: false });
        Reload::Refused(reason)
    }
}

/// Calls `reload` each `period`, on a thread that may wait for a disk. Ends with the runtime, or when it is
/// dropped.
pub(crate) async fn reload_every<T: Send + 'static>(
    period: Duration,
    reload: impl Fn() -> T + Clone + Send + 'static,
) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if let Err(error) = tokio::task::spawn_blocking(reload.clone()).await {
            tracing::error!(%error, "can't check for changed files");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;
    use std::time::SystemTime;

    use super::*;

    /// A file that holds a number.
    struct NumberFile(PathBuf);

    impl FileSource for NumberFile {
        type Contents = String;
        type Value = u32;
        type Error = String;

        fn name(&self) -> &'static str {
            "the number"
        }

        fn read(&self) -> Result<String, String> {
            fs::read_to_string(&self.0).map_err(|error| error.to_string())
        }

        fn build(&self, text: &String) -> Result<u32, String> {
            text.trim().parse().map_err(|_| format!("`{text}` is not a number"))
        }
    }

    /// A directory with the file `number`, which holds 1, and its value.
    fn one() -> (tempfile::TempDir, PathBuf, LiveValue<NumberFile>) {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("number");
        fs::write(&path, "1").expect("written");
        let number = LiveValue::load(NumberFile(path.clone())).expect("a number");
        (dir, path, number)
    }

    #[test]
    fn a_change_takes_effect_and_a_touch_is_none() {
        let (_dir, path, number) = one();
        assert_eq!(number.reload_if_changed(), Reload::Unchanged);
        fs::write(&path, "2").expect("written");
        assert_eq!(number.reload_if_changed(), Reload::Reloaded);
        assert_eq!(**number.get(), 2);
        let file = fs::File::options().append(true).open(&path).expect("opened");
        file.set_modified(SystemTime::now() + Duration::from_secs(9)).expect("touched");
        assert_eq!(number.reload_if_changed(), Reload::Unchanged);
    }

    #[test]
    fn a_file_renamed_over_it_is_a_change() {
        let (dir, path, number) = one();
        fs::write(dir.path().join("new"), "3").expect("written");
        fs::rename(dir.path().join("new"), &path).expect("renamed");
        assert_eq!(number.reload_if_changed(), Reload::Reloaded);
        assert_eq!(**number.get(), 3);
    }

    #[test]
    fn a_bad_file_changes_nothing_until_it_is_good_again() {
        let (_dir, path, number) = one();
        fs::write(&path, "one").expect("written");
        let rejected = Reload::Refused("`one` is not a number".into());
        assert_eq!(number.reload_if_changed(), rejected);
        assert_eq!(number.reload_if_changed(), rejected);
        assert_eq!(number.rejection().as_deref(), Some("`one` is not a number"));
        fs::remove_file(&path).expect("removed");
        assert!(matches!(number.reload_if_changed(), Reload::Refused(_)));
        assert_eq!(**number.get(), 1);
        fs::write(&path, "1").expect("written");
        assert_eq!(number.reload_if_changed(), Reload::Restored);
        assert_eq!(number.rejection(), None);
        assert_eq!(number.reload_if_changed(), Reload::Unchanged);
    }
}
