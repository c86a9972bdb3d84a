//! Reads records as they are stored, for backups.

use std::ops::Range;

use super::connection::Connection;
use super::{Client, ClientError};
use crate::log::{Frames, Offset};
use crate::wire::v1;

impl Client {
    /// The first frames of a range: at least one, unless it is empty or compacted. If a node can't read them from its
    /// disk, they come from another one.
    pub(crate) async fn frames(&self, range: Range<Offset>) -> Result<Frames, ClientError> {
        let error = match self.read_frames(range.clone()).await {
            Err(error) if ["corrupt", "damaged", "io"].contains(&error.code()) => error,
            result => return result,
        };
        for node in self.each_node() {
            if let Ok(frames) = node.read_frames(range.clone()).await {
                return Ok(frames);
            }
        }
        Err(error)
    }

    async fn read_frames(&self, range: Range<Offset>) -> Result<Frames, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let offset = range.start.0;
            let request = v1::ReadFramesRequest {
                log,
                log_id,
                offset,
                end_offset: range.end.0,
                accepts_compacted: true,
            };
            connection.logs.read_frames(request).await.map_err(Connection::explain)
        };
        let response = self.call_with_retries(call).await?;
        Ok(Frames {
            bytes: response.frames.into(),
            next: Offset(response.next_offset),
            starts_segment: response.starts_segment,
            previous_tag: response.previous_tag,
            compacted_to: Offset(response.compacted_to),
            purged_to: Offset(response.purged_to),
        })
    }
}
