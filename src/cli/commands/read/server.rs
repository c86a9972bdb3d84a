//! `read --server`: prints the records of a server. If the connection breaks, the client reconnects and resumes.

use std::future::pending;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::sleep;

use super::args::ReadArgs;
use super::follow::CHECK_INTERVAL;
use super::printer::{Printer, Progress};
use super::setup::{advise, printer, start_time};
use super::tail;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::{may_note_stop, note_stop};
use crate::cli::reporting::output::is_reader_gone;
use crate::cli::system::blocking_client::{BlockingClient, resolve_on_server};
use crate::cli::system::signals::stop_flag;
use crate::cli::target::Scanner;
use crate::client::{Client, LogStatus, Records, RecordsOptions};
use crate::log::Offset;
use crate::service::{Chunk, Missing};
use crate::text::format::RecordFormat;
use crate::text::time::now_us;

/// After how long without records a tailing reader first asks whether a transaction is open, and how often after that.
const FIRST_QUESTION: Duration = Duration::from_secs(1);
const QUESTION_INTERVAL: Duration = Duration::from_secs(10);

/// Prints the requested records.
pub(super) fn print(
    address: &str,
    args: &ReadArgs,
    format: RecordFormat,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let now_us = now_us();
    let times = args.offset.times(now_us);
    let (server, status) = connect(address, args, &format, context, &times)?;
    let stable_offset = status.next;
    let gaps = server.gaps_for(args.offset, &context.log)?;
    let range = resolve_on_server(args.offset, args.span_end(), &status, &gaps, now_us)
        .map_err(|error| advise(&error))?;
    let scanner: Scanner<'_> =
        &|request, take| request.run_on_server(&server, server.client.clone(), take);
    let range = tail::narrow(args, scanner, range, stable_offset)?;

    let mut printer = printer(args, format, context, out, (range, stable_offset));
    printer.start_time_us = start_time(args.offset, now_us);
    let mut records = printer.records(&server, options(args, &printer, stable_offset));
    let printed = if args.follow {
        let stopping = stop_flag()?;
        server.block_on(follow(&server.client, &mut records, &mut printer, &stopping))
    } else {
        server.block_on(print_all(&mut records, &mut printer))
    };
    printer.progress.finish_and_clear();
    printed?;
    if args.ends_at_stable_offset() {
        printer.note_stop(status.stop());
    }
    Ok(if printer.skipped { Exit::Damaged } else { Exit::Done })
}

/// Connects, and asks for the state of the log and its offsets at `times`.
pub(super) fn connect(
    address: &str,
    args: &ReadArgs,
    format: &RecordFormat,
    context: &Context,
    times: &[u64],
) -> Result<(BlockingClient, LogStatus), Failure> {
    if format.has_position() && args.partition.number.is_none() {
        let message = "%p is a position in a file, which a server doesn't report";
        return Err(Failure::usage(message).hint("read the server's directory instead"));
    }
    let (server, status) =
        args.server.connect(&in_any_order(address), &context.log, args.follow, times)?;
    Ok((server, status.map_err(|error| Failure::from(&error))?))
}

/// Prints the range of a printer, which has an end.
pub(super) fn print_range<W: Write>(
    server: &BlockingClient,
    args: &ReadArgs,
    printer: &mut Printer<'_, W>,
) -> anyhow::Result<()> {
    let options = RecordsOptions { follow: false, ..options(args, printer, Offset(u64::MAX)) };
    let mut records = printer.records(server, options);
    server.block_on(print_all(&mut records, printer))
}

/// Waits for the record at `offset`. `false` if the reader of standard output is gone, or a signal comes first.
pub(super) fn wait_for(
    server: &BlockingClient,
    offset: Offset,
    context: &Context,
    stopping: &AtomicBool,
) -> Result<bool, Failure> {
    let options = RecordsOptions {
        follow: true,
        max_records: 1,
        skip_corrupt: true,
        ..RecordsOptions::default()
    };
    let mut records = server.client.records(offset, options);
    Ok(server.block_on(next_chunk(&server.client, &mut records, context, stopping))?.is_some())
}

/// Shuffles the addresses to balance readers across the nodes.
fn in_any_order(addresses: &str) -> String {
    let mut addresses: Vec<&str> = addresses.split(',').collect();
    addresses.sort_by_cached_key(|_| RandomState::new().hash_one(0));
    addresses.join(",")
}

