//! Lists and aborts the transactions of a target.

use super::Target;
use crate::cli::reporting::failure::Failure;
use crate::log::{Ballast, Change, TransactionChange};
use crate::text::transaction_summary::TransactionSummary;

impl Target {
    /// The open transactions that the caller may see, sorted by id; with `all`, also the ids that have none.
    pub(crate) fn transactions(&self, all: bool) -> Result<Vec<TransactionSummary>, Failure> {
        match self {
            Target::Directory(dir) => {
                let catalog = dir.standalone_catalog()?;
                let ids = catalog.transactions_after("");
                let wanted = ids.filter(|(_, state)| all || state.open.is_some());
                Ok(wanted.map(|(id, state)| TransactionSummary::of(&catalog, id, state)).collect())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.list_transactions(all)),
        }
    }

    /// Aborts the open transaction of an id, and fences its producer.
    pub(crate) fn abort_transaction(&self, id: &str) -> Result<(), Failure> {
        match self {
            Target::Directory(dir) => {
                dir.standalone_catalog()?;
                let change = Change::Transaction(id.to_owned(), TransactionChange::abort_any());
                // The lock keeps a server out, whose logs wouldn't learn of the abort.
                dir.change(None, |logs| {
                    let file = &logs.catalog().file;
                    // On a full disk, the server's ballast makes room for the change.
                    Ballast::of_catalog(file)
                        .retry_keeping(0, || file.change(change.clone()))
                        .map(drop)
                })
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.client.abort_transaction(id)),
        }
    }
}
