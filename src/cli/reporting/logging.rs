//! Diagnostics on standard error, as text or JSON. Results never go through here.

use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{self, FormatFields, MakeWriter, writer::MakeWriterExt};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use super::log_queue::Priority;
use super::streams::StyledStderr;
use super::traces::{self, SPANS, Traces};
use crate::text::printable::{Escaping, printable};

/// The format of diagnostics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    #[default]
    Text,
    Json,
}

/// The target of the log's messages about recovery.
pub(crate) const RECOVERY: &str = "proglog::log::opening";

/// The target of a server's warnings that a rollback is no longer possible.
pub(crate) const ROLLBACK: &str = "proglog::service::rollback";

/// The targets of libraries whose messages are about their own parts. What users have to know, proglog says.
const LIBRARIES: [&str; 2] = ["openraft", "h2"];

/// The target of messages about a cluster. Each reports a change that matters to
/// an operator, including a recovery.
pub(crate) const CLUSTER: &str = "proglog::cluster";

/// The target of the messages that a server starts and has stopped.
pub(crate) const LIFECYCLE: &str = "proglog::lifecycle";

/// The target of the message about the signal that stops a server.
const SIGNALS: &str = "proglog::server::shutdown";

/// Whether a full-screen view is on the terminal of standard error. Diagnostics would garble it, so they are dropped.
static HAS_SCREEN: AtomicBool = AtomicBool::new(false);

/// Keeps diagnostics off the terminal until it is dropped.
#[derive(Debug)]
pub(crate) struct ScreenGuard(());

impl ScreenGuard {
    pub(crate) fn begin() -> ScreenGuard {
        HAS_SCREEN.store(io::stderr().is_terminal(), Ordering::Relaxed);
        ScreenGuard(())
    }
}

impl Drop for ScreenGuard {
    fn drop(&mut self) {
        HAS_SCREEN.store(false, Ordering::Relaxed);
    }
}

/// Starts to print diagnostics, and to export traces if the environment asks for them. A second call, as in tests,
/// changes nothing.
///
/// The warnings of the target `muted` are printed only with `-v`.
pub(crate) fn start(level: LevelFilter, format: LogFormat, muted: Option<&str>) -> Option<Traces> {
    let (traces, warnings) = traces::start();
    let _ = subscriber(printed(level, muted), format, traces.as_ref()).try_init();
    for reason in warnings {
        tracing::warn!("{reason}");
    }
    traces
}

/// The messages that are printed.
fn printed(level: LevelFilter, muted: Option<&str>) -> Targets {
    let mut filter = Targets::new().with_default(level).with_target(SPANS, LevelFilter::OFF);
    // The crate for S3 logs the bodies of errors, which may repeat keys.
    filter = filter.with_target("object_store", LevelFilter::OFF);
    if level < LevelFilter::DEBUG {
        filter = filter.with_targets(LIBRARIES.map(|library| (library, LevelFilter::OFF)));
    }
    if level == LevelFilter::WARN {
        filter = filter.with_targets([LIFECYCLE, SIGNALS].map(|it| (it, LevelFilter::INFO)));
        filter = filter.with_target(CLUSTER, LevelFilter::INFO);
    }
    #[cfg(feature = "program")]
    if level == LevelFilter::WARN {
        filter = filter.with_target(crate::service::audit::AUDIT, LevelFilter::INFO);
    }
    if let Some(target) = muted
        && level <= LevelFilter::WARN
    {
        filter = filter.with_target(target, LevelFilter::ERROR);
    }
    filter
}

fn subscriber(
    printed: Targets,
    format: LogFormat,
    traces: Option<&Traces>,
) -> impl Subscriber + Send + Sync + use<> {
    let is_shown = |_: &Metadata<'_>| !HAS_SCREEN.load(Ordering::Relaxed);
    let diagnostics = fmt::layer()
        .with_ansi(io::stderr().is_terminal() && !is_plain())
        // Without this, a closed standard error would end the program.
        .log_internal_errors(false);
    let diagnostics = match format {
        LogFormat::Text => diagnostics
            .with_target(false)
            .fmt_fields(EscapedFields)
            .with_writer(ByPriority(StyledStderr).with_filter(is_shown))
            .boxed(),
        LogFormat::Json => {
            let writer = ByPriority(|priority| Escaping(StyledStderr(priority)));
            diagnostics.json().with_writer(writer.with_filter(is_shown)).boxed()
        }
    };

    // A layer that is `None` counts as one that wants everything. Without a filter over both layers, each request would
    // create spans that nobody takes.
    let spans = if traces.is_some() { LevelFilter::TRACE } else { LevelFilter::OFF };
    let wanted = printed.clone().with_target(SPANS, spans);
    tracing_subscriber::registry()
        .with(traces.map(Traces::layer))
        .with(diagnostics.with_filter(printed))
        .with(wanted)
}

/// Makes the writer of an event from the event's priority.
struct ByPriority<W>(fn(Priority) -> W);

impl<W: io::Write> MakeWriter<'_> for ByPriority<W> {
    type Writer = W;

    fn make_writer(&self) -> W {
        self.0(Priority::Normal)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> W {
        #[cfg(feature = "program")]
        if event.target() == crate::service::audit::AUDIT {
            return self.0(Priority::Audit);
        }
        self.0(if *event.level() == Level::ERROR { Priority::Error } else { Priority::Normal })
    }
}

/// Prints the message and the fields of an event as one line without control characters: they may hold what a client
/// has sent.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'w>,
        fields: R,
    ) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text))
    }
}

/// The level of diagnostics for `--verbose` and `--quiet`.
pub(crate) const fn level(verbose: u8, quiet: bool) -> LevelFilter {
    match (verbose, quiet) {
        (0, true) => LevelFilter::ERROR,
        (0, false) => LevelFilter::WARN,
        (1, _) => LevelFilter::INFO,
        _ => LevelFilter::DEBUG,
    }
}

/// Whether `NO_COLOR` is set and not empty.
pub(crate) fn is_plain() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_and_messages_that_nobody_takes_are_not_created() {
        for format in [LogFormat::Text, LogFormat::Json] {
            let subscriber = subscriber(printed(LevelFilter::WARN, None), format, None);
            let span = || tracing::info_span!(target: SPANS, "request");
            tracing::subscriber::with_default(subscriber, || {
                assert!(span().is_disabled());
                assert!(!tracing::enabled!(target: "openraft", tracing::Level::INFO));
                assert!(tracing::enabled!(target: CLUSTER, tracing::Level::INFO));
            });
        }
    }

    #[test]
    fn levels_follow_the_flags() {
        assert_eq!(level(0, false), LevelFilter::WARN);
        assert_eq!(level(0, true), LevelFilter::ERROR);
        assert_eq!(level(1, false), LevelFilter::INFO);
        assert_eq!(level(2, true), LevelFilter::DEBUG);
    }
}
