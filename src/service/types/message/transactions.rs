//! Conversions between listed transactional ids and their gRPC messages.

use crate::log::{LogName, Offset};
use crate::text::transaction_summary::TransactionSummary;
use crate::wire::v1;

impl From<TransactionSummary> for v1::TransactionSummary {
    fn from(summary: TransactionSummary) -> v1::TransactionSummary {
        let log = |(name, offset): (LogName, Offset)| v1::TransactionLog {
            name: name.to_string(),
            offset: offset.0,
        };
        v1::TransactionSummary {
            id: summary.id,
            state: summary.state,
            producer_id: summary.producer_id,
            epoch: summary.epoch,
            timeout_ms: summary.timeout_ms,
            started_us: summary.started_us,
            used_us: summary.used_us,
            logs: summary.logs.into_iter().map(log).collect(),
            groups: summary.groups,
        }
    }
}

impl v1::TransactionSummary {
    /// `None` if the name of a log isn't valid.
    pub(crate) fn parse(self) -> Option<TransactionSummary> {
        let log =
            |log: v1::TransactionLog| Some((LogName::new(&log.name).ok()?, Offset(log.offset)));
        Some(TransactionSummary {
            logs: self.logs.into_iter().map(log).collect::<Option<_>>()?,
            id: self.id,
            state: self.state,
            producer_id: self.producer_id,
            epoch: self.epoch,
            timeout_ms: self.timeout_ms,
            started_us: self.started_us,
            used_us: self.used_us,
            groups: self.groups,
        })
    }
}
