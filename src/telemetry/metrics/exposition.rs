//! The text formats of metrics: OpenMetrics, and the older Prometheus format, which `promtool` and `curl` expect.

/// A text format that Prometheus reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpositionFormat {
    /// `application/openmetrics-text`.
    OpenMetrics,
    /// `text/plain; version=0.0.4`.
    Classic,
}

impl ExpositionFormat {
    /// Chooses the format for an `Accept` header: OpenMetrics if it is listed. Preferences are ignored, since both
    /// formats have the same content.
    #[must_use]
    pub fn for_accept(accept: &str) -> ExpositionFormat {
        let media_types = accept.split(',').filter_map(|range| range.split(';').next());
        let is_open = |name: &str| name.trim().eq_ignore_ascii_case("application/openmetrics-text");
        if media_types.into_iter().any(is_open) {
            ExpositionFormat::OpenMetrics
        } else {
            ExpositionFormat::Classic
        }
    }

    /// Returns the content type of this format.
    #[must_use]
    pub const fn content_type(self) -> &'static str {
        match self {
            ExpositionFormat::OpenMetrics => {
                "application/openmetrics-text; version=1.0.0; charset=utf-8"
            }
            ExpositionFormat::Classic => "text/plain; version=0.0.4; charset=utf-8",
        }
    }

    /// Makes a whole response of families in OpenMetrics.
    pub(super) fn finish(self, families: String) -> String {
        match self {
            ExpositionFormat::OpenMetrics => families + "# EOF\n",
            ExpositionFormat::Classic => to_classic(&families),
        }
    }
}

/// Whether the lines of a family in OpenMetrics are those of this metric. A counter's name counts with `_total` and
/// without, since the two formats differ in that.
pub(super) fn is_named(family: &str, name: &str) -> bool {
    let own = family.split(' ').nth(2);
    own == Some(name) || own == Some(name.trim_end_matches("_total"))
}

/// Splits OpenMetrics before each line `# HELP`.
pub(super) fn families(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = rest.find("\n# HELP ").map_or(rest.len(), |newline| newline + 1);
        let text = &rest[..end];
        rest = &rest[end..];
        (!text.is_empty()).then_some(text)
    })
}

/// Converts OpenMetrics to the older format. That has no `# UNIT` and no `# EOF`, and names counters with `_total` in
/// their descriptions, too.
fn to_classic(open_metrics: &str) -> String {
    let mut classic = String::with_capacity(open_metrics.len());
    let mut help = "";
    for line in open_metrics.lines() {
        if let Some(description) = line.strip_prefix("# HELP ") {
            help = description.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|description| description.split_once(' '))
        {
            let suffix = if kind == "counter" { "_total" } else { "" };
            classic.push_str(&format!("# HELP {name}{suffix} {help}\n"));
            classic.push_str(&format!("# TYPE {name}{suffix} {kind}\n"));
        } else if !line.starts_with('#') {
            classic.push_str(line);
            classic.push('\n');
        }
    }
    classic
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_metrics_is_for_clients_that_accept_it() {
        let prometheus =
            "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5";
        assert_eq!(ExpositionFormat::for_accept(prometheus), ExpositionFormat::OpenMetrics);
        for accept in ["", "*/*", "text/plain", "text/html, application/openmetrics-textual"] {
            assert_eq!(ExpositionFormat::for_accept(accept), ExpositionFormat::Classic);
        }
    }

    #[test]
    fn counters_have_their_whole_name_in_the_classic_text() {
        let open = "# HELP a_b Help, all of it.\n# TYPE a_b counter\na_b_total{x=\"# y\"} 1\n\
            # HELP c_seconds C.\n# TYPE c_seconds histogram\n# UNIT c_seconds seconds\n\
            c_seconds_sum 0.0\n# EOF\n";
        let classic = "# HELP a_b_total Help, all of it.\n# TYPE a_b_total counter\n\
            a_b_total{x=\"# y\"} 1\n# HELP c_seconds C.\n# TYPE c_seconds histogram\n\
            c_seconds_sum 0.0\n";
        assert_eq!(to_classic(open), classic);
    }
}
