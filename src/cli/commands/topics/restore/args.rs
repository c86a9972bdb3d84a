//! The flags and help of `topics restore`.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};

use super::bucket::BucketArgs;
use crate::backup::restore::Options;
use crate::bucket::BucketUrl;
use crate::cli::commands::restore::source::parse_id;
use crate::cli::parsing::gap_args::GapArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings_args::{Setting, age, retained_bytes};
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::log::copies::restore::source::Alterations;
use crate::log::{LogId, LogName, SettingKey, SettingsChange};
use crate::records::partitioner::Partitioner;

const DETAILS: &str = "\
The topics appear together, with their offsets, timestamps, settings, cursors and groups' offsets.
Until then they are hidden, and the server's other topics go on. If the command is interrupted, run
it again, or run it with --cancel. Transactions that are open in the directory count as aborted.

Without --replace, the topics' names have to be free, and their consumers stopped. With it, a live
topic is swapped for one that has both the backup's records and its own, while its clients run. Its
appends pause for a moment, and groups that may have missed records go back to the backup's offsets.

A topic that was deleted gets a gap after the backup's records, as with `proglog promote`, so that new
records don't get the offsets of lost ones. Cursors at the end move past it. _schemas and topics named
*-changelog get none. With --as, and from a copy of Kafka after --final, there is a gap only if
--skip-offsets or --gap-in asks for it.

From a bucket, the topics are first downloaded into a private folder in TMPDIR, or else in /var/tmp,
which is removed at the end. The AWS_* variables need to allow only reading.

With --output json, each entry of `topics` has `name`, `partitions`, `records`, `newer_records`,
`undecided_records`, `lost_offsets`, `groups` and `logs`. `deleted_records` has the offsets that the
backup hides, `revived_records` those that come back although its source had removed them, and
`left_out` those that retention would remove at once. A dry run lists the `existing_topics`.
With --replace, `newer_records` are those of the live topic, each topic has `keeps_offsets` and
`cursors`, too. `unchanged_topics` names those that stay as they are, and `compacted_records` counts
the backup's records that compaction has removed from each topic, and would remove again.
`missing_schemas` lists the backup's schemas that were deleted for good, and `import_commands` has
the shell commands that bring them back.
From a bucket, `state_time` has the time of the saved state.

Examples:
  proglog topics restore orders --from s3://backups/proglog --at 2026-01-31T08:00:00Z --replace --server log-a:8400
  proglog topics restore orders --from /backup/proglog --replace --dry-run --server log-a:8400
  proglog topics restore orders --from /backup/proglog --replace --server log-a:8400
  proglog topics restore orders payments --from /backup/proglog --server log-a:8400
  proglog topics restore orders --as orders-old --from /backup/proglog --server log-a:8400";

/// Bring topics from a backup into a running server or cluster
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
#[command(group = ArgGroup::new("newer_records").args(["replace", "append_from"]))]
pub(crate) struct RestoreArgs {
    /// The names of the topics in the backup
    #[arg(value_name = "NAME", required = true, value_parser = LogName::parse_topic)]
    pub(super) topics: Vec<LogName>,

    /// The directory of a backup or of a stopped standalone server, or a bucket: s3://NAME/PREFIX
    #[arg(long, value_name = "DIR", required_unless_present = "cancel")]
    from: Option<PathBuf>,

    #[command(flatten)]
    pub(super) bucket: BucketArgs,

    /// Replace the topics if they exist, and keep all their records; their clients may go on
    #[arg(long, conflicts_with = "new_name")]
    pub(super) replace: bool,

    /// Drop what an interrupted restore of the topics has left on the server; a live topic stays as it is
    #[arg(long, conflicts_with_all = ["from", "at", "replace", "dry_run", "append_from", "new_name"])]
    pub(super) cancel: bool,

    /// Make every check and read every record, but change nothing; the topics may still exist
    #[arg(long)]
    pub(super) dry_run: bool,

    /// Append the records that this directory has under the same topic names, before the topics appear
    ///
    /// These records get new offsets. If a topic has another number of partitions there, keys choose the partitions.
    #[arg(long, value_name = "DIR")]
    pub(super) append_from: Option<PathBuf>,

    /// With --replace or --append-from: how a key chooses its partition [default: murmur2, but fail if the keys fit only another]
    #[arg(long, env = "PROGLOG_PARTITIONER", value_enum)]
    pub(super) partitioner: Option<Partitioner>,

    /// With --replace or --append-from: keep each record in its partition, for producers that name their partitions
    #[arg(long, requires = "newer_records")]
    pub(super) keep_partitions: bool,

    /// Give the topic this name on the server; its groups' offsets and its holds come along
    #[arg(long = "as", value_name = "NAME", value_parser = LogName::parse_topic)]
    pub(super) new_name: Option<LogName>,

    /// Take the copy with this id, if the backup has several of a topic; can be repeated
    #[arg(long = "id", value_name = "ID", value_parser = parse_id)]
    pub(super) ids: Vec<LogId>,

    /// Also bring back the records that a client has deleted with DeleteRecords
    #[arg(long)]
    pub(super) include_deleted: bool,

    #[command(flatten)]
    pub(super) gaps: GapArgs,

    /// Give the topics this limit of age instead of their own; or `unlimited`, or `default`
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = age)]
    retain_age: Option<Setting>,

    /// Give each partition this limit of size instead of its own; or `unlimited`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true, value_parser = retained_bytes)]
    retain_bytes: Option<Setting>,

    /// Turn the topics' compaction off, so that their retention applies instead
    #[arg(long)]
    no_compact: bool,

    /// Go on although retention could remove records at once, or deleted keys or aborted records could return
    ///
    /// The records that are beyond the retention aren't sent, unless a hold keeps them.
    #[arg(long)]
    pub(super) accept_loss: bool,

    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

impl RestoreArgs {
    /// The backup's directory. Only `--cancel` goes without one.
    pub(super) fn backup_dir(&self) -> &Path {
        self.from.as_deref().unwrap_or(Path::new(""))
    }

    /// The value of `--from`, if it names a bucket.
    pub(super) fn bucket_url(&self) -> Option<&str> {
        self.backup_dir().to_str().filter(|text| BucketUrl::is_meant(text))
    }

    pub(super) fn options(&self) -> Options {
        let mut settings = SettingsChange::default();
        settings[SettingKey::RetainAge] = self.retain_age.map(|setting| setting.0);
        settings[SettingKey::RetainBytes] = self.retain_bytes.map(|setting| setting.0);
        settings[SettingKey::Compact] = self.no_compact.then_some(Some(0));
        let new_name = self.new_name.clone();
        Options {
            is_dry_run: self.dry_run,
            accepts_loss: self.accept_loss,
            partitioner: self.partitioner,
            keeps_partitions: self.keep_partitions,
            alterations: Alterations { new_name, settings, ..Alterations::default() },
        }
    }

    /// Drops limits that come from a configuration file, since they are a server's.
    pub(crate) fn keep_only_given(&mut self, typed: &TypedFlags) {
        if !typed.has("--retain-age") {
            self.retain_age = None;
        }
        if !typed.has("--retain-bytes") {
            self.retain_bytes = None;
        }
    }
}
