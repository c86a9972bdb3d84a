//! Lists the transactions that a caller of `log.v1.Logs` may see.

use tokio::task::spawn_blocking;
use tonic::Request;

use super::target;
use crate::log::Catalog;
use crate::server::admission::Need;
use crate::server::caller::Caller;
use crate::service::{Logs, ServiceError};
use crate::text::transaction_summary::TransactionSummary;
use crate::wire::v1;

/// The most ids in a page.
const MAX_IDS: u32 = 1000;

/// A page ends once its transactions name this many logs and groups.
const MAX_NAMES: usize = 10_000;

pub(super) async fn list(
    logs: &Logs,
    request: Request<v1::ListTransactionsRequest>,
) -> Result<v1::ListTransactionsResponse, ServiceError> {
    let caller = target::caller(&request);
    let catalog = logs.list_transactions().await?;
    // A caller that may see few ids has the ACL checked for all of them.
    let page = spawn_blocking(move || page(&catalog, request.get_ref(), &caller)).await;
    page.map_err(ServiceError::internal)
}

fn page(
    catalog: &Catalog,
    request: &v1::ListTransactionsRequest,
    caller: &Caller,
) -> v1::ListTransactionsResponse {
    let limit = if request.limit == 0 { MAX_IDS } else { request.limit.min(MAX_IDS) };
    let mut page = v1::ListTransactionsResponse::default();
    let mut n_names = 0;
    let ids = catalog.transactions_after(&request.after);
    let wanted = ids.filter(|(_, state)| request.all || state.open.is_some());
    for (id, state) in wanted.filter(|(id, _)| caller.may_see_transaction(id)) {
        if page.transactions.len() == limit as usize || n_names >= MAX_NAMES {
            page.next_after = page.transactions.last().map(|it| it.id.clone()).unwrap_or_default();
            break;
        }
        let mut summary = TransactionSummary::of(catalog, id, state);
        summary.logs.retain(|(log, _)| caller.may_see(log));
        summary.groups.retain(|group| caller.may_in_group(group, Need::SeeGroup));
        n_names += summary.logs.len() + summary.groups.len();
        page.transactions.push(summary.into());
    }
    page
}
