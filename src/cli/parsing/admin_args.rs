//! The login of the commands that manage stored users and rules: a properties file, or the flags of other commands.

use std::path::PathBuf;

use clap::Args;

use super::place_flags::LOGIN_FLAGS;
use super::server_args::AuthArgs;
use super::typed_flags::TypedFlags;
use crate::backup::BackupError;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::client::kafka::{KafkaClient, KafkaConfig, KafkaError, KafkaErrorKind};

const PASSWORD_FILE: &str = "--password-file";

/// The flags that give the login as Kafka's tools have it.
const FILE_FLAGS: [&str; 2] = ["--kafka-config", "--kafka-token-command"];

/// A hint of the Kafka client that has one of these words is about the properties file.
const WORDS_OF_FILE: [&str; 4] = ["--kafka-", "ssl.", "sasl.", "security.protocol"];

#[derive(Args, Clone, Debug)]
pub(crate) struct AdminArgs {
    /// TLS and the login for --kafka as a properties file of Kafka's tools or kcat, instead of --tls-ca and --user
    #[arg(long, env = "PROGLOG_KAFKA_CONFIG", value_name = "FILE")]
    kafka_config: Option<PathBuf>,

    /// With --kafka-config: log in with the token that this shell command prints, as for `backup`
    #[arg(long, env = "PROGLOG_KAFKA_TOKEN_COMMAND", value_name = "COMMAND")]
    kafka_token_command: Option<String>,

    #[command(flatten)]
    auth: AuthArgs,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,

    /// Whether the command sends a new password, which `--password-file` then names.
    #[arg(skip)]
    sets_password: bool,
}

/// A client that has logged in.
pub(crate) struct Admin {
    pub(crate) client: KafkaClient,
    uses_flags: bool,
}

impl AdminArgs {
    /// Returns the file with the new password of `users add`, which isn't a part of the login.
    pub(crate) fn take_new_password_file(&mut self) -> Option<PathBuf> {
        self.sets_password = true;
        self.auth.take_new_password_file()
    }

    /// The first flag on the command line that only a server needs.
    pub(crate) fn typed_flag(&self) -> Option<&'static str> {
        self.typed_file_flag().or_else(|| self.typed_login_flag())
    }

    fn typed_file_flag(&self) -> Option<&'static str> {
        FILE_FLAGS.into_iter().find(|flag| self.typed.has(flag))
    }

    fn typed_login_flag(&self) -> Option<&'static str> {
        let is_of_login = |flag: &str| flag != PASSWORD_FILE || !self.sets_password;
        LOGIN_FLAGS.into_iter().find(|flag| self.typed.has(flag) && is_of_login(flag))
    }

    /// Chooses between the two ways to log in. The command line wins over the environment and the configuration file.
    fn uses_flags(&self) -> Result<bool, Failure> {
        let has_file = self.kafka_config.is_some() || self.kafka_token_command.is_some();
        match (self.typed_file_flag(), self.typed_login_flag()) {
            (Some(file), Some(login)) => {
                let message = format!("{file} and {login} both say how to log in");
                Err(Failure::usage(message).hint("leave one out"))
            }
            (Some(_), None) => Ok(false),
            (None, Some(_)) => Ok(true),
            (None, None) if has_file && self.auth.is_given() => {
                let message = "the environment or the configuration file has two logins: that of --kafka-config, and \
                               that of --user, --tls-ca, --client-cert or a token";
                Err(Failure::usage(message).hint("name the one that you mean on the command line"))
            }
            (None, None) => Ok(!has_file),
        }
    }

    /// Logs in at the brokers of the list `kafka`.
    pub(crate) fn connect(&self, kafka: &str, context: &Context) -> Result<Admin, Failure> {
        let uses_flags = self.uses_flags()?;
        let secret = self.sets_password.then_some("a new password");
        let connected = if uses_flags {
            if self.sets_password && self.auth.lacks_password() {
                let hint = "set PROGLOG_PASSWORD_FILE or PROGLOG_PASSWORD; here, --password-file names the new \
                            password";
                return Err(Failure::usage("--user needs a password").hint(hint));
            }
            let login = self.auth.for_kafka()?;
            KafkaConfig::load(Some(kafka), None, None)
                .and_then(|config| login.connect(config, secret))
        } else {
            self.connect_by_file(kafka, secret, context)
        };
        Ok(Admin { client: connected.map_err(|error| failed(error, uses_flags))?, uses_flags })
    }

    fn connect_by_file(
        &self,
        kafka: &str,
        secret: Option<&'static str>,
        context: &Context,
    ) -> Result<KafkaClient, KafkaError> {
        let file = self.kafka_config.as_deref();
        let mut config = KafkaConfig::load(Some(kafka), file, self.kafka_token_command.as_deref())?;
        config.notes.iter().for_each(|note| context.note(note));
        if let Some(secret) = secret {
            config.protect(secret)?;
        }
        KafkaClient::new(config, || false)?.connected()
    }
}

impl Admin {
    /// The failure of a call, with a hint that fits the way in which the user has logged in.
    pub(crate) fn failed(&self, error: KafkaError) -> Failure {
        failed(error, self.uses_flags)
    }
}

fn failed(error: KafkaError, uses_flags: bool) -> Failure {
    let is_of_file = |hint: &String| WORDS_OF_FILE.iter().any(|word| hint.contains(word));
    let hint = match error.kind {
        KafkaErrorKind::Denied => {
            "log in as a user whose rules allow that, or as an administrator: one of Kafka's super.users, or a user \
             with `admin` on `*` in proglog's policy file"
        }
        _ if !uses_flags || !error.hint.as_ref().is_some_and(is_of_file) => {
            return Failure::from(&BackupError::from(error));
        }
        KafkaErrorKind::Config => "add --tls-ca",
        _ if error.message.contains("has rejected the") => {
            "check --user and its password, or the token"
        }
        _ => {
            "check that this is a Kafka listener, and give it what it needs: --tls-ca only if it has TLS, and --user \
             with the right password, a token or --client-cert only if it has logins"
        }
    };
    Failure::from(&BackupError::from(error)).hint(hint)
}
