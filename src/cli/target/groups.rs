//! Lists, describes, resets and deletes the consumer groups of a target.

use super::Target;
use super::directory::Directory;
use crate::cli::reporting::failure::Failure;
use crate::log::{
    Catalog, Change, Destination, GroupChange, GroupReader, GroupReset, GroupStatus, GroupSummary,
    LogEntry, LogError, LogName, ResetOptions, ResetPlan, ResetTo,
};

impl Target {
    pub(crate) fn groups(&self) -> Result<Vec<GroupSummary>, Failure> {
        match self {
            Target::Directory(dir) => dir.read_groups(|catalog, mut reader| {
                Ok(catalog.group_names("").map(|name| reader.summary(name)).collect())
            }),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_groups()),
        }
    }

    pub(crate) fn group(&self, name: &str) -> Result<GroupStatus, Failure> {
        match self {
            Target::Directory(dir) => dir.read_groups(|_, mut reader| Ok(reader.status(name)?)),
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.describe_group(name)),
        }
    }

    pub(crate) fn reset_group(
        &self,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, Failure> {
        match self {
            Target::Directory(dir) => {
                Ok(dir.reset_group(&*dir.standalone_catalog()?, name, topic, options)?)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.reset_group(name, topic, options)),
        }
    }

    pub(crate) fn delete_group(&self, name: &str, force: bool) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                let logs = dir.standalone_catalog()?.logs_of_group(name).map_err(LogError::from)?;
                dir.catalog()?.change_cursors(&Change::Group(
                    name.into(),
                    GroupChange::Delete { logs, force },
                ))?;
                Ok(())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.delete_group(name, force)),
        }
    }

    pub(crate) fn delete_group_offsets(
        &self,
        name: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                let change = dir.standalone_catalog()?.plan_offset_deletion(name, topic, force);
                dir.catalog()?.change_cursors(&change.map_err(LogError::from)?)?;
                Ok(())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                server.call(server.client.delete_group_offsets(name, topic, force))
            }
        }
    }
}

impl Directory {
    fn read_groups<T>(
        &self,
        read: impl FnOnce(&Catalog, GroupReader<'_>) -> Result<T, LogError>,
    ) -> Result<T, Failure> {
        let catalog = self.standalone_catalog()?;
        let offsets_of = |log: &LogEntry| {
            let reader = self.refreshed(log)?;
            let start = log.eviction.first_retained(reader.first_readable());
            Ok((start..reader.append_offset(), reader.gaps()))
        };
        Ok(read(&catalog, GroupReader::new(&catalog, &offsets_of, &|_| true))?)
    }

    fn reset_group(
        &self,
        catalog: &Catalog,
        name: &str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<GroupReset, LogError> {
        let (mut plan, logs) = ResetPlan::begin(catalog, name, topic, options)?;
        for log in logs {
            let reader = self.refreshed(log)?;
            let end = match options.to {
                ResetTo::End => reader.stable_offset(),
                _ => reader.append_offset(),
            };
            let offset = match plan.destination(log, reader.log_start()?..end) {
                Destination::Offset(offset) => offset,
                Destination::Time(timestamp_us) => reader.offset_at_time(timestamp_us)?,
            };
            if !options.dry_run {
                reader.sync_before(offset)?;
            }
            plan.add(log, offset, reader.append_offset(), &reader.gaps());
        }
        let (change, reset) = plan.finish();
        if !options.dry_run {
            self.catalog()?.change_cursors(&change)?;
        }
        Ok(reset)
    }
}
