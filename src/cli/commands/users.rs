//! `proglog users`: adds, removes and lists users: those in the file that `serve --users-file` names, or stored ones.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, BufRead, IsTerminal, Read, Write, stdin};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Subcommand};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use serde_json::json;
use signal_hook::low_level::emulate_default_handler;

use crate::cli::parsing::admin_args::{Admin, AdminArgs};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::cli::reporting::streams::{self, stderr};
use crate::cli::system::signals::on_stop;
use crate::cli::system::temporary_file;
use crate::client::kafka::{KafkaError, KafkaErrorKind};
use crate::error::StableCode;
use crate::security::syntax::credential::ScramHash;
use crate::security::syntax::users_file::{UsersFile, check_user_name};
use crate::security::{
    MAX_FILE_BYTES, MAX_PASSWORD_BYTES, Password, PasswordError, Secret, new_user, random,
    read_users_file,
};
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

enum UsersPlace {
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
    fn open(&self, context: &Context) -> Result<UsersPlace, Failure> {
        if let Some(kafka) = &self.kafka {
            if self.login.typed.has("--users-file") {
                let message = "--kafka and --users-file both say where the users are";
                return Err(Failure::usage(message).hint("leave one out"));
            }
            return Ok(UsersPlace::Server(Box::new(self.login.connect(kafka, context)?)));
        }
        if let Some(flag) = self.login.typed_flag() {
            let hint = "add --kafka with the address of the server's Kafka listener";
            return Err(Failure::usage(format!("{flag} needs --kafka")).hint(hint));
        }
        self.users_file.clone().map(UsersPlace::File).ok_or_else(|| {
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
                UsersPlace::File(path) => remove_from_file(&user.name, &path)?,
                UsersPlace::Server(admin) => remove(&admin, &user.name)?,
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
    let password = read_password(name, password_file.as_deref())?;
    let path = match place {
        UsersPlace::File(path) => path,
        UsersPlace::Server(admin) => return add_stored(&admin, name, &password),
    };

    let user = new_user(name, &password);
    create_if_missing(&path)?;
    update(&path, |users| {
        users.ensure_decoy_key(random());
        Ok(users.set(user))
    })
}

fn remove_from_file(name: &str, path: &Path) -> Result<(), Failure> {
    update(path, |users| {
        users.remove(name).then_some(()).ok_or_else(|| {
            let message = format!("{} has no user `{name}`", path.display());
            Failure::new(StableCode::NoSuchUser, message)
                .hint("`proglog users list` shows the names; for a stored user, use --kafka")
        })
    })
}

fn list(place: &PlaceArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let mut names = match place.open(context)? {
        UsersPlace::File(path) => {
            Vec::from_iter(read_for_edit(&path)?.users().map(|user| user.name.clone()))
        }
        UsersPlace::Server(admin) => admin.client.users().map_err(|error| admin.failed(error))?,
    };
    names.sort_unstable();
    for name in names {
        print_result(out, context.output, &printable(&name), &json!({"user": name}))?;
    }
    Ok(Exit::Done)
}

fn user_name(name: &str) -> Result<String, String> {
    check_user_name(name).map(|()| name.to_owned())
}

// Changes a users file atomically: a server reads either the old file or the new one, and commands that run at the
// same time take turns.

const MODE: u32 = 0o600;

fn read_for_edit(path: &Path) -> Result<UsersFile, Failure> {
    read_users_file(path).map_err(|error| Failure::new(StableCode::Users, error.to_string()))
}

/// Creates a file without users, so that there is one to lock.
fn create_if_missing(path: &Path) -> Result<(), Failure> {
    match OpenOptions::new().write(true).create_new(true).mode(MODE).open(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(Failure::io("create", path, &error))
        }
        _ => Ok(()),
    }
}

/// Replaces the file by one with the same owner and permissions, unless `change` fails.
fn update<T>(
    path: &Path,
    change: impl FnOnce(&mut UsersFile) -> Result<T, Failure>,
) -> Result<T, Failure> {
    // This rejects a pipe, which `lock` would wait for.
    read_for_edit(path)?;
    let failed = |error| Failure::io("write", path, &error);
    // If the path is a symbolic link, it stays one.
    let target = fs::canonicalize(path).map_err(failed)?;
    let (_locked, metadata) = lock(&target).map_err(failed)?;
    let mut users = read_for_edit(path)?;
    let outcome = change(&mut users)?;
    let text = users.to_text();
    if text.len() as u64 > MAX_FILE_BYTES {
        let message =
            format!("{} would exceed 1 MiB, the most that a server reads", path.display());
        return Err(Failure::new(StableCode::Users, message)
            .exit(Exit::Failed)
            .hint("remove other users first"));
    }
    let new = temporary_file::write(&target, &text, MODE)?;
    copy_access(&metadata, new.as_file()).map_err(failed)?;
    new.persist(&target).map_err(|error| failed(error.into()))?;
    let dir = target.parent().unwrap_or(&target);
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)?;
    Ok(outcome)
}

/// Gives a file the owner, the group and the permissions of another one.
fn copy_access(other: &Metadata, file: &File) -> io::Result<()> {
    fchown(file, Some(other.uid()), Some(other.gid()))?;
    file.set_permissions(other.permissions())?;
    file.sync_all()
}

/// Waits for the lock on the file. It is held until the returned file is closed.
fn lock(path: &Path) -> io::Result<(File, Metadata)> {
    loop {
        let file = File::open(path)?;
        file.lock()?;
        let metadata = file.metadata()?;
        // The command that held the lock may have replaced the file.
        if metadata.ino() == fs::metadata(path)?.ino() {
            return Ok((file, metadata));
        }
    }
}

// Reads a new password: from a file, from standard input, or from a terminal that doesn't show it.

/// More than the longest password takes in any encoding, so that a longer input is rejected and not cut.
const MAX_INPUT_BYTES: usize = 4 * MAX_PASSWORD_BYTES;

fn read_password(name: &str, file: Option<&Path>) -> Result<Password, Failure> {
    match file {
        Some(path) => Password::read(path).map_err(unusable),
        None if stdin().is_terminal() => ask(name),
        None => {
            let mut bytes = Vec::with_capacity(MAX_INPUT_BYTES);
            let mut input = streams::stdin().take(MAX_INPUT_BYTES as u64);
            input.read_to_end(&mut bytes).map_err(unreadable)?;
            Password::of_line(&bytes.into()).map_err(unusable)
        }
    }
}

/// Asks twice, because nobody can see a typo.
fn ask(name: &str) -> Result<Password, Failure> {
    let _hidden = HiddenInput::begin()?;
    let first = prompt(&format!("Password for {}: ", printable(name)))?;
    if first != prompt("The same password again: ")? {
        return Err(Failure::new(StableCode::Password, "the two passwords differ"));
    }
    Ok(first)
}

fn prompt(question: &str) -> Result<Password, Failure> {
    // If standard error is closed, the password can still be typed.
    let _ = stderr().write_all(question.as_bytes());
    let mut line = Vec::with_capacity(MAX_INPUT_BYTES);
    let mut input = stdin().lock().take(MAX_INPUT_BYTES as u64);
    input.read_until(b'\n', &mut line).map_err(unreadable)?;
    Password::of_line(&Secret::from(line)).map_err(unusable)
}

/// Keeps the terminal from showing what is typed, until this is dropped or a signal ends the program.
struct HiddenInput(Termios);

impl HiddenInput {
    fn begin() -> Result<HiddenInput, Failure> {
        let before = tcgetattr(stdin()).map_err(unreadable)?;
        let on_signal = HiddenInput(before.clone());
        on_stop(move |signal| {
            drop(on_signal);
            let _ = emulate_default_handler(signal);
        })?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(stdin(), OptionalActions::Now, &hidden).map_err(unreadable)?;
        Ok(HiddenInput(before))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Input that wasn't read is discarded, so that the shell doesn't get a part of a password.
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.0);
    }
}

