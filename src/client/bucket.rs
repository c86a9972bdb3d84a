//! Asks a server about its bucket, for operators.

use std::time::Duration;

use super::connection::Connection;
use super::{Client, ClientError};
use crate::service::{BucketAction, BucketStatus};
use crate::wire::v1;

/// A flush takes as long as its uploads. Keepalive pings notice a server that has gone.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

impl Client {
    /// Passes a request to the writer of the bucket, and returns the status after it. Each can safely be repeated.
    pub(crate) async fn ask_bucket(
        &self,
        action: BucketAction,
    ) -> Result<BucketStatus, ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::BucketRequest {};
            match action {
                BucketAction::Status => connection.logs.get_bucket(request).await,
                BucketAction::Flush => connection.logs.flush_bucket(request).await,
                BucketAction::TakeOver => connection.logs.take_over_bucket(request).await,
                BucketAction::Confirm => connection.logs.confirm_bucket(request).await,
            }
        };
        let timeout =
            if action == BucketAction::Status { self.call_timeout() } else { UPLOAD_TIMEOUT };
        self.unbound().with_call_timeout(timeout).call_with_retries(call).await.map(Into::into)
    }

    /// What a takeover would drop, as sentences for an operator.
    pub(crate) async fn preview_takeover(&self) -> Result<Vec<String>, ClientError> {
        let call = |mut connection: Connection| async move {
            connection.logs.preview_take_over(v1::BucketRequest {}).await
        };
        Ok(self.unbound().call_with_retries(call).await?.effects)
    }
}
