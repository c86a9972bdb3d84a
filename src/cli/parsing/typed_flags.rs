//! The flags on the command line, for notes about those that have no effect.
//!
//! The environment and the configuration file hold defaults for many commands, so their values get no such note.

use std::collections::BTreeSet;

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;

/// The long names of the flags that were typed, such as `--retry-for`.
#[derive(Clone, Debug, Default)]
pub(crate) struct TypedFlags(BTreeSet<String>);

impl TypedFlags {
    pub(crate) fn of(mut matches: &ArgMatches) -> TypedFlags {
        while let Some((_, below)) = matches.subcommand() {
            matches = below;
        }
        let ids = matches.ids().map(|id| id.as_str());
        let typed = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
        TypedFlags(typed.map(|id| format!("--{}", id.replace('_', "-"))).collect())
    }

    pub(crate) fn has(&self, flag: &str) -> bool {
        self.0.contains(flag)
    }

    /// Says that those of `flags` which were typed have no effect, if there are any. `when` ends the sentence.
    pub(crate) fn no_effect(&self, flags: &[&str], when: &str) -> Option<String> {
        let typed = Vec::from_iter(flags.iter().copied().filter(|flag| self.has(flag)));
        Some(match typed.split_last()? {
            (only, []) => format!("{only} has no effect {when}"),
            (last, others) => format!("{} and {last} have no effect {when}", others.join(", ")),
        })
    }

    /// Prints the sentence of [`TypedFlags::no_effect`] as a note.
    pub(crate) fn note_no_effect(&self, flags: &[&str], when: &str, context: &Context) {
        if let Some(note) = self.no_effect(flags, when) {
            context.note(&note);
        }
    }
}

// Flags that need other flags. clap can't check this: to it, values from the configuration file are defaults, which
// neither need another flag nor count as the one that is needed.

/// A flag, whether it is set, the flag that it needs, and whether that one is set.
pub(crate) type Requirement = (&'static str, bool, &'static str, bool);

/// Rejects a flag that is set without the one that it needs.
///
/// # Errors
/// The first such flag.
pub(crate) fn check(pairs: &[Requirement]) -> Result<(), Failure> {
    let half = pairs.iter().find(|(_, is_set, _, is_there)| *is_set && !is_there);
    half.map_or(Ok(()), |(flag, _, needed, _)| {
        let message = format!("{flag} needs {needed}");
        Err(Failure::usage(message).hint(format!("add {needed}")))
    })
}
