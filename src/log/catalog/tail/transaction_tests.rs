//! The bytes of a catalog with transactions, compared with a golden file.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::log::catalog::LogSettings;
use crate::log::catalog::transaction::{
    OpenTransaction, PendingCursor, ProducerEpoch, TransactionState,
};
use crate::log::transactions::{NumberEdit, Numbers, TransactionOutcome};
use crate::log::types::{LogId, Offset};

const GOLDEN: &[u8] = include_bytes!("../../../../tests/data/transactions/logs/catalog");
const ID: LogId = LogId(0xA1);
const TIME_US: u64 = 1_800_000_000_000_000;

fn orders() -> LogName {
    LogName::new("orders").unwrap()
}

fn open(number: u64) -> OpenTransaction {
    let logs = BTreeMap::from([(orders(), (ID, number))]);
    OpenTransaction { started_us: TIME_US, logs, cursors: BTreeMap::new() }
}

fn set(id: &str, last_outcome: TransactionOutcome, open: Option<OpenTransaction>) -> Edit {
    let state = TransactionState {
        producer: ProducerEpoch { id: 7, epoch: 2 },
        previous: Some(ProducerEpoch { id: 7, epoch: 1 }),
        timeout_ms: 60_000,
        last_outcome: Some(last_outcome),
        used_us: TIME_US,
        open,
    };
    Edit::SetTransaction(id.to_owned(), Some(Arc::new(state)))
}

fn items_of_tail() -> [[Edit; 2]; 3] {
    let outcome = TransactionOutcome::Abort;
    let cursor = PendingCursor { id: ID, offset: Offset(1), note: "note".to_owned() };
    let cursors = BTreeMap::from([(("billing".to_owned(), orders()), cursor)]);
    let number = |edit| Edit::Number(orders(), edit);
    [
        [number(NumberEdit::Forget(vec![2])), Edit::SetTransaction("idle".to_owned(), None)],
        [number(NumberEdit::Close { number: 3, outcome }), set("worker", outcome, None)],
        [
            number(NumberEdit::Join { number: 4, end: Offset(5) }),
            set("worker", outcome, Some(OpenTransaction { cursors, ..open(4) })),
        ],
    ]
}

#[test]
fn a_catalog_with_transactions_is_written_and_read_as_ever() {
    let mut catalog = Catalog::default();
    catalog.put_log(orders(), ID, LogSettings::default());
    catalog.put_numbers(&orders(), Numbers::new(4, [(3, Offset(4))], [2], 1));
    catalog.put(set("idle", TransactionOutcome::Commit, None));
    catalog.put(set("worker", TransactionOutcome::Commit, Some(open(3))));
    let mut written = codec::encode(&catalog).unwrap();
    for edits in items_of_tail() {
        assert_eq!(replay(&GOLDEN[..written.len()]).unwrap().catalog, catalog);
        written.extend(encode(&edits).unwrap());
        edits.into_iter().for_each(|edit| catalog.put(edit));
    }
    assert_eq!(written, GOLDEN);
    assert_eq!(replay(GOLDEN).unwrap().catalog, catalog);
}
