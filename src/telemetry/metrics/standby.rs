//! The metrics of `backup --follow`, which runs without a server.

use std::time::Duration;

/// A whole scrape in the classic format, for a copy of this `age`. It is `None` if the copy has no time.
pub(crate) fn standby_metrics(age: Option<Duration>, n_stalled_logs: usize) -> String {
    let gauges = [
        (
            "proglog_backup_age_seconds",
            "From `backup --metrics-addr`: the copy has all records that are older than this. `+Inf` if its time is \
             unknown",
            age.map_or_else(|| "+Inf".to_owned(), |age| format!("{:.3}", age.as_secs_f64())),
        ),
        (
            "proglog_backup_stalled_logs",
            "From `backup --metrics-addr`: the logs that have failed in the last pass, or that the copy has and that \
             pass has left out. Those that the ACL hides add 1, unless there is `--visible-only`",
            n_stalled_logs.to_string(),
        ),
    ];
    let family = |(name, help, value)| {
        format!("# HELP {name} {help}.\n# TYPE {name} gauge\n{name} {value}\n")
    };
    gauges.into_iter().map(family).collect()
}
