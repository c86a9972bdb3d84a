//! The series of a server's transactions.

use std::fmt;

use super::collectors::Scrape;

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionEnd {
    Commit,
    /// The producer aborted its transaction.
    Abort,
    /// The producer started again, or another one started with the same transactional id.
    Restart,
    Timeout,
    Operator,
}

/// The transactions of a server at one moment.
#[derive(Debug)]
pub(crate) struct TransactionStats {
    pub(crate) n_ids: u64,
    pub(crate) n_open: u64,
    /// The age of the oldest open transaction; 0 if none is open.
    pub(crate) oldest_seconds: f64,
    pub(crate) n_ended: Vec<(TransactionEnd, u64)>,
}

impl TransactionEnd {
    pub(crate) const ALL: [TransactionEnd; 5] =
        [Self::Commit, Self::Abort, Self::Restart, Self::Timeout, Self::Operator];

    fn labels(self) -> Vec<(&'static str, &'static str)> {
        let (outcome, cause) = match self {
            TransactionEnd::Commit => ("commit", "producer"),
            TransactionEnd::Abort => ("abort", "producer"),
            TransactionEnd::Restart => ("abort", "restart"),
            TransactionEnd::Timeout => ("abort", "timeout"),
            TransactionEnd::Operator => ("abort", "operator"),
        };
        vec![("outcome", outcome), ("cause", cause)]
    }
}

impl TransactionStats {
    pub(super) fn encode(&self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "Transactional ids, idle ones included";
        out.gauge("proglog_transactional_ids", help, self.n_ids as f64)?;
        out.gauge("proglog_open_transactions", "Open transactions", self.n_open as f64)?;
        let help = "The age of the oldest open transaction; 0 if none is open";
        out.gauge("proglog_oldest_transaction_age_seconds", help, self.oldest_seconds)?;
        let series = Vec::from_iter(self.n_ended.iter().map(|(end, count)| (end.labels(), *count)));
        let help = "Transactions that this server was asked to end; add up the counters of all nodes. `outcome` is \
            `commit` or `abort`. `cause` is `producer`, `restart` (a producer with the same transactional id started), \
            `timeout` (it was open for longer than `transaction.timeout.ms`) or `operator` (`transactions abort`)";
        out.counters("proglog_transactions", help, &series, |count| *count)
    }
}
