//! Transactions of Kafka's producers: lists and aborts them, for operators.

use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::{Client, ClientError};
use crate::text::transaction_summary::TransactionSummary;
use crate::wire::v1;

impl Client {
    /// Lists the open transactions that this client may see, sorted by id; with `all`, also the ids that have none.
    pub(crate) async fn list_transactions(
        &self,
        all: bool,
    ) -> Result<Vec<TransactionSummary>, ClientError> {
        let client = self.unbound();
        let invalid = || self.error(AttemptFailure::Protocol("a log has no valid name".to_owned()));
        let mut transactions = Vec::new();
        let mut after = String::new();
        loop {
            let call = |mut connection: Connection| {
                let request = v1::ListTransactionsRequest { after: after.clone(), limit: 0, all };
                async move { connection.logs.list_transactions(request).await }
            };
            let page = client.call_with_retries(call).await?;
            for transaction in page.transactions {
                transactions.push(transaction.parse().ok_or_else(invalid)?);
            }
            if page.next_after <= after {
                return Ok(transactions);
            }
            after = page.next_after;
        }
    }

    /// Aborts the open transaction of an id, and fences its producer. After a lost response it isn't retried, since
    /// that could abort the transaction of the producer's successor.
    pub(crate) async fn abort_transaction(&self, id: &str) -> Result<(), ClientError> {
        let call = |mut connection: Connection| async move {
            let request = v1::AbortTransactionRequest { id: id.to_owned() };
            connection.logs.abort_transaction(request).await
        };
        self.unbound().change_once(call).await.map(drop)
    }
}
