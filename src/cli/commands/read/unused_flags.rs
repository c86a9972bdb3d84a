//! Notes about typed flags of `read` that have no effect, or not the one that users of grep or kcat expect.

use super::args::ReadArgs;
use crate::cli::reporting::context::Context;
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;

/// The flags that only change how decoded records look.
const DECODING_FLAGS: [&str; 3] = ["--decode", "--print-defaults", "--debezium-types"];

/// Reports the flags that other flags make useless.
pub(super) fn note(args: &ReadArgs, context: &Context) {
    let typed = &args.typed;
    if typed.has("--verbose") && typed.has("--grep") && !typed.has("--invert-match") {
        context
            .note("-v means --verbose, so the matches are printed; --invert-match leaves them out");
    }

    if matches!(&args.format, Some(RecordFormat::Template(it)) if it.has_size_without_value()) {
        context.note("%s prints the size of the value, unlike in kcat; %v prints the value itself");
    }
    match &args.format {
        Some(RecordFormat::Raw | RecordFormat::Hex | RecordFormat::Base64)
            if args.filter.decoded().is_none() =>
        {
            typed.note_no_effect(
                &DECODING_FLAGS,
                "with this --format, which prints the stored bytes",
                context,
            );
        }
        Some(RecordFormat::Template(template)) if !template.adds_delimiter() && !args.chomp => {
            typed.note_no_effect(
                &["--delimiter"],
                r"with a template that ends in \n, \0 or \c",
                context,
            );
        }
        _ => {}
    }
}

/// Reports a start in `--offset` that stored offsets override. `owner` has them, and `command` moves them.
pub(super) fn note_overridden_start(
    args: &ReadArgs,
    owner: &str,
    command: &str,
    context: &Context,
) {
    let subject = match args.offset {
        OffsetSpec::Range { from: None, .. } | OffsetSpec::Times { from: None, .. } => return,
        _ if args.typed.has("--since") => "",
        OffsetSpec::Range { to: Some(_), .. } | OffsetSpec::Times { to: Some(_), .. } => {
            "the start of "
        }
        _ => "",
    };
    let when = format!("here, since {owner} goes on where it has stopped; `{command}` moves it");
    if let Some(note) = args.typed.no_effect(&["--offset", "--since", "--tail", "--last"], &when) {
        context.note(&format!("{subject}{note}"));
    }
}
