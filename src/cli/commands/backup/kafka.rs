//! `proglog backup --kafka`: its flags, and its run up to the summary.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};

use super::kafka_summary;
use super::run::{Run, is_signal};
use crate::backup::kafka::{Comparison, KafkaPass, Lanes, SourceCluster, final_check};
use crate::backup::{BackupError, Options, open_backup};
use crate::cli::parsing::flag_requirements;
use crate::cli::reporting::failure::Failure;
use crate::client::kafka::{KafkaClient, KafkaConfig};
use crate::log::Offset;

/// The flags for a directory or a server of proglog as the source, by their ids in clap.
const OF_OTHER_SOURCES: [&str; 9] = [
    "dir",
    "server",
    "tls_ca",
    "client_cert",
    "client_key",
    "tls_server_name",
    "token_file",
    "user",
    "password_file",
];

/// With `--follow`, the next pass retries anyway, so a partition without a leader delays the others only this long.
const RETRY_WHILE_FOLLOWING: Duration = Duration::from_secs(10);

/// After a signal, the summary doesn't wait long for Kafka.
const RETRY_AFTER_SIGNAL: Duration = Duration::from_secs(2);

/// The flags for Kafka as the source.
#[derive(Args, Clone, Debug)]
pub(super) struct KafkaArgs {
    /// Copy from the Apache Kafka cluster with these brokers: a:9092,b:9092
    ///
    /// An outage is retried for as long as --retry-for says: by default 10s at the start, and later 60s. With --follow,
    /// a later outage never ends the command.
    #[arg(long, value_name = "HOST:PORT")]
    kafka: Option<String>,

    /// TLS and the login for --kafka: a properties file as Kafka's tools or kcat take it
    ///
    /// The file's client.id is used, too, so that Kafka's quotas can apply.
    #[arg(long, env = "PROGLOG_KAFKA_CONFIG", value_name = "FILE")]
    kafka_config: Option<PathBuf>,

    /// Log in to --kafka with the token that this shell command prints: for OAuth, or Amazon's IAM
    ///
    /// The login needs security.protocol=SASL_SSL in --kafka-config. The command runs again before the token ends, and
    /// has 30s each time. Its standard error is dropped, because that may show the token.
    #[arg(long, env = "PROGLOG_KAFKA_TOKEN_COMMAND", value_name = "COMMAND")]
    kafka_token_command: Option<String>,

    /// The last run of a move from Kafka: fail if a transaction is open, an end moves, or a group has members
    ///
    /// If it succeeds for all topics of the copy, a server can start on that copy without `promote`.
    #[arg(long = "final")]
    pub(super) is_final: bool,
}

/// A backup of Kafka whose flags are valid.
pub(super) struct KafkaRun {
    config: KafkaConfig,
    follows: bool,
    is_final: bool,
}

impl KafkaArgs {
    /// Only the command line counts here, because the environment may have defaults for other commands.
    pub(super) fn check_flags(&self, matches: &ArgMatches) -> Result<(), Failure> {
        let is_said = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let has_kafka = self.kafka.is_some();
        flag_requirements::check(&[
            ("--kafka-config", is_said("kafka_config"), "--kafka", has_kafka),
            ("--kafka-token-command", is_said("kafka_token_command"), "--kafka", has_kafka),
            ("--final", self.is_final, "--kafka", has_kafka),
        ])?;
        match OF_OTHER_SOURCES.into_iter().find(|id| has_kafka && is_said(id)) {
            Some(id @ ("dir" | "server")) => {
                let message = format!("--kafka and --{id} name two sources");
                Err(Failure::usage(message).hint("leave one out; the copy is written to DEST"))
            }
            Some(id) => {
                let message =
                    format!("--{} is for --server, not for --kafka", id.replace('_', "-"));
                Err(Failure::usage(message).hint(
                    "give TLS and the login for Kafka in a properties file, with --kafka-config",
                ))
            }
            None => Ok(()),
        }
    }

    /// `None` without `--kafka`.
    pub(super) fn to_run(
        &self,
        follows: bool,
        retry_for: Option<Duration>,
    ) -> Result<Option<KafkaRun>, Failure> {
        let Some(brokers) = &self.kafka else { return Ok(None) };
        if follows && self.is_final {
            return Err(Failure::usage("--final can't be used with --follow").hint(
                "stop the run with --follow, and then run the command with --final instead",
            ));
        }
        let token_command = self.kafka_token_command.as_deref();
        let config = KafkaConfig::load(Some(brokers), self.kafka_config.as_deref(), token_command);
        let mut config = config.map_err(|error| Failure::from(&BackupError::from(error)))?;
        let default = if follows { RETRY_WHILE_FOLLOWING } else { config.retry_for };
        config.retry_for = retry_for.unwrap_or(default);
        config.contact_for = retry_for.unwrap_or(config.contact_for);
        Ok(Some(KafkaRun { config, follows, is_final: self.is_final }))
    }
}

impl KafkaRun {
    /// Runs the passes, and prints the summary. The destination is created only once Kafka has responded.
    pub(super) fn copy_to(
        &self,
        path: &Path,
        options: &Options,
        run: &Run<'_>,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        self.config.notes.iter().for_each(|note| run.context.note(note));
        let failed = |error| run.failure(&error);
        let lanes = &Lanes::new(&self.config, &run.stop).map_err(failed)?;
        let source =
            SourceCluster::new(lanes.client(), options, self.follows, run).map_err(failed)?;
        let backup = &open_backup(path, options, Offset(0)).map_err(failed)?;
        let session = run.session(backup, path, options);
        let mut pass = KafkaPass::new(session, lanes, source, self.follows).map_err(failed)?;

        let result =
            run.repeat(session, |is_first, outcome| pass.run(is_first, outcome), self.follows, out);

        let stopped = run.signals.check();
        let is_stopped = stopped.is_err();
        // A closed standard output counts as success, so it must not hide that the copy isn't final.
        let checks_final =
            self.is_final && !result.as_ref().is_err_and(anyhow::Error::is::<Failure>);
        if checks_final {
            // A signal may have come after the pass has last looked for one.
            stopped?;
        }
        if !pass.has_finished_once || (is_stopped && !self.follows) {
            return result;
        }

        let comparison = match self.compare(&pass, lanes, is_stopped).map_err(failed) {
            Ok(comparison) => comparison,
            Err(failure) if checks_final => return Err(failure.into()),
            Err(failure) if is_signal(&failure) => {
                return result.and(Err(failure.into()));
            }
            Err(failure) => {
                tracing::warn!("the copy can't be compared with Kafka: {}", failure.message);
                return result;
            }
        };

        let printed = kafka_summary::print(&comparison, run.context, out);
        if checks_final {
            final_check::note_left_out(&session).map_err(failed)?;
            final_check::check(&comparison).map_err(failed)?;
            final_check::store_result(&session).map_err(failed)?;
        }
        result.and(printed.map_err(Into::into))
    }

    /// Compares the copy with what Kafka has now.
    fn compare(
        &self,
        pass: &KafkaPass<'_>,
        lanes: &Lanes,
        is_stopped: bool,
    ) -> Result<Comparison, BackupError> {
        if !is_stopped {
            return pass.compare(lanes.client());
        }
        // The signal has ended all calls of the lanes' clients.
        let mut config = self.config.clone();
        config.retry_for = RETRY_AFTER_SIGNAL;
        config.contact_for = RETRY_AFTER_SIGNAL;
        pass.compare(&KafkaClient::new(config, || false)?)
    }
}
