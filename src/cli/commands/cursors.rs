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
use crate::cli::system::cursor_store::CursorStore;
use crate::log::{Cursor, CursorStatus, CursorUpdate, Expected, Offset};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::display_time;

const DETAILS: &str = "\
A cursor stores the next offset that a consumer reads. `proglog read --cursor NAME` creates and moves
it. The lag is the number of records from there to the end. In a directory, cursors can be set while a
writer or a server runs.

Examples:
  proglog cursors list
  proglog --log orders cursors set mailer start --hold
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
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Create or move a cursor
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

    /// The next offset to read: N, start, end, -N (before the end), @TIME
    #[arg(value_name = "OFFSET", allow_negative_numbers = true, value_parser = position)]
    position: OffsetSpec,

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

fn position(text: &str) -> Result<OffsetSpec, String> {
    match local_time::offset_spec(text)? {
        OffsetSpec::Range { .. } | OffsetSpec::Times { to: Some(_), .. } => {
            Err("a cursor is at one offset, not a range".into())
        }
        spec => Ok(spec),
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
        let (CursorsCommand::List { server }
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
    let store = open(args.server_mut(), context)?;
    match args.command {
        CursorsCommand::List { .. } => print(&store.list(None)?, context, out)?,
        CursorsCommand::Set(SetArgs { name, position, expect, hold, no_hold, note, .. }) => {
            local_time::note(context, position.time_points());
            let (offset, hold) = (store.resolve(position)?.from, (hold || no_hold).then_some(hold));
            let update =
                CursorUpdate { name, offset, expected: expect.unwrap_or_default(), note, hold };
            print(&[store.set(update)?], context, out)?;
        }
        CursorsCommand::Delete { name, expect, .. } => {
            store.delete(&name, expect.map(Offset))?;
            match context.is_json() {
                true => print_json(out, &json!({"name": name, "deleted": true}))?,
                false => writeln!(out, "deleted cursor {name}").and_then(|()| out.flush())?,
            }
        }
    }
    Ok(Exit::Done)
}

fn open(server: &ServerArgs, context: &Context) -> Result<CursorStore, Failure> {
    match &server.server {
        #[cfg(feature = "program")]
        Some(address) => {
            let (runtime, client) = server.client(address)?;
            let client = client.log(&context.log);
            Ok(CursorStore::Server(crate::cli::system::blocking_client::BlockingClient::new(
                runtime, client,
            )))
        }
        _ => CursorStore::in_directory(context),
    }
}

/// Prints a table, or one object for each cursor, with the fields of HTTP.
fn print(cursors: &[CursorStatus], context: &Context, out: &mut impl Write) -> io::Result<()> {
    if context.is_json() {
        return cursors.iter().try_for_each(|CursorStatus { cursor, lag }| {
            let Cursor { name, offset, note, updated_us, hold } = cursor;
            let updated = display_time(*updated_us);
            print_json(out, &json!({"name": name, "offset": offset.0, "lag": lag, "note": note, "hold": hold, "updated": updated}))
        });
    }
    let row = |CursorStatus { cursor, lag }: &CursorStatus| {
        let Cursor { name, offset, note, updated_us, hold } = cursor.clone();
        let hold = if hold { "yes" } else { "no" }.to_owned();
        [name, offset.to_string(), lag.to_string(), hold, display_time(updated_us), note]
    };
    print_table(
        out,
        ["NAME", " OFFSET", " LAG", "HOLD", "UPDATED", "NOTE"],
        cursors.iter().map(row),
    )
}
