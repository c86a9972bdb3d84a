//! `proglog users`: adds, removes and lists the users of a server, in the file that `serve --users-file` names.

mod edit;
mod password_input;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_result};
use crate::security::syntax::users_file::check_user_name;
use crate::security::{new_user, random};
use crate::text::printable::printable;

const DETAILS: &str = "\
The file has a line for each user, with salted SCRAM credentials and never the password. A running server
applies a change within a second. In a cluster, give each node a copy of the same file.

Examples:
  proglog users add alice --users-file users
  proglog users list --users-file users
  proglog users remove alice --users-file users";

const ADD_DETAILS: &str = "\
Asks for the password on a terminal, and otherwise reads it from standard input. Creates the file if it
doesn't exist. A new password ends the user's connections and streams. PROGLOG_PASSWORD and
PROGLOG_PASSWORD_FILE are ignored here, because they hold your own password for --user.

Examples:
  proglog users add alice --users-file users
  proglog users add alice --users-file users --password-file alice.password
  printenv NEW_PASSWORD | proglog users add alice --users-file users";

/// Add, remove and list the users who log in with a password
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct UsersArgs {
    #[command(subcommand)]
    command: UsersCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum UsersCommand {
    /// Add a user, or change a user's password
    #[command(after_long_help = ADD_DETAILS)]
    Add {
        #[command(flatten)]
        user: UserArgs,

        /// A file with the new password, readable only by its owner [default: a prompt, or standard input]
        // PROGLOG_PASSWORD_FILE names the caller's own password, which a new user must not get by accident.
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
    },
    /// Remove a user, which ends that user's connections and streams
    Remove(UserArgs),
    /// List the names of the users
    List(FileArgs),
}

#[derive(Args, Clone, Debug)]
struct FileArgs {
    /// The file of users, readable only by its owner
    #[arg(long, env = "PROGLOG_USERS_FILE", value_name = "FILE")]
    users_file: PathBuf,
}

#[derive(Args, Clone, Debug)]
struct UserArgs {
    /// The user's name, which is also the subject in an ACL
    ///
    /// A name has 1 to 256 bytes. It can't contain a colon or a control character, begin with #, or begin or end with
    /// a space.
    #[arg(value_name = "NAME", value_parser = user_name)]
    name: String,

    #[command(flatten)]
    file: FileArgs,
}

/// Edits or prints the file.
pub(crate) fn run(
    args: UsersArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (user, change, sentence) = match &args.command {
        UsersCommand::Add { user, password_file } => match add(user, password_file.as_deref())? {
            true => (user, "added", "added the user"),
            false => (user, "changed", "changed the password of"),
        },
        UsersCommand::Remove(user) => {
            remove(user)?;
            (user, "removed", "removed the user")
        }
        UsersCommand::List(file) => return list(&file.users_file, context, out),
    };
    let sentence = format!("{sentence} {}", printable(&user.name));
    print_result(out, context.output, &sentence, &json!({"user": user.name, "change": change}))?;
    Ok(Exit::Done)
}

/// Returns whether the user is new.
fn add(UserArgs { name, file }: &UserArgs, password_file: Option<&Path>) -> Result<bool, Failure> {
    let user = new_user(name, &password_input::read(name, password_file)?);
    edit::create_if_missing(&file.users_file)?;
    edit::update(&file.users_file, |users| {
        users.ensure_decoy_key(random());
        Ok(users.set(user))
    })
}

fn remove(UserArgs { name, file }: &UserArgs) -> Result<(), Failure> {
    edit::update(&file.users_file, |users| {
        users.remove(name).then_some(()).ok_or_else(|| {
            let message = format!("{} has no user `{name}`", file.users_file.display());
            Failure::new(Exit::Failed, "no_such_user", message)
                .hint("`proglog users list` shows the names")
        })
    })
}

fn list(path: &Path, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let file = edit::read(path)?;
    let mut names = Vec::from_iter(file.users().map(|user| user.name.as_str()));
    names.sort_unstable();
    for name in names {
        if context.is_json() {
            print_json(out, &json!({"user": name}))?;
        } else {
            writeln!(out, "{}", printable(name))?;
        }
    }
    out.flush()?;
    Ok(Exit::Done)
}

fn user_name(name: &str) -> Result<String, String> {
    check_user_name(name).map(|()| name.to_owned())
}
