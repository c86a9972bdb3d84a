//! `truncate --server`: asks a server or a cluster to remove segments. Only the server knows where they begin, so this
//! reports records, and a dry run only an upper limit.

use std::io::Write;

use serde_json::json;

use super::{TruncateArgs, TruncatePoint, check};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json};
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::Offset;
use crate::text::time::now_us;

pub(super) fn truncate(
    address: &str,
    args: &TruncateArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (runtime, client) = args.server.client(address)?;
    let server = BlockingClient::new(runtime, client);
    // Unlike `GetLog`, this needs no permission to consume.
    let log = server.call(server.client.describe_log(&context.log))?;
    let client = server.client.log_with_id(&log.name, log.id);
    let before = match args.before {
        TruncatePoint::Offset(offset) => Offset(offset),
        TruncatePoint::Time(time) => {
            server.call(client.info(&[time.to_micros(now_us())]))?.offsets_at[0]
        }
    };
    let (sentence, document) = if args.dry_run {
        if let TruncatePoint::Offset(_) = args.before {
            check(before, log.lowest, log.next).map_err(|error| Failure::from(&error))?;
        }
        let n_records = before.0.saturating_sub(log.lowest.0);
        let records = counted(n_records, "record");
        (
            format!("would remove up to {records}: the whole segments before offset {before}"),
            json!({ "dry_run": true, "max_records": n_records, "before": before.0 }),
        )
    } else {
        let lowest = server.call(client.truncate_before(before))?;
        let n_records = lowest.0.saturating_sub(log.lowest.0);
        if lowest < before {
            context.note("only whole segments are removed, and none that a cursor holds");
        }
        (
            format!("removed {}; the log starts at offset {lowest}", counted(n_records, "record")),
            json!({ "dry_run": false, "records": n_records, "lowest_offset": lowest.0 }),
        )
    };
    if context.is_json() {
        print_json(out, &document)?;
    } else {
        writeln!(out, "{sentence}")?;
        out.flush()?;
    }
    Ok(Exit::Done)
}
