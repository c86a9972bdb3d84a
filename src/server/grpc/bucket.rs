//! The methods of `log.v1.Logs` for a server's bucket, with their permissions.

use tonic::{Request, Response, Status};

use super::target;
use crate::server::admission::{Action, Need};
use crate::service::audit::Event;
use crate::service::{BucketAction, LogRegistry};
use crate::wire::v1;

pub(super) async fn ask(
    logs: &LogRegistry,
    request: Request<v1::BucketRequest>,
    action: BucketAction,
) -> Result<Response<v1::BucketStatus>, Status> {
    if action != BucketAction::Status {
        target::caller(&request).require_for_all(Need::InFile(Action::Admin))?;
    }
    let asked = async { logs.set()?.backend.ask_bucket(action).await };
    let event = (action == BucketAction::TakeOver).then(Event::bucket_taken_over);
    let asked = target::actor(&request).record(event, asked).await;
    Ok(Response::new(asked?.into()))
}

pub(super) async fn preview_takeover(
    logs: &LogRegistry,
    request: Request<v1::BucketRequest>,
) -> Result<Response<v1::TakeOverPreview>, Status> {
    target::caller(&request).require_for_all(Need::InFile(Action::Admin))?;
    let effects = logs.set()?.preview_takeover().await?;
    Ok(Response::new(v1::TakeOverPreview { effects }))
}
