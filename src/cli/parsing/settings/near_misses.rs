//! Warns of `PROGLOG_` variables that are probably typos. Other unknown ones may belong to scripts, or to Kubernetes.

use std::collections::BTreeSet;
use std::env;

use clap::Command;

const PREFIX: &str = "PROGLOG_";

/// Variables that are read without a flag.
const WITHOUT_FLAG: [&str; 2] = ["TOKEN", "PASSWORD"];

/// Logs a warning for each near miss in the environment.
pub(crate) fn warn_of_near_misses(command: impl FnOnce() -> Command) {
    let set = env::vars_os().filter(|(_, value)| !value.is_empty());
    let mut names: Vec<String> = set.map(|(name, _)| name.to_string_lossy().into_owned()).collect();
    names.retain(|name| name.to_uppercase().starts_with(PREFIX));
    if names.is_empty() {
        return;
    }
    let known = Known::of(&command());
    for warning in names.iter().filter_map(|name| known.warning(name)) {
        tracing::warn!("{warning}");
    }
}

/// Names in capitals, without the prefix.
#[derive(Default)]
struct Known {
    variables: BTreeSet<String>,
    /// Flags without a value, which have no variable.
    switches: BTreeSet<String>,
}

impl Known {
    fn of(command: &Command) -> Known {
        let mut known = Known::default();
        known.variables.extend(WITHOUT_FLAG.map(str::to_owned));
        known.add(command);
        known
    }

    fn add(&mut self, command: &Command) {
        for arg in command.get_arguments() {
            match arg.get_env().and_then(|name| name.to_str()?.strip_prefix(PREFIX)) {
                Some(variable) => self.variables.extend([variable.to_owned()]),
                None => self
                    .switches
                    .extend(arg.get_long().map(|long| long.to_uppercase().replace('-', "_"))),
            }
        }
        command.get_subcommands().for_each(|subcommand| self.add(subcommand));
    }

    fn warning(&self, name: &str) -> Option<String> {
        let capitals = name.to_uppercase();
        let short = capitals.strip_prefix(PREFIX)?;
        if (name == capitals && self.variables.contains(short)) || is_of_kubernetes(short) {
            return None;
        }
        // Scripts keep the version that they install in the first of these.
        if self.switches.contains(short) && !matches!(short, "VERSION" | "HELP") {
            let flag = short.to_lowercase().replace('_', "-");
            return Some(format!("{name} is ignored: switches have no variable; use --{flag}"));
        }
        let distances =
            self.variables.iter().map(|known| (strsim::osa_distance(short, known), known));
        let (distance, nearest) = distances.min()?;
        let is_near = distance <= (short.len() / 3).max(1);
        is_near.then(|| format!("{name} is ignored: did you mean {PREFIX}{nearest}?"))
    }
}

/// Whether Kubernetes sets such a variable for a service called `proglog` or `proglog-...`: `SERVICE_HOST`,
/// `SERVICE_PORT_HTTP`, `PORT`, `PORT_8080_TCP_ADDR`.
fn is_of_kubernetes(short: &str) -> bool {
    short.split('_').any(|word| word == "PORT") || short.ends_with("SERVICE_HOST")
}

#[cfg(all(test, feature = "program"))]
mod tests {
    use super::*;
    use crate::cli::args::command;

    #[test]
    fn a_typo_names_what_was_meant() {
        let known = Known::of(&command());
        for (name, meant) in [
            ("PROGLOG_RETAIN_AEG", "PROGLOG_RETAIN_AGE?"),
            ("PROGLOG_RETENTION_AGE", "PROGLOG_RETAIN_AGE?"),
            ("PROGLOG_HTTP_ADDRESS", "PROGLOG_HTTP_ADDR?"),
            ("PROGLOG_RETAIN-AGE", "PROGLOG_RETAIN_AGE?"),
            ("proglog_dir", "PROGLOG_DIR?"),
            ("PROGLOG_DRI", "PROGLOG_DIR?"),
            ("PROGLOG_TOKNE", "PROGLOG_TOKEN?"),
            ("PROGLOG_NO_CONSOLE", "--no-console"),
        ] {
            let warning = known.warning(name).expect(name);
            assert!(warning.starts_with(name) && warning.ends_with(meant), "{warning}");
        }
    }

    #[test]
    fn known_and_unrelated_variables_get_no_warning() {
        let known = Known::of(&command());
        let ours = "DIR TOKEN SIGNING_KEY RETAIN_AGE BIN SEED VERSION";
        let injected = "SERVICE_HOST SERVICE_PORT SERVICE_PORT_HTTP PORT PORT_8080_TCP PORT_8080_TCP_ADDR \
                        PORT_8080_TCP_PROTO PORT_8400_TCP_PORT 0_SERVICE_HOST EXTERNAL_GRPC_PORT";
        for short in ours.split(' ').chain(injected.split(' ')) {
            assert_eq!(known.warning(&format!("{PREFIX}{short}")), None);
        }
    }
}
