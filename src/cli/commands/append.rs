//! `proglog append`: inputs become records at the end of a log, or of the partitions of a topic.

mod append_loop;
mod args;
mod batch;
mod batch_error;
mod decoding;
mod directory;
mod inputs;
mod log_notes;
mod long_lines;
mod pipe_state;
mod pipeline;
mod placement;
mod rotating_sink;
#[cfg(feature = "program")]
mod schema_check;
#[cfg(feature = "program")]
mod server;
mod sink;
mod tally;

use std::io::{ErrorKind, Write};

use self::inputs::Input;
use self::tally::Tally;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::cli::system::log_dir;
use crate::cli::system::log_files::LogFiles;

pub(crate) use self::args::AppendArgs;

/// Appends all inputs and prints a summary.
pub(crate) fn run(
    args: AppendArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    args.check(context)?;
    args.note_unused(context);

    let inputs = Input::all(&args.files);
    inputs::check(&inputs).map_err(|failure| match &args.meant_record {
        Some(command) => failure.hint(format!("to append the words themselves, use `{command}`")),
        None => failure,
    })?;
    let prints_offsets = args.print_offsets;
    let has_file = inputs.iter().any(|input| input.file().is_some());
    let own = (has_file && args.server.server.is_none()).then(|| LogFiles::of(&[&context.dir]));
    inputs.iter().try_for_each(|input| input.check_is_no_output(own.as_ref(), prints_offsets))?;

    let from_environment = args.from_environment.join(", ");
    let ended = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) => server::append(&address, args, inputs, context, out),
        None => {
            log_dir::check_complete(&context.root)?;
            directory::append(args, inputs, context, out)
        }
    };
    // The note is printed after a failure, too: a format from the environment may be the cause.
    if !from_environment.is_empty() {
        context.note(&format!("the environment sets {from_environment}"));
    }

    let (tally, signal) = ended?;
    if !prints_offsets {
        summarize(&tally, context, out)?;
    }

    tally.note_of_times().iter().for_each(|note| context.note(note));
    if signal.is_some() {
        context.note("stopped by a signal: the rest of the input was not appended");
    }
    Ok(signal.map_or(Exit::Done, Exit::by_signal))
}

/// Prints the summary. A closed standard output is no failure: its reader doesn't want the summary.
fn summarize(tally: &Tally, context: &Context, out: &mut impl Write) -> Result<(), Failure> {
    match print_result(out, context.output, &tally.sentence(), &tally.document()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(tally.not_printed(&error)),
        _ => Ok(()),
    }
}
