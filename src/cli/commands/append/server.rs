//! `append --server`: appends to the log of a server.

use std::io::Write;

use super::args::AppendArgs;
use super::batch::Sink;
use super::inputs::Input;
use super::pipeline::{AppendOutcome, Target, append_all};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure;
use crate::cli::system::blocking_client::BlockingClient;
use crate::client::LogStatus;
use crate::log::{Appended, DEFAULT_MAX_RECORD_BYTES, LogError, Offset};
use crate::service::{Batch, NewRecord};

/// The size limit of a batch. A server takes messages of 4 MiB or more, whatever its records may have; half of that
/// leaves space for the encoding.
const MAX_BATCH_BYTES: u64 = 2 << 20;

/// The error code for an authenticated client that lacks the permission.
const PERMISSION_DENIED: &str = "permission_denied";

const RAISE_LIMIT: &str = "if it is meant to fit, raise --max-record-bytes of the server, or of the named log if that has its own";

const ASSUMED_LIMIT: &str =
    "this is the default limit: only clients that may read can see the server's own";

/// Appends all inputs to the log of the server.
pub(super) fn append(
    address: &str,
    args: AppendArgs,
    inputs: Vec<Input>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<AppendOutcome> {
    let (server, status) = args.server.connect(address, &context.log, false, &[])?;
    let next_offset = status.as_ref().ok().map(|status| status.next);
    let (max_record_bytes, raise_limit, last_timestamp_us) = match status {
        Ok(status) => {
            check_ready(&status, args.expect_offset)?;
            (status.max_record_bytes, RAISE_LIMIT, status.ends.last_timestamp_us)
        }
        // A client that may append but not read can't ask for the server's limit, so the default is assumed.
        Err(error) if error.code() == PERMISSION_DENIED => {
            (DEFAULT_MAX_RECORD_BYTES, ASSUMED_LIMIT, None)
        }
        Err(error) => return Err(Failure::from(&error).into()),
    };
    let target = Target {
        sink: &server,
        last_timestamp_us,
        next_offset,
        max_record_bytes,
        max_batch_bytes: MAX_BATCH_BYTES,
        raise_limit,
    };
    append_all(args, inputs, &target, context, out)
}

/// Fails before any input is read if the server would reject every record.
fn check_ready(status: &LogStatus, expected: Option<u64>) -> Result<(), Failure> {
    if let Some((code, message)) = &status.refusal {
        let failure = Failure::new(log_failure::exit_by_code(code), code.clone(), message.clone());
        return Err(failure.hint("records can still be read; look at the server's log"));
    }
    let next = status.next;
    match expected.map(Offset) {
        Some(expected) if expected != next => {
            Err(Failure::from(&LogError::OffsetMismatch { expected, next }))
        }
        _ => Ok(()),
    }
}

impl Sink for BlockingClient {
    fn append(
        &self,
        records: &[NewRecord],
        expected_offset: Option<Offset>,
    ) -> Result<Appended, Failure> {
        let batch = Batch { records: records.to_vec(), expected_offset };
        self.block_on(self.client.append(batch)).map_err(|error| Failure::from(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Durability, Ends};

    #[test]
    fn a_rejection_or_another_end_fails_before_any_input_is_read() {
        let status = |refusal: Option<&str>| LogStatus {
            lowest: Offset(0),
            next: Offset(99),
            committed: Offset(99),
            ends: Ends::default(),
            n_segments: 1,
            size_bytes: 0,
            durability: Durability::Fsync,
            max_record_bytes: 1,
            refusal: refusal.map(|code| (code.to_owned(), String::new())),
            offsets_at: Vec::new(),
            n_damaged: 0,
        };
        let rejected = |refusal, expected| {
            check_ready(&status(refusal), Some(expected)).err().map(|failure| failure.code)
        };
        assert_eq!(rejected(None, 99), None);
        assert_eq!(rejected(None, 100).as_deref(), Some("offset_mismatch"));
        assert_eq!(rejected(Some("damaged"), 99).as_deref(), Some("damaged"));
    }
}
