//! `proglog restore`: says how to use a backup, which needs no conversion.

use std::ffi::OsString;

use clap::Args;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;

const DETAILS: &str = "\
A backup is an ordinary directory, so this command changes nothing, and exits with 2.

Examples:
  proglog restore /backup/proglog";

/// Say how to restore a backup: serve it, copy it, or start a cluster from it
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct RestoreArgs {
    /// The directory of the backup
    #[arg(value_name = "DEST")]
    backup: Option<OsString>,

    /// The directory to restore it to
    #[arg(value_name = "DIR")]
    target: Option<OsString>,
}

/// Fails, so that no script takes the advice for a restore.
pub(crate) fn run(args: &RestoreArgs) -> anyhow::Result<Exit> {
    let name =
        |path: &Option<OsString>, default: &str| path.as_deref().map_or(default.to_owned(), quoted);
    let (backup, dir) = (name(&args.backup, "DEST"), name(&args.target, "DIR"));
    let steps = [
        ("check it".to_owned(), format!("proglog -d {backup} verify --all")),
        ("serve it in place".to_owned(), format!("proglog -d {backup} serve")),
        (
            "or serve a copy".to_owned(),
            format!("proglog -d {backup} backup {dir} && proglog -d {dir} serve"),
        ),
        (
            "or make the copy a cluster".to_owned(),
            format!("proglog -d {dir} cluster init --node-name a"),
        ),
    ];
    let steps = steps.map(|(what, command)| format!("\n  {command}  # {what}")).concat();
    let message = "nothing was restored: a backup is an ordinary directory, which is used as it is";
    Err(Failure::usage(message)
        .hint(format!("stop the `proglog backup` that writes to it, then{steps}"))
        .into())
}
