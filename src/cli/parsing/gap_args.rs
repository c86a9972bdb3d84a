//! The flags with which `promote` and `topics restore` choose their gaps, and their advice about gaps.

use clap::{Args, value_parser};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::copies::gap_rule::Gaps;
use crate::log::{DEFAULT_GAP_OFFSETS, LogName};

#[derive(Args, Clone, Debug)]
pub(crate) struct GapArgs {
    /// How many offsets each gap has: more than any partition may have lost [default: 10000000]
    ///
    /// The default covers an hour at 2,700 records a second. A larger gap delays Spark, whose maxOffsetsPerTrigger
    /// counts offsets.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(..1 << 60))]
    skip_offsets: Option<u64>,

    /// Leave a gap in this topic, although it is _schemas or its name ends in -changelog; repeatable
    #[arg(long, value_name = "TOPIC", value_delimiter = ',', value_parser = LogName::parse_topic)]
    gap_in: Vec<LogName>,

    /// Leave no gap in this topic, such as Debezium's schema history; repeatable
    #[arg(long, value_name = "TOPIC", value_delimiter = ',', value_parser = LogName::parse_topic)]
    no_gap_in: Vec<LogName>,
}

impl GapArgs {
    pub(crate) fn check(&self) -> Result<(), Failure> {
        match self.gap_in.iter().find(|topic| self.no_gap_in.contains(topic)) {
            Some(topic) => {
                Err(Failure::usage(format!("--gap-in and --no-gap-in both name {topic}")))
            }
            None => Ok(()),
        }
    }

    /// The topics that the flags name.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &LogName> {
        self.gap_in.iter().chain(&self.no_gap_in)
    }

    /// The gaps of the flags. The topics that are `needless` get one only if a flag asks for it.
    pub(crate) fn to_gaps(&self, needless: &[LogName]) -> Gaps {
        let mut spared = self.no_gap_in.clone();
        if self.skip_offsets.is_none() {
            spared.extend(needless.iter().filter(|topic| !self.gap_in.contains(topic)).cloned());
        }
        let n_offsets = self.skip_offsets.unwrap_or(DEFAULT_GAP_OFFSETS);
        Gaps { n_offsets, added: self.gap_in.clone(), spared }
    }
}

/// Says what a gap can break, while the gaps can still be chosen or afterwards.
pub(crate) fn advise_on_gaps(context: &Context, is_preview: bool) {
    if is_preview {
        context.note("use --no-gap-in for Debezium's schema history");
        context.note(
            "a copy from before an earlier gap reuses the offsets after that gap, unless its own gaps are larger",
        );
    } else {
        context.note(
            "if Debezium's schema history has got a gap, append the record {} to it before Debezium starts",
        );
    }
}

pub(crate) fn advise_on_streams(context: &Context) {
    context.note(
        "delete the local state of each Kafka Streams application before it starts, or it keeps lost values",
    );
}
