//! What a restore settles with the server before it sends anything: permissions, retention and disk space.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::directory::SourceDir;
use super::error::RestoreError;
use super::options::Options;
use super::server::Server;
use crate::client::ClientError;
use crate::error::StableCode;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::retained::ServerRetention;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{CatalogError, LogName, LogSettings, Offset};
use crate::service::Retention;
use crate::text::time::now_us;
use crate::text::words::named;
use crate::wire::v1::{CheckRestoreResponse, RestoreDisk};

/// How long a restore waits for disk space, and how often it asks. The nodes of a cluster take a few seconds to free
/// the space of a topic that has just been deleted.
const ROOM_WAIT: Duration = Duration::from_secs(8);
const ROOM_PAUSE: Duration = Duration::from_millis(500);

/// The offsets of a log that aren't sent, because retention would remove their records at once.
pub(crate) type LeftOut = (LogName, Range<Offset>);

pub(crate) struct RestorePlan<'a> {
    pub(super) server: &'a dyn Server,
    pub(super) options: &'a Options,
    /// The server's response to the first check.
    pub(super) checked: CheckRestoreResponse,
    /// Whether the server has found records beyond its retention, and the user accepts their loss.
    loses_records: bool,
}

impl<'a> RestorePlan<'a> {
    /// Asks the server whether it would take these logs.
    pub(crate) fn check(
        server: &'a dyn Server,
        logs: &[RestoredLog],
        options: &'a Options,
    ) -> Result<RestorePlan<'a>, RestoreError> {
        let checked = CheckRestoreResponse::default();
        let mut plan = RestorePlan { server, options, checked, loses_records: false };
        plan.checked =
            plan.with_consent(|accepts_loss| server.check_restore(logs, accepts_loss))?;
        if !plan.checked.guards_clients && logs.iter().any(|log| log.entry.is_replacement) {
            return Err(RestoreError::OlderNode);
        }
        match plan.existing_topics().first() {
            Some(name) if !options.is_dry_run => {
                Err(CatalogError::TopicExists { name: name.clone() }.into())
            }
            _ => Ok(plan),
        }
    }

    pub(crate) fn existing_topics(&self) -> &[String] {
        &self.checked.existing_topics
    }

    /// Whether retention is going to remove restored records at once.
    pub(crate) const fn loses_records(&self) -> bool {
        self.loses_records
    }

    /// The server's own size limit.
    pub(super) const fn server_limit(&self) -> Option<u64> {
        self.checked.retain_bytes
    }

    /// Stages the logs, and gives them their new ids. Returns the server's own size limit.
    pub(super) fn begin(&mut self, logs: &mut [RestoredLog]) -> Result<Option<u64>, RestoreError> {
        let server = self.server;
        self.with_consent(|accepts_loss| server.begin_restore(&mut *logs, accepts_loss))
    }

    /// Makes a call that fails for records beyond the server's retention, unless it accepts their loss.
    fn with_consent<T>(
        &mut self,
        mut call: impl FnMut(bool) -> Result<T, ClientError>,
    ) -> Result<T, RestoreError> {
        match call(self.loses_records).map_err(RestoreError::Step) {
            // The flag may have been given for another reason, so the loss is never silent.
            Err(error) if self.options.accepts_loss && error.is(StableCode::BeyondRetention) => {
                tracing::warn!("{error}; other partitions may lose records, too");
                self.loses_records = true;
                call(true).map_err(RestoreError::Step)
            }
            result => result,
        }
    }

    /// The retention that the server applies to a log with these settings.
    pub(crate) fn retention_of(&self, settings: &LogSettings) -> Retention {
        let max_age = self.checked.retain_age_ms.map(Duration::from_millis);
        Retention { max_age, max_bytes: self.checked.retain_bytes }.with(settings)
    }

    /// Lets each log begin after the records that the server would remove at once, if their loss is accepted.
    pub(super) fn leave_out_expired(
        &self,
        backup: SourceDir<'_>,
        sources: &mut [SourceLog],
    ) -> Result<Vec<LeftOut>, RestoreError> {
        let mut left_out = Vec::new();
        let checked = &self.checked;
        if !self.loses_records {
            return Ok(left_out);
        }
        for source in sources {
            let Retention { max_age, max_bytes } =
                self.retention_of(&source.restored.entry.settings);
            let retention = ServerRetention {
                // A clock that is ahead on only one of the two machines costs no records.
                now_us: checked.time_us.min(now_us()),
                max_age_us: max_age.map(|age| age.as_micros().try_into().unwrap_or(u64::MAX)),
                max_bytes,
                hold_bytes: checked.hold_bytes,
                compresses: checked.compresses,
            };
            let offsets = backup.read(|dir| source.leave_out_expired(dir, &retention))?;
            if !offsets.is_empty() {
                left_out.push((source.restored.entry.name.clone(), offsets));
            }
        }
        Ok(left_out)
    }

    /// Fails unless the logs, which take `n_bytes`, fit on every disk. Topics that have their names don't count, unless
    /// the logs are their replacements.
    pub(super) fn check_room(
        &self,
        logs: &[RestoredLog],
        n_bytes: u64,
    ) -> Result<(), RestoreError> {
        let checked = &self.checked;
        let mut unchecked = self.server.node_names().unwrap_or_default();
        unchecked.retain(|name| checked.disks.iter().all(|disk| disk.node != *name));
        if let Some(nodes) = named("node", &unchecked) {
            tracing::warn!(
                "{nodes}: no recent report of the disk, so the restore may not fit there"
            );
        }
        let deadline = Instant::now() + ROOM_WAIT;
        let mut fits = check_disks(checked, n_bytes);
        while fits.is_err() && !self.options.is_dry_run && Instant::now() < deadline {
            self.server.wait(ROOM_PAUSE);
            let checked = self.server.check_restore(logs, true);
            fits = check_disks(&checked.map_err(RestoreError::Step)?, n_bytes);
        }
        Ok(fits?)
    }
}

fn check_disks(checked: &CheckRestoreResponse, n_bytes: u64) -> Result<(), CatalogError> {
    checked.disks.iter().try_for_each(|disk| {
        let room_bytes = disk.room_bytes.saturating_add_unsigned(checked.existing_bytes);
        RestoreDisk { room_bytes, ..disk.clone() }.check(n_bytes)
    })
}
