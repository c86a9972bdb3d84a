//! `proglog cursors`: lists, sets and deletes the cursors of a log, in a directory or on a server.

use std::io::{self, Write};

use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_table};
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::{
    CatalogError, Cursor, CursorStatus, CursorUpdate, Expected, LogEntry, LogError, Offset,
};
use crate::text::catalog_json::CursorDocument;
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::display_time;

const DETAILS: &str = "\
A cursor stores the next offset that a consumer reads. `proglog read --cursor NAME` creates and moves
it. The lag is the number of records from there to the end. In a directory, cursors can be set while a
writer or a server runs.

Examples:
  proglog cursors list
  proglog --log orders cursors set mailer start --hold
  proglog cursors set mailer --no-hold      the offset and the note stay as they are
  proglog cursors set mailer +1             skips a record
  proglog cursors set mailer 120 --expect 100 --server localhost:8400
  proglog cursors set mailer @-1h
  proglog cursors delete mailer";

/// List, set and delete the cursors of a log
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct CursorsArgs {
    #[command(subcommand)]
    command: CursorsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum CursorsCommand {
    /// Show all cursors of the log with their lag
    List(ServerArgs),
    /// Create, move or change a cursor; what isn't named stays as it is
    Set(SetArgs),
    /// Delete a cursor
    Delete {
        /// The name of the cursor
        #[arg(value_parser = Cursor::parse_name)]
        name: String,

        /// Only if it is at this offset, else exit with 5
        #[arg(long, value_name = "OFFSET")]
        expect: Option<u64>,

        #[command(flatten)]
        server: ServerArgs,
    },
}

#[derive(Args, Clone, Debug)]
struct SetArgs {
    /// The name of the cursor
    #[arg(value_parser = Cursor::parse_name)]
    name: String,

    /// The next offset to read: N, start, end, -N (before the end), +N (after the cursor), @TIME
    #[arg(value_name = "OFFSET", allow_negative_numbers = true, value_parser = position)]
    #[arg(required_unless_present_any = ["hold", "no_hold", "note"])]
    position: Option<CursorPosition>,

    /// Only if it is at this offset, or with `none` if it doesn't exist; else exit with 5
    #[arg(long, value_name = "OFFSET|none", value_parser = expected)]
    expect: Option<Expected>,

    /// Keep the records that it hasn't read from retention and `truncate`; on a server this needs `admin`
    #[arg(long)]
    hold: bool,

    /// Release its hold
    #[arg(long, conflicts_with = "hold")]
    no_hold: bool,

    /// Any text, up to 4 KiB
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,

    #[command(flatten)]
    server: ServerArgs,
}

/// Where a cursor is to be.
#[derive(Clone, Copy, Debug)]
enum CursorPosition {
    At(OffsetSpec),
    /// This many offsets after the cursor's current offset.
    Ahead(u64),
}

fn position(text: &str) -> Result<CursorPosition, String> {
    if let Some(number) = text.strip_prefix('+') {
        return number
            .parse()
            .map(CursorPosition::Ahead)
            .map_err(|_| "use a number after +".to_owned());
    }
    match local_time::offset_spec(text)? {
        OffsetSpec::Range { .. } | OffsetSpec::Times { to: Some(_), .. } => {
            Err("a cursor is at one offset, not a range".into())
        }
        spec => Ok(CursorPosition::At(spec)),
    }
}

fn expected(text: &str) -> Result<Expected, String> {
    match text.parse() {
        Ok(offset) => Ok(Expected::At(Offset(offset))),
        Err(_) if text == "none" => Ok(Expected::Absent),
        Err(_) => Err(format!("`{text}` is neither an offset nor `none`")),
    }
}

impl CursorsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (CursorsCommand::List(server)
        | CursorsCommand::Set(SetArgs { server, .. })
        | CursorsCommand::Delete { server, .. }) = &mut self.command;
        server
    }
}

/// Does what the subcommand says, and prints the cursors that it is about.
pub(crate) fn run(
    mut args: CursorsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let target = args.server_mut().target(&context.root)?;
    let log = &target.log_for_cursors(&context.log)?;
    match args.command {
        CursorsCommand::List(_) => {
            print(target.cursors(log, None)?, context, out)?;
            // Monitors poll the JSON, and may parse standard error, too.
            if !context.is_json() {
                let advice = "--log names another log, and `proglog groups list` shows the groups";
                target.note_left_out(advice, context);
            }
        }
        CursorsCommand::Set(args) => print(vec![set(&target, log, &args, context)?], context, out)?,
        CursorsCommand::Delete { name, expect, .. } => {
            target.delete_cursor(log, &name, expect.map(Offset))?;
            let document = json!({"name": name, "deleted": true});
            let sentence = format!("deleted cursor {name}");
            target.place().print_result(out, context.output, &sentence, &document)?;
        }
    }
    Ok(Exit::Done)
}

fn set(
    target: &Target,
    log: &LogEntry,
    args: &SetArgs,
    context: &Context,
) -> Result<CursorStatus, Failure> {
    let set_to = |offset, expected| {
        let hold = (args.hold || args.no_hold).then_some(args.hold);
        let note = args.note.clone();
        let update = CursorUpdate { expected, note, hold, ..CursorUpdate::new(&args.name, offset) };
        target.set_cursor(log, update)
    };

    let n_ahead = match args.position {
        Some(CursorPosition::At(spec)) => {
            local_time::note(context, spec.time_points());
            return set_to(target.resolve(log, spec)?.from, args.expect.unwrap_or_default());
        }
        Some(CursorPosition::Ahead(n_ahead)) => n_ahead,
        None => 0,
    };

    // A consumer may move the cursor meanwhile. Then another record would be skipped, but a hold or a note is as right.
    let mut n_retries = if n_ahead == 0 && args.expect.is_none() { Cursor::MAX_RETRIES } else { 0 };
    loop {
        let Some(CursorStatus { cursor, .. }) = target.cursors(log, Some(&args.name))?.pop() else {
            let missing = LogError::from(CatalogError::NoSuchCursor { name: args.name.clone() });
            return Err(
                Failure::from(&missing).hint("an offset such as `start` or `end` creates it")
            );
        };
        let expected = args.expect.unwrap_or(Expected::At(cursor.offset));
        let from = if let Expected::At(offset) = expected { offset } else { cursor.offset };
        match set_to(Offset(from.0.saturating_add(n_ahead)), expected) {
            Err(failure) if failure.code == StableCode::CursorMismatch && n_retries > 0 => {
                n_retries -= 1
            }
            result => return result,
        }
    }
}

/// Prints a table, or one object for each cursor, with the fields of HTTP sorted by name.
fn print(cursors: Vec<CursorStatus>, context: &Context, out: &mut impl Write) -> io::Result<()> {
    let mut cursors = cursors.into_iter();
    if context.is_json() {
        return cursors.try_for_each(|it| print_json(out, &json!(CursorDocument::from(it))));
    }
    let row = |CursorStatus { cursor, lag }| {
        let Cursor { name, offset, note, updated_us, hold, .. } = cursor;
        let hold = if hold { "yes" } else { "no" }.to_owned();
        [name, offset.to_string(), lag.to_string(), hold, display_time(updated_us), note]
    };
    print_table(out, ["NAME", " OFFSET", " LAG", "HOLD", "UPDATED", "NOTE"], cursors.map(row))
}