/// The request for records. Without `--follow` it names the current end, which then stays the same if the connection
/// breaks.
fn options<W>(args: &ReadArgs, printer: &Printer<'_, W>, stable_offset: Offset) -> RecordsOptions {
    let end_now = (!args.follow).then_some(stable_offset);
    let n_wanted = if args.filters_decoded() { None } else { printer.remaining };
    RecordsOptions {
        end: printer.range.to.into_iter().chain(end_now).min(),
        follow: args.follow,
        max_records: n_wanted.map_or(0, |n_records| u32::try_from(n_records).unwrap_or(0)),
        max_bytes: 0,
        skip_corrupt: args.skip_corrupt,
    }
}

impl<W: Write> Printer<'_, W> {
    /// Asks a server for the records to print.
    fn records(&self, server: &BlockingClient, options: RecordsOptions) -> Records {
        let records = server.client.records(self.range.from, options);
        let records = records.matching(self.filter.clone().unwrap_or_default());
        self.start_time_us.into_iter().fold(records, Records::since)
    }

    /// Prints the records of a chunk that a server sent, and reports which are missing from it.
    fn print_chunk(&mut self, chunk: &Chunk) -> anyhow::Result<Progress> {
        let mut missing = chunk.missing.iter().peekable();
        for record in &chunk.records {
            while let Some(gap) = missing.next_if(|gap| gap.offsets.start < record.offset) {
                self.report_missing(gap)?;
            }
            if self.is_complete(record.offset) {
                self.out.flush()?;
                return Ok(Progress::Complete);
            }
            self.print_one(&record.borrowed())?;
        }
        for gap in missing {
            self.report_missing(gap)?;
        }
        self.out.flush()?;
        self.progress.set_position(chunk.next.since(self.range.from));
        Ok(if self.is_complete(chunk.next) { Progress::Complete } else { Progress::AtEnd })
    }

    fn report_missing(&mut self, missing: &Missing) -> io::Result<()> {
        if self.remaining == Some(0) {
            return Ok(());
        }
        self.out.flush()?;
        let offsets = missing.offsets.clone();
        if missing.is_lost {
            self.note_missing(offsets, &missing.reason);
        } else {
            self.skipped = true;
            self.note_missing(offsets, &format!("skipped: {}", missing.reason));
        }
        Ok(())
    }
}

async fn print_all<W: Write>(
    records: &mut Records,
    printer: &mut Printer<'_, W>,
) -> anyhow::Result<()> {
    while !printer.is_complete(records.position()) {
        let chunk = records.next_chunk().await.map_err(|error| Failure::from(&error))?;
        let Some(chunk) = chunk else { break };
        if printer.print_chunk(&chunk)? == Progress::Complete {
            break;
        }
    }
    Ok(())
}

/// Prints new records until enough are printed, the reader of standard output is gone, or a signal comes.
async fn follow<W: Write>(
    client: &Client,
    records: &mut Records,
    printer: &mut Printer<'_, W>,
    stopping: &AtomicBool,
) -> anyhow::Result<()> {
    while !printer.is_complete(records.position()) {
        let chunk = next_chunk(client, records, printer.context, stopping).await?;
        let Some(chunk) = chunk else { break };
        if printer.print_chunk(&chunk)? == Progress::Complete || stopping.load(Ordering::SeqCst) {
            break;
        }
    }
    Ok(())
}

async fn next_chunk(
    client: &Client,
    records: &mut Records,
    context: &Context,
    stopping: &AtomicBool,
) -> Result<Option<Chunk>, Failure> {
    let mut watch = pin!(watch_for_transaction(client, records.position(), context));
    let mut next = pin!(records.next_chunk());
    loop {
        tokio::select! {
            chunk = &mut next => return chunk.map_err(|error| Failure::from(&error)),
            () = &mut watch => {}
            () = sleep(CHECK_INTERVAL) => {
                if stopping.load(Ordering::SeqCst) || is_reader_gone() {
                    return Ok(None);
                }
            }
        }
    }
}

/// Says so if a reader at `position` waits for an open transaction, which its stream doesn't tell. Never returns.
async fn watch_for_transaction(client: &Client, position: Offset, context: &Context) {
    let mut pause = FIRST_QUESTION;
    while may_note_stop(context) {
        sleep(pause).await;
        pause = QUESTION_INTERVAL;
        // The stream reports failures.
        if let Ok(status) = client.unconfirmed_info().await
            && status.next <= position
        {
            note_stop(context, &context.log, status.stop());
        }
    }
    pending().await
}
