//! How the APIs for ACLs and users read and change what is stored. Their handlers check the caller's permission.

use std::sync::Arc;

use crate::log::access::{AccessChange, AccessOutcome, StoredAccess};
use crate::server::admission::Need;
use crate::server::kafka::call::Call;
use crate::server::kafka::failure::of_controller;
use crate::wire::kafka::error_code::{self as code, Failure};

/// The rules and users with every change that was acknowledged before the request, so that tools see no drift.
pub(super) async fn confirmed(call: &Call<'_>) -> Result<Arc<StoredAccess>, Failure> {
    Ok(Arc::clone(call.catalog().await.map_err(of_controller)?.access()))
}

/// Returns an outcome for each entry, once this server goes by the change.
pub(super) async fn change(
    call: &Call<'_>,
    change: AccessChange,
) -> Result<Vec<AccessOutcome>, Failure> {
    if change.n_entries() == 0 {
        return Ok(Vec::new());
    }
    let catalog = call.catalog().await.map_err(of_controller)?;

    // That wait may have brought in the caller's own revocation, which this change could undo for good.
    call.check_cluster(Need::ChangeAccess)?;
    if call.caller.session.as_ref().is_some_and(|session| session.check().is_err()) {
        return Err(code::CLUSTER_AUTHORIZATION_FAILED.because("the caller's login has ended"));
    }

    call.set.change_access(&call.actor(), &catalog, change).await.map_err(of_controller)
}
