//! `proglog users`: adds, removes and lists users: those in the file that `serve --users-file` names, or stored ones.

mod edit;
mod password_input;
mod stored;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Subcommand};
use serde_json::json;

use crate::cli::parsing::admin_args::{Admin, AdminArgs};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_result};
use crate::error::StableCode;
use crate::security::syntax::users_file::check_user_name;
use crate::security::{new_user, random};
use crate::text::printable::printable;

const DETAILS: &str = "\
With --kafka, these commands manage the users that a server with --stored-access stores for its whole cluster, or the
SCRAM users of Apache Kafka. They need `admin` on `*` in the policy file, or a rule for `Alter` on the cluster.

With --users-file, they edit that file. It has a line for each user, with salted SCRAM credentials and never the
password. A running server applies a change within a second. In a cluster, give each node a copy of the same file.
A name in the file hides the stored user of that name.

Examples:
  proglog users add alice --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog users add alice --users-file users
  proglog users list --users-file users
  proglog users remove alice --users-file users";

const ADD_DETAILS: &str = "\
Asks for the new password on a terminal, and otherwise reads it from standard input. PROGLOG_PASSWORD and
PROGLOG_PASSWORD_FILE hold your own password for --user, and never become the new one.

With --kafka, it sets the password for SCRAM-SHA-256 and SCRAM-SHA-512, and needs TLS except on loopback. The user's
connections stay open. With --users-file, it creates a missing file, and a new password ends the user's connections
and streams.

Examples:
  PROGLOG_PASSWORD_FILE=root.password proglog users add alice --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog users add alice --users-file users
  proglog users add alice --users-file users --password-file alice.password
  printenv NEW_PASSWORD | proglog users add alice --users-file users";

const USER_HELP: &str =
    "Log in as this user, with the password from PROGLOG_PASSWORD_FILE or PROGLOG_PASSWORD";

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
    #[command(after_long_help = ADD_DETAILS, mut_arg("password_file", for_new_password))]
    #[command(mut_arg("user", |arg| arg.help(USER_HELP)))]
    Add(UserArgs),
    /// Remove a user, which ends that user's connections and streams
    Remove(UserArgs),
    /// List the names of the users
    List(PlaceArgs),
}

/// Where the users are.
#[derive(Args, Clone, Debug)]
struct PlaceArgs {
    /// The file of users, readable only by its owner
    #[arg(long, env = "PROGLOG_USERS_FILE", value_name = "FILE")]
    users_file: Option<PathBuf>,

    /// Use the stored users of these Kafka listeners of proglog, or brokers of Apache Kafka: a:9092,b:9092
    #[arg(long, value_name = "HOST:PORT")]
    kafka: Option<String>,

    #[command(flatten)]
    login: AdminArgs,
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
    place: PlaceArgs,
}

enum Place {
    File(PathBuf),
    Server(Box<Admin>),
}

/// Makes `--password-file` name the new password. Its variable names the caller's own, which a new user must not get.
fn for_new_password(arg: Arg) -> Arg {
    let help = "A file with the new password, readable only by its owner [default: a prompt, or standard input]";
    arg.env(None).help(help)
}

impl UsersArgs {
    pub(crate) const fn login_mut(&mut self) -> &mut AdminArgs {
        match &mut self.command {
            UsersCommand::Add(user) | UsersCommand::Remove(user) => &mut user.place.login,
            UsersCommand::List(place) => &mut place.login,
        }
    }
}

impl PlaceArgs {
    /// Chooses the file, or logs in at the server. `--kafka` wins over a file that the environment names.
    fn open(&self, context: &Context) -> Result<Place, Failure> {
        if let Some(kafka) = &self.kafka {
            if self.login.typed.has("--users-file") {
                let message = "--kafka and --users-file both say where the users are";
                return Err(Failure::usage(message).hint("leave one out"));
            }
            return Ok(Place::Server(Box::new(self.login.connect(kafka, context)?)));
        }
        if let Some(flag) = self.login.typed_flag() {
            let hint = "add --kafka with the address of the server's Kafka listener";
            return Err(Failure::usage(format!("{flag} needs --kafka")).hint(hint));
        }
        self.users_file.clone().map(Place::File).ok_or_else(|| {
            Failure::usage("nothing says where the users are").hint(
                "add --kafka for a server's stored users, or --users-file for those of a file",
            )
        })
    }
}

/// Changes or prints the users.
pub(crate) fn run(
    args: UsersArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (name, change, sentence) = match args.command {
        UsersCommand::Add(mut user) => match add(&mut user, context)? {
            true => (user.name, "added", "added the user"),
            false => (user.name, "changed", "changed the password of"),
        },
        UsersCommand::Remove(user) => {
            match user.place.open(context)? {
                Place::File(path) => remove_from_file(&user.name, &path)?,
                Place::Server(admin) => stored::remove(&admin, &user.name)?,
            }
            (user.name, "removed", "removed the user")
        }
        UsersCommand::List(place) => return list(&place, context, out),
    };
    let sentence = format!("{sentence} {}", printable(&name));
    print_result(out, context.output, &sentence, &json!({"user": name, "change": change}))?;
    Ok(Exit::Done)
}

/// Returns whether the user is new.
fn add(UserArgs { name, place }: &mut UserArgs, context: &Context) -> Result<bool, Failure> {
    let password_file = place.login.take_new_password_file();
    let place = place.open(context)?;
    let password = password_input::read(name, password_file.as_deref())?;
    let path = match place {
        Place::File(path) => path,
        Place::Server(admin) => return stored::add(&admin, name, &password),
    };

    let user = new_user(name, &password);
    edit::create_if_missing(&path)?;
    edit::update(&path, |users| {
        users.ensure_decoy_key(random());
        Ok(users.set(user))
    })
}

fn remove_from_file(name: &str, path: &Path) -> Result<(), Failure> {
    edit::update(path, |users| {
        users.remove(name).then_some(()).ok_or_else(|| {
            let message = format!("{} has no user `{name}`", path.display());
            Failure::new(StableCode::NoSuchUser, message)
                .hint("`proglog users list` shows the names; for a stored user, use --kafka")
        })
    })
}

fn list(place: &PlaceArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let mut names = match place.open(context)? {
        Place::File(path) => {
            Vec::from_iter(edit::read(&path)?.users().map(|user| user.name.clone()))
        }
        Place::Server(admin) => admin.client.users().map_err(|error| admin.failed(error))?,
    };
    names.sort_unstable();
    for name in names {
        if context.is_json() {
            print_json(out, &json!({"user": name}))?;
        } else {
            writeln!(out, "{}", printable(&name))?;
        }
    }
    out.flush()?;
    Ok(Exit::Done)
}

fn user_name(name: &str) -> Result<String, String> {
    check_user_name(name).map(|()| name.to_owned())
}
