//! The result of a change of one log, as the tail stores it.

use crate::log::catalog::codec;
use crate::log::catalog::definition::Definition;
use crate::log::catalog::settings::LogSettings;
use crate::log::catalog::state::Catalog;
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::types::{LogId, LogName};

pub(super) const CONTRADICTION: DecodeError =
    DecodeError::Damage("its items contradict each other");

#[derive(Clone, Debug)]
pub(in crate::log::catalog) enum LogEdit {
    Create(LogName, LogId, LogSettings),
    Configure(LogName, LogSettings),
    Define(LogName, Definition),
    /// Removes the log with its cursors, and marks its id as deleted.
    Delete(LogName),
    /// Drops the mark of a deleted log.
    Forget(LogId),
}

impl LogEdit {
    pub(super) fn write(&self, message: &mut MessageWriter) {
        if let LogEdit::Create(name, ..)
        | LogEdit::Configure(name, _)
        | LogEdit::Define(name, _)
        | LogEdit::Delete(name) = self
        {
            message.bytes(2, name.as_str().as_bytes());
        }
        match self {
            LogEdit::Create(_, id, settings) => message.message(10, |message| {
                message.fixed_64(1, id.0);
                codec::write_settings(message, settings);
            }),
            LogEdit::Configure(_, settings) => {
                message.message(11, |message| codec::write_settings(message, settings));
            }
            LogEdit::Delete(_) => message.number(12, 1),
            LogEdit::Forget(id) => message.message(13, |message| message.fixed_64(1, id.0)),
            LogEdit::Define(_, definition) => {
                message.message(14, |message| codec::write_definition(message, definition));
            }
        }
    }

    /// Reads the rest of a change, which has named `log`. Returns `None` if it is of another kind.
    pub(super) fn read(
        log: Option<LogName>,
        message: &mut MessageReader<'_>,
    ) -> Result<Option<LogEdit>, DecodeError> {
        let created = message.message(10, |message| {
            Ok((LogId(message.fixed_64(1)?), codec::read_settings(message)?))
        })?;
        let configured = message.message(11, codec::read_settings)?;
        let is_deleted = message.flag(12)?;
        let forgotten = message.message(13, |message| message.fixed_64(1).map(LogId))?;
        let defined = message.message(14, codec::read_definition)?;
        let edit = match (log, created, configured, is_deleted, forgotten, defined) {
            (_, None, None, false, None, None) => return Ok(None),
            (Some(log), ..) if log.is_default() => Err(MALFORMED),
            (Some(log), Some((id, settings)), None, false, None, None) => {
                Ok(LogEdit::Create(log, id, settings))
            }
            (Some(log), None, Some(settings), false, None, None) => {
                Ok(LogEdit::Configure(log, settings))
            }
            (Some(log), None, None, true, None, None) => Ok(LogEdit::Delete(log)),
            (None, None, None, false, Some(id), None) => Ok(LogEdit::Forget(id)),
            (Some(log), None, None, false, None, Some(definition)) => {
                Ok(LogEdit::Define(log, definition))
            }
            _ => Err(MALFORMED),
        };
        edit.map(Some)
    }

    pub(super) fn apply(self, catalog: &mut Catalog) -> Result<(), DecodeError> {
        match self {
            LogEdit::Create(name, ..) if catalog.get(&name).is_ok() => return Err(CONTRADICTION),
            LogEdit::Create(name, id, settings) => {
                catalog.put_log(name, id, settings);
                catalog.unmark_deleted(id);
            }
            LogEdit::Configure(name, settings) => {
                catalog.get(&name).map_err(|_| CONTRADICTION)?;
                catalog.put_settings(&name, settings);
            }
            LogEdit::Define(name, definition) => {
                catalog.get(&name).map_err(|_| CONTRADICTION)?;
                catalog.put_definition(&name, definition);
            }
            LogEdit::Delete(name) => {
                let id = catalog.get(&name).map_err(|_| CONTRADICTION)?.id;
                catalog.remove_log(&name);
                catalog.mark_deleted(id);
            }
            LogEdit::Forget(id) => catalog.unmark_deleted(id),
        }
        Ok(())
    }
}
