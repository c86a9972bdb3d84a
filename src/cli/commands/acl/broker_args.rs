//! The flags that name the server of an `acl` command, which is Apache Kafka or proglog.

use std::path::PathBuf;

use clap::Args;

use crate::backup::BackupError;
use crate::cli::parsing::admin_args::{Admin, AdminArgs};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::client::kafka::{KafkaClient, KafkaConfig, KafkaError};

/// The server of `add`, `remove` and `list`.
#[derive(Args, Clone, Debug)]
pub(super) struct ManagedArgs {
    /// The Kafka listeners of proglog, or the brokers of Apache Kafka: a:9092,b:9092
    #[arg(long, value_name = "HOST:PORT")]
    kafka: String,

    #[command(flatten)]
    pub(super) login: AdminArgs,
}

impl ManagedArgs {
    pub(super) fn connect(&self, context: &Context) -> Result<Admin, Failure> {
        self.login.connect(&self.kafka, context)
    }
}

/// The server of `export` and `import`.
#[derive(Args, Clone, Debug)]
pub(super) struct BrokerArgs {
    /// The brokers of Apache Kafka, or the Kafka listeners of proglog: a:9092,b:9092
    #[arg(long, value_name = "HOST:PORT")]
    kafka: String,

    /// TLS and the login for --kafka: a properties file as Kafka's tools or kcat take it
    #[arg(long, env = "PROGLOG_KAFKA_CONFIG", value_name = "FILE")]
    kafka_config: Option<PathBuf>,

    /// Log in to --kafka with the token that this shell command prints, as for `backup`
    #[arg(long, env = "PROGLOG_KAFKA_TOKEN_COMMAND", value_name = "COMMAND")]
    kafka_token_command: Option<String>,
}

impl BrokerArgs {
    pub(super) fn client(&self, context: &Context) -> Result<KafkaClient, Failure> {
        let file = self.kafka_config.as_deref();
        let token_command = self.kafka_token_command.as_deref();
        let config = KafkaConfig::load(Some(&self.kafka), file, token_command).map_err(failed)?;
        config.notes.iter().for_each(|note| context.note(note));
        KafkaClient::new(config, || false).map_err(failed)
    }
}

/// The failure has the same code as in a backup of Kafka.
pub(super) fn failed(error: KafkaError) -> Failure {
    Failure::from(&BackupError::from(error))
}
