//! Writes that wait for room on a full disk. For the others this member is then one whose disk hangs, and it goes on by
//! itself. openraft would stop for good after an error.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::super::machine::may_sleep;
use super::shared_log::{SharedLog, blocking};
use crate::log::LogError;
use crate::log::member::MemberLog;

/// How often to try again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What the disk of a member has no room for.
#[derive(Clone, Debug, Default)]
pub(super) struct Room(Arc<(Mutex<State>, Condvar)>);

#[derive(Debug, Default)]
struct State {
    /// The first error for want of room. It stays until a write or a look at the disk finds some, while no other write waits.
    shortage: Option<LogError>,
    n_waiting: usize,
    /// Whether the member stops, and nothing is tried again.
    is_given_up: bool,
}

impl Room {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What there was no room for, if there hasn't been any since.
    pub(super) fn shortage(&self) -> Option<LogError> {
        self.state().shortage.clone()
    }

    /// Whether a write waits for room. openraft answers nothing then.
    pub(super) fn is_awaited(&self) -> bool {
        self.state().n_waiting > 0
    }

    /// Takes note of whether the disk had room for a write.
    fn note<T>(&self, written: &Result<T, LogError>) {
        let mut state = self.state();
        match written {
            // What others wait for may be more.
            Ok(_) if state.n_waiting > 0 => {}
            Ok(_) => {
                if state.shortage.take().is_some() {
                    tracing::info!("there is room on the disk again");
                }
            }
            Err(error) if error.is_full_disk() && state.shortage.is_none() => {
                tracing::error!("{error}; nothing is written until there is room");
                state.shortage = Some(error.clone());
            }
            Err(_) => {}
        }
    }

    /// Ends all waits: their writes fail.
    pub(super) fn give_up(&self) {
        self.state().is_given_up = true;
        self.0.1.notify_all();
    }

    /// Waits until it's time to try again. Returns whether to do so.
    fn wait(&self) -> bool {
        let goes_on = |state: &mut State| !state.is_given_up;
        let waited = self.0.1.wait_timeout_while(self.state(), RETRY_INTERVAL, goes_on);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.is_given_up
    }
}

impl SharedLog {
    /// Makes a call that writes. If the disk has no room for it, it is made again until there is some. So it has to be one
    /// that finds out how far it came.
    pub(super) fn write<T>(
        &self,
        mut call: impl FnMut(&MemberLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let lacks_room = |written: &Result<T, LogError>| match written {
            Err(error) => error.is_full_disk() && self.member.lasting_refusal().is_none(),
            Ok(_) => false,
        };
        let mut written = call(&self.member);
        if lacks_room(&written) && may_sleep() {
            // Counted first, so that no other write takes the shortage for over.
            self.room.state().n_waiting += 1;
            self.room.note(&written);
            self.waits.during(|| {
                while lacks_room(&written) && self.room.wait() {
                    written = match self.member.resume() {
                        Err(error) if !error.is_full_disk() => Err(error),
                        // There may be room for this call, though not for all that was refused.
                        _ => call(&self.member),
                    };
                }
            });
            self.room.state().n_waiting -= 1;
        }
        // What needs little room may succeed while records are still refused. Without a shortage the log isn't asked: its answer
        // waits for the write that is under way.
        let is_over = || self.room.shortage().is_some() && self.member.refusal().is_none();
        if written.is_ok() && is_over() {
            self.room.note(&written);
        }
        written
    }

    /// Looks whether there is room again for what was refused, unless a write does that.
    ///
    /// # Errors
    /// Room doesn't help any more: the log has to be opened again.
    pub(super) async fn look_for_room(&self) -> io::Result<()> {
        if self.room.is_awaited() || self.room.shortage().is_none() {
            return Ok(());
        }
        let log = self.clone();
        let looked = blocking(&self.member, move |member| {
            log.room.note(&member.resume());
            member.lasting_refusal().map_or(Ok(()), Err)
        });
        // While there is a shortage, appends are refused before openraft could find out that the log has failed.
        looked.await.inspect_err(|_| self.room.state().shortage = None)
    }

    /// Like [`SharedLog::write`], on a thread that may wait for a device.
    pub(super) async fn write_blocking<T: Send + 'static>(
        &self,
        call: impl FnMut(&MemberLog) -> Result<T, LogError> + Send + 'static,
    ) -> io::Result<T> {
        let log = self.clone();
        blocking(&self.member, move |_| log.write(call)).await
    }
}
