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
mod unused_flags;

use std::io::{ErrorKind, Write};

use clap::ArgMatches;
use clap::parser::ValueSource;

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
    unused_flags::note(&args, context);

    let inputs = Input::all(&args.files);
    inputs::check(&inputs).map_err(|failure| match &args.meant_record {
        Some(command) => failure.hint(format!("to append the words themselves, use `{command}`")),
        None => failure,
    })?;
    let prints_offsets = args.print_offsets;
    let has_file = inputs.iter().any(|input| input.file().is_some());
    let own = (has_file && args.server.server.is_none()).then(|| LogFiles::of(&[&context.dir]));
    inputs.iter().try_for_each(|input| input.check_is_no_output(own.as_ref(), prints_offsets))?;

    let from_environment = note(&args.from_environment);
    let ended = match args.server.server.clone() {
        #[cfg(feature = "program")]
        Some(address) => server::append(&address, args, inputs, context, out),
        None => {
            log_dir::check_complete(&context.root)?;
            directory::append(args, inputs, context, out)
        }
    };
    // The notes are printed after a failure, too: a format from the environment may be the cause.
    from_environment.iter().for_each(|note| context.note(note));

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

/// Flags that change the records, by their ids in clap, and their names in the note.
const SHAPING: [(&str, &str); 4] = [
    ("key", "--key (PROGLOG_KEY)"),
    ("header", "--header (PROGLOG_HEADER)"),
    ("format", "--format (PROGLOG_FORMAT)"),
    ("delimiter", "--delimiter (PROGLOG_DELIMITER)"),
];

/// Flags about records that the environment sets, perhaps without the user's knowledge: in the shell's profile, or in a
/// file of a service manager. A note names them.
impl AppendArgs {
    /// Remembers which of these flags have their value from the environment.
    pub(crate) fn note_environment(&mut self, matches: &ArgMatches) {
        let Some((_, matches)) = matches.subcommand() else { return };
        let is_set = |id: &str| matches.value_source(id) == Some(ValueSource::EnvVariable);
        let set = SHAPING.iter().filter(|(id, _)| is_set(id));
        self.from_environment = set.map(|(_, flag)| *flag).collect();
    }
}

/// The note that names the flags, if there are any.
fn note(flags: &[&str]) -> Option<String> {
    let flags = flags.join(", ");
    (!flags.is_empty()).then(|| format!("the environment sets {flags}"))
}
