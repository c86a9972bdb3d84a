//! Notes about typed flags of `append` that have no effect.

use super::args::{AppendArgs, TimestampSource};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::exact_bytes;
use crate::log::LogConfig;
use crate::records::partitioner::PartitionChoice;
use crate::text::decode::InputFormat;

/// Reports the flags that other flags make useless.
pub(super) fn note(args: &AppendArgs, context: &Context) {
    let note = |flag, when| args.typed.note_no_effect(&[flag], when, context);
    if args.topic.is_none() {
        note("--partitioner", "without --topic");
    } else if matches!(args.partition, Some(PartitionChoice::Number(_))) {
        note("--partitioner", "if --partition names a partition");
    }
    if args.server.server.is_some() {
        note("--max-timestamp-ahead", "with --server, since the server's own flag counts");
    }
    if !args.rotation.is_on() {
        note("--hold-bytes", "without --rotate");
    }
    if args.timestamp == TimestampSource::Input && args.format != InputFormat::Json {
        note("--timestamp", "without --format json, since no other input has times");
    }
}

/// Reports the flags that a log's own settings override. `config` is the one in force.
pub(super) fn note_overridden(args: &AppendArgs, config: &LogConfig, context: &Context) {
    for (flag, given, used) in [
        ("--segment-bytes", args.log.segment_bytes, config.segment_bytes),
        ("--max-record-bytes", args.log.max_record_bytes, config.max_record_bytes),
    ] {
        if given != used {
            let when = format!("here, since the log's own settings make it {}", exact_bytes(used));
            args.typed.note_no_effect(&[flag], &when, context);
        }
    }
}