fn unusable(error: PasswordError) -> Failure {
    Failure::new(StableCode::Password, error.to_string())
}

fn unreadable(error: impl Into<io::Error>) -> Failure {
    Failure::new(StableCode::Io, format!("can't read the password: {}", error.into()))
}

// Adds and removes a stored user through Kafka's API, which takes one request for each SCRAM mechanism.

/// Returns whether the user is new.
fn add_stored(admin: &Admin, name: &str, password: &Password) -> Result<bool, Failure> {
    let is_new = !is_listed(admin, name)?;
    let set = |hash| admin.client.set_password(name, hash, password);
    set(ScramHash::Sha512).map_err(|error| admin.failed(error))?;
    set(ScramHash::Sha256).map_err(|error| {
        let state = format!(
            "{name} has the new password for SCRAM-SHA-512, but setting it for SCRAM-SHA-256 failed"
        );
        half_done(admin, &state, error)
    })?;
    Ok(is_new)
}

fn remove(admin: &Admin, name: &str) -> Result<(), Failure> {
    // A deletion that is repeated after a lost response finds nothing, although the user existed.
    let mut existed = is_listed(admin, name)?;
    let delete = |hash| admin.client.delete_password(name, hash);
    existed |= delete(ScramHash::Sha512).map_err(|error| admin.failed(error))?;
    existed |= delete(ScramHash::Sha256).map_err(|error| {
        let state = format!(
            "{name} may still log in: its password for SCRAM-SHA-512 is gone, but deleting that for SCRAM-SHA-256 \
             failed"
        );
        half_done(admin, &state, error)
    })?;
    if existed {
        return Ok(());
    }
    let hint = "`users list` shows the stored names; a user of proglog's users file is removed with --users-file";
    Err(Failure::new(StableCode::NoSuchUser, format!("no user `{name}` is stored")).hint(hint))
}

fn is_listed(admin: &Admin, name: &str) -> Result<bool, Failure> {
    match admin.client.users() {
        Ok(names) => Ok(names.iter().any(|listed| listed == name)),
        // The change needs another permission, and its own denial names that.
        Err(error) if error.kind == KafkaErrorKind::Denied => Ok(false),
        Err(error) => Err(admin.failed(error)),
    }
}

fn half_done(admin: &Admin, state: &str, error: KafkaError) -> Failure {
    let mut failure = admin.failed(error);
    failure.message = format!("{state}: {}", failure.message);
    let first = failure.hint.take().map(|hint| hint + "; then ").unwrap_or_default();
    failure.hint(first + "run the command again")
}
