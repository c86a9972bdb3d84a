//! The flags on the command line, for notes about those that have no effect.
//!
//! The environment and the configuration file hold defaults for many commands, so their values get no such note.

use std::collections::BTreeSet;

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::cli::reporting::context::Context;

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
