//! The cursors of a client's log.

use tonic::{Response, Status};

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::{CursorStatus, CursorUpdate, Expected, LogEntry, Offset};
use crate::wire::codec::MAX_CURSORS;
use crate::wire::v1::{self, cursor_update};

impl Client {
    /// Lists the cursors of the log, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_log` or `catalog_damaged`; or no response in time.
    pub async fn cursors(&self) -> Result<Vec<CursorStatus>, ClientError> {
        self.list_cursors("").await
    }

    /// Reads a cursor; `None` if there is none of this name.
    ///
    /// # Errors
    /// The errors of [`Client::cursors`].
    pub async fn cursor(&self, name: &str) -> Result<Option<CursorStatus>, ClientError> {
        match self.list_cursors(name).await {
            Err(error) if error.stable_code() == StableCode::NoSuchCursor => Ok(None),
            listed => Ok(listed?.into_iter().find(|status| status.cursor.name == name)),
        }
    }

    async fn list_cursors(&self, only: &str) -> Result<Vec<CursorStatus>, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::ListCursorsRequest { log, log_id, only: only.to_owned() };
            connection.logs.list_cursors(request).await
        };
        Ok(self.call_with_retries(call).await?.cursors.into_iter().map(Into::into).collect())
    }

    /// Creates or moves a cursor, durably. If a response is lost, and the retry finds the cursor at the new offset,
    /// that counts as success. If it expects an offset and finds yet another one, the error is `answer_lost`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `cursor_mismatch`, `offset_out_of_range` or `bad_cursor`. After a timeout or a
    /// lost connection it may be set.
    pub async fn set_cursor(&self, update: CursorUpdate) -> Result<CursorStatus, ClientError> {
        let call = |connection: Connection| {
            let (log, log_id) = connection.log_and_id();
            send_updates(connection, vec![message_of(log, log_id, &update)])
        };
        let cursor = match self.change(call, |refusal| is_there(refusal, &update)).await? {
            Some(mut response) => response.cursors.pop().map(Into::into),
            None => self.cursor(&update.name).await?,
        };
        cursor.ok_or_else(|| self.error(AttemptFailure::Protocol("it has no cursor".to_owned())))
    }

    /// Sets cursors of any logs. Those that fit into one request are set all or none.
    pub(crate) async fn set_cursors(
        &self,
        updates: &[(&LogEntry, CursorUpdate)],
    ) -> Result<(), ClientError> {
        for part in updates.chunks(MAX_CURSORS) {
            let messages = part
                .iter()
                .map(|(log, update)| message_of(log.name.to_string(), log.id.to_string(), update));
            let call = |connection| send_updates(connection, messages.clone().collect());
            // A server names the first cursor that isn't where it is expected.
            let first = part.iter().find(|(_, update)| update.expected != Expected::Any);
            self.change(call, |refusal| first.is_some_and(|(_, update)| is_there(refusal, update)))
                .await?;
        }
        Ok(())
    }

    /// Deletes a cursor, durably. With `expected`, only if it is at that offset.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with `no_such_cursor` or `cursor_mismatch`. After a timeout or a lost connection it may
    /// be deleted.
    pub async fn delete_cursor(
        &self,
        name: &str,
        expected: Option<Offset>,
    ) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let expected_offset = expected.map(|offset| offset.0);
            let request =
                v1::DeleteCursorRequest { log, log_id, cursor: name.to_owned(), expected_offset };
            connection.logs.delete_cursor(request).await
        };
        self.change(call, |refusal| refusal.stable_code() == StableCode::NoSuchCursor)
            .await
            .map(drop)
    }
}

fn message_of(log: String, log_id: String, update: &CursorUpdate) -> v1::CursorUpdate {
    let expected = match update.expected {
        Expected::Any => None,
        Expected::Absent => Some(cursor_update::Expected::ExpectNone(true)),
        Expected::At(offset) => Some(cursor_update::Expected::ExpectedOffset(offset.0)),
    };
    let CursorUpdate { name: cursor, offset: Offset(offset), note, hold, .. } = update.clone();
    v1::CursorUpdate { log, log_id, cursor, offset, expected, note, hold }
}

async fn send_updates(
    mut connection: Connection,
    cursors: Vec<v1::CursorUpdate>,
) -> Result<Response<v1::SetCursorsResponse>, Status> {
    connection.logs.set_cursors(v1::SetCursorsRequest { cursors }).await
}

/// Whether a rejection says that the cursor is already where the update would move it.
fn is_there(refusal: &Refusal, update: &CursorUpdate) -> bool {
    refusal.stable_code() == StableCode::CursorMismatch
        && refusal.number("actual") == Some(update.offset.0)
}
