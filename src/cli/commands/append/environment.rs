//! Flags about records that the environment sets, perhaps without the user's knowledge: in the shell's profile, or in a
//! file of a service manager. A note names them.

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::args::AppendArgs;

/// Flags that change the records, by their ids in clap, and their names in the note.
const SHAPING: [(&str, &str); 4] = [
    ("key", "--key (PROGLOG_KEY)"),
    ("header", "--header (PROGLOG_HEADER)"),
    ("format", "--format (PROGLOG_FORMAT)"),
    ("delimiter", "--delimiter (PROGLOG_DELIMITER)"),
];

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
pub(super) fn note(flags: &[&str]) -> Option<String> {
    let flags = flags.join(", ");
    (!flags.is_empty()).then(|| format!("the environment sets {flags}"))
}
