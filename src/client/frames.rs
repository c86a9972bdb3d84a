//! Reads records as they are stored, for backups.

use std::ops::Range;

use super::connection::Connection;
use super::{Client, ClientError};
use crate::error::StableCode;
use crate::log::{FrameForm, Frames, Offset};
use crate::wire::v1;

/// How many large responses a backup waits for at once. `src/backup/pass/lanes.rs` sets that limit.
const MAX_LARGE_TRANSFERS: u32 = 4;

impl Client {
    /// The first frames of a range: at least one, unless it is empty or compacted. If a node can't read them from its
    /// disk, they come from another one.
    pub(crate) async fn frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ClientError> {
        let error = match self.read_frames(range.clone(), form).await {
            Err(error)
                if [StableCode::Corrupt, StableCode::Damaged, StableCode::Io]
                    .contains(&error.stable_code()) =>
            {
                error
            }
            result => return result,
        };
        for node in self.each_node() {
            if let Ok(frames) = node.read_frames(range.clone(), form).await {
                return Ok(frames);
            }
        }
        Err(error)
    }

    /// The saved producer table of a log that has reached `end`. It is empty if the server has none.
    pub(crate) async fn saved_producers(&self, end: Offset) -> Result<Vec<u8>, ClientError> {
        Ok(self.request_frames(end..end, FrameForm::Expanded, true).await?.producers.into())
    }

    async fn read_frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ClientError> {
        // Only a backup asks for whole batches, and several of its transfers share the connection.
        let n_sharing = if form == FrameForm::Expanded { 1 } else { MAX_LARGE_TRANSFERS };
        let client = self.with_call_timeout(self.call_timeout().saturating_mul(n_sharing));
        let response = client.request_frames(range, form, false).await?;
        Ok(Frames {
            bytes: response.frames.into(),
            next: Offset(response.next_offset),
            starts_segment: response.starts_segment,
            previous_tag: response.previous_tag,
            compacted_to: Offset(response.compacted_to),
            purged_to: Offset(response.purged_to),
            lost_to: Offset(response.lost_to),
            ends_segment: false,
            highest_transaction: response.highest_number,
            has_batches: response.has_batches,
            is_compressed: response.compressed,
            needs_compression: response.from_batches,
            count: response.counted_bytes,
            segment: response.segment_offset.map(Offset),
            blocks: Vec::new(),
        })
    }

    async fn request_frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
        with_producers: bool,
    ) -> Result<v1::ReadFramesResponse, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::ReadFramesRequest {
                log,
                log_id,
                offset: range.start.0,
                end_offset: range.end.0,
                accepts_compacted: true,
                with_producers,
                accepts_transactions: true,
                accepts_batches: form != FrameForm::Expanded,
                accepts_fast_codecs: form == FrameForm::WholeBatches,
                only_missing_files: false,
            };
            connection.logs.read_frames(request).await
        };
        self.call_with_retries(call).await
    }
}
